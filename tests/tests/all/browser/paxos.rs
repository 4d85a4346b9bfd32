//! Tests that the page shows a value as chosen before any node has learned it.

use super::cluster::{go_to, open_at, text};
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

/// The state of the last instance.
const STATE: &str = "return [...document.querySelectorAll('.board .state')].at(-1).textContent";

async fn last_cell(page: &Page, node: &str) -> String {
    text(page, &format!("[data-testid=board-{node}] .cell:last-child text")).await
}

async fn recover(page: &Page, server: &Server) {
    open_at(page, server, "paxos-chosen-unknown", 0.14).await;
    assert_eq!(page.read::<String>(STATE).await, "chosen, not yet learned");
    assert_eq!(last_cell(page, "n2").await, "x=1 @1.n1");
    assert_eq!(last_cell(page, "n5").await, "");
    page.screenshot(&format!("{}-paxos-chosen", page.screen.name())).await;
    fits_sideways(page).await;

    go_to(page, 0.3).await;
    assert_eq!(page.read::<String>(STATE).await, "executed");
    assert_eq!(last_cell(page, "n5").await, "x=1");
}

#[test]
fn next_leader_recovers_unlearned_chosen_value() {
    browse(Screen::WIDE, recover);
}
