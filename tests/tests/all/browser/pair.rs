//! Tests that two runs appear side by side, and that the URL restores them.

use super::page::Page;
use super::{Screen, browse};

const TITLES: &str = "[...document.querySelectorAll('[data-testid=side-title] span')].map(title => title.textContent)";

async fn until_sides(page: &Page, count: usize) {
    let pictures = "document.querySelectorAll('.side .picture > * > svg').length";
    page.wait_for(&format!("return {pictures} === {count} && !document.querySelector('.computing')")).await;
}

#[test]
fn comparison_survives_reload_and_back_navigation() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.click_node("n1").await;
        page.click("menu-crash").await;
        page.until("the crash", |seen| seen.node("n1").status == "crashed").await;
        page.click("compare").await;
        page.click("compare-before").await;
        page.wait_for("return document.querySelector('[data-testid=mark-difference]') !== null").await;
        let titles: Vec<String> = page.read(&format!("return {TITLES}")).await;
        assert!(titles[0].starts_with("Without “crash n1”") && titles[1].starts_with("With “crash n1”"), "{titles:?}");

        page.reload().await;
        until_sides(page, 2).await;
        assert_eq!(page.read::<Vec<String>>(&format!("return {TITLES}")).await, titles);

        page.click("keep").await;
        until_sides(page, 0).await;
        assert_ne!(page.seen().await.node("n1").status, "crashed", "run A has no crash");
        page.read::<bool>("history.back(); return true").await;
        until_sides(page, 2).await;
        assert_eq!(page.read::<Vec<String>>(&format!("return {TITLES}")).await, titles);
    });
}
