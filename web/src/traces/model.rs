//! A recorded run that is being loaded from a trace file.

use core::cell::RefCell;
use core::fmt;

use quorumscope_core::record::Record;

use crate::model::cursor::{Cursor, to_record_time};
use crate::shared::Shared;

/// A recorded run. Its records are compressed as they arrive, so the file never has to fit in memory.
#[derive(Clone, PartialEq)]
pub struct Trace {
    /// The file's name.
    pub file: String,
    /// The run's scenario as TOML. Empty if the file has none.
    pub scenario: String,
    /// Clones of the trace share the records.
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

    /// Takes the records, or copies them if a clone still needs them.
    pub(crate) fn take_cursor(&self) -> Cursor {
        if self.cursor.is_unique() {
            return self.cursor.take();
        }
        let original = self.cursor.borrow();
        let mut copy = Cursor::default();
        for piece in original.export() {
            copy.push_encoded(&piece, to_record_time(original.known_until));
        }
        copy
    }
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trace").field("file", &self.file).finish_non_exhaustive()
    }
}
