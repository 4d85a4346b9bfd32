//! Protocol-independent display data.
//!
//! Messages, roles, entries and outcomes get a shape, a letter, a symbol and text, so colour is never the only
//! difference. The web UI decides layout, colours and animation. Read `kinds` for the shapes of messages, `messages`
//! for their contents, and `nodes`, `entries` and `outcomes` for the rest. Then read `explanation`, which covers events
//! and their rules.

mod board;
#[cfg(test)]
mod board_tests;
mod conflict;
mod contents;
mod entries;
pub(crate) mod kinds;
mod messages;
mod nodes;
mod outcomes;
mod replication;
mod tallies;
#[cfg(test)]
mod tests;
mod threat;
mod verdict;
mod vote_tag;

pub use super::present::peer;
pub use board::{
    Block, Board, Cell, CommitChain, Grid, Heading, NewViewDisplay, PreparedCertificate, Row, Table, Tree, VoteColumn,
    VoteGroup, VoteMark, VoteProgress, board, board_kind,
};
pub(crate) use board::{is_running, received_from};
pub use conflict::{Conflict, ConflictSide, conflict};
pub(crate) use contents::{Delivery, holders};
pub use contents::{
    LogSlot, MessageLabel, NodeLog, NodeSet, RequestStatus, ShownValue, client_name, log_tails, message_label,
    node_sets, request_status,
};
pub(crate) use entries::shortened;
pub use entries::{EntryClass, EntryDisplay, entry};
pub use kinds::{ChunkRange, Glyph, MessageDisplay, MessageKind, MessageStyle, Shape};
pub use messages::message;
pub use nodes::{
    ByzantineVoters, RingStyle, RoleDisplay, attacks, bare_role, byzantine_voters, marked, member_status_label,
    members, role, short_role, status_label, targeted, term, timer_label, victims,
};
pub(crate) use outcomes::outcome_phrase;
pub use outcomes::{OutcomeDisplay, operation, outcome};
pub use replication::carried_entries;
pub use tallies::{Tally, tallies, tally_legend};
pub use threat::{STEPS, ThreatDisplay, threat};
pub use verdict::{VerdictDisplay, verdict};
pub use vote_tag::{VoteTag, VoteTags};
