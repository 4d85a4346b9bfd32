//! The learner's results, as the browser stores them.
//!
//! The text has one `ID=RESULTS` item per started lesson, separated by spaces, with the most recent last. `RESULTS` has
//! one letter per page. Earlier versions stored a page count instead, which is read as that many watched pages.

use crate::lessons::Lesson;

/// The learner's result on one page.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum PageResult {
    /// The learner has not seen the answer.
    Unseen = b'-',
    /// The learner has seen the answer without predicting it.
    Watched = b'w',
    /// The latest prediction was wrong.
    Wrong = b'x',
    /// The latest prediction was correct.
    Correct = b'c',
}

/// Returns the result of each page of `lesson`. Unreadable text counts as unseen.
#[must_use]
pub fn results(progress: &str, lesson: &Lesson) -> Vec<PageResult> {
    use PageResult::{Correct, Unseen, Watched, Wrong};
    let stored = progress.split(' ').find_map(|item| item.strip_prefix(lesson.id()?)?.strip_prefix('='));
    let stored = stored.unwrap_or_default();
    let watched: usize = stored.parse().unwrap_or(0);
    let result = |page: usize| {
        let is_stored = |result: &PageResult| stored.as_bytes().get(page) == Some(&(*result as u8));
        [Watched, Wrong, Correct].into_iter().find(is_stored).unwrap_or(if page < watched { Watched } else { Unseen })
    };
    (0..lesson.slides.len()).map(result).collect()
}

/// Returns `progress` with a new result for a page, or `None` for a custom lesson. Watching a page again keeps the
/// result of an earlier prediction.
#[must_use]
pub fn record(progress: &str, lesson: &Lesson, page: usize, result: PageResult) -> Option<String> {
    let id = lesson.id()?;
    let mut results = results(progress, lesson);
    let stored = results.get_mut(page)?;
    if result != PageResult::Watched || *stored == PageResult::Unseen {
        *stored = result;
    }
    let others = progress.split_whitespace().filter(|item| item.split('=').next() != Some(id));
    let mut text: String = others.flat_map(|item| [item, " "]).chain([id, "="]).collect();
    text.extend(results.into_iter().map(|result| char::from(result as u8)));
    Some(text)
}
