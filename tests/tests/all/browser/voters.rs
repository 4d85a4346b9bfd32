//! Tests that the page shows and performs membership changes in Byzantine protocols.

use fantoccini::key::Key;

use super::analysis::on_panel;
use super::cluster::{go_to, named, open_at, open_details, parts, step_until, text};
use super::keyboard::tab_to;
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

async fn close_sheet(page: &Page) {
    if page.screen.is_phone() {
        page.read::<Option<bool>>("document.querySelector('.panel.open .sheet-close')?.click(); return null").await;
        page.wait_for("return document.querySelector('.panel.inspect').getAnimations().length === 0").await;
    }
}

/// The ring, lanes, board, inspector and timeline show the voters before, during and after a membership change.
async fn walk_through(page: &Page, server: &Server, protocol: &'static str) {
    let picture = |stage: &'static str| {
        let name = format!("{}-voters-{protocol}-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, &format!("{protocol}-members"), 1.9).await;
    assert_eq!(parts(page).await, ["voter", "voter", "voter", "voter", "spare"]);
    let spare = named(page, "[data-node=n5]").await;
    assert!(spare.starts_with("n5, standby, no vote"), "{spare}");
    let hint = text(page, "[data-testid=hint]").await;
    assert!(hint.contains("n4 is down") && hint.contains("replace n4 with n5"), "{hint}");
    // The change is in the future, which the run may not have reached yet.
    page.wait_for("return document.querySelector('[data-testid=mark-epoch]') !== null").await;
    picture("1-before").await;

    go_to(page, 2.0).await;
    step_until(page, "return document.querySelector('[data-node=n5]').dataset.part === 'voter'").await;
    picture("2-change").await;

    go_to(page, 3.5).await;
    assert_eq!(parts(page).await, ["voter", "voter", "voter", "retired", "voter"]);
    let retired = named(page, "[data-node=n4]").await;
    assert_eq!(retired, "n4, crashed, retired");
    let leader = page.seen().await.leader().expect("somebody leads").id.clone();
    let leads = named(page, &format!("[data-node={leader}]")).await;
    assert!(leads.contains("epoch 1, view "), "{leads}");
    let flag = text(page, "[data-testid=mark-epoch] title").await;
    assert!(flag.contains("begins epoch 1 with voters n1, n2, n3, n5"), "{flag}");
    picture("3-after").await;
    page.click_node("n5").await;
    let values = text(page, ".upper .values").await;
    assert!(values.contains("epoch1") && values.contains("membershipvoter"), "{values}");
    let why: Vec<String> =
        page.read("return [...document.querySelectorAll('[data-testid=why]')].map(why => why.textContent)").await;
    assert!(
        why.iter().any(|why| why.starts_with("Why do n1, n2, n3, n5 vote?") && why.contains("epoch 1 after")),
        "{why:?}"
    );
    picture("4-inspector").await;
    close_sheet(page).await;
    page.click("views-lanes").await;
    page.wait_for("return document.querySelector('[data-testid=lane-n1]') !== null").await;
    assert_eq!(named(page, "[data-testid=lane-n4]").await, "n4, crashed, retired");
    go_to(page, 2.05).await;
    picture("5-lanes").await;
    page.click("views-board").await;
    page.wait_for("return document.querySelector('.board.alone') !== null").await;
    go_to(page, 6.3).await;
    picture("6-board").await;
}

#[test]
fn all_views_show_pbft_membership_change() {
    browse(Screen::WIDE, async |page, server| walk_through(page, server, "pbft").await);
}

#[test]
fn all_views_show_hotstuff_membership_change() {
    browse(Screen::WIDE.light(), async |page, server| walk_through(page, server, "hotstuff").await);
}

#[test]
fn phone_shows_membership_change() {
    browse(Screen::PHONE, async |page, server| walk_through(page, server, "pbft").await);
}

#[test]
fn phone_shows_membership_change_in_light_theme() {
    browse(Screen::PHONE.light(), async |page, server| walk_through(page, server, "hotstuff").await);
}

/// The hybrid defers a membership change under threat, and reports that. Each view then shows it as in other protocols.
async fn check_hybrid(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-voters-hybrid-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, "hybrid-members", 4.2).await;
    assert_eq!(parts(page).await, ["voter", "voter", "voter", "voter", "spare"]);
    assert!(named(page, "[data-node=n5]").await.starts_with("n5, standby, no vote"));
    page.click_node("n2").await;
    let description = text(page, ".inspect .lines").await;
    assert!(description.contains("a membership change waits for two-round mode"), "{description}");
    picture("1-waits").await;
    close_sheet(page).await;

    go_to(page, 19.5).await;
    assert_eq!(parts(page).await, ["retired", "voter", "voter", "voter", "voter"]);
    let retired = named(page, "[data-node=n1]").await;
    assert!(retired.contains("retired, no vote, lies, convicted"), "{retired}");
    let leader = page.seen().await.leader().expect("somebody leads").id.clone();
    let leads = named(page, &format!("[data-node={leader}]")).await;
    assert!(leads.contains("epoch 1, term "), "{leads}");
    let flag = text(page, "[data-testid=mark-epoch] title").await;
    assert!(flag.contains("begins epoch 1 with voters n2, n3, n4, n5; up to 1 may be faulty"), "{flag}");
    let band = text(page, ".strip svg").await;
    assert!(page.screen.is_phone() || band.contains("epoch 1, term "), "{band}");
    picture("2-after").await;
    page.click_node("n5").await;
    let values = text(page, ".upper .values").await;
    assert!(values.contains("epoch1") && values.contains("membershipvoter"), "{values}");
    let why: Vec<String> =
        page.read("return [...document.querySelectorAll('[data-testid=why]')].map(why => why.textContent)").await;
    assert!(
        why.iter().any(|why| why.starts_with("Why do n2, n3, n4, n5 vote?") && why.contains("up to 1 may be faulty")),
        "{why:?}"
    );
    picture("3-inspector").await;
    close_sheet(page).await;
    page.click("views-lanes").await;
    page.wait_for("return document.querySelector('[data-testid=lane-n1]') !== null").await;
    assert!(named(page, "[data-testid=lane-n1]").await.contains("retired, no vote"));
    picture("4-lanes").await;
    page.click("views-board").await;
    page.wait_for("return document.querySelector('.board.alone') !== null").await;
    let board = text(page, ".board.alone").await;
    assert!(board.contains("epoch 1, two-round, term "), "{board}");
    picture("5-board").await;
    page.click("views-log").await;
    picture("6-log").await;
}

