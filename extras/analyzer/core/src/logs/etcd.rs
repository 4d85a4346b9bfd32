//! Log patterns for etcd 3.4 to 3.6: zap's JSON and console formats, and the default text format of 3.4.
//!
//! The Raft library's messages are the same in all formats. The server's messages have one wording with structured
//! fields and one without.

use std::borrow::Cow;

use super::event::EventKind;
use super::record::Layout;
use super::stamp::MS;
use super::table::{LogFormat, Member, PatternRow};

pub(super) const FORMAT: LogFormat = LogFormat {
    name: "etcd log",
    layouts: &[Layout::Zap, Layout::Capnslog],
    patterns: PATTERNS,
    parse_member,
    parse_members,
    // The leader checks its quorum once per election timeout, which is 1 s.
    steps_down_within_us: 1200 * MS,
    timeout_spread_us: 1100 * MS,
    logs_silence: false,
    shortest_stall_us: 500 * MS,
    logs_vote_requests: true,
    followers_name_leaders: true,
    logs_transfers: true,
    no_votes_note: "The logs contain no votes. etcd logs them at level INFO.",
    disk_metric: "etcd_disk_wal_fsync_duration_seconds",
    server: None,
};

const ME: (&str, &str) = ("local-member-id", "<me>");
const PEER: (&str, &str) = ("remote-peer-id", "<peer>");
const CLUSTER: (&str, &str) = ("cluster-id", "<cluster>");
const ERROR: (&str, &str) = ("error", "<error>");
const TOOK: (&str, &str) = ("took", "<took>");

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    // The Raft library.
    (EventKind::Started, "newRaft <me> [peers: <_>, term: <term>, commit: <commit>, <_>lastindex: <index>, <_>", &[]),
    (EventKind::Follower, "<me> became follower at term <term>", &[]),
    // This line is also logged for a pre-vote, and contains the old term.
    (EventKind::ElectionTimeout, "<me> is starting a new election at term <was>", &[]),
    (EventKind::PreCandidate, "<me> became pre-candidate at term <was>", &[]),
    (EventKind::Candidate, "<me> became candidate at term <term>", &[]),
    (EventKind::WonElection, "<me> became leader at term <term>", &[]),
    (EventKind::RequestedVote, "<me> [logterm: <_>, index: <index>] sent MsgVote request to <peer> at term <term>", &[]),
    (EventKind::Voted, "<me> [logterm: <_>, index: <index>, <_>] cast MsgVote for <peer> [<_>] at term <term>", &[]),
    (EventKind::GotVoteRequest, "<me> [logterm: <_>, index: <index>, <_>] cast MsgPreVote for <peer> [<_>", &[]),
    (EventKind::GotVoteRequest, "<me> [logterm: <_>, index: <index>, <_>] rejected Msg<_> from <peer> [<_>", &[]),
    (EventKind::GotVoteRequest, "<me> [logterm: <_>, index: <index>, <_>] ignored Msg<_> from <peer> [<_>", &[]),
    (EventKind::GotVote, "<me> received MsgVoteResp from <peer> at term <term>", &[]),
    (EventKind::RequestedVote, "<me> [logterm: <_>, index: <index>] sent MsgPreVote request to <peer> at term <was>", &[]),
    (EventKind::GotPreVote, "<me> received MsgPreVoteResp from <peer> at term <was>", &[]),
    (EventKind::VoteRejected, "<me> received MsgVoteResp rejection from <peer> at term <_>", &[]),
    (EventKind::VoteRejected, "<me> received MsgPreVoteResp rejection from <peer> at term <_>", &[]),
    (EventKind::LowerTerm, "<me> [term: <was>] ignored a <_> with lower term from <peer> [term: <term>]", &[]),
    (EventKind::NoLeader, "<me> no leader at term <_>", &[]),
    // The wording before 3.1.
    (EventKind::RequestedVote, "<me> [logterm: <_>, index: <index>] sent vote request to <peer> at term <term>", &[]),
    (EventKind::Voted, "<me> [logterm: <_>, index: <index>, <_>] voted for <peer> [<_>] at term <term>", &[]),
    (EventKind::GotVoteRequest, "<me> [logterm: <_>, index: <index>, <_>] rejected vote from <peer> [<_>", &[]),
    (EventKind::GotVoteRequest, "<me> [logterm: <_>, index: <index>, <_>] ignored vote from <peer> [<_>", &[]),
    (EventKind::GotVote, "<me> received vote from <peer> at term <term>", &[]),
    (EventKind::VoteRejected, "<me> received vote rejection from <peer> at term <_>", &[]),
    (EventKind::HigherTerm, "<me> [term: <was>] received a <_> with higher term from <peer> [term: <term>]", &[]),
    (EventKind::SteppedDown, "<me> stepped down to follower since quorum is not active", &[]),
    (EventKind::Transferring, "<me> [term <was>] starts to transfer leadership to <peer>", &[]),
    (EventKind::AskedToTakeOver, "<me> [term <was>] received MsgTimeoutNow from <peer> and starts<_>", &[]),
    (EventKind::FollowsLeader, "raft.node: <me> elected leader <leader> at term <term>", &[]),
    (EventKind::FollowsLeader, "raft.node: <me> changed leader from <peer> to <leader> at term <term>", &[]),
    // The term in this line is this member's, not the lost leader's.
    (EventKind::LostLeader, "raft.node: <me> lost leader <leader> at term <term>", &[]),
    (EventKind::VotersApplied, "<me> switched to configuration voters=(<voters>)<_>", &[]),
    (EventKind::SnapshotInstalled, "<me> [commit: <_>, lastindex: <_>] restored snapshot [index: <index>, <_>", &[]),
    // The server, with zap.
    (EventKind::Identity, "starting an etcd server", &[("initial-cluster", "<roster>")]),
    (EventKind::Identity, "starting local member", &[ME, CLUSTER]),
    (EventKind::Identity, "restarting local member", &[ME, CLUSTER]),
    (EventKind::Identity, "added remote peer", &[ME, PEER, ("remote-peer-urls", "<peer>")]),
    (EventKind::Identity, "triggering snapshot", &[ME]),
    (EventKind::ReplayFinished, "published local member to cluster through raft",
        &[ME, CLUSTER, ("local-member-attributes", "{Name:<my_name> <_>")]),
    (EventKind::Stopping, "received signal; shutting down", &[]),
    // An embedded etcd, as in k3s, does not log the signal.
    (EventKind::Stopping, "closing etcd server", &[]),
    (EventKind::TransferBegun, "leadership transfer starting", &[ME]),
    (EventKind::LeaderAnnounced, "leadership transfer finished", &[ME, ("new-leader-member-id", "<leader>")]),
    (EventKind::PeerUnreachable, "lost TCP streaming connection with remote peer", &[ME, PEER, ERROR]),
    (EventKind::PeerUnreachable, "peer became inactive<_>", &[("peer-id", "<peer>"), ERROR]),
    (EventKind::PeerUnreachable, "prober detected unhealthy status", &[PEER, ERROR]),
    (EventKind::PeerUnreachable, "failed to reach the peer URL", &[("remote-member-id", "<peer>"), ERROR]),
    (EventKind::PeerUnreachable, "request sent was ignored (<error>[<peer>]<_>", &[]),
    (EventKind::PeerUnreachable, "request sent was ignored<error>", &[ME, PEER, ERROR]),
    (EventKind::RejectedInbound, "request cluster<error>", &[ME]),
    (EventKind::RejectedInbound, "rejected connection<error>", &[ERROR]),
    (EventKind::Identity, "failed to publish local member to cluster through raft", &[ME]),
    (EventKind::PeerConnected, "peer became active", &[("peer-id", "<peer>")]),
    (EventKind::SlowSync, "slow fdatasync", &[TOOK]),
    (EventKind::LateHeartbeat, "leader failed to send out heartbeat on time<_>", &[("exceeded-duration", "<took>")]),
    (EventKind::SlowRequest, "apply request took too long", &[TOOK]),
    (EventKind::ClockDrift, "prober found high clock drift", &[PEER, ("clock-drift", "<took>")]),
    (EventKind::MemberAdded, "added member",
        &[ME, CLUSTER, ("added-peer-id", "<peer>"), ("added-peer-peer-urls", "<peer>")]),
    (EventKind::MemberRemoved, "removed member", &[ME, CLUSTER, ("removed-remote-peer-id", "<peer>")]),
    (EventKind::RemovedSelf, "data-dir used by this member must be removed", &[]),
    (EventKind::SnapshotSaved, "saved snapshot", &[("snapshot-index", "<index>")]),
    (EventKind::SnapshotSaved, "saved snapshot to disk", &[("snapshot-index", "<index>")]),
    (EventKind::SnapshotSent, "sending merged snapshot", &[("from", "<me>"), ("to", "<peer>")]),
    // The server of 3.4, without zap.
    (EventKind::Identity, "starting member <me> in cluster <cluster>", &[]),
    (EventKind::Identity, "restarting member <me> in cluster <cluster> at <_>", &[]),
    (EventKind::Identity, "initial cluster = <roster>", &[]),
    (EventKind::Identity, "added member <peer> [<peer>] to cluster <cluster> from store", &[]),
    (EventKind::ReplayFinished, "published {Name:<my_name> <_> to cluster <cluster>", &[]),
    (EventKind::Stopping, "received <_> signal, shutting down...", &[]),
    (EventKind::TransferBegun, "<me> starts leadership transfer from <_>", &[]),
    (EventKind::LeaderAnnounced, "<me> finished leadership transfer from <_> to <leader> (<_>", &[]),
    (EventKind::PeerUnreachable, "lost the TCP streaming connection with peer <peer> (<_>", &[]),
    (EventKind::PeerUnreachable, "failed to reach the peerURL(<_>) of member <peer> (<error>", &[]),
    (EventKind::PeerUnreachable, "failed to read <peer> on <error>", &[]),
    (EventKind::PeerUnreachable, "failed to dial <peer> on <error>", &[]),
    (EventKind::PeerUnreachable, "failed to write <peer> on <error>", &[]),
    (EventKind::PeerUnreachable, "health check for peer <peer> could not connect: <error>", &[]),
    (EventKind::PeerConnected, "peer <peer> became active", &[]),
    (EventKind::SlowSync, "sync duration of <took>, <_>", &[]),
    (EventKind::LateHeartbeat, "failed to send out heartbeat on time (exceeded the <_> timeout for <took>, <_>", &[]),
    (EventKind::LateHeartbeat, "failed to send out heartbeat on time (exceeded the <_> timeout for <took>)", &[]),
    (EventKind::LateHeartbeat, "failed to send out heartbeat on time (deadline exceeded for <took>)", &[]),
    (EventKind::RejectedInbound, "streaming request ignored (<error>", &[]),
    (EventKind::RejectedInbound, "request received was ignored (<error>", &[]),
    (EventKind::RemovedSelf, "the member has been permanently removed from the cluster", &[]),
    (EventKind::SlowRequest, "request <_> took too long (<took>) to execute", &[]),
    (EventKind::SlowRequest, "read-only range request <_> took too long (<took>) to execute", &[]),
    (EventKind::ClockDrift, "the clock difference against peer <peer> is too high [<took> <_>", &[]),
    (EventKind::MemberAdded, "added member <peer> [<peer>] to cluster <cluster>", &[]),
    (EventKind::MemberRemoved, "removed member <peer> from cluster <cluster>", &[]),
    (EventKind::SnapshotSaved, "saved snapshot at index <index>", &[]),
    (EventKind::SnapshotSent, "start to send database snapshot [index: <index>, to <peer>, <_>", &[]),
];

/// Parses a hexadecimal id, or the first URL of a list. The id 0 means no member.
fn parse_member(text: &str) -> Member<'_> {
    if text != "0" && text.len() <= 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return Member { id: Cow::Borrowed(text), ..Member::default() };
    }
    let address = text.split_once("://").and_then(|(_, rest)| rest.split(['"', ' ', ',', '/']).next());
    Member { address: address.unwrap_or_default().into(), ..Member::default() }
}

/// Parses decimal ids, as in `voters=(…)`, or `name=URL` pairs.
fn parse_members(text: &str) -> Vec<Member<'_>> {
    let items = text.split([' ', ',']).filter_map(|item| match item.split_once('=') {
        Some((name, url)) => Some(Member { name, ..parse_member(url) }),
        None => Some(Member { id: Cow::Owned(format!("{:x}", item.parse::<u64>().ok()?)), ..Member::default() }),
    });
    items.collect()
}
