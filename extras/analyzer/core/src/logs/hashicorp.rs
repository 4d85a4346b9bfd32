//! Log patterns for hashicorp/raft in Consul, Nomad and Vault: go-hclog text and JSON, and the wording before 1.1.2.
//!
//! The library logs neither who won an election nor its own shutdown, and its JSON does not name the writer. A few
//! application messages fill these gaps.

use std::borrow::Cow;

use super::event::EventKind;
use super::fields::Fields;
use super::record::Layout;
use super::servers::ServerEvent;
use super::stamp::MS;
use super::table::{LogFormat, Member, PatternRow};

pub(super) const FORMAT: LogFormat = LogFormat {
    name: "hashicorp/raft log",
    layouts: &[Layout::Hclog],
    patterns: PATTERNS,
    parse_member,
    parse_members,
    // The leader's lease is never longer than the followers' timeout.
    steps_down_within_us: 250 * MS,
    timeout_spread_us: super::incident::TIMEOUT_SPREAD,
    // After three leases that line is logged at DEBUG, so a leader that resumes from a pause steps down without it.
    logs_silence: true,
    shortest_stall_us: 500 * MS,
    logs_vote_requests: false,
    followers_name_leaders: false,
    logs_transfers: false,
    no_votes_note: "The logs contain no votes. hashicorp/raft logs them only at level DEBUG.",
    disk_metric: "raft.leader.dispatchLog",
    server: None,
};