#[test]
fn all_views_show_hybrid_membership_change() {
    browse(Screen::WIDE, check_hybrid);
}

#[test]
fn phone_shows_hybrid_membership_change() {
    browse(Screen::PHONE.light(), check_hybrid);
}

/// In a custom run, the operator adds and removes voters with the mouse.
async fn change(page: &Page, server: &Server, protocol: &'static str) {
    page.open(&server.laboratory()).await;
    open_details(page, "own-run").await;
    page.choose("own-protocol", protocol).await;
    page.wait_for("return document.querySelector('[data-testid=own-profile]') === null").await;
    let look = page.screen.name();
    page.screenshot(&format!("{look}-own-{protocol}")).await;
    page.click("own-start").await;
    page.until("five nodes of another run", |seen| seen.nodes.len() == 5).await;
    page.wait_for("return document.querySelector('.lesson h3')?.textContent === 'A run of your own'").await;
    assert_eq!(parts(page).await, ["voter", "voter", "voter", "voter", "spare"]);

    go_to(page, 0.6).await;
    page.click_node("n5").await;
    let buttons = text(page, ".inspect .upper").await;
    assert!(!buttons.contains("learner") && !buttons.contains("observer"), "{buttons}");
    const DECEIVES: &str = "return document.querySelector('[data-testid=deceive]') !== null";
    assert!(!page.read::<bool>(DECEIVES).await, "nobody counts what one without a vote says");
    assert!(text(page, "[data-testid=no-lies]").await.contains("a voter first"));
    page.click("promote").await;
    go_to(page, 1.6).await;
    assert_eq!(parts(page).await, ["voter"; 5]);
    assert!(page.read::<bool>(DECEIVES).await, "n5 has a vote now, and may lie with it");

    page.click_node("n1").await;
    open_details(page, "change-members").await;
    page.click("ask-change").await;
    page.wait_for("return document.querySelector('.notice')?.textContent.includes('Nothing would change')").await;
    let waits: bool = page.read("return document.querySelector('[data-testid=change-waits]') !== null").await;
    assert_eq!(waits, protocol == "hybrid", "only there a change may have to wait");
    page.choose("wanted-n1", "remove").await;
    page.screenshot(&format!("{look}-voters-form-{protocol}")).await;
    page.click("ask-change").await;
    go_to(page, 3.2).await;
    assert_eq!(parts(page).await, ["retired", "voter", "voter", "voter", "voter"]);
    let standing = named(page, "[data-node=n1]").await;
    assert!(standing.contains("retired, no vote"), "{standing}");
    let ring = "return getComputedStyle(document.querySelector('[data-node=n1] .body')).strokeDasharray";
    assert_ne!(page.read::<String>(ring).await, "none", "who has no vote has a dotted ring");
    let flags: usize = page.read("return document.querySelectorAll('[data-testid=mark-epoch]').length").await;
    assert_eq!(flags, 2);
    page.screenshot(&format!("{look}-voters-changed-{protocol}")).await;
    fits_sideways(page).await;
}

