//! Tests of the board, which shows the messages that each replica of a Byzantine protocol has received.

use serde::Deserialize;

use super::cluster::{go_to, named, open_at, step_until, text};
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

/// Reads each grid's node, heading, group names and column states.
const GRIDS: &str = r#"
    return [...document.querySelectorAll('[data-testid^="grid-"]')].map(grid => ({
        node: grid.dataset.testid.slice(5),
        says: grid.querySelector('.says').textContent,
        groups: [...grid.querySelectorAll('.subject')].map(head => head.getAttribute('aria-label')),
        heard: grid.querySelectorAll('.heard').length,
        counts: [...grid.querySelectorAll('.count')].map(cell => cell.textContent).filter(text => text !== ''),
    }))
"#;

/// Whether only one replica has replied to a client.
const NOT_PROVEN: &str = r#"
    return [...document.querySelectorAll('[data-testid=operation]')]
        .some(operation => /unconfirmed · n\d: 1 of 2 equal replies/.test(operation.textContent))
"#;

#[derive(Debug, Deserialize)]
struct BoardState {
    node: String,
    says: String,
    groups: Vec<String>,
    heard: u32,
    counts: Vec<String>,
}

async fn grids(page: &Page) -> Vec<BoardState> {
    page.read(GRIDS).await
}

/// Reads the accessible label of each block, in drawing order.
async fn blocks(page: &Page) -> Vec<String> {
    page.read(
        "return [...document.querySelectorAll('[data-testid=block]')].map(block => block.getAttribute('aria-label'))",
    )
    .await
}

async fn walk_through(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-board-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, "pbft-silent-primary", 0.0).await;
    step_until(page, "return document.querySelectorAll('.board .full').length > 0").await;
    let growing = grids(page).await;
    assert_eq!(growing.len(), 4);
    assert!(growing.iter().any(|grid| grid.counts.iter().any(|count| count == "1/3" || count == "2/3")), "{growing:?}");
    picture("votes").await;
    if !page.screen.is_phone() {
        step_until(page, NOT_PROVEN).await;
        picture("told").await;
    }

    go_to(page, 0.1).await;
    for grid in grids(page).await {
        assert_eq!(grid.says, "view 0, primary n1");
        assert!(grid.groups[0].starts_with("sequence number 1: 1 request, "), "{grid:?}");
        assert!(grid.counts.len() == 2 && grid.heard >= 5, "{grid:?}");
    }

    go_to(page, 1.2).await;
    step_until(page, "return document.querySelector('.board [aria-label^=\"view 1: requested by\"]') !== null").await;
    let changing = grids(page).await;
    assert_eq!((changing[0].node.as_str(), changing[0].says.as_str()), ("n1", "not running"));
    assert!(changing.iter().any(|grid| grid.says == "changing to view 1"), "{changing:?}");
    picture("view-change").await;

    page.click("views-board").await;
    page.wait_for("return document.querySelector('.board.alone') !== null && document.querySelector('.ring') === null")
        .await;
    picture("votes-alone").await;
    page.click_on("[data-testid=grid-n3] [role=button]").await;
    page.wait_for("return document.querySelector('[data-testid=grid-n3] [aria-pressed=true]') !== null").await;
    if page.screen.is_phone() {
        page.read::<Option<bool>>("document.querySelector('.panel.open .sheet-close')?.click(); return null").await;
    }

    open_at(page, server, "hotstuff-silent-leader", 0.5).await;
    page.wait_for("return document.querySelectorAll('[data-testid=block]').length > 2").await;
    let tree = blocks(page).await;
    for part in ["; certified", "; locked by ", "; highest certificate of "] {
        assert!(tree.iter().any(|block| block.contains(part)), "{part}: {tree:?}");
    }
    assert!(tree.iter().all(|block| block.starts_with("block of view ")), "{tree:?}");
    picture("blocks-alone").await;
    page.click("views-both").await;
    page.wait_for("return document.querySelector('.ring') !== null && document.querySelector('.tree') !== null").await;
    picture("blocks").await;

    // A run without a board shows its log under the ring, whichever panel was open before.
    open_at(page, server, "leader-lost", 0.5).await;
    page.wait_for("return document.querySelector('.log') !== null && document.querySelector('.board') === null").await;
    assert!(!text(page, ".segments").await.contains("Votes"));
}

