//! Tests the page's explanations of commits, leader changes and terms, and its search.

use fantoccini::key::Key;

use super::cluster::{go_to, open_at, step_until, text};
use super::page::Page;
use super::process::Server;
use super::shape::fits_sideways;
use super::{Screen, browse};

/// Reads the inspector's explanations, in order.
const WHY: &str = "return [...document.querySelectorAll('[data-testid=why]')].map(why => why.textContent)";

/// Reads the event list.
const LINES: &str =
    "return [...document.querySelectorAll('.lines .event span:first-of-type')].map(line => line.textContent)";

/// Reads the labels of the drawn votes and proposals.
const TAGS: &str = "return [...document.querySelectorAll('.tag')].map(tag => tag.textContent)";

async fn why(page: &Page) -> Vec<String> {
    page.read(WHY).await
}

#[test]
fn commit_highlights_replicas_and_explains_entry() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "leader-lost", 0.43).await;
        step_until(page, "return document.querySelector('[data-testid=support]') !== null").await;
        assert_eq!(text(page, "[data-testid=support]").await, "on 3 of 5 disks");
        assert_eq!(page.read::<u32>("return document.querySelectorAll('[data-testid=copy]').length").await, 3);
        page.screenshot("wide-dark-why-copies").await;
        page.click_on(".log .entry.committed").await;
        let displayed = why(page).await;
        assert!(displayed[0].starts_with("Why is entry 1 committed?Entry 1 of term "), "{displayed:?}");
        assert!(displayed[0].contains(" of 5 voters hold it on disk (n"), "{displayed:?}");
        let above = "const of = name => document.querySelector(`.inspect ${name}`);
            return Boolean(of('.why').compareDocumentPosition(of('.values')) & Node.DOCUMENT_POSITION_FOLLOWING)";
        assert!(page.read::<bool>(above).await, "the answer stands above the data");
        page.screenshot("wide-dark-why-committed").await;
    });
}

#[test]
fn leader_change_is_explained_and_stays_listed() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "leader-lost", 0.6).await;
        let old = page.seen().await.leader().expect("somebody leads").id.clone();
        go_to(page, 3.0).await;
        let new = page.seen().await.leader().expect("somebody else leads").id.clone();
        let displayed = why(page).await;
        let start = format!("Why did the leader change?{old} crashed; {new} heard nothing for ");
        assert!(displayed[0].starts_with(&start) && displayed[0].contains(" and asked for votes."), "{displayed:?}");
        let lines: Vec<String> = page.read(LINES).await;
        for turn in [format!("{old} crashed"), format!("{new} became leader in term")] {
            assert!(lines.iter().any(|line| line.starts_with(&turn)), "seconds later: {lines:?}");
        }
        page.screenshot("wide-dark-why-leader").await;
        page.click_node(&new).await;
        assert!(why(page).await[0].starts_with(&start));
    });
}

#[test]
fn vote_messages_show_their_purpose() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "pbft-two-liars", 1.02).await;
        page.click("views-lanes").await;
        page.click("lanes-axis").await;
        page.wait_for("return document.querySelector('.tag') !== null").await;
        let tags: Vec<String> = page.read(TAGS).await;
        let of = |letter: char| tags.iter().filter(|tag| tag.ends_with(letter)).count();
        assert!(of('A') > 0 && of('B') > 0, "a lying primary proposes two batches: {tags:?}");
        page.screenshot("wide-dark-why-tags").await;
    });
}

#[test]
fn hotstuff_messages_are_named_votes() {
    browse(Screen::WIDE.light(), async |page, server| {
        open_at(page, server, "hotstuff-silent-leader", 0.2).await;
        step_until(page, "return document.querySelector('[data-testid=ring]').textContent.includes('Vote')").await;
        assert!(!text(page, "[data-testid=ring]").await.contains("Prepare"));
        page.screenshot("wide-light-why-votes").await;
    });
}

/// Reads the tooltip, if one is open.
async fn tip(page: &Page) -> String {
    text(page, "[data-testid=tip]").await
}

