//! Protocol-independent display data.
//!
//! Messages, roles, entries and outcomes get a shape, a letter, a symbol and text, so colour is never the only
//! difference. The web UI decides layout, colours and animation. Read `kinds` for the shapes of messages, `messages`
//! for their contents, and `nodes`, `entries` and `outcomes` for the rest. Then read `why`, which explains events and
//! their rules.

mod board;
#[cfg(test)]
mod board_tests;
mod conflict;
mod entries;
pub(crate) mod kinds;
mod messages;
mod nodes;
mod outcomes;
mod subject;
#[cfg(test)]
mod tests;
mod threat;
mod verdict;

pub use super::present::peer;
pub use board::{
    Block, Board, Cell, Column, Grid, Group, Heading, Mark, Proof, Reached, Row, Table, Tree, board, board_kind,
};
pub(crate) use board::{heard_of, runs};
pub use conflict::{Conflict, Side, conflict};
pub use entries::{EntryClass, EntryFace, entry};
pub use kinds::{Chunk, MessageFace, MessageKind, MessageStyle, Shape, Sign};
pub use messages::{legend, message};
pub use nodes::{
    Liars, Ring, RoleFace, liars, marked, members, part_words, picked, role, short_role, standing, term, timer_words,
    tricks, victims,
};
pub use outcomes::{OutcomeFace, is_refusal, operation, outcome};
pub use subject::{Subject, Subjects};
pub use threat::{STEPS, ThreatFace, threat};
pub use verdict::{VerdictFace, verdict};
