//! The narrator's sentences, and the names of the protocols' phases.
//!
//! A headline states only what a record shows, so it is true whatever the run's rules. A principle may rely on all
//! rules, and on at most f Byzantine nodes. It never quotes a client's data, because it has glossary markup.
//! `caption::fill` defines the placeholders.

use quorumscope_lab::protocols::ProtocolName;

use super::observation::{Kind, Observation};

pub(super) const WAITING: &str = "Waiting for the first records.";
pub(super) const LEADER_KNOWN: &str = "{node} is the {leader}.";
pub(super) const NO_LEADER: &str = "There is no {leader} yet.";
pub(super) const LEADERS_ROTATE: &str = "Leaders take turns: each [[view]] has another one.";
pub(super) const NO_REPORTS: (&str, &str) =
    ("The state of {nodes} is unknown.", "A server that does not report to the relay may still be running.");
pub(super) const NO_QUORUM: &str = "Nothing can commit, because no quorum is available.";
pub(super) const SWITCHING: &str = "The cluster is switching to PBFT.";
pub(super) const TOO_MANY_BYZANTINE: &str = "More servers lie than the protocol tolerates.";
pub(super) const JOINT: &str = "Joint consensus: the old and the new voters decide together.";
pub(super) const JOINT_MAJORITIES: &str = "Every decision needs a majority of {new}, and a majority of {old}.";
pub(super) const VIOLATED: &str = "{value} is violated";
pub(super) const ENTRIES_DIFFER: &str = "Entry {index} differs: {sides}.";
pub(super) const CHECKER_REPORT: &str = "The checker reports: {detail}.";
pub(super) const OUTAGE: &str = "{node} is down, so it misses the others' writes.";
pub(super) const OUTAGE_PLAN: &str = "They keep writing until compaction has discarded entries that it lacks.";

// The headlines and details of a partition.
pub(super) const TWO_LEADERS: (&str, &str) = (
    "{old} and {new} both act as {leader}.",
    "{old} cannot reach a quorum, so it has missed the change and cannot commit new writes.",
);
pub(super) const LEADER_CUT_OFF: (&str, &str) =
    ("{old} still acts as {leader}, but cannot reach a quorum.", "It can take requests, but cannot commit them.");
pub(super) const NODES_CUT_OFF: (&str, &str) =
    ("{nodes} cannot reach a quorum.", "The others still form one, so they can commit.");
pub(super) const NODES_CUT_OFF_WITHOUT_LEADER: (&str, &str) =
    ("{nodes} cannot reach a quorum.", "The others still form one, but they need a {leader} to commit.");

// The details of observations.
pub(super) const BATCH_KEPT: &str = "It keeps {value} at sequence number {number}: {nodes} prepared it.";
pub(super) const PARTIAL_BROADCAST: &str = "Its pre-prepare for {value} reaches only {nodes}.";
pub(super) const PARTLY_PREPARED: &str = "Of them, only {nodes} {has} prepared {value}.";
pub(super) const TOLD_OTHERWISE: &str = "{nodes} got another request, but a quorum need not wait.";
pub(super) const LEFT_OUT: &str = "{nodes} {has} not received it, but a quorum need not wait.";
pub(super) const DISCARDED: &str = "{node} has discarded its log up to entry {base}.";
pub(super) const DISCARDED_TOO_SOON: &str =
    "{node} has discarded its log up to entry {base}, although {lagging} never got that far.";
pub(super) const TWO_REQUESTS: &str = "{nodes} got {value}, but {others} got {rival}.";
pub(super) const SAME_REQUEST_TWICE: &str = "{nodes} got one version of {value}, and {others} another.";
pub(super) const VOTED_FOR_BOTH: &str = "{nodes} voted for both.";
pub(super) const OUTVOTED: &str = "{nodes} reported another result, which was outvoted.";
pub(super) const ENTRY_LOST: &str = "Its entry {value} from term {term} is gone.";
pub(super) const CAMPAIGN_CUT_OFF: &str = "{nodes} cannot reach a quorum.";

/// Replaces the headline of [`Kind::OneRivalPrepared`] if the rival cannot get a quorum too.
pub(super) const LIE_FAILS: &str = "The lie fails: only {value} has {votes}";
/// Like [`LIE_FAILS`] if leaders rotate. The next view has begun by then, and may vote on the rival's request.
pub(super) const LIE_FAILS_IN_VIEW: &str = "The lie fails: only {value} has {votes} in view {term}";

