//! Tests that a share link restores the view, and how the page handles an invalid link.

use quorumscope_lab::scenario::share;
use serde_json::json;

use super::analysis::{TENTH, propose};
use super::cluster::text;
use super::page::{Page, PageState};
use super::{Screen, browse};

/// Plays until a leader is elected, submits a request, crashes the leader, and pauses shortly afterwards.
async fn do_something(page: &Page) {
    page.choose("speed", TENTH).await;
    page.click("play").await;
    let elected = page.until("a leader", |seen| seen.leader().is_some()).await;
    let leader = elected.leader().expect("it was just seen").id.clone();
    propose(page, "city", "Delft").await;
    page.until("the entry is committed", |seen| seen.committed("city = Delft") >= 3).await;
    page.click_node(&leader).await;
    page.click_node_action("crash").await;
    page.until("the crash", |seen| seen.node(&leader).status == "crashed").await;
    let crashed_at = page.seen().await.seconds;
    page.until("some time", |seen| seen.seconds > crashed_at + 0.01).await;
    page.click("play").await;
    page.until("a pause", |seen| !seen.playing).await;
}

#[test]
fn link_restores_cursor_and_manual_actions() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        do_something(page).await;
        let shared = page.seen().await;
        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;
        assert!(link.contains("#v1."), "{link}");

        page.open(&link).await;
        let opened = page.until("the same time", |seen| seen.time == shared.time).await;
        assert_eq!(opened.moment(), shared.moment());
        assert!(opened.notices.is_empty(), "{:?}", opened.notices);
        page.screenshot("wide-dark-link-opened").await;
    });
}

/// The page still works afterwards.
#[test]
fn truncated_link_shows_one_error() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.share().await;
        page.until("the link is there", |seen| !seen.notices.is_empty()).await;
        let link = page.address().await;
        let fragment = link.find('#').expect("a link has a fragment");
        let half = &link[..fragment + (link.len() - fragment) / 2];

        page.open(half).await;
        let opened = page.until("an error", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        assert_eq!(opened.notices.len(), 1, "{:?}", opened.notices);
        assert!(opened.notices[0].text.contains("link"), "{:?}", opened.notices);
        assert_eq!(opened.nodes.len(), 5, "a first visit opens instead");
        page.screenshot("wide-dark-link-cut-in-half").await;

        page.choose("speed", TENTH).await;
        page.click("play").await;
        page.until("a leader", |seen| seen.leader().is_some()).await;
    });
}

/// Changes the fragment without a reload, as pasting an address or following a link does.
async fn follow(page: &Page, fragment: &str) {
    page.read::<Option<bool>>(&format!("location.hash = {}; return null", json!(fragment))).await;
}

#[test]
fn url_change_opens_run_unless_link_is_invalid() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        do_something(page).await;
        let shared = page.seen().await;
        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;
        let fragment = link[link.find('#').expect("a link has a fragment")..].to_owned();

        page.open(&server.laboratory()).await;
        let other = page.seen().await;
        assert_ne!(other.time, shared.time);
        page.read::<Option<bool>>("window.same = true; return null").await;
        follow(page, &fragment).await;
        let opened = page.until("the same time", |seen| seen.time == shared.time).await;
        assert_eq!(opened.moment(), shared.moment());
        assert!(page.read::<bool>("return window.same === true").await, "nothing was loaded anew");

        follow(page, &fragment[..fragment.len() / 2]).await;
        let broken = page.until("an error", |seen| seen.notices.iter().any(|notice| notice.bad)).await;
        assert!(broken.notices[0].text.contains("link") && broken.notices[0].text.contains("stays open"), "{broken:?}");
        assert_eq!(broken.moment(), shared.moment());
        page.screenshot("wide-dark-link-broken-later").await;

        page.click("undo").await;
        page.until("the run that was seen before", |seen| seen.time == other.time).await;
        page.read::<Option<bool>>("history.back(); return null").await;
        page.until("the link again", |seen| seen.time == shared.time).await;
    });
}

/// Holds back requests to the worker until the test releases them.
const HOLD: &str = r#"
    const Real = Worker;
    const waiting = [];
    let held = true;
    window.letGo = () => { held = false; waiting.splice(0).forEach(ask => ask()); };
    window.Worker = class extends Real {
        postMessage(...words) {
            if (held) { waiting.push(() => super.postMessage(...words)); } else { super.postMessage(...words); }
        }
    };