/// A node's menu makes it Byzantine, and every view shows that from then on. Undo makes it honest for the whole run.
async fn deceive(page: &Page, server: &Server) {
    let masks = "return [...document.querySelectorAll('.mask')].map(mask => mask.dataset.testid)";
    open_at(page, server, "pbft-silent-primary", 0.2).await;
    page.click_node("n3").await;
    page.click_on("[data-testid=deceive] summary").await;
    page.screenshot(&format!("{}-board-tricks", page.screen.name())).await;
    page.click_on("[data-testid=lie-withhold]").await;
    page.wait_for("return document.querySelector('[data-testid=liar-n3]') !== null").await;
    assert_eq!(page.read::<Vec<String>>(masks).await, ["liar-n3"]);
    let name = named(page, "[data-node=n3]").await;
    assert!(name.contains("backup, lies"), "{name}");
    page.screenshot(&format!("{}-board-liar", page.screen.name())).await;
    page.click("undo").await;
    page.wait_for("return document.querySelector('.mask') === null").await;

    // Raft assumes honest nodes, so the menu offers no Byzantine behaviour.
    open_at(page, server, "leader-lost", 0.5).await;
    page.click_node("n1").await;
    page.wait_for("return document.querySelector('[data-testid=crash]') !== null").await;
    assert!(page.read::<bool>("return document.querySelector('[data-testid=deceive]') === null").await);
}

/// The page shows the hybrid's current instance, its replicas' threat levels, and when they switched.
async fn threaten(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-hybrid-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    let levels = "return [...document.querySelectorAll('[data-threat]')].map(node => node.dataset.threat)";
    open_at(page, server, "hybrid-under-attack", 0.9).await;
    for grid in grids(page).await {
        assert_eq!(grid.says, "two-round, term 0, leader n1");
    }
    assert_eq!(page.read::<Vec<String>>(levels).await, ["none"; 4]);
    picture("rounds").await;
    go_to(page, 1.5).await;
    step_until(
        page,
        "return [...document.querySelectorAll('[data-threat]')].some(node => node.dataset.threat === 'high')",
    )
    .await;
    picture("threat").await;
    let threatened: String = page.read("return document.querySelector('[data-threat=high]').dataset.node").await;
    page.click_node(&threatened).await;
    let why = text(page, "[data-testid=threat]").await;
    assert!(why.starts_with("high: 6 suspicious events on the link from n1"), "{why}");
    page.screenshot(&format!("{}-hybrid-inspector", page.screen.name())).await;
    if page.screen.is_phone() {
        page.read::<Option<bool>>("document.querySelector('.panel.open .sheet-close')?.click(); return null").await;
    }
    go_to(page, 5.0).await;
    page.wait_for("return document.querySelector('[data-testid=mark-switch]') !== null").await;
    let description = text(page, "[data-testid=mark-switch] title").await;
    assert!(description.contains("switched to PBFT"), "{description}");
    assert!(grids(page).await.iter().any(|grid| grid.says.starts_with("PBFT: view ")));
    picture("pbft").await;
}

#[test]
fn hybrid_board_shows_rounds_threat_and_switch() {
    browse(Screen::WIDE, threaten);
}

#[test]
fn hybrid_board_fits_phone() {
    browse(Screen::PHONE.light(), threaten);
}

