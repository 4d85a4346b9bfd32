//! Turns single records into observations.
//!
//! Each function sees the view before the record. Most records mean nothing to the narrator, so the matches end with a
//! catch-all arm. The narrator decides which observations are new.

use quorumscope_core::event::{CommitReason, Event};
use quorumscope_core::protocols::hotstuff::{self, ViewReason};
use quorumscope_core::protocols::hybrid::{self, rounds};
use quorumscope_core::protocols::paxos::{self, StepDownReason, ValueOrigin};
use quorumscope_core::protocols::pbft;
use quorumscope_core::protocols::raft::{self, FollowerReason};
use quorumscope_core::record::{
    AnyHard, AnyMessage, Body, Endpoint, Names, OperationResult, Record, Reporting, Role, Verdict,
};
use quorumscope_core::replica::{Checkpoint, KernelEvent, epoch, evidence};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Term};
use quorumscope_lab::adversary::Attack;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::state::{Liveness, NodeView};

use super::observation::{Kind, Observation, Slot, add_node};
use crate::View;
use crate::protocols::replica::event_text::describe_offence;
use crate::record_text::partition_sides;
use crate::view_model::{long_label, request_label};

// The reasons for which a leader steps down. Each completes "because …".
const NO_MAJORITY: &str = "no majority responds";
const DISK_STALLED: &str = "its disk is stalled";
pub(super) const MANUAL_TIMEOUT: &str = "its timer was fired manually";
const REMOVED: &str = "it is no longer a voter";

/// Returns the observation that `record` stands for, if any.
pub(super) fn observe(position: u64, record: &Record, view: &View) -> Option<Observation> {
    let new = |kind| Observation {
        position,
        at: record.at,
        first_position: position,
        first_at: record.at,
        protocol: view.protocol_name(),
        epoch: view.epoch,
        kind,
        slot: Slot::default(),
        nodes: record.node.into_iter().collect(),
        peer: None,
        others: Vec::new(),
        rival_hash: None,
        request: None,
        label: None,
        is_silent: false,
    };
    let node = || view.nodes.get(&record.node?);
    let stopped = |how| {
        let is_leader = record.node == view.leader() && !view.presentation().rotates_leaders;
        new(if is_leader { Kind::LeaderStopped } else { Kind::Stopped }).with_label(how)
    };

    Some(match &record.body {
        _ if record.is_restatement() => return None,
        Body::Event(event) => return observe_event(event, new(Kind::default()), record.node?, view),
        Body::Sent { to, message, .. } => {
            let index = snapshot_index(message)?;
            let sender = record.node?;
            if !can_receive(view, sender, *to) {
                return None;
            }
            Observation { nodes: vec![*to], ..new(Kind::SnapshotSent) }.with_peer(sender).numbered(index.0)
        }
        // No event reports that a transfer has turned to a newer checkpoint.
        Body::Status(change) if !node()?.is_byzantine => {
            let transfer = change.status.detail.as_deref()?.transfer()?;
            let number = checkpoint_number(view, transfer.index)?;
            Observation { epoch: node()?.epoch(), ..new(Kind::SnapshotSent) }.numbered(number)
        }
        Body::RequestSent { client, number, operation, attempt, .. } if !operation.opens_session() => {
            let kind = if *attempt > 1 { Kind::Retried } else { Kind::Requested };
            Observation { request: Some((*client, *number)), label: Some(request_label(operation)), ..new(kind) }
        }
        Body::RequestCompleted { client, number, verdict, result } => {
            return observe_result(new(Kind::Answered), (*client, *number), *verdict, result, view);
        }
        Body::Reporting(Reporting::Disconnected) if node()?.liveness != Liveness::Halted => new(Kind::Disconnected),
        Body::NodeState(state) if view.reveals_restart(record) => {
            new(if state.new_disk { Kind::RestartedWithNewDisk } else { Kind::Restarted })
        }
        Body::NodeState(state) if node()?.liveness == Liveness::Unknown && node()?.hard.is_some() && state.up => {
            new(Kind::Reconnected)
        }
        Body::Crashed { .. } => stopped("crashed"),
        Body::Halted { .. } => stopped("halted"),
        Body::Paused => stopped("paused"),
        Body::Resumed => new(Kind::Resumed),
        Body::Started { new_disk, .. } if matches!(node()?.liveness, Liveness::Crashed | Liveness::Halted) => {
            new(if *new_disk { Kind::RestartedWithNewDisk } else { Kind::Restarted })
        }
        Body::LinksCut { cut } if cut.is_empty() && !view.cut.is_empty() => new(Kind::Healed),
        Body::LinksCut { cut } if !cut.is_empty() => match partition_sides(cut).as_deref() {
            Some([smaller, larger]) => {
                Observation { nodes: smaller.clone(), others: larger.clone(), ..new(Kind::Partitioned) }
            }
            Some(_) | None => new(Kind::LinksCut),
        },
        // The host of browser tabs repeats this record, and also uses it to end an attack.
        Body::BecameByzantine { attacks, .. } => match (node()?.is_byzantine, attacks.is_empty()) {
            (false, false) => new(Kind::AttackBegan),
            (true, true) => new(Kind::AttackEnded),
            (false, true) | (true, false) => return None,
        },
        Body::Violated { property, .. } if view.violations.iter().all(|earlier| earlier.property != *property) => {
            new(Kind::Violated).with_label(property)
        }
        _ => return None,
    })
}

