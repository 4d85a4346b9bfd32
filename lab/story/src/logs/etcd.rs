//! Log patterns for etcd 3.4 to 3.6: zap's JSON and console formats, and the default text format of 3.4.
//!
//! The Raft library's messages are the same in all formats. The server's messages have one wording with structured
//! fields and one without.

use std::borrow::Cow;

use super::event::What;
use super::record::Layout;
use super::stamp::MS;
use super::table::{Member, Reader, Sentence};

pub(super) const READER: Reader = Reader {
    format: "etcd log",
    layouts: &[Layout::Zap, Layout::Capnslog],
    sentences: SENTENCES,
    member,
    members,
    // The leader checks its quorum once per election timeout, which is 1 s.
    steps_down_within_us: 1200 * MS,
    logs_silence: false,
    shortest_stall_us: 500 * MS,
    followers_name_leaders: true,
    logs_handovers: true,
    without_votes: "The logs contain no votes. etcd logs them at level INFO.",
    disk_metric: "etcd_disk_wal_fsync_duration_seconds",
    server: None,
};

const ME: (&str, &str) = ("local-member-id", "<me>");
const PEER: (&str, &str) = ("remote-peer-id", "<peer>");
const CLUSTER: (&str, &str) = ("cluster-id", "<cluster>");
const ERROR: (&str, &str) = ("error", "<error>");
const TOOK: (&str, &str) = ("took", "<took>");