/// Completes the headline of a silent leader's step.
pub(super) const TOLD_NOBODY: &str = ", but told no other server";

// The replacements for facts that the view lacks.
pub(super) const UNKNOWN_LEADER: &str = "The leader";
pub(super) const UNKNOWN_VALUE: &str = "one proposal";
pub(super) const UNKNOWN_RIVAL: &str = "another proposal";
pub(super) const UNKNOWN_QUORUM: &str = "enough";
pub(super) const JOINT_QUORUM: &str = "most old and most new";

const LEADER_STOPPED: &str = "The {leader}, {nodes}, {value}";

type Phases = &'static [&'static str];

const RAFT_WRITE: Phases = &["Request", "Append", "Acknowledge", "Commit", "Reply"];
const RAFT_ELECTION: Phases = &["Timeout", "Request votes", "Vote", "Lead"];
const PAXOS_WRITE: Phases = &["Request", "Accept", "Accepted", "Chosen", "Reply"];
const PAXOS_BALLOT: Phases = &["Timeout", "Prepare", "Promise", "Lead"];
const PBFT_WRITE: Phases = &["Request", "Pre-prepare", "Prepare", "Commit", "Reply"];
const PBFT_VIEW_CHANGE: Phases = &["Timeout", "View-change", "New-view", "Vote again"];
const HOTSTUFF_WRITE: Phases = &["Request", "Propose", "Vote", "Certify", "Lock", "Commit", "Reply"];
const HOTSTUFF_VIEW_CHANGE: Phases = &["Timeout", "Next leader"];
const HYBRID_WRITE: Phases = &["Request", "Append", "Acknowledge", "Confirm", "Reply"];
const HYBRID_TERM_CHANGE: Phases = &["Timeout", "Vote", "New term"];
const SNAPSHOT: Phases = &["Snapshot", "Discard the log", "Send the state", "Catch up"];
const CHECKPOINT: Phases = &["Checkpoint", "Discard the log", "Send the state", "Catch up"];

/// The wording of one kind of observation in one protocol.
#[derive(Clone, Copy)]
pub(super) struct Phrase {
    /// The template of the headline, without a full stop.
    pub(super) headline: &'static str,
    pub(super) principle: &'static str,
    pub(super) phases: Phases,
    /// An index into `phases`.
    pub(super) phase: usize,
    /// The name of the rule in `paper.toml`, which is empty in a protocol without one. `None` if no node took a step.
    pub(super) rule: Option<&'static str>,
}

impl Phrase {
    const fn new(headline: &'static str) -> Self {
        Self { headline, principle: "", phases: &[], phase: 0, rule: None }
    }

    const fn because(self, principle: &'static str) -> Self {
        Self { principle, ..self }
    }

    const fn in_phase(self, phases: Phases, phase: usize) -> Self {
        Self { phases, phase, ..self }
    }

    const fn by_rule(self, name: &'static str) -> Self {
        Self { rule: Some(name), ..self }
    }

    /// Links to the inspector's explanation of the step, in a protocol that the debugger does not cover.
    const fn by_step(self) -> Self {
        self.by_rule("")
    }
}

/// The wording of `step`.
pub(super) fn phrase(step: &Observation) -> Phrase {
    let phrase = protocol_phrase(step);
    if !step.is_silent {
        return phrase;
    }
    if step.kind == Kind::AttackBegan {
        return Phrase::new("{nodes} fell silent");
    }
    phrase.because("To the others, a silent {leader} looks like a crashed one. They replace it after a timeout.")
}

/// The wording of `step` if its nodes send what the protocol prescribes.
fn protocol_phrase(step: &Observation) -> Phrase {
    let kind = step.kind;
    let (own_phrase, write_phases) = match step.protocol {
        ProtocolName::Raft => (raft(kind), RAFT_WRITE),
        ProtocolName::Paxos => (paxos(kind), PAXOS_WRITE),
        ProtocolName::Pbft => (pbft(kind, step.slot.number), PBFT_WRITE),
        ProtocolName::HotStuff => (hotstuff(kind), HOTSTUFF_WRITE),
        ProtocolName::Hybrid => (hybrid(kind), HYBRID_WRITE),
    };
    let family_phrase = || if step.protocol.is_bft() { byzantine(kind) } else { crash_tolerant(kind) };
    own_phrase.or_else(family_phrase).unwrap_or_else(|| common(kind, write_phases))
}