/// The last index of the snapshot of which `message` carries data.
fn snapshot_index(message: &AnyMessage) -> Option<LogIndex> {
    match message {
        AnyMessage::Raft(raft::Message::InstallSnapshot(chunk)) if !chunk.data.is_empty() => Some(chunk.meta.index),
        AnyMessage::Paxos(paxos::Message { body: paxos::Body::Chunk { meta, .. }, .. }) => Some(meta.index),
        _ => None,
    }
}

/// The number by which the protocol's events refer to the checkpoint whose last entry is `index`.
fn checkpoint_number(view: &View, index: LogIndex) -> Option<u64> {
    if view.protocol_name() == ProtocolName::HotStuff {
        return Some(index.0);
    }
    let mut checkpoints = view.nodes.values().filter_map(stable_checkpoint);
    Some(checkpoints.find(|checkpoint| checkpoint.index == index)?.sequence.0)
}

/// The stable checkpoint of a node whose protocol counts checkpoints in sequence numbers.
pub(super) fn stable_checkpoint(node: &NodeView) -> Option<&Checkpoint> {
    match node.hard.as_ref()? {
        AnyHard::Pbft(hard) => Some(&hard.stable.as_ref()?.checkpoint),
        AnyHard::Hybrid(hard) => match &hard.bft {
            Some(pbft) => Some(&pbft.stable.as_ref()?.checkpoint),
            None => Some(&hard.rounds.as_ref()?.stable.as_ref()?.proof.checkpoint),
        },
        AnyHard::Raft(_) | AnyHard::Paxos(_) | AnyHard::HotStuff(_) => None,
    }
}

/// Whether node `id` sends nothing to any other node if it uses `attacks` against `victims`.
pub(super) fn is_silenced(id: NodeId, attacks: &[String], victims: &[Endpoint], view: &View) -> bool {
    let uses = |attack: Attack| attacks.iter().any(|name| name == attack.name());
    let targets_all = view.nodes.keys().all(|other| *other == id || victims.contains(&Endpoint::Node(*other)));
    uses(Attack::Silent) || (uses(Attack::Withhold) && targets_all)
}

/// Whether a message from `sender` can reach `receiver`. A leader also offers its snapshot to a node that is down.
pub(super) fn can_receive(view: &View, sender: NodeId, receiver: NodeId) -> bool {
    let is_up = view.nodes.get(&receiver).is_some_and(|node| node.liveness == Liveness::Up);
    is_up && !view.cut.contains(&(Endpoint::Node(sender), Endpoint::Node(receiver)))
}

fn observe_result(
    mut observation: Observation,
    (client, number): (ClientId, RequestNumber),
    verdict: Verdict,
    result: &OperationResult,
    view: &View,
) -> Option<Observation> {
    let client_view = view.clients.get(&client).or_else(|| view.tabs.clients.get(&client))?;
    let request = client_view.operations.iter().rfind(|request| request.number == number)?;
    if request.operation.opens_session() {
        return None;
    }
    observation.request = Some((client, number));
    observation.nodes.clear();

    let label = request_label(&request.operation);
    let outcome = match verdict {
        Verdict::Ok => {
            for reply in request.replies.iter().filter(|reply| reply.result != *result) {
                add_node(&mut observation.nodes, reply.by);
            }
            return Some(observation.with_label(&label));
        }
        Verdict::Failed => " failed",
        Verdict::Unknown => " has an unknown outcome",
        Verdict::Early => " was acknowledged before its commit",
    };
    Some(observation.with_kind(Kind::Unanswered).with_label(&(label + outcome)))
}