#[test]
fn glossary_opens_by_keyboard_pointer_and_touch() {
    browse(Screen::WIDE, async |page, server| {
        open_at(page, server, "leader-lost", 0.6).await;
        // By keyboard: focus opens the tooltip, and Escape closes only the tooltip.
        page.press('1').await;
        page.press(Key::Tab.into()).await;
        page.read::<()>("document.querySelector('.lesson .word').focus()").await;
        page.wait_for("return document.querySelector('[data-testid=tip]') !== null").await;
        let described = "const word = document.activeElement;
            return document.getElementById(word.getAttribute('aria-describedby')).textContent";
        let read_aloud: String = page.read(described).await;
        assert!(tip(page).await.ends_with(&read_aloud) && read_aloud.len() > 20, "{read_aloud}");
        page.screenshot("wide-dark-why-word").await;
        page.press(Key::Escape.into()).await;
        page.wait_for("return document.querySelector('[data-testid=tip]') === null").await;
        assert!(text(page, ".about h2").await.contains("n1"), "n1 is still selected");
        page.read::<()>("document.querySelector('[data-testid=node-n2] .body').focus()").await;
        page.wait_for("return document.querySelector('[data-testid=tip]')?.textContent.startsWith('term ') === true")
            .await;
        page.press(Key::Escape.into()).await;
        page.wait_for("return document.querySelector('[data-testid=tip]') === null").await;
        // By pointer: the tooltip stays open while hovered.
        let place = "const box = document.querySelector(arguments).getBoundingClientRect(); return [box.x + box.width / 2, box.y + box.height / 2]";
        let of = |selector: &str| place.replace("arguments", &format!("'{selector}'"));
        page.point(page.read(&of("[data-testid=node-n2] .term")).await).await;
        page.wait_for("return document.querySelector('[data-testid=tip]') !== null").await;
        assert!(tip(page).await.starts_with("term A numbered period"));
        page.point(page.read(&of("[data-testid=tip]")).await).await;
        page.read::<()>("return new Promise(rested => setTimeout(rested, 900))").await;
        assert!(tip(page).await.starts_with("term "), "it can be pointed at");
        page.point((700.0, 20.0)).await;
        page.wait_for("return document.querySelector('[data-testid=tip]') === null").await;
        // By a tap.
        page.click_on("[data-testid=hint] .word").await;
        page.wait_for("return document.querySelector('[data-testid=tip]') !== null").await;
    });
}

async fn search(page: &Page, server: &Server) {
    open_at(page, server, "leader-lost", 1.2).await;
    if page.screen.is_phone() {
        page.click("search").await;
    } else {
        page.press('/').await;
    }
    page.write("search-field", "vote request").await;
    page.wait_for("return / found$/.test(document.querySelector('[data-testid=search-found]').textContent)").await;
    assert!(page.read::<u32>("return document.querySelectorAll('[data-testid=hit]').length").await > 0);
    page.click("hit-before").await;
    page.wait_for("return / of \\d+$/.test(document.querySelector('[data-testid=search-found]').textContent)").await;
    let seconds = page.seen().await.seconds;
    assert!(seconds < 1.2, "it goes to where that was");
    if !page.screen.is_phone() {
        assert!(text(page, ".about .title").await.starts_with("RequestVote"));
        let place = text(page, "[data-testid=search-found]").await;
        page.press_with(Some(Key::Shift.into()), 'N').await;
        page.wait_for(&format!(
            "return document.querySelector('[data-testid=search-found]').textContent !== '{place}'"
        ))
        .await;
        assert!(page.seen().await.seconds <= seconds, "the one before");
    }
    page.screenshot(&format!("{}-why-search", page.screen.name())).await;
    fits_sideways(page).await;
    page.write("search-field", "n1 nothing of the kind").await;
    page.wait_for("return document.querySelector('[data-testid=search-found]').textContent === 'nothing found'").await;
    page.click("search-close").await;
    page.wait_for("return document.querySelector('[data-testid=search-field]') === null").await;
}

#[test]
fn search_finds_and_navigates_messages() {
    browse(Screen::WIDE, search);
}

#[test]
fn search_finds_messages_on_phone() {
    browse(Screen::PHONE.light(), search);
}
