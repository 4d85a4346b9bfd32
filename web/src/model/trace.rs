//! A recorded run that is being loaded from a trace file.

use core::cell::RefCell;
use core::fmt;

use quorumscope_core::record::Record;

use super::cursor::Cursor;
use crate::shared::Shared;

/// A recorded run. Its records are compressed as they arrive, so the file never has to fit in memory.
#[derive(Clone, PartialEq)]
pub struct Trace {
    /// The file's name.
    pub file: String,
    /// The run's scenario as TOML. Empty if the file has none.
    pub scenario: String,
    /// Clones of the trace share the records, until the model takes them.
    cursor: Shared<RefCell<Cursor>>,
}

impl Trace {
    /// A trace without records.
    #[must_use]
    pub fn new(file: String) -> Self {
        Self { file, scenario: String::new(), cursor: Shared::default() }
    }

    /// Appends the file's next records.
    pub fn push(&self, records: Vec<Record>) {
        let end = records.iter().map(|record| record.at).max().unwrap_or_default();
        self.cursor.borrow_mut().push(records, end);
    }

    pub(super) fn take_cursor(&self) -> Cursor {
        self.cursor.take()
    }
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trace").field("file", &self.file).finish_non_exhaustive()
    }
}