const TERM: (&str, &str) = ("term", "<term>");
const PEER: (&str, &str) = ("peer", "<peer>");
const ERROR: (&str, &str) = ("error", "<error>");
const VOTERS: (&str, &str) = ("servers", "<voters>");

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    // The index of the configuration stands in for the term: both are 0 at a first start.
    (EventKind::Started, "initial configuration", &[("index", "<was>"), VOTERS]),
    (EventKind::Follower, "entering follower state", &[("follower", "<me>"),
        ("leader", "<leader>"), ("leader-address", "<leader>"), ("leader-id", "<leader>")]),
    (EventKind::ElectionTimeout, "heartbeat timeout reached, starting election",
        &[("last-leader", "<leader>"), ("last-leader-addr", "<leader>"), ("last-leader-id", "<leader>")]),
    (EventKind::ElectionTimeout, "Election timeout reached, restarting election", &[]),
    (EventKind::Campaign, "entering candidate state", &[("node", "<me>"), TERM]),
    (EventKind::PreVoteWon, "pre-vote successful, starting election", &[TERM]),
    (EventKind::Identity, "voting for self", &[("id", "<me>")]),
    (EventKind::Identity, "pre-voting for self", &[("id", "<me>")]),
    (EventKind::GotVote, "vote granted", &[("from", "<peer>"), TERM]),
    (EventKind::GotVoteRequest, "rejecting <_> request since <_>", &[("from", "<peer>"), ("candidate", "<peer>"),
        ("leader", "<leader>"), ("leader-id", "<leader>"), ("last-index", "<index>")]),
    (EventKind::GotVoteRequest, "duplicate requestVote for same term", &[]),
    (EventKind::RequestedVote, "asking for <_>", &[("from", "<peer>"), ("address", "<peer>")]),
    (EventKind::GotPreVote, "pre-vote granted", &[("from", "<peer>")]),
    (EventKind::VoteRejected, "pre-vote denied", &[("from", "<peer>")]),
    (EventKind::VoteTally, "pre-vote campaign failed, <_>", &[("tally", "<got>"), ("votesNeeded", "<needed>")]),
    (EventKind::NotAVoter, "no known peers, aborting election", &[]),
    (EventKind::NotAVoter, "not part of stable configuration, aborting election", &[]),
    (EventKind::NotAVoter, "heartbeat timeout reached, not part of <_>", &[]),
    (EventKind::WonElection, "election won", &[TERM]),
    (EventKind::ActsAsLeader, "entering leader state", &[("leader", "<me>")]),
    // Every new leader logs this line; it is not a membership change.
    (EventKind::Identity, "added peer, starting replication", &[PEER]),
    (EventKind::HigherTerm, "peer has newer term, stopping replication", &[PEER]),
    (EventKind::SteppedDown, "failed to contact quorum of nodes, stepping down", &[]),
    (EventKind::PeerSilent, "failed to contact", &[("server-id", "<peer>"), ("time", "<took>")]),
    (EventKind::PeerUnreachable, "failed to heartbeat to", &[PEER, ERROR]),
    (EventKind::PeerUnreachable, "failed to appendEntries to", &[PEER, ERROR]),
    (EventKind::PeerUnreachable, "failed to pipeline appendEntries", &[PEER, ERROR]),
    (EventKind::PeerUnreachable, "failed to make requestVote RPC", &[("target", "<peer>"), ERROR]),
    (EventKind::PeerConnected, "pipelining replication", &[PEER]),
    (EventKind::StoppedReplicating, "aborting pipeline replication", &[PEER]),
    // `command` is a word in text but a number in JSON. The server list carries the same information.
    (EventKind::VotersChanged, "updating configuration", &[VOTERS]),
    (EventKind::RemovedSelf, "removed ourself, <_>", &[]),
    (EventKind::SnapshotSaved, "snapshot complete up to", &[("index", "<index>")]),
    (EventKind::SnapshotSent, "installing snapshot on", &[PEER]),
    (EventKind::SnapshotInstalled, "Installed remote snapshot", &[]),
    // The wording before 1.1.2.
    (EventKind::Started, "Initial configuration (index<_>): <voters>", &[]),
    (EventKind::Follower, "Node at <me> [<_>] entering Follower state (Leader: <leader>)", &[]),
    (EventKind::ElectionTimeout, "Heartbeat timeout from <leader> reached, starting election", &[]),
    (EventKind::Campaign, "Node at <me> [<_>] entering Candidate state in term <term>", &[]),
    (EventKind::ElectionTimeout, "Heartbeat timeout reached, starting election", &[]),
    (EventKind::Campaign, "Node at <me> [<_>] entering Candidate state", &[]),
    (EventKind::Follower, "Node at <me> [<_>] entering Follower state", &[]),
    (EventKind::GotVoteRequest, "Rejecting vote from <peer> since we have a leader: <leader>", &[]),
    (EventKind::GotVoteRequest, "Rejecting vote from <peer> since <_>", &[]),
    (EventKind::GotVoteRequest, "Duplicate RequestVote for same term<_>", &[]),
    (EventKind::NotAVoter, "EnableSingleNode disabled, <_>", &[]),
    (EventKind::StoppedReplicating, "aborting pipeline replication to peer <peer>", &[]),
    (EventKind::GotVote, "Vote granted from <peer> in term <term>. <_>", &[]),
    (EventKind::GotVoteRequest, "Rejecting vote request from <peer> since we have a leader: <leader>", &[]),
    (EventKind::GotVoteRequest, "Rejecting vote request from <peer> since <_>", &[]),
    (EventKind::WonElection, "Election won. <_>", &[]),
    (EventKind::ActsAsLeader, "Node at <me> [<_>] entering Leader state", &[]),
    (EventKind::HigherTerm, "peer <peer> has newer term, stopping replication", &[]),
    (EventKind::SteppedDown, "Failed to contact quorum of nodes, stepping down", &[]),
    (EventKind::PeerSilent, "Failed to contact <peer> in <took>", &[]),
    (EventKind::PeerUnreachable, "Failed to heartbeat to <peer>: <error>", &[]),
    (EventKind::PeerUnreachable, "Failed to AppendEntries to <peer>: <error>", &[]),
    (EventKind::PeerUnreachable, "Failed to make RequestVote RPC to <peer>: <error>", &[]),
    (EventKind::PeerConnected, "pipelining replication to peer <peer>", &[]),
    (EventKind::VotersChanged, "Updating configuration with <_>) to <voters>", &[]),
    (EventKind::RemovedSelf, "Removed ourself, <_>", &[]),
    (EventKind::SnapshotSaved, "Snapshot to <index> complete", &[]),
    // The applications.
    (EventKind::Identity, "starting", &[("raft-address", "<me>")]),
    (EventKind::Identity, "creating Raft", &[("config", "<_> LocalID:<me>, <_>")]),
    (EventKind::Initialised, "root token generated", &[]),
    (EventKind::JoinedGossip, "Adding LAN server", &[("server", "<peer_name> (Addr: tcp/<peer>)<_>")]),
    (EventKind::JoinedGossip, "adding server",
        &[("server", "<peer_name> (Addr: <peer>)<_>"), ("name", "<peer_name>"), ("addr", "<peer>")]),
    (EventKind::ActsAsLeader, "cluster leadership acquired", &[]),
    (EventKind::Resigned, "cluster leadership lost", &[]),
    (EventKind::LeaderAnnounced, "New leader elected", &[("payload", "<leader>")]),
    (EventKind::LeaderAnnounced, "New leader elected: <leader>", &[]),
    (EventKind::TransferBegun, "transferred leadership", &[]),
    (EventKind::TransferBegun, "stepping down from active operation to standby", &[]),
    // Autopilot watches the cluster on every server, but changes it only on the leader.
    (EventKind::Specific(ServerEvent::Leading), "Promoting server", &[]),
    (EventKind::Specific(ServerEvent::Leading), "Demoting server", &[]),
    // SeaweedFS passes on only the library's errors.
    (EventKind::WonElection, "is leader true change event:<_>=> <me>", &[]),
    (EventKind::Resigned, "is leader false change event: <me> =><_>", &[]),
    (EventKind::Stopping, "caught signal, shutting down", &[]),
    (EventKind::Stopping, "Gracefully shutting down agent<_>", &[]),
    (EventKind::Stopping, "Graceful shutdown disabled<_>", &[]),
    (EventKind::Stopping, "server starting leave", &[]),
    (EventKind::Stopping, "shutting down server", &[]),
    (EventKind::Stopping, "marked as sealed", &[]),
];

