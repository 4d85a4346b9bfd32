//! Tests that a student can take the lessons with a pointer, with a presenter remote, or on a phone.

use fantoccini::key::Key;

use super::cluster::text;
use super::page::Page;
use super::shape::scrolls_nowhere;
use super::{Screen, browse};

/// Counts every visible link, button, field and other element that can take the focus.
const CONTROLS: &str = "return [...document.querySelectorAll('a[href], button, input, select, textarea, summary, [tabindex], .word')] \
    .filter(it => it.checkVisibility({ visibilityProperty: true }) && !it.matches('.slide')).length";

/// Whether the page's text fits without scrolling, with the picture beside or above it.
const FITS: &str = "const slide = document.querySelector('.slide'), words = slide.getBoundingClientRect(); \
    const picture = document.querySelector('.stage').getBoundingClientRect(); \
    return slide.scrollHeight <= slide.clientHeight + 1 && (picture.left >= words.right - 1 || picture.bottom <= words.top + 1)";

/// Waits for a page of a lesson in this phase.
async fn on_page(page: &Page, lesson: &str, number: usize, phase: &str) {
    let selector = format!("[data-lesson={lesson}][data-page=\"{number}\"][data-phase={phase}]");
    page.wait_for(&format!("return document.querySelector('{selector}') !== null")).await;
}

async fn runs(page: &Page, scenario: &str) {
    page.wait_for(&format!("return document.querySelector('[data-testid=scenario]').dataset.running === '{scenario}'"))
        .await;
}

#[test]
fn first_lesson_shows_question_and_few_controls() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&format!("{}#learn", server.page)).await;
        on_page(page, "why-agree", 0, "asked").await;
        let controls: usize = page.read(CONTROLS).await;
        assert!((10..=15).contains(&controls), "{controls} controls");
        page.click("choice-0").await;
        page.click("turn").await;
        on_page(page, "why-agree", 0, "answered").await;
        let aloud = text(page, "[aria-live][data-testid=outcome]").await;
        assert!(aloud.starts_with("No: Both. The copies have diverged"), "{aloud}");

        page.open(&format!("{}#learn", server.page)).await;
        on_page(page, "why-agree", 1, "asked").await;
        page.click("all-lessons").await;
        assert!(text(page, "[data-testid=lesson-why-agree]").await.ends_with("1 of 3 pages seen, 0 correct"));
        page.click("lesson-split-vote").await;
        on_page(page, "split-vote", 0, "asked").await;
        page.click("to-laboratory").await;
        page.wait_for("return document.querySelector('.lesson h3')?.textContent === 'Split vote, page 1'").await;
    });
}

/// Completes a text-heavy lesson using only PageDown.
async fn lead_through(page: &Page, address: &str) {
    page.visit(address).await;
    for number in 0..4 {
        on_page(page, "pbft-normal-case", number, "asked").await;
        assert!(page.read::<bool>(FITS).await, "the question of page {number}");
        page.press(Key::PageDown.into()).await;
        page.wait_for("return document.querySelector('[data-testid=hint]').textContent !== ''").await;
        page.press(Key::PageDown.into()).await;
        on_page(page, "pbft-normal-case", number, "answered").await;
        assert!(page.read::<bool>(FITS).await, "the answer of page {number}");
        page.screenshot(&format!("learning-{}-{number}", page.screen.name())).await;
        page.press(Key::PageDown.into()).await;
    }
    on_page(page, "pbft-view-change", 0, "asked").await;
    page.press(Key::PageUp.into()).await;
    on_page(page, "pbft-normal-case", 3, "asked").await;
    scrolls_nowhere(page).await;
}

/// Each page also fits one slide.
#[test]
fn presenter_remote_drives_lesson() {
    browse(Screen { size: (1280, 720), ..Screen::WIDE }, async |page, server| {
        lead_through(page, &format!("{}#learn=pbft-normal-case&lecture", server.page)).await;
    });
}

#[test]
fn lesson_figure_stays_above_question_on_phone() {
    browse(Screen::PHONE.light(), async |page, server| {
        lead_through(page, &format!("{}#learn=pbft-normal-case", server.page)).await;
    });
}

#[test]
fn scenario_search_matches_synonyms() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        for (typed, scenario) in
            [("equivocating", "pbft-two-faced-primary"), ("joint", "members"), ("network partition", "cut-off-leader")]
        {
            page.click("scenario").await;
            for letter in typed.chars() {
                page.press(letter).await;
            }
            page.wait_for(&format!(
                "return document.getElementById(document.querySelector('[data-testid=scenario]').getAttribute('aria-activedescendant'))?.id === 'scenario-{scenario}'"
            ))
            .await;
            page.press(Key::Enter.into()).await;
            runs(page, scenario).await;
            page.press(' ').await;
            page.until("keys are the page's again", |seen| seen.playing).await;
            page.press(' ').await;
        }
    });
}
