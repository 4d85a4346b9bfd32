//! Log patterns for hashicorp/raft in Consul, Nomad and Vault: go-hclog text and JSON, and the wording before 1.1.2.
//!
//! The library logs neither who won an election nor its own shutdown, and its JSON does not name the writer. A few
//! application messages fill these gaps.

use std::borrow::Cow;

use super::event::What;
use super::fields::Fields;
use super::record::Layout;
use super::stamp::MS;
use super::table::{Member, Reader, Sentence};

pub(super) const READER: Reader = Reader {
    format: "hashicorp/raft log",
    layouts: &[Layout::Hclog],
    sentences: SENTENCES,
    member,
    members,
    // The leader's lease is never longer than the followers' timeout.
    steps_down_within_us: 250 * MS,
    // After three leases that line is logged at DEBUG, so a leader that resumes from a pause steps down without it.
    logs_silence: true,
    shortest_stall_us: 500 * MS,
    followers_name_leaders: false,
    logs_handovers: false,
    without_votes: "The logs contain no votes. hashicorp/raft logs them only at level DEBUG.",
    disk_metric: "raft.leader.dispatchLog",
    server: None,
};

const TERM: (&str, &str) = ("term", "<term>");
const PEER: (&str, &str) = ("peer", "<peer>");
const ERROR: (&str, &str) = ("error", "<error>");
const VOTERS: (&str, &str) = ("servers", "<voters>");

#[rustfmt::skip]
const SENTENCES: &[Sentence] = &[
    // The index of the configuration stands in for the term: both are 0 at a first start.
    (What::Started, "initial configuration", &[("index", "<was>"), VOTERS]),
    (What::Follower, "entering follower state", &[("follower", "<me>"),
        ("leader", "<leader>"), ("leader-address", "<leader>"), ("leader-id", "<leader>")]),
    (What::TimedOut, "heartbeat timeout reached, starting election",
        &[("last-leader", "<leader>"), ("last-leader-addr", "<leader>"), ("last-leader-id", "<leader>")]),
    (What::TimedOut, "Election timeout reached, restarting election", &[]),
    (What::Campaign, "entering candidate state", &[("node", "<me>"), TERM]),
    (What::PreVoteWon, "pre-vote successful, starting election", &[TERM]),
    (What::Names, "voting for self", &[("id", "<me>")]),
    (What::Names, "pre-voting for self", &[("id", "<me>")]),
    (What::GotVote, "vote granted", &[("from", "<peer>"), TERM]),
    (What::Heard, "rejecting <_> request since <_>", &[("from", "<peer>"), ("candidate", "<peer>"),
        ("leader", "<leader>"), ("leader-id", "<leader>"), ("last-index", "<index>")]),
    (What::Heard, "duplicate requestVote for same term", &[]),
    (What::Asked, "asking for <_>", &[("from", "<peer>"), ("address", "<peer>")]),
    (What::GotPreVote, "pre-vote granted", &[("from", "<peer>")]),
    (What::Refused, "pre-vote denied", &[("from", "<peer>")]),
    (What::Tally, "pre-vote campaign failed, <_>", &[("tally", "<got>"), ("votesNeeded", "<needed>")]),
    (What::NoVoter, "no known peers, aborting election", &[]),
    (What::NoVoter, "not part of stable configuration, aborting election", &[]),
    (What::NoVoter, "heartbeat timeout reached, not part of <_>", &[]),
    (What::Won, "election won", &[TERM]),
    (What::Leads, "entering leader state", &[("leader", "<me>")]),
    // Every new leader logs this line; it is not a membership change.
    (What::Names, "added peer, starting replication", &[PEER]),
    (What::HigherTerm, "peer has newer term, stopping replication", &[PEER]),
    (What::SteppedDown, "failed to contact quorum of nodes, stepping down", &[]),
    (What::Silent, "failed to contact", &[("server-id", "<peer>"), ("time", "<took>")]),
    (What::Unreachable, "failed to heartbeat to", &[PEER, ERROR]),
    (What::Unreachable, "failed to appendEntries to", &[PEER, ERROR]),
    (What::Unreachable, "failed to pipeline appendEntries", &[PEER, ERROR]),
    (What::Unreachable, "failed to make requestVote RPC", &[("target", "<peer>"), ERROR]),
    (What::Reached, "pipelining replication", &[PEER]),
    (What::StopsSending, "aborting pipeline replication", &[PEER]),
    // `command` is a word in text but a number in JSON. The server list carries the same information.
    (What::Configured, "updating configuration", &[VOTERS]),
    (What::RemovedSelf, "removed ourself, <_>", &[]),
    (What::SnapshotSaved, "snapshot complete up to", &[("index", "<index>")]),
    (What::SnapshotSent, "installing snapshot on", &[PEER]),
    (What::SnapshotInstalled, "Installed remote snapshot", &[]),
    // The wording before 1.1.2.
    (What::Started, "Initial configuration (index<_>): <voters>", &[]),
    (What::Follower, "Node at <me> [<_>] entering Follower state (Leader: <leader>)", &[]),
    (What::TimedOut, "Heartbeat timeout from <leader> reached, starting election", &[]),
    (What::Campaign, "Node at <me> [<_>] entering Candidate state in term <term>", &[]),
    (What::TimedOut, "Heartbeat timeout reached, starting election", &[]),
    (What::Campaign, "Node at <me> [<_>] entering Candidate state", &[]),
    (What::Follower, "Node at <me> [<_>] entering Follower state", &[]),
    (What::Heard, "Rejecting vote from <peer> since we have a leader: <leader>", &[]),
    (What::Heard, "Rejecting vote from <peer> since <_>", &[]),
    (What::Heard, "Duplicate RequestVote for same term<_>", &[]),
    (What::NoVoter, "EnableSingleNode disabled, <_>", &[]),
    (What::StopsSending, "aborting pipeline replication to peer <peer>", &[]),
    (What::GotVote, "Vote granted from <peer> in term <term>. <_>", &[]),
    (What::Heard, "Rejecting vote request from <peer> since we have a leader: <leader>", &[]),
    (What::Heard, "Rejecting vote request from <peer> since <_>", &[]),
    (What::Won, "Election won. <_>", &[]),
    (What::Leads, "Node at <me> [<_>] entering Leader state", &[]),
    (What::HigherTerm, "peer <peer> has newer term, stopping replication", &[]),
    (What::SteppedDown, "Failed to contact quorum of nodes, stepping down", &[]),
    (What::Silent, "Failed to contact <peer> in <took>", &[]),
    (What::Unreachable, "Failed to heartbeat to <peer>: <error>", &[]),
    (What::Unreachable, "Failed to AppendEntries to <peer>: <error>", &[]),
    (What::Unreachable, "Failed to make RequestVote RPC to <peer>: <error>", &[]),
    (What::Reached, "pipelining replication to peer <peer>", &[]),
    (What::Configured, "Updating configuration with <_>) to <voters>", &[]),
    (What::RemovedSelf, "Removed ourself, <_>", &[]),
    (What::SnapshotSaved, "Snapshot to <index> complete", &[]),
    // The applications.
    (What::Names, "starting", &[("raft-address", "<me>")]),
    (What::Names, "creating Raft", &[("config", "<_> LocalID:<me>, <_>")]),
    (What::Initialised, "root token generated", &[]),
    (What::Joined, "Adding LAN server", &[("server", "<peer_name> (Addr: tcp/<peer>)<_>")]),
    (What::Joined, "adding server",
        &[("server", "<peer_name> (Addr: <peer>)<_>"), ("name", "<peer_name>"), ("addr", "<peer>")]),
    (What::Leads, "cluster leadership acquired", &[]),
    (What::Resigned, "cluster leadership lost", &[]),
    (What::Announced, "New leader elected", &[("payload", "<leader>")]),
    (What::Announced, "New leader elected: <leader>", &[]),
    (What::TransferBegun, "transferred leadership", &[]),
    (What::Stopping, "caught signal, shutting down", &[]),
    (What::Stopping, "Gracefully shutting down agent<_>", &[]),
    (What::Stopping, "Graceful shutdown disabled<_>", &[]),
    (What::Stopping, "server starting leave", &[]),
    (What::Stopping, "shutting down server", &[]),
    (What::Stopping, "marked as sealed", &[]),
];

