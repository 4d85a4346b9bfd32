//! Tests that the page is legible in a lecture hall, and that a speaker can present a run without a mouse.

use fantoccini::key::Key;

use super::cluster::{open_at, text};
use super::page::Page;
use super::process::Server;
use super::viewport::assert_all_visible;
use super::{Screen, browse};

/// Finds texts too small to read from the last row, with their size. A projector shows 720 lines, so 20 pixels are
/// 1/36 of its height.
const SMALL: &str = r#"
    const own = (element) => [...element.childNodes].some(node => node.nodeType === 3 && node.textContent.trim());
    const box = (element) => element.getBoundingClientRect();
    const inside = ({ left, top, right, bottom }) => right > left && bottom > top && left < innerWidth && top < innerHeight && right > 0 && bottom > 0;
    // Lanes, logs and boards are enlarged by their view box.
    const scale = (element) => {
        const picture = element.closest('.lanes, :is(.log, .board) > svg');
        return picture ? box(picture).width / picture.viewBox.baseVal.width : element.currentCSSZoom ?? 1;
    };
    return [...document.querySelectorAll('body *')]
        .filter(element => own(element) && inside(box(element)) && element.checkVisibility({ visibilityProperty: true, opacityProperty: true }))
        .filter(element => !element.closest('.aloud, title, option, optgroup'))
        .map(element => [parseFloat(getComputedStyle(element).fontSize) * scale(element), element])
        .filter(([size]) => size < 19.9)
        .map(([size, element]) => `${size.toFixed(1)}: ${element.className.baseVal ?? element.className} ${element.textContent.slice(0, 30)}`);
"#;

async fn is_large(page: &Page, what: &str) {
    page.wait_for("return document.getAnimations().length === 0").await;
    assert_eq!(page.read::<Vec<String>>(SMALL).await, Vec::<String>::new(), "{what}");
}

async fn lecture(page: &Page, server: &Server) {
    let theme = if page.screen.dark { "dark" } else { "light" };
    open_at(page, server, "leader-lost", 0.8).await;
    page.press('l').await;
    page.wait_for("return document.querySelector('.app.lecture') !== null").await;
    for (key, view) in [('1', "ring"), ('2', "lanes"), ('3', "log")] {
        page.press(key).await;
        page.wait_for(&format!(
            "return document.querySelector('[data-testid=views-{view}][aria-pressed=true]') !== null"
        ))
        .await;
        is_large(page, view).await;
        page.screenshot(&format!("lecture-{theme}-{view}")).await;
    }
    page.press('1').await;
    assert_all_visible(page, "the ring in a lecture").await;
    page.press('i').await;
    page.wait_for("return document.querySelector('.panel.inspect.open') !== null").await;
    is_large(page, "the inspector").await;
    page.screenshot(&format!("lecture-{theme}-inspector")).await;
    page.press(Key::Escape.into()).await;

    for (scenario, seconds) in [("pbft-members", 1.9), ("pbft-two-faced-primary", 0.52)] {
        open_at(page, server, scenario, seconds).await;
        page.press('l').await;
        page.press('4').await;
        page.wait_for("return document.querySelector('.board-only') !== null").await;
        is_large(page, "the grids").await;
        page.screenshot(&format!("lecture-{theme}-{scenario}")).await;
        let beside = "const [a, b] = [...document.querySelectorAll('.grid')].map(grid => grid.getCTM());
            return a.f === b.f && a.e < b.e";
        assert!(page.read::<bool>(beside).await, "{scenario}: grids stand beside each other");
    }
}

#[test]
fn lecture_mode_uses_large_text() {
    browse(Screen { size: (1280, 720), ..Screen::WIDE }, lecture);
}

#[test]
fn lecture_mode_uses_large_text_in_light_theme() {
    browse(Screen { size: (1280, 720), ..Screen::WIDE.light() }, lecture);
}

#[test]
fn presenter_jumps_between_marks_and_blanks_screen() {
    browse(Screen { size: (1280, 720), ..Screen::WIDE }, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press('l').await;
        let begun = page.seen().await;
        page.press(Key::PageDown.into()).await;
        // Playback may arrive before the test first polls.
        let first =
            page.until("it stands at the first mark", |seen| !seen.playing && seen.seconds > begun.seconds).await;
        let displayed = text(page, "[data-testid=hint]").await;
        assert!(displayed.contains("candidate"), "what happened: {displayed}");
        page.screenshot("lecture-first-mark").await;

        // A second press during playback jumps straight to the target.
        page.press(Key::PageDown.into()).await;
        page.press(Key::PageDown.into()).await;
        let second = page.until("the second mark", |seen| !seen.playing && seen.seconds > first.seconds).await;
        page.press(Key::PageUp.into()).await;
        page.until("a mark before", |seen| seen.seconds < second.seconds).await;

        page.press('b').await;
        page.wait_for("return document.querySelector('[data-testid=blank]') !== null").await;
        page.press(' ').await;
        page.wait_for("return document.querySelector('[data-testid=blank]') === null").await;
        assert!(!page.seen().await.playing, "the key only brought the picture back");
        page.press(Key::Escape.into()).await;
        page.wait_for("return document.querySelector('.app.lecture') === null").await;
    });
}

#[test]
fn link_carries_plain_text_note_and_lecture_mode() {
    const NOTE: &str = "Who can win? <img src=x onerror=alert(1)> <b>n2</b>";
    browse(Screen { size: (1280, 720), ..Screen::WIDE }, async |page, server| {
        open_at(page, server, "leader-lost", 0.8).await;
        page.click("share").await;
        page.write("note", NOTE).await;
        page.click("in-lecture").await;
        page.resize((1281, 720)).await; // Rendering again must not clear the tick.
        page.resize((1280, 720)).await;
        page.screenshot("share-dialog").await;
        page.click("copy-link").await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        assert!(
            !page.read::<bool>("return document.querySelector('.app.lecture') !== null").await,
            "here nothing changes"
        );
        let link = page.address().await;

        // The page is open already, and follows the address.
        page.open(&link).await;
        page.wait_for("return document.querySelector('.app.lecture') !== null").await;
        assert!(text(page, "[data-testid=shared-note]").await.contains(NOTE));
        assert!(page.read::<bool>("return document.querySelector('.from-link img, .from-link b') === null").await);
        page.screenshot("lecture-note").await;
        assert_all_visible(page, "with a note").await;
        page.click("note-close").await;
        page.wait_for("return document.querySelector('[data-testid=shared-note]') === null").await;
    });
}