/// Parses an id, an address, `Node at ADDRESS [Leader]`, `{Voter ID ADDRESS}`, or a server or address in JSON.
fn parse_member(text: &str) -> Member<'_> {
    // SeaweedFS writes `HOST:HTTP_PORT.RAFT_PORT`, and its id is the HTTP address.
    if let Some((id, port)) = text.rsplit_once('.').filter(|(_, port)| port.parse::<u16>().is_ok())
        && let Some((host, _)) = id.split_once(':')
    {
        return Member { id: id.into(), address: format!("{host}:{port}").into(), ..Member::default() };
    }

    let field = |name| Fields::Json(text).find(|&(key, _)| key == name).map_or("", |(_, value)| value);
    if text.starts_with("{\"IP\"") {
        let address = format!("{}:{}", field("IP"), field("Port"));
        return Member { address: Cow::Owned(address), ..Member::default() };
    }

    let (id, address) = if text.starts_with("{\"") {
        (field("ID"), field("Address"))
    } else if let Some(fields) = text.strip_prefix('{') {
        let mut words = fields.trim_end_matches('}').split(' ').skip(1);
        (words.next().unwrap_or_default(), words.next().unwrap_or_default())
    } else {
        let reference = text.strip_prefix("Node at ").map_or(text, |rest| rest.split(' ').next().unwrap_or_default());
        let reference = reference.trim_matches(['"', '\\']);
        // A wildcard address does not identify a member.
        let reference =
            if reference.starts_with("[::]:") || reference.starts_with("0.0.0.0:") { "" } else { reference };
        if reference.contains(':') { ("", reference) } else { (reference, "") }
    };
    Member { id: id.into(), address: unredacted_address(address).into(), ..Member::default() }
}

/// Returns an empty string for a redacted address, which is the same for all members and so identifies none.
fn unredacted_address(address: &str) -> &str {
    let host = address.split(':').next().unwrap_or_default().trim_matches(['<', '>', '[', ']']);
    let last_label = host.rsplit('.').next().unwrap_or_default();
    let is_crossed_out = !last_label.is_empty() && last_label.bytes().all(|byte| b"xX*".contains(&byte));
    if is_crossed_out || host.eq_ignore_ascii_case("redacted") { "" } else { address }
}

/// `[{Suffrage:Voter ID:n1 Address:127.0.0.1:23801} …]`, or the JSON of that list.
fn parse_members(text: &str) -> Vec<Member<'_>> {
    let servers = text.split_inclusive('}').filter_map(|server| {
        let server = &server[server.find('{')?..];
        if server.starts_with("{\"") {
            return Some(Member { is_learner: !server.contains("\"Suffrage\":0"), ..parse_member(server) });
        }
        let (suffrage, rest) = server.split_once(" ID:")?;
        let (id, address) = rest.strip_suffix('}')?.split_once(" Address:")?;
        Some(Member {
            id: id.into(),
            address: unredacted_address(address).into(),
            name: "",
            is_learner: !suffrage.ends_with(":Voter"),
        })
    });
    servers.collect()
}
