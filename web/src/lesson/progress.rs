//! The learner's results, as the browser stores them.
//!
//! The text has one `ID=RESULTS` item per started lesson, separated by spaces, with the most recent last. `RESULTS` has
//! one letter per page. Earlier versions stored a page count instead, which is read as that many watched pages.

use crate::lessons::Lesson;

// The letter that stores each result.
const UNSEEN: u8 = b'-';
const WATCHED: u8 = b'w';
const WRONG: u8 = b'x';
const CORRECT: u8 = b'c';

/// The learner's result on one page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PageResult {
    /// The learner has not seen the answer.
    Unseen = UNSEEN,
    /// The learner has seen the answer without predicting it.
    Watched = WATCHED,
    /// The latest prediction was wrong.
    Wrong = WRONG,
    /// The latest prediction was correct.
    Correct = CORRECT,
}

/// Returns the result of each page of `lesson`. Unreadable text counts as unseen.
#[must_use]
pub fn results(progress: &str, lesson: &Lesson) -> Vec<PageResult> {
    let letters = stored_letters(progress, lesson).unwrap_or_default();
    let watched_pages: usize = letters.parse().unwrap_or(0);
    let result_of_page = |page: usize| match letters.as_bytes().get(page).copied() {
        Some(WATCHED) => PageResult::Watched,
        Some(WRONG) => PageResult::Wrong,
        Some(CORRECT) => PageResult::Correct,
        _ if page < watched_pages => PageResult::Watched,
        _ => PageResult::Unseen,
    };
    (0..lesson.slides.len()).map(result_of_page).collect()
}

/// Returns the `RESULTS` part of the lesson's item, if `progress` has one.
fn stored_letters<'a>(progress: &'a str, lesson: &Lesson) -> Option<&'a str> {
    let id = lesson.id()?;
    progress.split(' ').find_map(|item| item.strip_prefix(id)?.strip_prefix('='))
}

/// Returns `progress` with a new result for a page, or `None` for a custom lesson. Watching a page again keeps the
/// result of an earlier prediction.
#[must_use]
pub fn with_result(progress: &str, lesson: &Lesson, page: usize, result: PageResult) -> Option<String> {
    let id = lesson.id()?;
    let mut results = results(progress, lesson);
    let page_result = results.get_mut(page)?;
    if result != PageResult::Watched || *page_result == PageResult::Unseen {
        *page_result = result;
    }

    // Keep the other lessons' items, and write this lesson's last.
    let mut text = String::new();
    for item in progress.split_whitespace() {
        if item.split('=').next() != Some(id) {
            text.push_str(item);
            text.push(' ');
        }
    }
    text.push_str(id);
    text.push('=');
    for result in results {
        text.push(char::from(result as u8));
    }
    Some(text)
}
