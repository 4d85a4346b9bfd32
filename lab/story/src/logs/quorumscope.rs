//! Log patterns for Quorumscope's own Raft nodes.
//!
//! Only the first line of a process names its writer. Votes are not logged.

use super::event::What;
use super::record::Layout;
use super::stamp::MS;
use super::table::{Member, Reader, Sentence};

pub(super) const READER: Reader = Reader {
    format: "Quorumscope node log",
    layouts: &[Layout::Tracing],
    sentences: SENTENCES,
    member: |id| Member { id: id.into(), ..Member::default() },
    members: |_| Vec::new(),
    // The leader checks its quorum once per maximum election timeout, which is 300 ms.
    steps_down_within_us: 600 * MS,
    shortest_stall_us: 100 * MS,
    followers_name_leaders: true,
    logs_handovers: true,
    logs_silence: false,
    without_votes: "The logs contain no votes. Quorumscope nodes do not log them.",
    disk_metric: "consensus_disk_wait_seconds",
    server: None,
};

const TERM: (&str, &str) = ("term", "<term>");
const PEER: (&str, &str) = ("peer", "<peer>");
const LEADER: (&str, &str) = ("leader", "<leader>");
const TOOK: (&str, &str) = ("took", "<took>");

#[rustfmt::skip]
const SENTENCES: &[Sentence] = &[
    (What::Started, "started", &[("node", "<me>"), ("cluster", "<cluster>"), ("last_index", "<index>")]),
    (What::Stopping, "stopping", &[]),
    (What::Follower, "became follower", &[TERM]),
    (What::PreCandidate, "became pre-candidate", &[("term", "<was>")]),
    (What::Candidate, "became candidate", &[TERM]),
    (What::Won, "became leader", &[TERM]),
    (What::SteppedDown, "stepped down", &[]),
    (What::Follows, "knows a leader", &[LEADER, TERM]),
    (What::LostLeader, "lost the leader", &[LEADER, TERM]),
    (What::TransferBegun, "was asked to hand over", &[]),
    (What::HandsOver, "hands over", &[PEER]),
    (What::LateHeartbeat, "the leader stalled", &[TOOK]),
    (What::SlowSync, "slow sync", &[TOOK]),
    (What::Unreachable, "peer disconnected", &[PEER, ("reason", "<error>")]),
    (What::Reached, "peer connected", &[PEER]),
    (What::SnapshotSaved, "made a snapshot", &[("index", "<index>")]),
    (What::SnapshotInstalled, "restored a snapshot", &[("index", "<index>")]),
];