#[rustfmt::skip]
const SENTENCES: &[Sentence] = &[
    // The Raft library.
    (What::Started, "newRaft <me> [peers: <_>, term: <term>, commit: <commit>, <_>lastindex: <index>, <_>", &[]),
    (What::Follower, "<me> became follower at term <term>", &[]),
    // This line is also logged for a pre-vote, and contains the old term.
    (What::TimedOut, "<me> is starting a new election at term <was>", &[]),
    (What::PreCandidate, "<me> became pre-candidate at term <was>", &[]),
    (What::Candidate, "<me> became candidate at term <term>", &[]),
    (What::Won, "<me> became leader at term <term>", &[]),
    (What::Asked, "<me> [logterm: <_>, index: <index>] sent MsgVote request to <peer> at term <term>", &[]),
    (What::Voted, "<me> [logterm: <_>, index: <index>, <_>] cast MsgVote for <peer> [<_>] at term <term>", &[]),
    (What::Heard, "<me> [logterm: <_>, index: <index>, <_>] cast MsgPreVote for <peer> [<_>", &[]),
    (What::Heard, "<me> [logterm: <_>, index: <index>, <_>] rejected Msg<_> from <peer> [<_>", &[]),
    (What::Heard, "<me> [logterm: <_>, index: <index>, <_>] ignored Msg<_> from <peer> [<_>", &[]),
    (What::GotVote, "<me> received MsgVoteResp from <peer> at term <term>", &[]),
    (What::Asked, "<me> [logterm: <_>, index: <index>] sent MsgPreVote request to <peer> at term <was>", &[]),
    (What::GotPreVote, "<me> received MsgPreVoteResp from <peer> at term <was>", &[]),
    (What::Refused, "<me> received MsgVoteResp rejection from <peer> at term <_>", &[]),
    (What::Refused, "<me> received MsgPreVoteResp rejection from <peer> at term <_>", &[]),
    (What::LowerTerm, "<me> [term: <was>] ignored a <_> with lower term from <peer> [term: <term>]", &[]),
    (What::NoLeader, "<me> no leader at term <_>", &[]),
    // The wording before 3.1.
    (What::Asked, "<me> [logterm: <_>, index: <index>] sent vote request to <peer> at term <term>", &[]),
    (What::Voted, "<me> [logterm: <_>, index: <index>, <_>] voted for <peer> [<_>] at term <term>", &[]),
    (What::Heard, "<me> [logterm: <_>, index: <index>, <_>] rejected vote from <peer> [<_>", &[]),
    (What::Heard, "<me> [logterm: <_>, index: <index>, <_>] ignored vote from <peer> [<_>", &[]),
    (What::GotVote, "<me> received vote from <peer> at term <term>", &[]),
    (What::Refused, "<me> received vote rejection from <peer> at term <_>", &[]),
    (What::HigherTerm, "<me> [term: <was>] received a <_> with higher term from <peer> [term: <term>]", &[]),
    (What::SteppedDown, "<me> stepped down to follower since quorum is not active", &[]),
    (What::HandsOver, "<me> [term <was>] starts to transfer leadership to <peer>", &[]),
    (What::TakesOver, "<me> [term <was>] received MsgTimeoutNow from <peer> and starts<_>", &[]),
    (What::Follows, "raft.node: <me> elected leader <leader> at term <term>", &[]),
    (What::Follows, "raft.node: <me> changed leader from <peer> to <leader> at term <term>", &[]),
    // The term in this line is this member's, not the lost leader's.
    (What::LostLeader, "raft.node: <me> lost leader <leader> at term <term>", &[]),
    (What::Voters, "<me> switched to configuration voters=(<voters>)<_>", &[]),
    (What::SnapshotInstalled, "<me> [commit: <_>, lastindex: <_>] restored snapshot [index: <index>, <_>", &[]),
    // The server, with zap.
    (What::Names, "starting an etcd server", &[("initial-cluster", "<roster>")]),
    (What::Names, "starting local member", &[ME, CLUSTER]),
    (What::Names, "restarting local member", &[ME, CLUSTER]),
    (What::Names, "added remote peer", &[ME, PEER, ("remote-peer-urls", "<peer>")]),
    (What::Names, "triggering snapshot", &[ME]),
    (What::Replayed, "published local member to cluster through raft",
        &[ME, CLUSTER, ("local-member-attributes", "{Name:<my_name> <_>")]),
    (What::Stopping, "received signal; shutting down", &[]),
    // An embedded etcd, as in k3s, does not log the signal.
    (What::Stopping, "closing etcd server", &[]),
    (What::TransferBegun, "leadership transfer starting", &[ME]),
    (What::Announced, "leadership transfer finished", &[ME, ("new-leader-member-id", "<leader>")]),
    (What::Unreachable, "lost TCP streaming connection with remote peer", &[ME, PEER, ERROR]),
    (What::Unreachable, "peer became inactive<_>", &[("peer-id", "<peer>"), ERROR]),
    (What::Unreachable, "prober detected unhealthy status", &[PEER, ERROR]),
    (What::Unreachable, "failed to reach the peer URL", &[("remote-member-id", "<peer>"), ERROR]),
    (What::Unreachable, "request sent was ignored (<error>[<peer>]<_>", &[]),
    (What::Unreachable, "request sent was ignored<error>", &[ME, PEER, ERROR]),
    (What::Rejected, "request cluster<error>", &[ME]),
    (What::Rejected, "rejected connection<error>", &[ERROR]),
    (What::Names, "failed to publish local member to cluster through raft", &[ME]),
    (What::Reached, "peer became active", &[("peer-id", "<peer>")]),
    (What::SlowSync, "slow fdatasync", &[TOOK]),
    (What::LateHeartbeat, "leader failed to send out heartbeat on time<_>", &[("exceeded-duration", "<took>")]),
    (What::SlowRequest, "apply request took too long", &[TOOK]),
    (What::Drift, "prober found high clock drift", &[PEER, ("clock-drift", "<took>")]),
    (What::Added, "added member", &[ME, CLUSTER, ("added-peer-id", "<peer>"), ("added-peer-peer-urls", "<peer>")]),
    (What::Removed, "removed member", &[ME, CLUSTER, ("removed-remote-peer-id", "<peer>")]),
    (What::SnapshotSaved, "saved snapshot", &[("snapshot-index", "<index>")]),
    (What::SnapshotSaved, "saved snapshot to disk", &[("snapshot-index", "<index>")]),
    (What::SnapshotSent, "sending merged snapshot", &[("from", "<me>"), ("to", "<peer>")]),
    // The server of 3.4, without zap.
    (What::Names, "starting member <me> in cluster <cluster>", &[]),
    (What::Names, "restarting member <me> in cluster <cluster> at <_>", &[]),
    (What::Names, "initial cluster = <roster>", &[]),
    (What::Names, "added member <peer> [<peer>] to cluster <cluster> from store", &[]),
    (What::Replayed, "published {Name:<my_name> <_> to cluster <cluster>", &[]),
    (What::Stopping, "received <_> signal, shutting down...", &[]),
    (What::TransferBegun, "<me> starts leadership transfer from <_>", &[]),
    (What::Announced, "<me> finished leadership transfer from <_> to <leader> (<_>", &[]),
    (What::Unreachable, "lost the TCP streaming connection with peer <peer> (<_>", &[]),
    (What::Unreachable, "failed to reach the peerURL(<_>) of member <peer> (<error>", &[]),
    (What::Unreachable, "failed to read <peer> on <error>", &[]),
    (What::Unreachable, "failed to dial <peer> on <error>", &[]),
    (What::Unreachable, "failed to write <peer> on <error>", &[]),
    (What::Unreachable, "health check for peer <peer> could not connect: <error>", &[]),
    (What::Reached, "peer <peer> became active", &[]),
    (What::SlowSync, "sync duration of <took>, <_>", &[]),
    (What::LateHeartbeat, "failed to send out heartbeat on time (exceeded the <_> timeout for <took>, <_>", &[]),
    (What::LateHeartbeat, "failed to send out heartbeat on time (exceeded the <_> timeout for <took>)", &[]),
    (What::LateHeartbeat, "failed to send out heartbeat on time (deadline exceeded for <took>)", &[]),
    (What::Rejected, "streaming request ignored (<error>", &[]),
    (What::Rejected, "request received was ignored (<error>", &[]),
    (What::RemovedSelf, "the member has been permanently removed from the cluster", &[]),
    (What::SlowRequest, "request <_> took too long (<took>) to execute", &[]),
    (What::SlowRequest, "read-only range request <_> took too long (<took>) to execute", &[]),
    (What::Drift, "the clock difference against peer <peer> is too high [<took> <_>", &[]),
    (What::Added, "added member <peer> [<peer>] to cluster <cluster>", &[]),
    (What::Removed, "removed member <peer> from cluster <cluster>", &[]),
    (What::SnapshotSaved, "saved snapshot at index <index>", &[]),
    (What::SnapshotSent, "start to send database snapshot [index: <index>, to <peer>, <_>", &[]),
];

/// Parses a hexadecimal id, or the first URL of a list. The id 0 means no member.
fn member(text: &str) -> Member<'_> {
    if text != "0" && text.len() <= 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Member { id: Cow::Borrowed(text), ..Member::default() };
    }
    let address = text.split_once("://").and_then(|(_, rest)| rest.split(['"', ' ', ',', '/']).next());
    Member { address: address.unwrap_or_default().into(), ..Member::default() }
}

/// Parses decimal ids, as in `voters=(…)`, or `name=URL` pairs.
fn members(text: &str) -> Vec<Member<'_>> {
    let items = text.split([' ', ',']).filter_map(|item| match item.split_once('=') {
        Some((name, url)) => Some(Member { name, ..member(url) }),
        None => Some(Member { id: Cow::Owned(format!("{:x}", item.parse::<u64>().ok()?)), ..Member::default() }),
    });
    items.collect()
}
