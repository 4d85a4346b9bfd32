//! Protocol-independent display data.
//!
//! Messages, roles, entries and outcomes get a symbol and text, so colour is never the only difference. The web UI
//! decides layout, colours and animation. Read `kinds` for the kinds of messages, `messages` for their contents, and
//! `nodes`, `entries` and `outcomes` for the rest. `tally` has the votes that a node has counted. Then read
//! `causes`, which covers events and their rules.

mod board;
#[cfg(test)]
mod board_tests;
mod conflict;
mod contents;
mod entries;
pub(crate) mod kinds;
mod labels;
#[cfg(test)]
mod labels_tests;
mod log_notes;
mod messages;
mod new_view;
mod nodes;
mod outcomes;
mod replication;
mod tally;
#[cfg(test)]
pub(super) mod tally_tests;
#[cfg(test)]
mod tests;
mod threat;
mod verdict;
mod vote_tag;
mod votes;

pub use super::presentation::peer_message_display;
pub use crate::protocols::pbft::tally::status_tally as pbft_status_tally;
pub(crate) use board::is_running;
pub use board::{Block, Board, Cell, CommitChain, Heading, Row, Table, Tree, VoteProgress, board, board_name};
pub use conflict::{Conflict, ConflictSide, first_conflict};
pub(crate) use contents::{AcceptedEntry, MessageContext, index_of_request, newest_command_holders, request_label};
pub use contents::{
    LogSlot, MessageLabel, NodeLog, NodeSet, RequestStatus, ShownValue, message_label, node_sets, request_status,
};
pub use entries::{EntryClass, EntryDisplay, entry_display, is_internal};
pub use kinds::{ChunkRange, Glyph, MessageDisplay, MessageKind, MessageStyle};
pub(crate) use labels::{
    LONG_LABEL_CHARS, SHORT_LABEL_CHARS, abbreviate_to, distinct_request, have_same_requests, summarize_requests,
};
pub use labels::{RequestIdentity, abbreviate, long_label};
pub use log_notes::{LogNote, log_note_legend, log_notes};
pub use messages::message_display;
pub use new_view::{NewViewTable, Report, ReportColumn, new_view_table};
pub use nodes::{
    ByzantineVoters, RingStyle, RoleDisplay, attack_description, ballot_label, bare_role, byzantine_voters,
    member_status_label, membership_label, possible_victims, role_display, short_role, status_label,
    targeted_endpoints, term_label, timer_label, with_byzantine_remarks,
};
pub(crate) use outcomes::outcome_phrase;
pub use outcomes::{OutcomeDisplay, operation_status, outcome_display};
pub use replication::carried_entries;
pub use tally::{Seat, SeatRow, Standing, Tally, Topic, VotePhase, tally};
pub(crate) use tally::{TallyContext, signed_hash_label};
pub use threat::{THREAT_STEPS, ThreatDisplay, threat_display};
pub use verdict::{ConvictionDisplay, conviction_display};
pub use vote_tag::{VoteTag, VoteTags};
pub use votes::{Focus, FocusedVotes, TallyColumns, Votes, votes};