#[test]
fn node_actions_and_form_change_pbft_voters() {
    browse(Screen::WIDE, async |page, server| change(page, server, "pbft").await);
}

#[test]
fn node_actions_and_form_change_hotstuff_voters() {
    browse(Screen::WIDE, async |page, server| change(page, server, "hotstuff").await);
}

#[test]
fn node_actions_and_form_change_hybrid_voters() {
    browse(Screen::WIDE.light(), async |page, server| change(page, server, "hybrid").await);
}

#[test]
fn keyboard_adds_voter_and_makes_node_byzantine() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-members", 1.5).await;
        page.press('5').await;
        tab_to(page, "promote").await;
        page.press(Key::Enter.into()).await;
        go_to(page, 1.95).await;
        assert_eq!(parts(page).await, ["voter"; 5]);

        page.press('2').await;
        page.wait_for("return document.querySelector('.inspect h2').textContent.includes('n2')").await;
        tab_to(page, "lie-menu").await;
        page.press(Key::Enter.into()).await;
        page.wait_for("return document.querySelector('[data-testid=deceive][open]') !== null").await;
        tab_to(page, "lie-silent").await;
        let description: String = page
            .read("return document.getElementById(document.activeElement.getAttribute('aria-describedby')).textContent")
            .await;
        assert_eq!(description, "it sends no messages");
        page.press(Key::Enter.into()).await;
        page.wait_for("return document.querySelector('[data-testid=liar-n2]') !== null").await;
        page.wait_for(
            "return document.querySelector('[data-testid=lie-silent]').getAttribute('aria-pressed') === 'true'",
        )
        .await;
        let lies = text(page, "[data-testid=lies]").await;
        assert!(!lies.contains("It targets"), "it is silent to all: {lies}");
    });
}

#[test]
fn inspector_shows_attack_and_start_time() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-replaces-convicted", 0.9).await;
        page.click_node("n1").await;
        assert!(page.read::<bool>("return document.querySelector('[data-testid=lies]') === null").await);
        go_to(page, 1.2).await;
        page.wait_for("return document.querySelector('[data-testid=lies]') !== null").await;
        let lies = text(page, "[data-testid=lies]").await;
        assert!(lies.starts_with("permanently since 1000.0 ms"), "{lies}");
        assert!(
            lies.contains("twins: it runs as two copies with one key") && lies.contains("It targets n4."),
            "{lies}"
        );
        page.screenshot("wide-dark-voters-lies").await;
        go_to(page, 9.0).await;
        let standing = named(page, "[data-node=n1]").await;
        assert!(standing.contains("retired, no vote, lies, convicted"), "{standing}");
        page.screenshot("wide-dark-voters-convicted-retired").await;
    });
}