/// The run marks a node as Byzantine first. The cluster convicts it later, in a separate decision.
async fn convict(page: &Page, server: &Server) {
    let sealed =
        "return [...document.querySelectorAll('[data-testid^=\"convicted-\"]')].map(seal => seal.dataset.testid)";
    let picture = |stage: &'static str| {
        let name = format!("{}-convicted-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, "hybrid-convicted", 1.55).await;
    page.wait_for("return document.querySelector('[data-testid=liar-n1]') !== null").await;
    assert!(page.read::<Vec<String>>(sealed).await.is_empty(), "it lies, and nobody has decided anything");
    let name = named(page, "[data-node=n1]").await;
    assert!(name.contains(", lies") && !name.contains("convicted"), "{name}");

    go_to(page, 4.0).await;
    page.wait_for("return document.querySelector('[data-testid=convicted-n1]') !== null").await;
    assert_eq!(page.read::<Vec<String>>(sealed).await, ["convicted-n1"]);
    let name = named(page, "[data-node=n1]").await;
    assert!(name.contains(", lies, convicted"), "{name}");
    let title = text(page, "[data-testid=convicted-n1] title").await;
    let sentence = "The cluster has convicted n1: it acknowledged two histories for one sequence number of one term";
    assert!(title.starts_with(sentence), "{title}");
    let legend = text(page, ".legend").await;
    assert!(legend.contains("convicted"), "{legend}");
    picture("ring").await;
    page.click_node("n1").await;
    let verdict = text(page, "[data-testid=verdict]").await;
    assert!(verdict.contains(sentence) && verdict.contains("known to ") && verdict.contains(" ms: "), "{verdict}");
    picture("inspector").await;
    if page.screen.is_phone() {
        page.read::<Option<bool>>("document.querySelector('.panel.open .sheet-close')?.click(); return null").await;
    }

    page.click("views-lanes").await;
    page.wait_for("return document.querySelector('[data-testid=lane-n1]') !== null").await;
    let lane = named(page, "[data-testid=lane-n1]").await;
    assert!(lane.ends_with(", lies, convicted"), "{lane}");
    assert!(text(page, "[data-testid=lane-n1]").await.contains('§'));
    assert!(!text(page, "[data-testid=lane-n2]").await.contains('§'));
    picture("lanes").await;
}

#[test]
fn convicted_node_shows_conviction_and_byzantine_badges() {
    browse(Screen::WIDE, convict);
}

#[test]
fn conviction_is_shown_on_phone() {
    browse(Screen::PHONE.light(), convict);
}

/// Two of four nodes collude. The page warns that the guarantees no longer hold, and then shows the violation.
#[test]
fn too_many_byzantine_nodes_violate_agreement() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-silent-primary", 0.2).await;
        for (node, lie) in [("n1", "lie-twins"), ("n2", "together-twins")] {
            page.click_node(node).await;
            page.wait_for(&format!("return document.querySelector('.inspect h2').textContent.includes('{node}')"))
                .await;
            page.click_on("[data-testid=deceive]:not([open]) summary, [data-testid=deceive][open] .quiet").await;
            page.click(lie).await;
            page.wait_for(&format!("return document.querySelector('[data-testid=liar-{node}]') !== null")).await;
        }
        page.wait_for("return document.querySelector('[data-testid=hint]').textContent.includes('no guarantee holds')")
            .await;
        page.screenshot("wide-dark-too-many-liars").await;
        assert!(text(page, "[data-testid=liars]").await.starts_with("n1, n2 are Byzantine, but only 1 of 4"));
    });
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-two-liars", 5.0).await;
        page.wait_for("return document.querySelector('[data-testid=mark-violation]') !== null").await;
        page.wait_for("return document.querySelector('.checks .bad') !== null").await;
        assert!(text(page, ".checks").await.to_lowercase().contains("✕agreement"));
        assert!(text(page, "[data-testid=hint]").await.contains("violated"));
        page.screenshot("wide-dark-agreement-broken").await;
    });
}

#[test]
fn node_menu_makes_node_byzantine() {
    browse(Screen::WIDE, deceive);
}

#[test]
fn board_shows_quorums_and_block_chain() {
    browse(Screen::WIDE, walk_through);
}

#[test]
fn board_fits_phone_with_reduced_motion() {
    browse(Screen::PHONE.light().still(), walk_through);
}
