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
mod vote_tag;
#[cfg(test)]
mod tests;
mod threat;
mod verdict;

pub use super::present::peer;
pub use board::{
    Block, Board, Cell, VoteColumn, Grid, VoteGroup, Heading, VoteMark, CommitChain, VoteProgress, Row, Table, Tree, board, board_kind,
};
pub(crate) use board::{received_from, is_running};
pub use conflict::{Conflict, ConflictSide, conflict};
pub use entries::{EntryClass, EntryDisplay, entry};
pub use kinds::{ChunkRange, MessageDisplay, MessageKind, MessageStyle, Shape, Glyph};
pub use messages::{legend, message};
pub use nodes::{
    ByzantineVoters, RingStyle, RoleDisplay, byzantine_voters, marked, members, member_status_label, targeted, role, short_role, status_label, term, timer_label,
    attacks, victims,
};
pub use outcomes::{OutcomeDisplay, is_rejection, operation, outcome};
pub use vote_tag::{VoteTag, VoteTags};
pub use threat::{STEPS, ThreatDisplay, threat};
pub use verdict::{VerdictDisplay, verdict};
