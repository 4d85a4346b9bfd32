//! Tests that the space-time diagram shows the run and works by pointer and keyboard.

use fantoccini::key::Key;
use serde::Deserialize;

use super::cluster::{go_to, open_at, text};
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

/// Reads the diagram's lanes, message count, lost messages, steps and node events.
const READ_STATE: &str = r#"
    const all = (selector) => [...document.querySelectorAll(selector)];
    return {
        lanes: all('.lane-name .name').map(name => name.textContent),
        flights: all('[data-testid=flight]').length,
        lost: all('.flight.lost').length,
        steps: all('[data-testid=step]').map(step => step.dataset.step),
        states: all('[data-testid=stretch]').map(stretch => `${stretch.dataset.of} ${stretch.dataset.state}`),
        selected: document.querySelector('.flight.selected title')?.textContent ?? "",
    };
"#;

#[derive(Debug, Deserialize)]
struct LanesState {
    lanes: Vec<String>,
    flights: usize,
    lost: usize,
    steps: Vec<String>,
    states: Vec<String>,
    selected: String,
}

async fn lanes_state(page: &Page) -> LanesState {
    page.read(READ_STATE).await
}

async fn lanes_at(page: &Page, server: &Server, scenario: &str, seconds: f64) -> LanesState {
    open_at(page, server, scenario, seconds).await;
    page.click("views-lanes").await;
    page.wait_for("return document.querySelector('[data-testid=lanes]') !== null").await;
    if page.read("return document.querySelector('.lanes .round') !== null").await {
        page.click("lanes-axis").await;
    }
    page.wait_for("return document.querySelector('.lanes .cursor') !== null").await;
    lanes_state(page).await
}

async fn walk_through(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-lanes-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    let pbft = lanes_at(page, server, "pbft-silent-primary", 0.06).await;
    assert_eq!(pbft.lanes.iter().rev().take(4).rev().collect::<Vec<_>>(), ["n1", "n2", "n3", "n4"]);
    for step in ["s1 pre-prepare", "s1 prepare", "s1 commit"] {
        assert!(pbft.steps.iter().any(|known| known == step), "{step}: {pbft:?}");
    }
    assert!(pbft.flights >= 20, "a pre-prepare, prepares and commits: {pbft:?}");
    assert!(page.read::<bool>("return document.querySelector('.grid') !== null").await, "with a grid a replica below");
    picture("pbft").await;

    // A click on a line selects the message, and the inspector describes it.
    page.read::<()>("document.querySelector('.flight .reach').dispatchEvent(new MouseEvent('click', { bubbles: true })); return null").await;
    page.wait_for("return document.querySelector('.flight.selected') !== null").await;
    let first = lanes_state(page).await.selected;
    assert!(text(page, "[data-testid=lanes-told]").await == first && first.contains(" to "), "{first}");
    page.wait_for("return document.querySelector('[data-testid=why]') !== null").await;

    go_to(page, 1.02).await;
    let crashed = lanes_state(page).await;
    assert!(crashed.states.iter().any(|state| state == "n1 down"), "{crashed:?}");
    picture("crash").await;
    go_to(page, 1.1).await;
    page.wait_for("return document.querySelectorAll('.flight.lost').length > 0").await;
    assert!(lanes_state(page).await.lost > 0, "what is sent to a node that is down ends in a cross");

    for (scenario, at, step, name) in [
        ("hybrid-under-attack", 0.56, "acknowledge", "hybrid"),
        ("hotstuff-silent-leader", 0.5, "vote", "hotstuff"),
        ("leader-lost", 0.9, "replicate", "raft"),
    ] {
        let seen = lanes_at(page, server, scenario, at).await;
        assert!(seen.flights > 0, "{scenario}: {seen:?}");
        assert!(
            scenario == "leader-lost" || seen.steps.iter().any(|known| known.contains(step)),
            "{scenario}: {seen:?}"
        );
        picture(name).await;
    }
}

#[test]
fn lanes_show_events_for_every_protocol() {
    browse(Screen::WIDE, walk_through);
}

#[test]
fn lanes_fit_phone_with_reduced_motion() {
    browse(Screen::PHONE.light().still(), walk_through);
}

#[test]
fn lanes_support_keyboard_navigation_and_links() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-silent-primary", 0.06).await;
        page.press('v').await;
        page.press('v').await;
        page.press('r').await;
        page.wait_for("return document.querySelector('.lanes .cursor') !== null").await;
        super::keyboard::tab_to(page, "lanes").await;
        page.press(Key::Up.into()).await;
        page.wait_for("return document.querySelector('.flight.selected') !== null").await;
        let first = lanes_state(page).await.selected;
        page.press(Key::Up.into()).await;
        page.wait_for(&format!("return document.querySelector('.flight.selected title').textContent !== {first:?}"))
            .await;
        page.press(Key::Down.into()).await;
        page.wait_for(&format!("return document.querySelector('.flight.selected title').textContent === {first:?}"))
            .await;
        let before = lanes_state(page).await.flights;
        // Three steps reach the second request, at half a second.
        for _ in 0..3 {
            page.press('[').await;
        }
        page.wait_for(&format!("return document.querySelectorAll('[data-testid=flight]').length > {before}")).await;
        for _ in 0..3 {
            page.press(']').await;
        }
        page.wait_for(&format!("return document.querySelectorAll('[data-testid=flight]').length === {before}")).await;

        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;
        page.open(&link).await;
        page.wait_for("return document.querySelector('[data-testid=lanes]') !== null").await;
        assert_eq!(lanes_state(page).await.flights, before);
    });
}

#[test]
fn lanes_follow_cursor_during_playback() {
    browse(Screen::WIDE, async |page, server| {
        lanes_at(page, server, "pbft-silent-primary", 0.5).await;
        page.click("play").await;
        page.until("some time", |seen| seen.seconds > 0.6).await;
        page.click("play").await;
        let place = "const path = document.querySelector('.lanes .cursor').getBoundingClientRect();
            const all = document.querySelector('.lanes').getBoundingClientRect();
            return (path.left - all.left) / all.width";
        let share: f64 = page.read(place).await;
        assert!((0.25..0.85).contains(&share), "the cursor is in the middle of the diagram: {share}");
    });
}

/// A shared link restores the round view.
#[test]
fn round_view_shows_one_column_per_phase() {
    const PHASES: &str = "return [...document.querySelectorAll('[data-phase]')].map(phase => phase.dataset.phase).join(' ') \
                          === 'request pre-prepare prepare commit reply'";
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-normal-case", 0.137).await;
        page.click("views-lanes").await;
        page.wait_for(PHASES).await;
        assert_eq!(text(page, "[data-testid=tally-n2]").await, "✓ preparedcommit 1/3");
        page.screenshot("wide-dark-round").await;
        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;
        page.open(&link).await;
        page.wait_for(PHASES).await;
    });
}
