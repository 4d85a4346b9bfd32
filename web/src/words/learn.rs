//! Text for the lesson stage, apart from the lessons' own texts.

/// The name of the panel with the page.
pub const PANEL: &str = "Lesson";
/// Opens the list of lessons, and heads it.
pub const LESSONS: &str = "All lessons";
/// Below that heading.
pub const INVITATION: &str = "Each page asks one question. You predict, and a real run decides.";
/// Follows the error of an address.
pub const CHOOSE: &str = "Choose a lesson from the list.";
/// Closes the list.
pub const CLOSE: &str = "Back to the lesson";
/// Leads to the lessons of the map.
pub const MAP: &str = "Four more lessons on the map";
/// What these are about.
pub const MAP_ABOUT: &str = "What consensus is for: programs that go on when their machine fails.";
/// Opens a lesson file.
pub const OPEN_FILE: &str = "Open or drop a lesson file of your own";
/// Leads to the page that explains lesson files.
pub const HOW_TO_WRITE: &str = "How to write one";
/// To the page before.
pub const BACK: &str = "Back";
/// Back to the page's question.
pub const AGAIN: &str = "Again";
/// Plays the run without a prediction.
pub const WATCH: &str = "Just watch";
/// Skips the rest of the run.
pub const SKIP: &str = "Skip to the answer";
/// Pauses the run.
pub const PAUSE: &str = "Pause";
/// Plays it on.
pub const PLAY: &str = "Play";
/// To the next page.
pub const NEXT: &str = "Next";
/// To the next lesson.
pub const NEXT_LESSON: &str = "Next lesson";
/// Leaves the lesson at the present moment.
pub const LEAVE: &str = "Open in the laboratory";

/// Over the title. A teacher's own lesson has no number.
#[must_use]
pub fn place(number: Option<usize>, page: usize, pages: usize) -> String {
    let lesson = number.map(|number| format!("Lesson {number} · ")).unwrap_or_default();
    format!("{lesson}{page} of {pages}")
}

/// How far the learner is in a lesson.
#[must_use]
pub fn progress(read: usize, pages: usize) -> String {
    match read {
        0 => format!("{pages} pages"),
        _ if read == pages => "✓ done".into(),
        _ => format!("{read} of {pages} pages"),
    }
}

/// The name of a page's run.
#[must_use]
pub fn run(lesson: &str, page: usize) -> String {
    format!("{lesson}, page {page}")
}

/// A file that is no lesson.
#[must_use]
pub fn refused(file: &str, error: &dyn core::fmt::Display) -> String {
    format!("{file} cannot be opened: {error}")
}

/// A file that came to the lesson stage and opens in the laboratory.
#[must_use]
pub fn no_pages(file: &str) -> String {
    format!("{file} has no pages, so it is no lesson. It opens as a scenario.")
}