fn observe_event(event: &Event, step: Observation, id: NodeId, view: &View) -> Option<Observation> {
    let node = view.nodes.get(&id)?;
    let step = Observation { epoch: node.epoch(), ..step };
    let observation = match event {
        Event::Raft(event) => observe_raft(event, step, id, view)?,
        Event::Paxos(event) => observe_paxos(event, step, node)?,
        Event::Pbft(event) => observe_pbft(event, Observation { protocol: ProtocolName::Pbft, ..step }, id, view)?,
        Event::HotStuff(event) => observe_hotstuff(event, step)?,
        Event::Rounds(event) => observe_two_rounds(event, step, id)?,
        Event::Hybrid(hybrid::Event::Switched { last, .. }) => step.with_kind(Kind::SwitchedToPbft).numbered(last.0),
        Event::Hybrid(hybrid::Event::Returned { last, .. }) => step.with_kind(Kind::ReturnedFromPbft).numbered(last.0),
        Event::Epoch(epoch::Event::Begun { epoch, voters, .. }) if *epoch > view.epoch => {
            step.with_kind(Kind::EpochBegan).numbered(*epoch).with_quorum(voters)
        }
        Event::Evidence(evidence::Event::Found(conviction)) => {
            let (offence, _) = describe_offence(conviction.offence);
            step.with_kind(Kind::OffenceProven).with_peer(conviction.culprit).with_label(offence)
        }
        Event::Hybrid(_) | Event::Epoch(_) | Event::Evidence(_) | Event::Opening(_) => return None,
    };

    // A Byzantine node can record anything. Only its claims to lead matter, because the others act on them. In HotStuff
    // these include its certificates, because only the leader receives the votes.
    let is_certificate = observation.protocol == ProtocolName::HotStuff && observation.kind == Kind::Prepared;
    let is_credible =
        !node.is_byzantine || is_certificate || matches!(observation.kind, Kind::Proposed | Kind::Elected);
    if is_credible { Some(observation) } else { None }
}

fn observe_raft(event: &raft::Event, step: Observation, id: NodeId, view: &View) -> Option<Observation> {
    use raft::Event;
    let node = view.nodes.get(&id)?;
    Some(match event {
        Event::EntriesAppended { last, term, .. } => step.with_kind(Kind::Proposed).in_term(*term).numbered(last.0),
        Event::AppendAccepted { leader, matched, new } if *new > 0 => {
            step.with_kind(Kind::Accepted).in_term(view.nodes.get(leader)?.status.term).numbered(matched.0)
        }
        Event::CommitAdvanced { to, reason: CommitReason::QuorumHolds, .. } => {
            step.with_kind(Kind::Committed).in_term(node.status.term).numbered(to.0)
        }

        Event::BecamePreCandidate { prospective } => step.with_kind(Kind::PreVoted).in_term(*prospective),
        Event::BecameCandidate { term } => step.with_kind(Kind::Campaigned).in_term(*term),
        Event::VoteDecided { pre_vote: false, term, candidate, rejection: None, .. } => {
            step.with_kind(Kind::Voted).in_term(*term).with_peer(*candidate)
        }
        Event::BecameLeader { term, votes } => {
            step.with_kind(Kind::Elected).in_term(*term).with_peer(id).with_quorum(votes)
        }
        Event::BecameFollower { reason, .. } if node.status.role == Role::Leader => {
            let reason = match reason {
                FollowerReason::QuorumLost => NO_MAJORITY,
                FollowerReason::DiskHangs => DISK_STALLED,
                FollowerReason::Removed => REMOVED,
                FollowerReason::LeaderOfThisTerm => "another node leads its term",
                FollowerReason::HigherTerm | FollowerReason::PreVoteLost | FollowerReason::LeaderSilent => {
                    "it saw a higher term"
                }
            };
            step.with_kind(Kind::SteppedDown).in_term(node.status.term).with_label(reason)
        }
        Event::LogTruncated { from, leader, .. } => with_lost_entry(
            step.with_kind(Kind::EntriesRemoved).numbered(from.0).with_peer(*leader),
            node,
            *from,
            &view.names,
        ),

        Event::LogCompacted { snapshot, .. } => step.with_kind(Kind::Compacted).numbered(snapshot.0),
        Event::SnapshotAccepted { leader, last: (index, _), .. } => {
            let installed = step.with_kind(Kind::SnapshotInstalled).numbered(index.0).with_peer(*leader);
            let is_superseded = |index, term| view.decided.get(&index).is_some_and(|decided| *decided != term);
            match node.log.iter().find(|entry| is_superseded(entry.index, entry.term)) {
                Some(entry) => with_lost_entry(installed, node, entry.index, &view.names),
                None => installed,
            }
        }
        _ => return None,
    })
}

