//! Tests that all essential actions work without a pointer.

use fantoccini::key::Key;

use super::page::Page;
use super::{Screen, browse};

/// Presses Tab until this control has the focus.
pub async fn tab_to(page: &Page, name: &str) {
    /// Exceeds the number of controls and glossary terms on the page.
    const STOPS: usize = 160;
    for _ in 0..STOPS {
        page.press(Key::Tab.into()).await;
        if page.seen().await.focus == name {
            return;
        }
    }
    panic!("Tab does not reach {name}");
}

#[test]
fn keyboard_plays_steps_and_seeks() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press(' ').await;
        page.until("it plays", |seen| seen.playing).await;
        page.until("a leader", |seen| seen.leader().is_some()).await;
        page.press(' ').await;
        let stopped = page.until("it stands", |seen| !seen.playing).await;

        page.press(Key::Right.into()).await;
        let forward = page.until("one event forward", |seen| seen.position != stopped.position).await;
        page.press(Key::Left.into()).await;
        page.until("one event back", |seen| seen.position == stopped.position).await;
        page.press(Key::Right.into()).await;
        let again = page.until("forward again", |seen| seen.position == forward.position).await;
        assert_eq!(again.moment(), forward.moment());

        page.press(Key::Home.into()).await;
        let home = page.until("the beginning", |seen| seen.seconds == 0.0).await;
        assert_eq!(home.leader(), None);
        page.press_with(Some(Key::Shift.into()), Key::Right.into()).await;
        page.until("the first mark", |seen| seen.seconds > 0.0).await;
        page.press(Key::End.into()).await;
        page.until("the end", |seen| seen.seconds == seen.end && seen.leader().is_some()).await;
    });
}

#[test]
fn keyboard_crashes_node_and_sends_request() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press(Key::End.into()).await;
        let seen = page.until("a leader at the end of what is known", |seen| seen.leader().is_some()).await;
        let leader = seen.leader().expect("it was just seen").id.clone();

        page.press('p').await;
        page.until("the form has the focus", |seen| seen.focus == "propose-key").await;
        page.press(Key::Enter.into()).await;
        page.until("the operation is listed", |seen| seen.operations.iter().any(|line| line.contains("set x = 1")))
            .await;
        page.press(Key::Escape.into()).await;
        page.press(Key::Tab.into()).await;
        page.press(Key::Tab.into()).await;

        let digit = leader.chars().last().expect("a node has a name");
        page.press(digit).await;
        page.press('k').await;
        page.until("the crash", |seen| seen.node(&leader).status == "crashed").await;
        page.press_with(Some(Key::Control.into()), 'z').await;
        page.until("the crash is undone", |seen| seen.node(&leader).status == "up").await;
        page.press_with(Some(Key::Control.into()), 'y').await;
        page.until("the crash is done again", |seen| seen.node(&leader).status == "crashed").await;
    });
}

/// They add few tab stops, and the arrow keys move between them.
#[test]
fn glossary_terms_and_entries_use_roving_focus() {
    /// Counts the elements that share a tab stop, and those of them that Tab reaches.
    const STOPS: &str = "const all = [...document.querySelectorAll('[data-stop]')];
        return [all.length, all.filter(item => item.tabIndex === 0).length]";
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press(Key::End.into()).await;
        page.until("a leader", |seen| seen.leader().is_some() && seen.committed("") == 5).await;
        page.press('1').await;
        page.wait_for("return document.querySelectorAll('.inspect .word').length > 3").await;
        page.press(Key::Tab.into()).await;
        let (all, stops): (usize, usize) = page.read(STOPS).await;
        // One stop for the terms of each of three regions, and one for the only log column.
        assert!(all > 15 && stops == 4, "{stops} of {all}");

        page.read::<()>("document.querySelector('.inspect .word').focus()").await;
        let place = "const words = [...document.querySelectorAll('.inspect .word')]; return words.indexOf(document.activeElement)";
        page.press(Key::Down.into()).await;
        page.press(Key::Down.into()).await;
        page.press(Key::Up.into()).await;
        assert_eq!(page.read::<i32>(place).await, 1);
        page.wait_for("return document.querySelector('[data-testid=tip]') !== null").await;
        page.press(Key::Tab.into()).await;
        assert_eq!(page.read::<i32>(place).await, -1, "Tab leaves the words");
    });
}