"#;

#[test]
fn pending_run_shows_progress_without_verdict() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        do_something(page).await;
        let shared = page.seen().await;
        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;

        page.devtools("Page.addScriptToEvaluateOnNewDocument", json!({ "source": HOLD })).await;
        page.visit(&link).await;
        page.wait_for("return document.querySelector('[data-testid=computing]') !== null").await;
        let lesson = text(page, ".lesson").await;
        assert!(lesson.contains("Computing “") && !lesson.contains("opened from a link"), "{lesson}");
        let checks = text(page, "[data-testid=checks]").await;
        assert!(checks.contains("No verdict yet") && !checks.contains('✓'), "{checks}");
        page.screenshot("wide-dark-computing").await;

        page.read::<Option<bool>>("window.letGo(); return null").await;
        page.until("the same time", |seen| seen.time == shared.time).await;
        assert_eq!(text(page, "[data-testid=computing]").await, "");
        assert!(text(page, "[data-testid=checks]").await.contains('✓'));
    });
}

/// Whether `address` opens at the position of `seen`.
fn names(address: &str, seen: &PageState) -> bool {
    let Ok(link) = share::decode(address) else { return false };
    let time = link.cursor.0 as f64 / 1_000_000.0;
    (time - seen.seconds).abs() < 0.001
        && link.position.is_some_and(|position| seen.position.contains(&position.to_string()))
}

/// The record at the cursor. The total depends on how far the run has been computed.
fn record(seen: &PageState) -> Option<&str> {
    seen.position.split(" of ").next()
}

/// Reads the text of the panels and the values of their fields.
const WORDS: &str = r#"
    const panels = [...document.querySelectorAll('.lesson, .inspect, .caption, .log')].map(panel => panel.innerText);
    return [...panels, ...[...document.querySelectorAll('input')].map(field => field.value)];
"#;

#[test]
fn reload_restores_run_without_stale_state() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        do_something(page).await;
        let left = page.seen().await;
        page.choose("scenario", "cut-off-leader").await;
        page.until("another run", |seen| seen.time != left.time && seen.log != left.log).await;
        page.press(fantoccini::key::Key::End.into()).await;
        page.press('1').await;
        // The first 1.5 s of a run arrive in several batches.
        let seen = page.until("its end", |seen| seen.seconds >= 1.5).await;
        page.until_address("it names this moment", |address| names(address, &seen)).await;
        let words: Vec<String> = page.read(WORDS).await;
        page.reload().await;
        let again = page.until("the same moment", |again| again.time == seen.time).await;
        assert_eq!((again.moment(), record(&again)), (seen.moment(), record(&seen)));
        page.press('1').await;
        page.wait_for("return document.querySelector('.node.selected') !== null").await;
        assert_eq!(page.read::<Vec<String>>(WORDS).await, words, "as if the first run had never been there");

        page.read::<Option<bool>>("history.back(); return null").await;
        let back = page.until("the run before", |seen| seen.time == left.time).await;
        assert_eq!(back.moment(), left.moment());
        page.read::<Option<bool>>("history.forward(); return null").await;
        page.until("the later run", |again| again.time == seen.time).await;
    });
}

#[test]
fn link_distinguishes_simultaneous_records() {
    browse(Screen::WIDE, async |page, server| {
        super::cluster::open_at(page, server, "lossy", 0.9).await;
        let mut before = page.seen().await;
        // These steps share one microsecond, so a link that stored only the time would open after all of them.
        super::cluster::step_until(page, "const time = document.querySelector('[data-testid=timeline]').getAttribute('aria-valuetext'); const same = time === window.before; window.before = time; return same").await;
        page.press(fantoccini::key::Key::Left.into()).await;
        let shared = page.until("the first of two", |seen| seen.position != before.position).await;
        before = shared.clone();
        page.share().await;
        page.until("the link is there", |seen| seen.notices.iter().any(|notice| !notice.bad)).await;
        let link = page.address().await;
        page.open(&link).await;
        let opened = page.until("the same time", |seen| seen.time == before.time).await;
        assert_eq!((record(&opened), &opened.time), (record(&shared), &shared.time));
    });
}
