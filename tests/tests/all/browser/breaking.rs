//! Tests that switching off a rule leads the browser's worker to a run with a violation.

use super::cluster::text;
use super::{Screen, browse};

const ORIGIN: &str = "return document.querySelector('[data-testid=pin]')?.dataset.origin";

#[test]
fn disabling_rule_plays_counterexample() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&format!("{}#without=raft.majority-quorum", server.page)).await;
        page.click("open-rules").await;
        page.click_on("#rules [data-rule='raft.majority-quorum']").await;
        page.click_on("#rules [data-rule='raft.up-to-date-check']").await;
        page.click("find-from-list").await;
        page.wait_for(&format!("{ORIGIN} === 'witness' && !document.querySelector('.computing')")).await;

        page.click("search-runs").await;
        // The first seed fails, so the result does not depend on the machine's speed.
        page.wait_for(&format!("{ORIGIN} === 'search'")).await;
        assert!(text(page, "[data-testid=pin]").await.contains("Leader completeness"));

        page.click("play-witness").await;
        page.wait_for(&format!("{ORIGIN} === 'witness' && !document.querySelector('.computing')")).await;
        page.click_on(".captions button[data-kind=violation]").await;
        page.wait_for("return document.querySelector('.breaking.reached') !== null").await;
        assert!(text(page, "[data-testid=checks] .bad").await.contains("Leader completeness"));
        page.screenshot("wide-dark-breaking").await;

        page.click_on(".breaking [role=switch]").await;
        page.wait_for("return document.querySelector('.breaking, [data-testid=checks] .bad') === null").await;
    });
}