/// With more Byzantine nodes than PBFT tolerates, two honest replicas differ at one index, and every view shows it.
async fn diverge(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-two-liars-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, "pbft-two-liars", 5.0).await;
    page.wait_for("return document.querySelector('[data-testid=differs-n3]') !== null").await;
    let held = [text(page, "[data-testid=differs-n3]").await, text(page, "[data-testid=differs-n4]").await];
    assert!(held[0].contains("coin=Ann") && held[1].contains("coin=Bob"), "{held:?}");
    let hint = text(page, "[data-testid=hint]").await;
    assert!(hint.contains("violated") && hint.contains("coin=Ann on n3") && hint.contains("coin=Bob on n4"), "{hint}");
    picture("ring").await;
    on_panel(page, async || {
        page.click_node("n3").await;
    })
    .await;
    page.click("views-log").await;
    page.wait_for("return document.querySelectorAll('.log .differs').length === 4").await;
    picture("log").await;
}

#[test]
fn agreement_violation_shows_conflicting_values() {
    browse(Screen::WIDE, diverge);
}

#[test]
fn conflicting_values_are_shown_on_phone() {
    browse(Screen::PHONE.light(), async |page, server| {
        open_at(page, server, "pbft-two-liars", 5.0).await;
        page.wait_for("return document.querySelector('[data-testid=differs-n3]') !== null").await;
        page.screenshot("phone-light-two-liars-ring").await;
        fits_sideways(page).await;
    });
}

#[test]
fn undo_restores_scenario_name_in_picker() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-members", 0.5).await;
        page.choose("scenario", "hotstuff-members").await;
        page.wait_for("return document.querySelector('.lesson h3').textContent === 'HotStuff reconfiguration'").await;
        page.click("undo").await;
        page.wait_for("return document.querySelector('.lesson h3').textContent === 'PBFT reconfiguration'").await;
        page.wait_for("return document.querySelector('[data-testid=scenario]').dataset.running === 'pbft-members'")
            .await;
    });
}

#[test]
fn scenario_list_keeps_scroll_position() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.click("scenario").await;
        page.wait_for(
            "const list = document.getElementById('scenarios'); return list !== null && (list.scrollTop = 600) > 0",
        )
        .await;
        let clock = "document.querySelector('.clock').textContent";
        let step = "new CustomEvent('shell-command', { detail: { name: 'next-mark', value: '' } })";
        page.read::<bool>(&format!("window.before = {clock}; return document.dispatchEvent({step})")).await;
        page.wait_for(&format!("return {clock} !== window.before")).await;
        assert!(page.read::<bool>("return document.getElementById('scenarios').scrollTop > 500").await);
    });
}

#[test]
fn replica_in_stale_view_is_not_leader() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-silent-primary", 3.9).await;
        let crowns = "return document.querySelectorAll('[data-testid=mark-leader]').length";
        let before: usize = page.read(crowns).await;
        go_to(page, 4.05).await;
        assert_eq!(page.read::<usize>(crowns).await, before, "nobody is crowned by a restart");
        assert!(page.read::<bool>("return document.querySelector('[data-testid=mark-restart]') !== null").await);
        page.screenshot("wide-dark-voters-restart").await;
    });
}

#[test]
fn expectations_render_as_sentences() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-members", 5.0).await;
        let description = text(page, "[data-testid=checks]").await;
        assert!(
            description.contains("At 1900 ms: according to n1, n2, n3, the voters are n1, n2, n3, n4."),
            "{description}"
        );
        assert!(!description.contains('{') && !description.contains('['), "{description}");
    });
}