/// Adds the label and the term of the entry at `index`, which `node` is about to lose.
fn with_lost_entry(observation: Observation, node: &NodeView, index: LogIndex, names: &Names) -> Observation {
    let Some(entry) = node.entry(index) else { return observation };
    let label = long_label(entry.borrowed(), names);
    // An entry of a scenario's initial log has no label.
    if label.is_empty() { observation } else { observation.in_term(entry.term).with_label(&label) }
}

fn observe_paxos(event: &paxos::Event, step: Observation, node: &NodeView) -> Option<Observation> {
    use paxos::Event;
    let (kind, ballot, instance, quorum) = match event {
        Event::Proposed(ballot, instance, ValueOrigin::Adopted(_)) => (Kind::ValueAdopted, ballot, instance.0, &[][..]),
        Event::Proposed(ballot, instance, _) => (Kind::Proposed, ballot, instance.0, &[][..]),
        Event::Accepted(ballot, instance) => (Kind::Accepted, ballot, instance.0, &[][..]),
        Event::Chosen(ballot, instance, by) => (Kind::Committed, ballot, instance.0, &by[..]),
        Event::BallotStarted(ballot) => (Kind::Campaigned, ballot, 0, &[][..]),
        Event::Promised(ballot, _) if step.nodes != [ballot.node] => (Kind::Voted, ballot, 0, &[][..]),
        Event::BecameLeader(ballot, by) => (Kind::Elected, ballot, 0, &by[..]),
        Event::SteppedDown(ballot, reason) if node.status.role == Role::Leader => {
            let reason = match reason {
                StepDownReason::Preempted(_) | StepDownReason::Overtaken => "another ballot is ahead",
                StepDownReason::NoQuorum => NO_MAJORITY,
                StepDownReason::DiskHangs => DISK_STALLED,
                StepDownReason::Removed => REMOVED,
            };
            return Some(step.with_kind(Kind::SteppedDown).in_term(ballot.round).with_label(reason));
        }
        Event::Compacted(instance) => return Some(step.with_kind(Kind::Compacted).numbered(instance.0)),
        Event::SnapshotInstalled(instance, from) => {
            return Some(step.with_kind(Kind::SnapshotInstalled).numbered(instance.0).with_peer(*from));
        }
        _ => return None,
    };
    Some(step.with_kind(kind).in_term(ballot.round).with_peer(ballot.node).numbered(instance).with_quorum(quorum))
}

fn observe_pbft(event: &pbft::Event, step: Observation, id: NodeId, view: &View) -> Option<Observation> {
    use pbft::Event;
    Some(match event {
        Event::Proposed { view, sequence, hash, .. } => {
            step.with_kind(Kind::Proposed).for_batch(*view, sequence.0, *hash)
        }
        Event::PrePrepareAccepted { view, sequence, hash } => {
            step.with_kind(Kind::Accepted).for_batch(*view, sequence.0, *hash)
        }
        Event::Prepared { view, sequence, hash, by, .. } => {
            step.with_kind(Kind::Prepared).for_batch(*view, sequence.0, *hash).with_quorum(by)
        }
        Event::Committed { view, sequence, hash, by } => {
            step.with_kind(Kind::Committed).for_batch(*view, sequence.0, *hash).with_quorum(by)
        }

        Event::TimedOut { view, .. } | Event::Complained { view, .. } => {
            step.with_kind(Kind::Complained).in_term(next_term(*view))
        }
        Event::ViewChangeBegan { to, .. } => step.with_kind(Kind::LeftView).in_term(*to),
        Event::NewViewMade { view, by, after, through } => {
            let last_repeated = if through > after { through.0 } else { 0 };
            step.with_kind(Kind::Elected).in_term(*view).numbered(last_repeated).with_peer(id).with_quorum(by)
        }
        Event::ViewEntered { view, primary, reordered, .. } if *primary != id => {
            step.with_kind(Kind::EnteredView).in_term(*view).numbered(*reordered).with_peer(*primary)
        }

        Event::MissingRequested { executed } if is_behind(view, id) => {
            step.with_kind(Kind::FellBehind).numbered(executed.0)
        }
        Event::CaughtUp { sequence, from } => step.with_kind(Kind::CaughtUp).numbered(sequence.0).with_peer(*from),
        Event::Forged { from } => step.with_kind(Kind::ForgeryRejected).with_peer(*from),
        Event::Kernel(event) => observe_kernel(event, step)?,
        _ => return None,
    })
}

fn next_term(term: Term) -> Term {
    Term(term.0.saturating_add(1))
}