/// Focus stays in a list, and moves to the element that replaces a focused button.
#[test]
fn focus_survives_list_and_button_updates() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        let speed = "return document.querySelector('[data-testid=speed]').value";
        let before: String = page.read(speed).await;
        tab_to(page, "speed").await;
        page.press(Key::Down.into()).await;
        page.press(Key::Down.into()).await;
        assert_eq!(page.seen().await.focus, "speed");
        assert_ne!(page.read::<String>(speed).await, before);
        page.press(Key::Escape.into()).await;

        page.press('1').await;
        tab_to(page, "menu-crash").await;
        page.press(Key::Enter.into()).await;
        page.until("the way back has the focus", |seen| seen.focus == "menu-restart").await;
        page.press(Key::Enter.into()).await;
        page.until("it goes back and forth", |seen| seen.node("n1").status == "up" && seen.focus == "menu-crash").await;
    });
}

#[test]
fn help_and_theme_shortcuts_work_with_visible_focus() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press('d').await;
        page.until("the light theme", |seen| seen.theme == "light").await;
        page.press('d').await;
        page.until("the dark theme", |seen| seen.theme == "dark").await;
        page.press('?').await;
        page.until("the help", |seen| seen.help).await;
        page.screenshot("wide-dark-help").await;
        page.press(Key::Escape.into()).await;
        page.until("no help", |seen| !seen.help).await;

        tab_to(page, "play").await;
        let outline: String = page.read("return getComputedStyle(document.activeElement).outlineStyle").await;
        assert_ne!(outline, "none", "the focus is drawn");
        page.press(' ').await;
        page.until("it plays", |seen| seen.playing).await;
        page.press(' ').await;
        page.until("it stands", |seen| !seen.playing).await;
        tab_to(page, "timeline").await;
        let before = page.seen().await;
        page.press(Key::Right.into()).await;
        page.until("the slider moves", |seen| seen.position != before.position).await;
    });
}

#[test]
fn help_sheet_takes_focus() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.press('?').await;
        let before = page.until("the help has the focus", |seen| seen.help && seen.focus == "help-close").await;
        page.press(Key::Right.into()).await;
        page.press(Key::PageDown.into()).await;
        page.press(Key::Enter.into()).await;
        let after = page.until("no help", |seen| !seen.help).await;
        assert_eq!((after.time, after.playing), (before.time, false), "keys that scroll it do nothing else");
    });
}

#[test]
fn shortcuts_work_after_leaving_form_controls() {
    browse(Screen::WIDE, async |page, server| {
        page.open(&server.laboratory()).await;
        page.choose("speed", super::analysis::TENTH).await;
        page.press(' ').await;
        page.until("it plays", |seen| seen.playing).await;
        page.press(' ').await;
        page.until("it stands", |seen| !seen.playing).await;

        page.press('p').await;
        page.until("the field has the focus", |seen| seen.focus == "propose-key").await;
        page.press(Key::Escape.into()).await;
        page.until("the field is left", |seen| seen.focus != "propose-key").await;
        page.press('p').await;
        page.until("the field has the focus again", |seen| seen.focus == "propose-key").await;
        page.press(Key::Enter.into()).await;
        page.until("what was asked waits", |seen| seen.operations.iter().any(|line| line.contains("set x = 1"))).await;
        assert_eq!(page.seen().await.focus, "propose-key", "Enter keeps the focus");
        page.press(Key::Escape.into()).await;
        page.press('k').await;
        page.until("a key that needs a node says so", |seen| {
            seen.notices.iter().any(|notice| notice.text.contains("Select a node first"))
        })
        .await;
    });
}
