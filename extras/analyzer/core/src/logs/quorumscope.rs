//! Log patterns for Quorumscope's own Raft nodes.
//!
//! Only the first line of a process names its writer. Votes are not logged.

use super::event::EventKind;
use super::record::Layout;
use super::stamp::MS;
use super::table::{LogFormat, Member, PatternRow};

pub(super) const FORMAT: LogFormat = LogFormat {
    name: "Quorumscope node log",
    layouts: &[Layout::Tracing],
    patterns: PATTERNS,
    parse_member: |id| Member { id: id.into(), ..Member::default() },
    parse_members: |_| Vec::new(),
    // The leader checks its quorum once per maximum election timeout, which is 300 ms.
    steps_down_within_us: 600 * MS,
    timeout_spread_us: 200 * MS,
    shortest_stall_us: 100 * MS,
    logs_vote_requests: false,
    followers_name_leaders: true,
    logs_transfers: true,
    logs_silence: false,
    no_votes_note: "The logs contain no votes. Quorumscope nodes do not log them.",
    disk_metric: "consensus_disk_wait_seconds",
    server: None,
};

const TERM: (&str, &str) = ("term", "<term>");
const PEER: (&str, &str) = ("peer", "<peer>");
const LEADER: (&str, &str) = ("leader", "<leader>");
const TOOK: (&str, &str) = ("took", "<took>");

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "started", &[("node", "<me>"), ("cluster", "<cluster>"), ("last_index", "<index>")]),
    (EventKind::Stopping, "stopping", &[]),
    (EventKind::Follower, "became follower", &[TERM]),
    (EventKind::PreCandidate, "became pre-candidate", &[("term", "<was>")]),
    (EventKind::Candidate, "became candidate", &[TERM]),
    (EventKind::WonElection, "became leader", &[TERM]),
    (EventKind::SteppedDown, "stepped down", &[]),
    (EventKind::FollowsLeader, "following a new leader", &[LEADER, TERM]),
    (EventKind::LostLeader, "lost the leader", &[LEADER, TERM]),
    (EventKind::TransferBegun, "leadership transfer requested", &[]),
    (EventKind::Transferring, "transferring leadership", &[PEER]),
    (EventKind::LateHeartbeat, "the leader stalled", &[TOOK]),
    (EventKind::SlowSync, "slow sync", &[TOOK]),
    (EventKind::PeerUnreachable, "peer disconnected", &[PEER, ("reason", "<error>")]),
    (EventKind::PeerConnected, "peer connected", &[PEER]),
    (EventKind::SnapshotSaved, "created a snapshot", &[("index", "<index>")]),
    (EventKind::SnapshotInstalled, "restored a snapshot", &[("index", "<index>")]),
];