/// Parses an id, an address, `Node at ADDRESS [Leader]`, `{Voter ID ADDRESS}`, or a server or address in JSON.
fn member(text: &str) -> Member<'_> {
    let field = |name| Fields::Json(text).find(|&(key, _)| key == name).map_or("", |(_, value)| value);
    let (id, address) = if text.starts_with("{\"IP\"") {
        return Member { address: Cow::Owned(format!("{}:{}", field("IP"), field("Port"))), ..Member::default() };
    } else if text.starts_with("{\"") {
        (field("ID"), field("Address"))
    } else if let Some(inside) = text.strip_prefix('{') {
        let mut words = inside.trim_end_matches('}').split(' ').skip(1);
        (words.next().unwrap_or_default(), words.next().unwrap_or_default())
    } else {
        let bare = text.strip_prefix("Node at ").map_or(text, |rest| rest.split(' ').next().unwrap_or_default());
        let bare = bare.trim_matches(['"', '\\']);
        // A wildcard address does not identify a member.
        let bare = if bare.starts_with("[::]:") || bare.starts_with("0.0.0.0:") { "" } else { bare };
        if bare.contains(':') { ("", bare) } else { (bare, "") }
    };
    Member { id: id.into(), address: unless_blanked(address).into(), ..Member::default() }
}

/// Returns an empty string for a redacted address, which is the same for all members and so identifies none.
fn unless_blanked(address: &str) -> &str {
    let host = address.split(':').next().unwrap_or_default().trim_matches(['<', '>', '[', ']']);
    let last = host.rsplit('.').next().unwrap_or_default();
    let crossed = !last.is_empty() && last.bytes().all(|byte| b"xX*".contains(&byte));
    if crossed || host.eq_ignore_ascii_case("redacted") { "" } else { address }
}

/// `[{Suffrage:Voter ID:n1 Address:127.0.0.1:23801} …]`, or the JSON of that list.
fn members(text: &str) -> Vec<Member<'_>> {
    let servers = text.split_inclusive('}').filter_map(|server| {
        let server = &server[server.find('{')?..];
        if server.starts_with("{\"") {
            return Some(Member { learner: !server.contains("\"Suffrage\":0"), ..member(server) });
        }
        let (suffrage, rest) = server.split_once(" ID:")?;
        let (id, address) = rest.strip_suffix('}')?.split_once(" Address:")?;
        Some(Member {
            id: id.into(),
            address: unless_blanked(address).into(),
            name: "",
            learner: !suffrage.ends_with(":Voter"),
        })
    });
    servers.collect()
}