fn raft(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::Proposed => Phrase::new("{nodes} appended {value} as entry {number}")
            .because("The [[leader]] sends it to the followers. It commits once {quorum} servers store it.")
            .in_phase(RAFT_WRITE, 1)
            .by_rule("command.append"),
        Kind::Accepted => Phrase::new("{nodes} appended {value} too")
            .because("A [[follower]] takes an entry only if its log matches the leader's up to there.")
            .in_phase(RAFT_WRITE, 2)
            .by_rule("append.previous-entry"),
        Kind::Committed => Phrase::new("{nodes} committed {value}")
            .because("A [[majority]] stores an entry of the leader's own [[term]]. That commits the log up to there.")
            .in_phase(RAFT_WRITE, 3)
            .by_rule("commit.majority"),

        Kind::LeaderStopped => Phrase::new(LEADER_STOPPED)
            .because(
                "Its heartbeats have stopped. The first follower whose [[timer|election timeout]] runs out campaigns.",
            )
            .in_phase(RAFT_ELECTION, 0),
        Kind::PreVoted => Phrase::new("{nodes} began a pre-vote for term {term}")
            .because("A server becomes a [[candidate]] only if {quorum} servers would vote for it.")
            .in_phase(RAFT_ELECTION, 0)
            .by_rule("campaign.pre-vote"),
        Kind::Campaigned => Phrase::new("{nodes} became candidate{s} in term {term}")
            .because("A [[candidate]] votes for itself, and needs the votes of {quorum} servers.")
            .in_phase(RAFT_ELECTION, 1)
            .by_rule("election.request"),
        Kind::Voted => Phrase::new("{nodes} voted for candidate {peer} in term {term}")
            .because("A server votes once per [[term]], and only for a log at least as up to date as its own.")
            .in_phase(RAFT_ELECTION, 2)
            .by_rule("vote.log"),
        Kind::Elected => Phrase::new("{peer} became leader in term {term} with {votes}")
            .because("Any two [[majorities|majority]] overlap, so a [[term]] has only one leader.")
            .in_phase(RAFT_ELECTION, 3)
            .by_rule("tally.majority"),
        Kind::SteppedDown => Phrase::new("{nodes} stepped down as leader, because {value}").by_rule("term.adopt"),
        Kind::EntriesRemoved => Phrase::new("{nodes} removed entries that conflict with {peer}'s log")
            .because("The leader's log wins: it has every entry that was [[committed]] before its term.")
            .by_rule("append.conflict"),
        _ => return None,
    })
}

fn paxos(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::Proposed => Phrase::new("{nodes} proposed {value} for instance {number}")
            .because("It is [[chosen]] once {quorum} acceptors have accepted it in one [[ballot]].")
            .in_phase(PAXOS_WRITE, 1)
            .by_step(),
        Kind::Accepted => Phrase::new("{nodes} accepted {value}")
            .because("An [[acceptor]] accepts a value unless it has promised a higher [[ballot]].")
            .in_phase(PAXOS_WRITE, 2)
            .by_step(),
        Kind::Committed => Phrase::new("{value} is chosen: {others} accepted it")
            .because("Every later [[ballot]] hears from one of them, and keeps the value.")
            .in_phase(PAXOS_WRITE, 3)
            .by_step(),

        Kind::LeaderStopped => Phrase::new(LEADER_STOPPED)
            .because("The first server whose timer runs out starts a higher [[ballot]].")
            .in_phase(PAXOS_BALLOT, 0),
        Kind::Campaigned => Phrase::new("{peer} started ballot {term}.{peer}")
            .because("A [[proposer]] needs the [[promises|promise]] of {quorum} acceptors.")
            .in_phase(PAXOS_BALLOT, 1)
            .by_step(),
        Kind::Voted => Phrase::new("{nodes} promised ballot {term}.{peer}")
            .because("A [[promise]] rules out lower ballots, and reports the values that its sender has accepted.")
            .in_phase(PAXOS_BALLOT, 2)
            .by_step(),
        Kind::Elected => Phrase::new("{peer} leads ballot {term}.{peer} with the promises of {others}")
            .because("A [[majority]] has reported every value that may already be [[chosen]].")
            .in_phase(PAXOS_BALLOT, 3)
            .by_step(),
        Kind::ValueAdopted => Phrase::new("{peer} adopted an earlier value for instance {number}")
            .because("A [[promise]] reported that value, so it may already be [[chosen]].")
            .in_phase(PAXOS_BALLOT, 3)
            .by_step(),
        Kind::SteppedDown => Phrase::new("{nodes} stepped down, because {value}").by_step(),
        _ => return None,
    })
}

