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

pub use super::present::peer_message_display;
pub use crate::text::client_name;
pub use board::{
    Block, Board, Cell, CommitChain, Grid, Heading, NewViewDisplay, PreparedCertificate, Row, Table, Tree, VoteColumn,
    VoteGroup, VoteMark, VoteProgress, board, board_name,
};
pub(crate) use board::{is_running, received_from};
pub use conflict::{Conflict, ConflictSide, first_conflict};
pub use contents::{
    LogSlot, MessageLabel, NodeLog, NodeSet, RequestStatus, ShownValue, log_tails, message_label, node_sets,
    request_status,
};
pub(crate) use contents::{MessageContext, newest_command_holders};
pub(crate) use entries::truncate_label;
pub use entries::{EntryClass, EntryDisplay, entry_display};
pub use kinds::{ChunkRange, Glyph, MessageDisplay, MessageKind, MessageStyle, Shape};
pub use messages::message_display;
pub use nodes::{
    ByzantineVoters, RingStyle, RoleDisplay, available_attacks, bare_role, byzantine_voters, member_status_label,
    membership_label, possible_victims, role_display, short_role, status_label, targeted_endpoints, term_label,
    timer_label, with_byzantine_remarks,
};
pub(crate) use outcomes::outcome_phrase;
pub use outcomes::{OutcomeDisplay, operation_status, outcome_display};
pub use replication::carried_entries;
pub use tallies::{Tally, tallies, tally_legend};
pub use threat::{THREAT_STEPS, ThreatDisplay, threat_display};
pub use verdict::{ConvictionDisplay, conviction_display};
pub use vote_tag::{VoteTag, VoteTags};
