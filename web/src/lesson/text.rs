//! Text for the lesson stage, apart from the lessons' own texts.

use super::progress::PageResult;

/// Accessible name of the lesson panel.
pub const PANEL: &str = "Lesson";
/// Heading of the lesson list, and the button that opens it.
pub const LESSONS: &str = "All lessons";
/// Button that opens the search, and the label of its field.
pub const SEARCH: &str = "Search";
/// Introduction below the heading of the lesson list.
pub const INTRODUCTION: &str = "Each page asks one question. Make a prediction, then watch the run to check it.";
/// Appended to the error for an invalid lesson link.
pub const CHOOSE_FROM_LIST: &str = "Choose a lesson from the list.";
/// Closes the list.
pub const CLOSE: &str = "Back to the lesson";
/// Link to the lessons on the map page.
pub const MAP: &str = "Four more lessons on the map";
/// Description of the lessons on the map page.
pub const MAP_DESCRIPTION: &str = "What consensus is for: programs that keep running when their machine fails.";
/// Opens a lesson file.
pub const OPEN_FILE: &str = "Open or drop a lesson file of your own";
/// Link to the documentation of lesson files.
pub const HOW_TO_WRITE: &str = "How to write one";
/// Button that returns to the previous page.
pub const BACK: &str = "Back";
/// Button that returns to the page's question.
pub const AGAIN: &str = "Again";
/// Plays the run without a prediction.
pub const WATCH: &str = "Just watch";
/// Skips the rest of the run.
pub const SKIP: &str = "Skip ahead";
/// Pauses the run.
pub const PAUSE: &str = "Pause";
/// Resumes the run.
pub const PLAY: &str = "Play";
/// Button that advances to the next page.
pub const NEXT: &str = "Next";
/// Button that advances to the next lesson.
pub const NEXT_LESSON: &str = "Next lesson";
/// Leaves the lesson at the present moment.
pub const OPEN_IN_LABORATORY: &str = "Open in the laboratory";

/// The lesson and page number above the title. A custom lesson has no number.
#[must_use]
pub fn breadcrumb(number: Option<usize>, page: usize, pages: usize) -> String {
    let lesson = number.map(|number| format!("Lesson {number} · ")).unwrap_or_default();
    format!("{lesson}{page} of {pages}")
}

/// Formats the learner's progress in a lesson, given the result of each page.
#[must_use]
pub fn progress_summary(results: &[PageResult]) -> String {
    let count = |wanted: PageResult| results.iter().filter(|result| **result == wanted).count();
    let pages = results.len();
    let correct = count(PageResult::Correct);
    let seen = pages - count(PageResult::Unseen);
    let predicted = correct + count(PageResult::Wrong);
    match (seen, predicted) {
        (0, _) => format!("{pages} pages"),
        _ if correct == pages => format!("✓ all {pages} correct"),
        (_, 0) => format!("{seen} of {pages} pages watched"),
        _ => format!("{seen} of {pages} pages seen, {correct} correct"),
    }
}

/// The name of a page's run.
#[must_use]
pub fn run_name(lesson: &str, page: usize) -> String {
    format!("{lesson}, page {page}")
}

/// Error for a file that is not a valid lesson or scenario.
#[must_use]
pub fn invalid_file(file: &str, error: &dyn core::fmt::Display) -> String {
    format!("{file} cannot be opened: {error}")
}

/// Notice that a file opened from a lesson has no pages and opens as a scenario.
#[must_use]
pub fn no_pages(file: &str) -> String {
    format!("{file} has no pages, so it opens as a scenario instead of a lesson.")
}