/// `number` is the number of the observation's slot.
fn pbft(kind: Kind, number: u64) -> Option<Phrase> {
    Some(match kind {
        Kind::Proposed => Phrase::new("{nodes} gave {value} the sequence number {number}")
            .because("The [[primary]] may lie, so the backups first compare what they have received.")
            .in_phase(PBFT_WRITE, 1)
            .by_rule("order.assign"),
        Kind::Accepted => Phrase::new("{nodes} accepted {value}, and sent prepares")
            .because("A backup votes for one request per [[sequence number]]. It takes {quorum} matching votes.")
            .in_phase(PBFT_WRITE, 2)
            .by_rule("accept.prepare"),
        Kind::Prepared => Phrase::new("{nodes} prepared {value} with {votes}, and sent commits")
            .because("No other request can be [[prepared]] at this number in this view.")
            .in_phase(PBFT_WRITE, 3)
            .by_rule("prepared.quorum"),
        Kind::Committed => Phrase::new("{nodes} committed {value}")
            .because("That takes {quorum} commits. Honest senders are [[prepared]], so every later [[view]] keeps it.")
            .in_phase(PBFT_WRITE, 4)
            .by_rule("committed.quorum"),

        Kind::LeaderStopped => Phrase::new(LEADER_STOPPED)
            .because("The backups replace their [[primary]] once a request has waited too long.")
            .in_phase(PBFT_VIEW_CHANGE, 0),
        Kind::Complained => Phrase::new("{nodes} complained about the primary of view {previous}")
            .because("One server cannot depose a [[primary]]. It keeps voting until {quorum} have complained.")
            .in_phase(PBFT_VIEW_CHANGE, 0)
            .by_rule("timeout.expired"),
        Kind::LeftView => Phrase::new("{nodes} asked for view {term}")
            .because(
                "Each reports what it has [[prepared]], which may be committed elsewhere. It takes {quorum} reports.",
            )
            .in_phase(PBFT_VIEW_CHANGE, 1)
            .by_rule("leave.prepared"),
        Kind::Elected => Phrase::new("{peer} became primary of view {term}, from the reports of {others}")
            .because("A prepared request may be committed somewhere, so it must keep its number.")
            .in_phase(PBFT_VIEW_CHANGE, 2)
            .by_rule("plan.prepared"),
        Kind::EnteredView => Phrase::new("{nodes} checked {peer}'s new view, and entered view {term}")
            .because(if number == 0 {
                "The reports show no [[prepared]] request after the last checkpoint, so no vote is repeated."
            } else {
                "The servers vote on the reported requests again, but do not execute any twice."
            })
            .in_phase(PBFT_VIEW_CHANGE, 3)
            .by_rule("new-view.follows"),
        _ => return None,
    })
}

fn hotstuff(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::Proposed => Phrase::new("{nodes} proposed {value} in the block of view {term}")
            .because("Leaders take turns. A [[block]] commits once consecutive views certify it and the next two.")
            .in_phase(HOTSTUFF_WRITE, 1)
            .by_step(),
        Kind::Accepted => Phrase::new("{nodes} voted for the block with {value}")
            .because("A replica votes once per [[view]]. A certificate takes {quorum} votes.")
            .in_phase(HOTSTUFF_WRITE, 2)
            .by_step(),
        Kind::Prepared => Phrase::new("{nodes} certified the block with {value}, with {votes}")
            .because("The next block carries this [[certificate|quorum certificate]] to the others.")
            .in_phase(HOTSTUFF_WRITE, 3)
            .by_step(),
        Kind::Locked => Phrase::new("{nodes} locked on the block with {value}")
            .because("Its child is certified too. Only a later certificate releases a [[lock|locked]].")
            .in_phase(HOTSTUFF_WRITE, 4)
            .by_step(),
        Kind::Committed => Phrase::new("{nodes} committed the block with {value}")
            .because("[[Three certified blocks|three-chain]] in consecutive views rule out every other branch.")
            .in_phase(HOTSTUFF_WRITE, 5)
            .by_step(),

        Kind::LeftView => Phrase::new("{nodes} gave up on view {previous}")
            .because("A faulty leader has only one [[view]]. The next one begins after {quorum} timeouts.")
            .in_phase(HOTSTUFF_VIEW_CHANGE, 0)
            .by_step(),
        Kind::Elected => Phrase::new("{peer} leads view {term}, after a quorum gave up on view {previous}")
            .because(
                "Each timeout reports its sender's [[highest certificate]], so the leader misses no [[lock|locked]].",
            )
            .in_phase(HOTSTUFF_VIEW_CHANGE, 1)
            .by_step(),

        Kind::Equivocated => Phrase::new("{peer} made two different proposals for view {term}")
            .because("Each needs {quorum} matching votes.")
            .by_step(),
        Kind::OneRivalPrepared => Phrase::new("A quorum of {count} voted for {value} in view {term}")
            .because("Its rival would need one of the honest voters, and they vote only once per [[view]].")
            .by_step(),
        _ => return None,
    })
}

