//! Can somebody learn from the page alone, with a pointer, with keys, or on a phone?

use fantoccini::key::Key;

use super::cluster::text;
use super::page::Page;
use super::process::Server;
use super::shape::scrolls_nowhere;
use super::{Look, browse};

/// Waits for a page of the lesson that is open.
async fn on_page(page: &Page, number: usize) {
    page.wait_for(&format!("return document.querySelector('[data-testid=page]')?.dataset.page === '{number}'")).await;
}

/// Waits until the run has answered the question.
async fn answered(page: &Page) {
    page.wait_for("return document.querySelector('.choices.decided') !== null").await;
    page.until("it stands still", |seen| !seen.playing).await;
}

async fn runs(page: &Page, scenario: &str) {
    page.wait_for(&format!("return document.querySelector('[data-testid=scenario]').dataset.running === '{scenario}'"))
        .await;
}

#[test]
fn a_first_visit_is_asked_a_question_that_the_run_answers_and_the_next_one_goes_on_there() {
    browse(Look::WIDE, async |page, server| {
        page.open(&server.page).await;
        on_page(page, 0).await;
        assert_eq!(text(page, "[data-testid=hint]").await, text(page, ".page h4").await, "nothing gives it away");
        page.click("choice-0").await;
        answered(page).await;
        let right: usize = page
            .read("return [...document.querySelectorAll('.choices button')].findIndex(it => it.matches('.ok'))")
            .await;
        let seen = page.seen().await;
        assert_eq!(seen.nodes.iter().position(|node| node.role.contains("candidate")), Some(right), "{seen:?}");
        page.click("turn").await;
        on_page(page, 1).await;

        page.open(&server.page).await;
        on_page(page, 1).await;

        page.read::<()>("localStorage.setItem('quorumscope.lessons', 'paxos-single-decree=3')").await;
        page.open(&server.page).await;
        runs(page, "leader-lost").await;
    });
}

#[test]
fn a_lesson_is_taken_by_keys_and_its_answers_are_read_aloud() {
    browse(Look::WIDE, async |page, server| {
        page.open(&server.page).await;
        page.press('n').await;
        page.until("the first choice has the focus", |seen| seen.focus == "choice-0").await;
        page.press(Key::Tab.into()).await;
        page.press(Key::Enter.into()).await;
        answered(page).await;
        assert!(
            page.read::<bool>("return document.querySelector('[data-testid=choice-1]').ariaPressed === 'true'").await
        );
        let aloud: String =
            page.read("return document.querySelector('.page [aria-live][data-testid=outcome]').innerText").await;
        assert!(aloud.contains("timer ran out first"), "{aloud}");
        page.press('n').await;
        page.until("the way on has the focus", |seen| seen.focus == "turn").await;
        page.press(Key::Enter.into()).await;
        on_page(page, 1).await;
    });
}

#[test]
fn a_scenario_is_found_by_typing_what_people_call_it() {
    browse(Look::WIDE, async |page, server| {
        page.open(&server.page).await;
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

#[test]
fn on_a_phone_the_question_is_below_the_picture_and_gives_way_to_the_run() {
    /// The lesson's panel, with nothing sliding.
    const OPEN: &str = "const panel = document.querySelector('.panel.lesson'); \
                        return panel.matches('.open') && panel.getAnimations().length === 0";
    /// Whether the way on, which is below the answer, lies within the window.
    const SEEN: &str = "return document.querySelector('#turn').getBoundingClientRect().bottom <= innerHeight";
    browse(Look::PHONE, async |page, server| {
        page.open(&server.page).await;
        page.screenshot("learning-phone-opened").await;
        page.click("hint").await;
        page.wait_for(OPEN).await;
        page.screenshot("learning-phone-asked").await;
        page.click("choice-0").await;
        page.wait_for("return !document.querySelector('.panel.lesson').matches('.open')").await;
        answered(page).await;
        page.wait_for(OPEN).await;
        page.screenshot("learning-phone-answered").await;
        assert!(page.read::<bool>(SEEN).await, "the answer is in sight");
        scrolls_nowhere(page).await;
    });
}

async fn look_around(page: &Page, server: &Server) {
    let theme = if page.look.dark { "dark" } else { "light" };
    page.open(&server.page).await;
    for (width, height) in [(1440, 900), (853, 480), (390, 844)] {
        page.resize((width, height)).await;
        page.choose("scenario", "log-replication").await;
        runs(page, "log-replication").await;
        let picture = async |what: &str| {
            page.screenshot(&format!("learning-{width}x{height}-{theme}-{what}")).await;
            scrolls_nowhere(page).await;
        };
        picture("asked").await;
        page.press('n').await;
        page.press(Key::Enter.into()).await;
        answered(page).await;
        picture("answered").await;
        page.press(Key::Escape.into()).await;
        page.click("scenario").await;
        picture("list").await;
        page.press(Key::Escape.into()).await;
    }
}

#[test]
fn lessons_and_the_list_of_scenarios_have_room_everywhere() {
    browse(Look::WIDE, look_around);
}
