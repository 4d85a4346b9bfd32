//! Text for the failures in the picture. A predicate follows the names of one or more nodes. All texts must be short
//! enough to fit between the nodes on a phone.

use quorumscope_core::entry::Entry;
use quorumscope_core::event::VoteRejection;
use quorumscope_core::protocols::hotstuff;
use quorumscope_core::protocols::hybrid::rounds::event::LinkRejection;
use quorumscope_core::protocols::paxos::Ballot;
use quorumscope_core::protocols::pbft::{NewViewRejection, PrePrepareRejection};
use quorumscope_core::record::Names;
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_figure::draw::failure::title;
use quorumscope_view::Failure;
use quorumscope_view::view_model::{self, EntryClass};

/// Predicate of voters that rejected a candidate.
pub const VOTED_NO: &str = "voted no";
/// Predicate of voters that rejected a pre-vote.
pub const WOULD_VOTE_NO: &str = "would vote no";
/// Predicate of replicas that rejected a batch or a block.
pub const REJECTED_PROPOSAL: &str = "rejected a proposal";
/// Predicate of replicas that rejected a new-view message.
pub const REJECTED_VIEW: &str = "rejected a new view";
/// Predicate of a node that rejected a client.
pub const REJECTED_REQUEST: &str = "rejected the request";
/// Predicate of a candidate with too few votes.
pub const NO_QUORUM: &str = "got no quorum";
/// Predicate of a node whose client still waits.
pub const NO_RESPONSE: &str = "cannot respond";
/// Reason for a rejected request.
pub const NOT_LEADER: &str = "it is not the leader";
/// Reason why a crashed or paused node does not respond.
pub const NOT_RUNNING: &str = "it is not running";
/// Reason why a node in a minority does not respond.
pub const TOO_FEW_NODES: &str = "it reaches no quorum";

const CONFLICT: &str = "it conflicts with an earlier one";
const WRONG_TIME: &str = "its timestamp is implausible";
const MALFORMED: &str = "it is malformed";

/// One sentence for each failure.
#[must_use]
pub fn describe_all(failures: &[Failure], names: &Names) -> String {
    let sentence = |failure: &Failure| format!("{}: {}.", title(failure, names), failure.reason);
    failures.iter().map(sentence).collect::<Vec<_>>().join(" ")
}

/// Names an entry by its command, or else by its index and term. `is_retry` means that the command's request is at
/// another index too.
#[must_use]
pub fn entry_name(index: LogIndex, term: Term, entry: Option<&Entry>, is_retry: bool) -> String {
    match entry.map(Entry::borrowed) {
        Some(entry) if view_model::entry_display(entry, Names::NONE).class == EntryClass::Command => {
            let command = view_model::long_label(entry, Names::NONE);
            if is_retry { format!("a retry of {command}") } else { command }
        }
        Some(_) | None => format!("entry {} of term {}", index.0, term.within_instance().0),
    }
}

/// Why a Raft voter, whose log ends with `last_entry`, rejected `candidate`.
#[must_use]
pub fn vote_rejection(reason: VoteRejection, candidate: NodeId, last_entry: &str, names: &Names) -> String {
    match reason {
        VoteRejection::LogBehind => format!("{candidate} lacks {last_entry}", candidate = names.node(candidate)),
        VoteRejection::StaleTerm => format!("{candidate}'s term was too old", candidate = names.node(candidate)),
        VoteRejection::AlreadyVotedFor(other) => format!("already voted for {other}", other = names.node(other)),
        VoteRejection::LeaderAlive(leader) => format!("{leader} seemed to be leading", leader = names.node(leader)),
        VoteRejection::StoreLost => "earlier votes are lost".into(),
        VoteRejection::JustRestarted => "only just restarted".into(),
        VoteRejection::DiskHangs => "the disk has stalled".into(),
    }
}

/// The predicate and the reason of Paxos acceptors that rejected a ballot.
#[must_use]
pub fn ballot_rejection(rejected: Ballot, promised: Ballot, names: &Names) -> [String; 2] {
    [
        format!("rejected {rejected}", rejected = view_model::ballot_label(rejected, names)),
        format!("already promised {promised}", promised = view_model::ballot_label(promised, names)),
    ]
}

/// Why a PBFT replica rejected a pre-prepare.
#[must_use]
pub fn pre_prepare_rejection(reason: &PrePrepareRejection) -> &'static str {
    match reason {
        PrePrepareRejection::OtherDigest { .. } => CONFLICT,
        PrePrepareRejection::LogTime => WRONG_TIME,
        PrePrepareRejection::Malformed => MALFORMED,
        PrePrepareRejection::Committed => "its number is already decided",
    }
}

/// Why a PBFT replica rejected a new view.
#[must_use]
pub fn new_view_rejection(reason: NewViewRejection) -> &'static str {
    match reason {
        NewViewRejection::ViewChanges => "it lacks valid view changes",
        NewViewRejection::DoesNotFollow => "it contradicts its view changes",
    }
}

/// Why a HotStuff replica rejected a block.
#[must_use]
pub fn block_rejection(reason: &hotstuff::VoteRejection) -> &'static str {
    match reason {
        hotstuff::VoteRejection::Voted { .. } => "too late to vote in its view",
        hotstuff::VoteRejection::Unsafe { .. } => "it conflicts with the locked block",
        hotstuff::VoteRejection::LogTime { .. } => WRONG_TIME,
        hotstuff::VoteRejection::Equivocation => CONFLICT,
        hotstuff::VoteRejection::TooLong => "too many uncommitted blocks",
    }
}

/// Why a replica of the hybrid rejected a batch.
#[must_use]
pub fn batch_rejection(reason: &LinkRejection) -> &'static str {
    match reason {
        LinkRejection::OtherHash { .. } => CONFLICT,
        LinkRejection::LogTime => WRONG_TIME,
        LinkRejection::Malformed => MALFORMED,
        LinkRejection::OutsideWindow => "its number is outside the window",
    }
}

/// Why a candidate has no quorum.
#[must_use]
pub fn too_few_votes(granted: usize, voters: usize) -> String {
    format!("only {granted} of {voters} votes")
}

/// Why a replica cannot respond to `request`.
#[must_use]
pub fn request_uncommitted(request: &str) -> String {
    format!("too few votes for {request}")
}

/// Why a node cannot forward a request.
#[must_use]
pub fn leader_unreachable(leader: NodeId, names: &Names) -> String {
    format!("it cannot reach {leader}", leader = names.node(leader))
}