fn hybrid(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::Proposed => Phrase::new("{nodes} gave {value} the sequence number {number}")
            .because("It commits after two rounds, each with the signatures of {quorum} servers.")
            .in_phase(HYBRID_WRITE, 1)
            .by_step(),
        Kind::Accepted => Phrase::new("{nodes} accepted {value}")
            .because("A follower acknowledges only one history per [[term]].")
            .in_phase(HYBRID_WRITE, 2)
            .by_step(),
        Kind::Prepared => Phrase::new("{nodes} prepared {value} with {votes}")
            .because("A second round ensures that enough honest servers hold this [[certificate]].")
            .in_phase(HYBRID_WRITE, 3)
            .by_step(),
        Kind::Committed => Phrase::new("{nodes} committed {value}")
            .because("The honest servers of a [[quorum]] hold its certificate, so every later term keeps it.")
            .in_phase(HYBRID_WRITE, 4)
            .by_step(),

        Kind::LeaderStopped => Phrase::new(LEADER_STOPPED)
            .because("The replicas replace their leader once a request has waited too long.")
            .in_phase(HYBRID_TERM_CHANGE, 0),
        Kind::Complained => Phrase::new("{nodes} asked for term {term}")
            .because("One server cannot depose a leader, so it keeps working until others agree.")
            .in_phase(HYBRID_TERM_CHANGE, 0)
            .by_step(),
        Kind::LeftView => Phrase::new("{nodes} moved on to term {term}")
            .because("Each vote reports what its sender has prepared. The next leader needs {quorum} votes.")
            .in_phase(HYBRID_TERM_CHANGE, 1)
            .by_step(),
        Kind::Elected => Phrase::new("{peer} leads term {term}")
            .because("It continues from the highest [[certificate]] among the votes, which covers every commit.")
            .in_phase(HYBRID_TERM_CHANGE, 2)
            .by_step(),
        _ => return None,
    })
}

/// The wording that Raft and Multi-Paxos share.
fn crash_tolerant(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::Compacted => Phrase::new("{nodes} took a snapshot up to entry {number}")
            .because("A [[snapshot]] holds the state that those entries produced.")
            .in_phase(SNAPSHOT, 1)
            .by_step(),
        Kind::SnapshotSent => Phrase::new("{peer} has discarded entries that {nodes} lacks, so it sends its snapshot")
            .because("The [[snapshot]] holds the state after entry {number}, and covers only committed entries.")
            .in_phase(SNAPSHOT, 2)
            .by_rule("catch-up.snapshot"),
        Kind::SnapshotInstalled => Phrase::new("{nodes} installed {peer}'s snapshot up to entry {number}")
            .because("It has skipped those entries, and gets the later ones from the [[log]].")
            .in_phase(SNAPSHOT, 3)
            .by_rule("snapshot.discard"),
        _ => return None,
    })
}