/// Whether an honest node that can reach node `id` has committed more. A replica also asks for batches if nobody makes
/// progress, or if it is cut off.
fn is_behind(view: &View, id: NodeId) -> bool {
    let Some(node) = view.nodes.get(&id) else { return false };
    let is_ahead = |other: &NodeView| !other.is_byzantine && other.status.commit > node.status.commit;
    view.nodes.iter().any(|(other_id, other)| is_ahead(other) && can_receive(view, *other_id, id))
}

fn observe_kernel(event: &KernelEvent, step: Observation) -> Option<Observation> {
    Some(match event {
        KernelEvent::CheckpointTaken { sequence, .. } => step.with_kind(Kind::CheckpointSigned).numbered(sequence.0),
        KernelEvent::CheckpointStable { sequence, by, held: true } => {
            step.with_kind(Kind::Compacted).numbered(sequence.0).with_quorum(by)
        }
        KernelEvent::TransferBegan { sequence, from, .. } => {
            step.with_kind(Kind::SnapshotSent).numbered(sequence.0).with_peer(*from)
        }
        KernelEvent::Transferred { sequence, .. } => step.with_kind(Kind::SnapshotInstalled).numbered(sequence.0),
        KernelEvent::CheckpointStable { .. }
        | KernelEvent::RequestsRelayed { .. }
        | KernelEvent::InvalidChunk { .. } => {
            return None;
        }
    })
}

fn observe_hotstuff(event: &hotstuff::Event, step: Observation) -> Option<Observation> {
    use hotstuff::Event;
    let for_block = |step: Observation, view: &Term, block| step.for_batch(*view, view.within_instance().0, block);
    Some(match event {
        Event::Proposed { view, block, requests, .. } if *requests > 0 => {
            for_block(step.with_kind(Kind::Proposed), view, *block)
        }
        Event::Voted { view, block, .. } => for_block(step.with_kind(Kind::Accepted), view, *block),
        Event::CertificateFormed { view, block, voters } => {
            for_block(step.with_kind(Kind::Prepared), view, *block).with_quorum(voters)
        }
        Event::Locked { view, block } => for_block(step.with_kind(Kind::Locked), view, *block),
        Event::Committed { view, block, .. } => for_block(step.with_kind(Kind::Committed), view, *block),

        Event::TimedOut { view, .. } | Event::LeaderSkipped { view, .. } => {
            step.with_kind(Kind::LeftView).in_term(next_term(*view))
        }
        // A view that follows a certified block is routine.
        Event::ViewEntered { view, leader, reason: ViewReason::TimeoutCertificate } => {
            step.with_kind(Kind::Elected).in_term(*view).with_peer(*leader)
        }

        Event::CheckpointStable { index, signers } => {
            step.with_kind(Kind::Compacted).numbered(index.0).with_quorum(signers)
        }
        Event::TransferBegan { index, from, .. } => {
            step.with_kind(Kind::SnapshotSent).numbered(index.0).with_peer(*from)
        }
        Event::Forged { from } => step.with_kind(Kind::ForgeryRejected).with_peer(*from),
        Event::StateInstalled { index } => step.with_kind(Kind::SnapshotInstalled).numbered(index.0),
        _ => return None,
    })
}

fn observe_two_rounds(event: &rounds::Event, step: Observation, id: NodeId) -> Option<Observation> {
    use rounds::Event;
    Some(match event {
        Event::Proposed { term, sequence, hash, .. } => {
            step.with_kind(Kind::Proposed).for_batch(*term, sequence.0, *hash)
        }
        Event::LinkAccepted { term, sequence, hash } => {
            step.with_kind(Kind::Accepted).for_batch(*term, sequence.0, *hash)
        }
        Event::Prepared { term, sequence, hash, by } => {
            step.with_kind(Kind::Prepared).for_batch(*term, sequence.0, *hash).with_quorum(by)
        }
        Event::Committed { term, sequence, hash, by } => {
            step.with_kind(Kind::Committed).for_batch(*term, sequence.0, *hash).with_quorum(by)
        }

        Event::Wished { term, .. } => step.with_kind(Kind::Complained).in_term(*term),
        Event::TermAdopted { to, .. } => step.with_kind(Kind::LeftView).in_term(*to),
        Event::TermEntered { term, leader, .. } if *leader == id => {
            step.with_kind(Kind::Elected).in_term(*term).with_peer(id)
        }

        Event::CaughtUp { sequence, from } => step.with_kind(Kind::CaughtUp).numbered(sequence.0).with_peer(*from),
        Event::Forged { from } => step.with_kind(Kind::ForgeryRejected).with_peer(*from),
        Event::Kernel(event) => observe_kernel(event, step)?,
        _ => return None,
    })
}
