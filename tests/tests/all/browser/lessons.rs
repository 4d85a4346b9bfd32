//! Tests that the page shows edges, zones, leader preference and early responses, and that the user can request an
//! edge.

use fantoccini::key::Key;

use super::cluster::{go_to, open_at, open_details, parts, step_until, text};
use super::keyboard::tab_to;
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

/// Reads the panel of the selected node.
const VALUES: &str = ".upper .values";

/// Selects a node and opens its details.
async fn inspect(page: &Page, node: &str) {
    page.click_node(node).await;
    page.wait_for("return document.querySelector('.panel.inspect').getAnimations().length === 0").await;
}

/// Closes the sheet that covers the stage on a phone.
async fn back_to_the_stage(page: &Page) {
    if page.screen.is_phone() {
        page.click_on(".panel.open .sheet-close").await;
        page.wait_for("return document.querySelectorAll('.panel.open').length === 0").await;
    }
}

async fn walk_through(page: &Page, server: &Server) {
    let picture = |stage: &'static str| {
        let name = format!("{}-lesson-{stage}", page.screen.name());
        async move {
            page.screenshot(&name).await;
            fits_sideways(page).await;
        }
    };
    open_at(page, server, "edge", 2.4).await;
    assert_eq!(parts(page).await, ["voter", "voter", "voter", "edge"]);
    picture("edge").await;
    inspect(page, "n4").await;
    let values = text(page, VALUES).await;
    assert!(values.contains("subscribes tocart"), "{values}");
    assert!(values.contains("omitted1 of "), "user = bob was left out: {values}");
    open_details(page, "state").await;
    let state = text(page, "[data-testid=state]").await;
    assert!(state.contains("cart/2pear") && !state.contains("user"), "it holds its part of the state: {state}");
    let why = text(page, "[data-testid=why]").await;
    assert!(why.starts_with("Why is n4 an edge?") && why.contains("in which it is an edge"), "{why}");
    picture("edge-inspector").await;
    back_to_the_stage(page).await;

    open_at(page, server, "zones", 2.0).await;
    step_until(
        page,
        "return document.querySelectorAll('[data-testid=message]').length > 3 && document.querySelector('.loss') !== null",
    )
    .await;
    picture("zones").await;

    open_at(page, server, "leader-zones", 1.0).await;
    assert_eq!(page.seen().await.leader().expect("somebody leads").id, "n5");
    picture("leader-zones-1-elected").await;
    go_to(page, 2.0).await;
    assert_eq!(page.seen().await.leader().expect("somebody leads").id, "n1");
    picture("leader-zones-2-preferred").await;

    open_at(page, server, "fast-path", 1.1).await;
    let operations = page.seen().await.operations;
    assert!(operations.iter().any(|line| line.contains("set x = lost") && line.contains("not yet safe")));
    picture("fast-path").await;
    go_to(page, 3.5).await;
    let operations = page.seen().await.operations;
    assert!(
        operations.iter().any(|line| line.contains("set x = lost") && line.contains("then lost")),
        "{operations:?}"
    );
    picture("fast-path-lost").await;

    open_at(page, server, "cluster-state", 3.4).await;
    inspect(page, "n2").await;
    open_details(page, "read-modes").await;
    page.wait_for("document.querySelector('[data-testid=read-stale]').scrollIntoView(false); return true").await;
    picture("cluster-state-form").await;
}

/// Covers edges, zones, preferred leaders and early responses.
#[test]
fn feature_scenarios_match_their_descriptions() {
    browse(Screen::WIDE, walk_through);
}

#[test]
fn feature_scenarios_match_descriptions_on_phone() {
    browse(Screen::PHONE.light().still(), walk_through);
}

#[test]
fn edge_can_be_added_by_keyboard() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "members", 0.9).await;
        page.press('4').await;
        tab_to(page, "subscribe-keys").await;
        page.press(Key::Enter.into()).await;
        assert_eq!(page.seen().await.focus, "subscribe-keys", "nothing is asked for without a key");
        for letter in "cart/1 user".chars() {
            page.press(letter).await;
        }
        page.screenshot("wide-dark-edge-form").await;
        page.press(Key::Enter.into()).await;
        page.until("the change is asked for", |seen| seen.focus != "subscribe-keys").await;
        go_to(page, 0.98).await;
        assert_eq!(parts(page).await[3], "edge");
        let values = text(page, VALUES).await;
        assert!(values.contains("cart, user"), "{values}");
        page.screenshot("wide-dark-edge-by-hand").await;
        fits_sideways(page).await;
    });
}