/// The wording that the Byzantine protocols share.
fn byzantine(kind: Kind) -> Option<Phrase> {
    Some(match kind {
        Kind::CheckpointSigned => Phrase::new("{nodes} signed checkpoint {number}")
            .because("A [[checkpoint]] is stable once {quorum} servers have signed the same state.")
            .in_phase(CHECKPOINT, 0)
            .by_rule("snapshot.send"),
        Kind::Compacted => Phrase::new("Checkpoint {number} is stable, with {count} matching signatures")
            .because("The signed state can replace the [[log]] before it.")
            .in_phase(CHECKPOINT, 1)
            .by_rule("garbage.discard"),
        Kind::SnapshotSent => Phrase::new("{nodes} is behind checkpoint {number}, so it fetches the state itself")
            .because("It need not trust the sender: {quorum} servers have signed that state's [[digest]].")
            .in_phase(CHECKPOINT, 2)
            .by_step(),
        Kind::SnapshotInstalled => Phrase::new("{nodes} installed the state of checkpoint {number}")
            .because("The state matches the signed [[digest]]. Only the later requests remain to be executed.")
            .in_phase(CHECKPOINT, 3)
            .by_step(),

        Kind::FellBehind => Phrase::new("{nodes} was left behind, and asks for what it has missed")
            .because("That is safe: a [[quorum]] commits without waiting for the rest, and can prove it.")
            .by_rule("catch-up.poll"),
        Kind::CaughtUp => Phrase::new("{nodes} was left behind, and got sequence number {number} from {peer}")
            .because("That is safe: {quorum} servers voted to commit it, and their signatures come with it.")
            .by_rule("catch-up.commit"),

        Kind::Equivocated => Phrase::new("{peer} made two different proposals for position {number}")
            .because("Each needs {quorum} matching votes.")
            .by_rule("accept.prepare"),
        Kind::OneRivalPrepared => Phrase::new("A quorum of {count} voted for {value} at position {number}")
            .because("Its rival would need one of the honest voters, and they vote only once per position.")
            .by_rule("prepared.quorum"),
        Kind::BothRivalsPrepared => {
            Phrase::new("The lie works: both proposals for position {number} have a quorum").by_rule("prepared.quorum")
        }
        Kind::ForgeryRejected => Phrase::new("{nodes} rejected a message from {peer}, because a signature is false")
            .because("Each vote is signed, so a liar cannot vote in another server's name.")
            .by_step(),
        Kind::OffenceProven => Phrase::new("{nodes} can prove that {peer} {value}")
            .because("Its own signatures are the [[evidence]], so every server can check it.")
            .by_rule("evidence.offence"),

        _ => return None,
    })
}

/// The wording that all protocols share. `write_phases` are the phases of the protocol's writes.
fn common(kind: Kind, write_phases: Phases) -> Phrase {
    let reply_phase = write_phases.len() - 1;
    match kind {
        Kind::Requested => Phrase::new("{client} sent the request {value}")
            .because("The servers must agree on its place among all requests.")
            .in_phase(write_phases, 0),
        Kind::Retried => Phrase::new("{client} has no result for {value}, and tried again")
            .because("A retry keeps its request number, so it takes effect only once.")
            .in_phase(write_phases, 0),
        Kind::Answered => Phrase::new("{client} has the result of {value}").in_phase(write_phases, reply_phase),
        Kind::Unanswered => Phrase::new("{client}'s request {value}").in_phase(write_phases, reply_phase),

        Kind::Stopped => Phrase::new("{nodes} {value}").because("A decision needs only {quorum} servers."),
        Kind::Resumed => {
            Phrase::new("{nodes} resumed").because("A pause loses nothing, but the cluster may have moved on.")
        }
        Kind::Restarted => Phrase::new("{nodes} restarted")
            .because("A server keeps what is on its disk, and learns the rest from the others."),
        Kind::RestartedWithNewDisk => Phrase::new("{nodes} restarted with a new disk")
            .because("A server that has forgotten its votes must not vote again."),
        Kind::Disconnected => Phrase::new("{nodes} left the relay, and may have crashed")
            .because("A running server can also lose that connection, so its state is unknown."),
        Kind::Reconnected => Phrase::new("{nodes} returned to the relay, and had not crashed")
            .because("Only the reports were interrupted."),
        Kind::Partitioned => Phrase::new("The network cut {nodes} off from {others}")
            .because("Only servers that reach a [[quorum]] of {quorum} can commit."),
        Kind::LinksCut => {
            Phrase::new("Some links are cut").because("Only servers that reach a [[quorum]] of {quorum} can commit.")
        }
        Kind::Healed => Phrase::new("The network healed").because("The servers now learn what they have missed."),
        Kind::AttackBegan => Phrase::new("{nodes} began to lie"),
        Kind::AttackEnded => Phrase::new("{nodes} stopped lying"),

        Kind::EpochBegan => Phrase::new("Epoch {number} began, with the voters {others}")
            .because("A quorum of the old voters has signed the state with which the [[epoch]] begins.")
            .by_step(),
        Kind::SwitchedToPbft => Phrase::new("The cluster switched to PBFT after entry {number}")
            .because("Enough servers saw a [[threat]]. Committed entries keep their places.")
            .by_step(),
        Kind::ReturnedFromPbft => Phrase::new("The cluster is back in two-round mode after entry {number}")
            .because("A quorum saw no [[threat]] for long enough.")
            .by_step(),

        Kind::Violated => Phrase::new(VIOLATED),
        // Each protocol words the other kinds that it can report.
        _ => Phrase::new("{nodes} took a step"),
    }
}
