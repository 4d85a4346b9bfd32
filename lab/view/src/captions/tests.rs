//! Checks the narrator against the nodes' state, in generated runs and in the situations that it must explain.

use std::collections::BTreeMap;

use quorumscope_core::record::{Detail, Endpoint, Names};
use quorumscope_core::types::{LogIndex, TimeDelta};
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::state::{Liveness, NodeView};

use super::*;
use crate::ProtocolExt as _;
use crate::lecture_tests::{AuditedRun, Coverage, claims_waiting, named_node, words};
use crate::timeline::{MarkKind, Timeline};
use crate::view_model::{long_label, peer_message_display, request_label};

/// About three message delays, as on the first screen.
const READING_TIME: TimeDelta = TimeDelta::from_millis(28);

/// A finished run and its narrator.
struct NarratedRun {
    timeline: Timeline,
    narrator: Narrator,
    conditions: Conditions,
}

impl NarratedRun {
    fn new(run: &AuditedRun) -> Self {
        let mut timeline = Timeline::new();
        let mut narrator = Narrator::default();
        timeline
            .push_observed(run.records.clone(), &mut |position, record, view| narrator.observe(position, record, view));
        let has_rules_off = !run.scenario.rules_off.is_empty();
        Self { timeline, narrator, conditions: Conditions { has_rules_off, is_weakened: run.is_weakened() } }
    }

    fn from_toml(toml: &str) -> Self {
        Self::new(&AuditedRun::new(&Scenario::from_toml(toml).expect("it is a scenario")))
    }

    fn caption_at(&mut self, position: u64) -> Caption {
        let view = self.timeline.view_at(position);
        self.narrator.caption(position, view, Time(view.at.0.saturating_sub(READING_TIME.0)), self.conditions)
    }

    /// The captions after all events, without repetitions.
    fn captions(&mut self) -> Vec<Caption> {
        let mut captions = Vec::new();
        let mut position = 0;
        while position < self.timeline.len() {
            position = self.timeline.event_end(position + 1);
            captions.push(self.caption_at(position));
        }
        captions.dedup();
        captions
    }

    /// Asserts that captions contain these texts, in this order.
    #[track_caller]
    fn assert_says(&mut self, expected_texts: &[&str]) {
        let texts: Vec<String> = self.captions().iter().map(full_text).collect();
        let mut remaining = texts.iter();
        for expected in expected_texts {
            assert!(remaining.any(|text| text.contains(expected)), "“{expected}” is missing from {texts:#?}");
        }
    }
}

fn full_text(caption: &Caption) -> String {
    format!("{} {} {}", caption.headline, caption.detail, caption.principle)
}

/// Whether the node's log or its accepted proposals have an entry with this label.
fn holds(view: &View, node: &NodeView, label: &str) -> bool {
    let accepted = (view.presentation().accepted_entries)(node);
    let mut entries = node.log.iter().map(|entry| &**entry).chain(accepted.iter().map(|accepted| &accepted.entry));
    entries.any(|entry| label.starts_with(&long_label(entry.borrowed(), Names::NONE)))
}

/// Whether `nodes` are a quorum for `actor`.
fn is_quorum_for(run: &AuditedRun, actor: &NodeView, nodes: &[NodeId]) -> bool {
    // Each instance of Paxos has its own voters, and the step that ends an epoch is counted in that epoch.
    let has_changing_voters = run.scenario.protocol == ProtocolName::Paxos || actor.epoch() > 0;
    let is_earlier_or_later_quorum =
        || [run.initial_voters().to_vec(), run.final_voters()].chunks(1).any(|voters| run.is_quorum(voters, nodes));
    run.is_quorum(&run.voter_sets(actor), nodes) || (has_changing_voters && is_earlier_or_later_quorum())
}

/// Checks the facts of a step that `actor` has taken against the state after its event.
fn agrees_with_actor(run: &AuditedRun, step: &Observation, actor: &NodeView, view: &View) -> bool {
    let Slot { term, number, .. } = step.slot;
    let index = LogIndex(number);
    let has_quorum = || is_quorum_for(run, actor, &step.others);
    let term_of = |id: &NodeId| view.nodes[id].status.term.within_instance();
    let has_value = || {
        let label = step.label.clone().or_else(|| values::request_label(view, step.slot));
        // The hybrid keeps a batch outside its log until it commits.
        view.protocol_name() == ProtocolName::Hybrid || label.is_none_or(|label| holds(view, actor, &label))
    };
    let replica = actor.status.detail.as_deref().and_then(Detail::pbft);
    let slot = replica.and_then(|replica| replica.slots.iter().find(|slot| slot.sequence.0 == number));
    // The step has ended an epoch or an instance of the hybrid, and the replica's state begins anew.
    let has_left_instance = actor.epoch() != step.epoch || (step.protocol == ProtocolName::Pbft && replica.is_none());

    match (step.kind, step.protocol) {
        (Kind::EpochBegan, _) => actor.epoch() == number && run.voter_sets(actor) == [step.others.clone()],
        (Kind::Prepared | Kind::Committed, ProtocolName::Pbft) if has_left_instance => has_quorum(),
        _ if has_left_instance => true,

        (Kind::Proposed, ProtocolName::Raft) => actor.term_at(index) == Some(term) && has_value(),
        (Kind::Committed, ProtocolName::Raft) => actor.status.commit >= index && has_value(),
        (Kind::Proposed | Kind::Accepted, ProtocolName::Raft | ProtocolName::Pbft) => has_value(),
        (Kind::Prepared, ProtocolName::Pbft) => {
            has_quorum() && slot.is_some_and(|slot| slot.prepared && slot.hash == step.slot.hash)
        }
        (Kind::Committed, ProtocolName::Pbft) => has_quorum() && slot.is_none_or(|slot| slot.committed),
        (Kind::Prepared | Kind::OneRivalPrepared, _) | (Kind::Committed, ProtocolName::Paxos) => has_quorum(),

        (Kind::Campaigned | Kind::Voted | Kind::EnteredView, _) | (Kind::LeftView, ProtocolName::Pbft) => {
            step.nodes.iter().all(|id| view.nodes[id].liveness != Liveness::Up || term_of(id) >= term)
        }
        (Kind::Elected, ProtocolName::HotStuff) => actor.status.term.within_instance() >= term,
        (Kind::Elected, _) => {
            let leads = |id: NodeId| view.nodes[&id].status.role == Role::Leader && term_of(&id) == term;
            (step.protocol == ProtocolName::Hybrid || has_quorum()) && step.peer.is_some_and(leads)
        }
        (Kind::SteppedDown, _) => actor.status.role != Role::Leader,
        (Kind::EntriesRemoved, _) => step.label.is_none() || actor.term_at(index) != Some(term),

        (Kind::Compacted | Kind::SnapshotSent | Kind::SnapshotInstalled, ProtocolName::Raft | ProtocolName::Paxos) => {
            actor.snapshot.as_ref().is_some_and(|snapshot| snapshot.index >= index)
        }
        (Kind::Compacted, _) => has_quorum() && replica.is_none_or(|replica| replica.stable.0 >= number),
        (Kind::CheckpointSigned | Kind::SnapshotInstalled, ProtocolName::Pbft) => {
            replica.is_some_and(|replica| replica.executed.0 >= number)
        }
        (Kind::SnapshotSent, ProtocolName::Pbft) => replica.is_some_and(|replica| replica.executed.0 < number),
        _ => true,
    }
}

/// Checks the facts of a fault, of a lie or of a client's step against the state after its event.
fn agrees_with_cluster(step: &Observation, view: &View) -> bool {
    let all_nodes_are = |liveness| step.nodes.iter().all(|id| view.nodes[id].liveness == liveness);
    let is_cut = |from: &NodeId, to: &NodeId| view.cut.contains(&(Endpoint::Node(*from), Endpoint::Node(*to)));
    match step.kind {
        Kind::Requested | Kind::Retried | Kind::Answered => {
            let (client, number) = step.request.expect("the step names a request");
            let request = view.clients[&client].operations.iter().rfind(|request| request.number == number);
            request.is_some_and(|request| {
                step.label == Some(request_label(&request.operation))
                    && request.completion.is_some() == (step.kind == Kind::Answered)
            })
        }
        Kind::Stopped | Kind::LeaderStopped if step.label.as_deref() == Some("halted") => {
            all_nodes_are(Liveness::Halted)
        }
        Kind::Stopped | Kind::LeaderStopped => all_nodes_are(Liveness::Crashed),
        Kind::Restarted => all_nodes_are(Liveness::Up),
        Kind::Partitioned => step.nodes.iter().all(|node| step.others.iter().all(|other| is_cut(node, other))),
        Kind::Healed => view.cut.is_empty(),
        Kind::AttackBegan | Kind::BothRivalsPrepared => step.nodes.iter().all(|id| view.nodes[id].is_byzantine),
        Kind::Equivocated | Kind::OffenceProven => step.peer.is_none_or(|id| view.nodes[&id].is_byzantine),
        Kind::Violated => view.violations.iter().any(|violation| step.label.as_deref() == Some(&*violation.property)),
        _ => true,
    }
}

/// Whether each name and number in `headline` is the fact of `step` that the words around it announce.
fn quotes_step(headline: &str, step: &Observation) -> bool {
    let Slot { term, number, .. } = step.slot;
    let is_involved = |id| step.nodes.contains(&id) || step.others.contains(&id) || step.peer == Some(id);
    let headline_words = words(headline);
    for (index, word) in headline_words.iter().enumerate() {
        let Ok(shown) = word.parse::<u64>() else { continue };
        let counts_servers = headline_words.get(index + 1) == Some(&"servers");
        let is_true = match &headline_words[..index] {
            _ if counts_servers => [&step.nodes, &step.others].iter().any(|nodes| nodes.len() as u64 == shown),
            [.., "up", "on", "view"] | [.., "the", "primary", "of", "view"] => shown + 1 == term.0,
            [.., "term" | "view" | "ballot"] => shown == term.0,
            [.., "with" | "has" | "of"] => shown == step.others.len() as u64,
            // The number of further requests in a batch.
            [.., "and"] => true,
            _ => shown == number,
        };
        if !is_true {
            return false;
        }
    }
    headline_words.into_iter().filter_map(named_node).all(is_involved)
}

/// Checks that a caption is complete, and that each name and value in it exists in `view`.
fn assert_well_formed(caption: &Caption, view: &View, requests: &[String], case: &str) {
    let text = full_text(caption);
    assert!(caption.headline.ends_with('.') && !text.contains(['{', '}']), "{case}");
    assert!(!text.contains("took a step"), "{case}");
    assert!(caption.phases.is_empty() || caption.phase < caption.phases.len(), "{case}");
    for word in words(&text) {
        assert!(named_node(word).is_none_or(|id| view.nodes.contains_key(&id)), "{case}");
        assert!(!word.contains('=') || requests.iter().any(|request| request == word), "{case}");
    }
}

/// Whether the quorums, the voters and the nodes without a quorum that `caption` names are those of `voter_sets`.
fn fits_voters(run: &AuditedRun, caption: &Caption, voter_sets: &[Vec<NodeId>], view: &View) -> bool {
    let text = full_text(caption);
    for phrase in words(&text).windows(4) {
        if let [verb, count, "of", total] = phrase
            && let Ok(count) = count.parse::<usize>()
            && let Ok(total) = total.parse::<usize>()
        {
            let [voters] = voter_sets else { return false };
            // "Up to 1 of 4 can be tolerated", or "only 1 of 4 can be tolerated".
            let is_tolerance = text.contains(&format!("{verb} {count} of {total} can be tolerated"));
            let expected_count = if is_tolerance { run.max_faulty(voters) } else { run.safe_quorum(voters) };
            if count != expected_count || total != voters.len() {
                return false;
            }
        }
    }
    if text.contains(wording::JOINT_QUORUM) && voter_sets.len() != 2 {
        return false;
    }

    let named_nodes = |text: &str| words(text).into_iter().filter_map(named_node).collect::<Vec<_>>();
    if caption.headline == wording::JOINT {
        return matches!(voter_sets, [old, new] if named_nodes(&caption.detail) == [&new[..], old].concat());
    }
    let Some(claim) = text.split(". ").find(|sentence| sentence.contains("cannot reach a quorum")) else { return true };
    named_nodes(claim).into_iter().all(|id| {
        let mut reachable: Vec<NodeId> = view.nodes.keys().copied().collect();
        reachable.retain(|other| view.nodes[other].liveness == Liveness::Up);
        reachable.retain(|other| !view.cut.contains(&(Endpoint::Node(id), Endpoint::Node(*other))));
        !run.is_quorum(voter_sets, &reachable)
    })
}

/// Checks each step against the state after its event, and the caption of that moment.
fn check_steps(run: &AuditedRun, narrated: &mut NarratedRun, coverage: &mut Coverage) {
    let operations = narrated.timeline.end_view().clients.values().flat_map(|client| &client.operations);
    let requests: Vec<String> = operations.map(|request| request_label(&request.operation)).collect();
    let mut steps = [narrated.narrator.writes.clone(), narrated.narrator.episodes.clone()].concat();
    steps.sort_by_key(|step| step.position);
    // The kind and the node of each step so far, with the voters that this node had.
    let mut actors = BTreeMap::new();

    for step in steps {
        if let (Some(paper), Some(rule)) = (step.protocol.paper(), wording::phrase(&step).rule) {
            assert!(rule.is_empty() || paper.rule(rule).is_some(), "{rule}");
        }
        let record = &run.records[step.position as usize];
        let position = narrated.timeline.event_end(step.position + 1);
        let caption = narrated.caption_at(position);
        let view = narrated.timeline.view_at(position);

        let headline = caption::headline(&step, view, narrated.conditions);
        let case = format!("{} at {} µs: {headline}", view.name, view.at.0);
        assert!(quotes_step(&headline, &step) && agrees_with_cluster(&step, view), "{case}: {step:?}");
        if let Some(id) = record.node {
            let actor = &view.nodes[&id];
            assert!(agrees_with_actor(run, &step, actor, view), "{case}: {step:?}: {:?}", actor.status);
            actors.insert(step.position, (step.kind, id, run.voter_sets(actor)));
        }
        if run.is_manual(record) && step.at > Time(0) {
            assert!(!claims_waiting(&headline), "{case}");
            coverage.insert("caption: manual timeout".into());
        }

        let case = format!("{} at {} µs: {}", view.name, view.at.0, full_text(&caption));
        assert_well_formed(&caption, view, &requests, &case);
        // A node's step is counted among its own voters. Any other caption may use those of any node.
        let configurations = match caption.rule.and_then(|link| actors.get(&link.position)) {
            Some((_, _, voter_sets)) if view.is_bft() && !caption.detail.contains("reach") => vec![voter_sets.clone()],
            Some((Kind::Proposed | Kind::Campaigned, id, _)) if caption.detail.is_empty() => {
                vec![run.voter_sets(&view.nodes[id])]
            }
            Some(_) | None => view.nodes.values().map(|node| run.voter_sets(node)).collect(),
        };
        let is_true = configurations.iter().any(|voter_sets| fits_voters(run, &caption, voter_sets, view));
        assert!(is_true, "{case}: the voters are {configurations:?}");

        if narrated.conditions.has_rules_off {
            assert!(!case.contains("guarantees still hold") && !case.contains("The lie fails"), "{case}");
            coverage.insert("caption: rules off".into());
        }
        if caption.principle.contains(wording::JOINT_QUORUM) {
            coverage.insert("caption: joint".into());
        }
        if view.epoch > 0 {
            coverage.insert("caption: later epoch".into());
        }
    }
}

/// Checks that each leader change, snapshot transfer and violation has an episode and is the main event. The timeline
/// finds its marks in the nodes' statuses and in the events' descriptions, without the narrator.
fn check_marks(narrated: &mut NarratedRun, coverage: &mut Coverage) {
    let rotates_leaders = narrated.timeline.end_view().presentation().rotates_leaders;
    for mark in narrated.timeline.marks().to_vec() {
        let topics: &[Topic] = match mark.kind {
            // The first primary needs no election, and a reconfiguration names the next one.
            MarkKind::Leader if mark.at > Time(0) => &[Topic::LeaderChange, Topic::Reconfiguration],
            MarkKind::Election if rotates_leaders => &[Topic::LeaderChange],
            MarkKind::SnapshotInstalled => &[Topic::SnapshotTransfer],
            MarkKind::Violation => &[Topic::Violation],
            _ => continue,
        };
        // A node may enter the next view in the event in which it gives up on this one.
        let view_at_mark = narrated.timeline.view_at(mark.position);
        let term_at_mark = mark.node.map(|id| view_at_mark.nodes[&id].status.term.within_instance());
        let position = narrated.timeline.event_end(mark.position);
        let caption = narrated.caption_at(position);
        let view = narrated.timeline.view_at(position);
        // The narrator does not take a Byzantine node's word, unless the others have elected it.
        let is_byzantine = mark.node.is_some_and(|id| view.nodes[&id].is_byzantine);
        let is_elected = mark.node.is_some_and(|id| view.nodes[&id].status.term.within_instance() > Term(0));
        let is_credible = mark.kind == MarkKind::Leader && is_elected && view.protocol_name() != ProtocolName::Hybrid;
        if is_byzantine && !is_credible && mark.kind != MarkKind::Violation {
            continue;
        }

        let steps = before(&narrated.narrator.episodes, position);
        // A replica may give up on a view again, or after the next leader is known.
        if let (MarkKind::Election, Some(id), Some(term)) = (mark.kind, mark.node, term_at_mark) {
            let has_left = |step: &Observation| step.kind == Kind::LeftView && step.nodes.contains(&id);
            let mut earlier_steps = steps.iter().filter(|step| step.at < mark.at && step.slot.term > term);
            if earlier_steps.any(|step| has_left(step) || step.kind == Kind::Elected) {
                continue;
            }
        }
        let has_step = match (mark.kind, mark.node) {
            (MarkKind::Leader, Some(id)) => {
                let term = view.nodes[&id].status.term.within_instance();
                let is_election =
                    |step: &Observation| step.kind == Kind::Elected && step.peer == Some(id) && step.slot.term == term;
                let is_reconfiguration = |step: &Observation| step.kind.topic() == Topic::Reconfiguration;
                steps.iter().any(|step| is_election(step) || (term == Term(0) && is_reconfiguration(step)))
            }
            (MarkKind::SnapshotInstalled, Some(id)) => steps
                .iter()
                .any(|step| step.kind == Kind::SnapshotInstalled && step.at == mark.at && step.nodes == [id]),
            (MarkKind::Violation, _) => view.violations.iter().all(|violation| {
                steps
                    .iter()
                    .any(|step| step.kind == Kind::Violated && step.label.as_deref() == Some(&*violation.property))
            }),
            _ => steps.iter().any(|step| step.kind == Kind::LeftView && step.at == mark.at),
        };
        let episodes = narrated.narrator.episodes(position, usize::MAX, view, narrated.conditions);
        let is_listed = episodes.iter().any(|episode| topics.contains(&episode.topic));
        // Only the first violation of a property is listed.
        let is_first = |step: &Observation| step.kind == Kind::Violated && step.at == mark.at;
        let is_repetition = mark.kind == MarkKind::Violation && !steps.iter().any(|observation| is_first(observation));
        assert!(has_step && (is_listed || is_repetition), "{}: {mark:?} is not among {episodes:?}", view.name);

        // A failed view of a rotating leader is listed, but does not displace a transfer.
        let yields_to_transfer = mark.kind == MarkKind::Election && caption.topic == Some(Topic::SnapshotTransfer);
        let is_main_event = caption.topic >= topics.iter().copied().min() || yields_to_transfer;
        assert!(is_main_event, "{}: {mark:?} has the caption {caption:?}", view.name);
        if mark.kind == MarkKind::Leader && caption.topic == Some(Topic::LeaderChange) {
            let leader = mark.node.expect("a leader").to_string();
            assert!(words(&caption.headline).contains(&leader.as_str()), "{}: {mark:?}: {caption:?}", view.name);
        }
        coverage.insert(format!("mark: {:?}", mark.kind));
    }
}

/// Checks the caption whenever a part of a snapshot leaves for a node that needs it. The caption must not be about an
/// unfinished leader change, and if it is about this transfer, then it must name the snapshot that is in flight.
fn check_transfers(run: &AuditedRun, narrated: &mut NarratedRun, coverage: &mut Coverage) {
    // The last index of each snapshot that a node has had, and the number by which its protocol refers to it.
    let mut snapshots = BTreeMap::new();
    for (record_position, record) in (0..).zip(&run.records) {
        let Body::Sent { to, message, .. } = &record.body else { continue };
        let Some(digest) = peer_message_display(message, Names::NONE).snapshot else { continue };
        let position = narrated.timeline.event_end(record_position + 1);
        let caption = narrated.caption_at(position);
        let view = narrated.timeline.view_at(position);
        // Two snapshots have the same digest if only no-ops lie between them, so the sender's comes last.
        for node in view.nodes.values().chain(record.node.and_then(|sender| view.nodes.get(&sender))) {
            if let Some(checkpoint) = records::stable_checkpoint(node) {
                snapshots.insert(checkpoint.digest, (checkpoint.index, checkpoint.sequence.0));
            } else if let Some(meta) = &node.snapshot {
                snapshots.insert(meta.digest, (meta.index, meta.index.0));
            }
        }

        let Some((index, number)) = snapshots.get(&digest) else { continue };
        let receiver = &view.nodes[to];
        let fetched = receiver.status.detail.as_deref().and_then(Detail::transfer);
        let is_needed = if view.is_bft() {
            fetched.is_some_and(|transfer| transfer.index == *index)
        } else {
            receiver.last_index() < *index
        };
        let is_reachable = view.cut.is_empty() && receiver.liveness == Liveness::Up;
        let steps = before(&narrated.narrator.episodes, position);
        let step = steps.iter().rfind(|step| caption.rule.is_some_and(|link| link.position == step.position));
        let Some(step) = step else { continue };
        if !is_needed || !is_reachable || receiver.is_byzantine {
            continue;
        }

        let text = full_text(&caption);
        let case = format!("{} at {} µs, while {number} travels to {to}: {text}", view.name, view.at.0);
        assert!(!step.kind.precedes_election(), "{case}");
        if step.kind == Kind::SnapshotSent && step.nodes == [*to] {
            // Without its principle, the caption of a crash-tolerant protocol has no number.
            let has_number = view.is_bft() || !caption.principle.is_empty();
            assert!(!has_number || words(&text).contains(&number.to_string().as_str()), "{case}");
            coverage.insert("caption: transfer".into());
            if steps.iter().any(|earlier| earlier.kind == Kind::SnapshotInstalled && earlier.nodes == [*to]) {
                coverage.insert("caption: second transfer".into());
            }
            if matches!(run.records[step.position as usize].body, Body::Status(_)) {
                coverage.insert("caption: newer checkpoint".into());
            }
        }
    }
}

/// Checks what the narrator says about `run`.
pub(crate) fn check_captions(run: &AuditedRun) -> Coverage {
    let mut narrated = NarratedRun::new(run);
    let mut coverage = Coverage::new();
    check_steps(run, &mut narrated, &mut coverage);
    check_marks(&mut narrated, &mut coverage);
    check_transfers(run, &mut narrated, &mut coverage);
    coverage
}

/// A short run with one write, and `steps` before it.
fn one_write(protocol: &str, nodes: u32, command: &str, steps: &str) -> NarratedRun {
    NarratedRun::from_toml(&format!(
        "protocol = '{protocol}'\nnodes = {nodes}\nuntil = '3s'\nopen_sessions = true\n\
         {steps}\n[[step]]\nat = '1s'\npropose = {{ command = '{command}' }}"
    ))
}

#[test]
fn write_passes_through_every_phase() {
    for protocol in ProtocolName::ALL {
        let captions = one_write(protocol.name(), 4, "set x = 1", "").captions();
        let writes: Vec<&Caption> = captions.iter().filter(|caption| caption.topic == Some(Topic::Write)).collect();
        let mut phases: Vec<usize> = writes.iter().map(|caption| caption.phase).collect();
        phases.dedup();
        let all_phases: Vec<usize> = (0..writes[0].phases.len()).collect();
        assert!(phases.ends_with(&all_phases[1..]), "{protocol:?}: {writes:?}");
        assert!(writes.iter().all(|caption| caption.headline.contains("x=1")), "{protocol:?}: {writes:?}");
        assert!(captions.last().is_some_and(|caption| caption.is_idle), "{protocol:?}: {captions:#?}");
    }
}

#[test]
fn single_node_narrates_its_write() {
    for protocol in ProtocolName::ALL {
        one_write(protocol.name(), 1, "set x = 1", "").assert_says(&["Ann has the result of x=1."]);
    }
}

#[test]
fn values_that_look_like_ids_keep_their_text() {
    let mut run = one_write("raft", 3, "set c1 = n2", "");
    let position = run.timeline.len();
    let mut view = run.timeline.view_at(position).clone();
    view.tabs.roster.tabs = (1..=3).map(|id| (NodeId(id), "Ada".into())).collect();
    view.names.nodes.clone_from(&view.tabs.roster.tabs);
    let committed = run.narrator.writes.iter().rfind(|write| write.kind == Kind::Committed).expect("a commit");
    assert_eq!(caption::headline(committed, &view, run.conditions), "Ada committed c1=n2");
}

#[test]
fn replica_that_is_left_behind_is_explained() {
    let withhold = "[[step]]\nat = '1ms'\nbyzantine = { node = 'n1', as = ['withhold'], against = ['n4'] }";
    let mut run = one_write("pbft", 4, "set x = 1", withhold);
    run.assert_says(&[
        "n1 began to lie",
        "n4 has not received it",
        "n4 was left behind, and got sequence number 1 from",
    ]);
    run.assert_says(&["That is safe: 3 of 4 servers voted to commit it"]);
}

#[test]
fn view_change_names_its_phases() {
    let mut run = one_write("pbft", 4, "set x = 1", "[[step]]\nat = '500ms'\ncrash = 'n1'");
    run.assert_says(&[
        "The primary, n1, crashed",
        "asked for view 1",
        "n2 became primary of view 1, from the reports of n2, n3 and n4",
        "entered view 1",
        "Ann has the result of x=1",
    ]);
}

#[test]
fn two_liars_get_two_quorums() {
    let mut run = NarratedRun::from_toml(include_str!("../../../../scenarios/pbft-two-liars.toml"));
    run.assert_says(&["no guarantee holds", "two different proposals", "n1 and n2 voted for both", "coin=Ann on n3"]);
    assert!(run.captions().iter().all(|caption| !caption.headline.contains("The lie fails")));
}

#[test]
fn snapshot_is_narrated_from_compaction_to_installation() {
    let mut run = NarratedRun::from_toml(include_str!("../../../../scenarios/snapshot.toml"));
    run.assert_says(&[
        "although n3 never got that far",
        "entries that n3 lacks, so it sends its snapshot",
        "n3 installed",
    ]);
}

/// A run with frequent snapshots, in which n4 misses the first 1.2 s. `steps` follow its restart.
fn run_after_outage(protocol: ProtocolName, until_ms: u64, steps: &str) -> AuditedRun {
    let settings = match protocol {
        ProtocolName::Raft | ProtocolName::Paxos => "snapshot_threshold = 4, retained_entries = 0, catch_up_bytes = 0",
        ProtocolName::Pbft | ProtocolName::Hybrid => "checkpoint_interval = 2, snapshot_log_bytes = 0",
        ProtocolName::HotStuff => "checkpoint_interval = 2, snapshot_log_bytes = 0, view_timeout = ['40ms', '80ms']",
    };
    let name = protocol.name();
    let signer = if protocol.is_bft() { "signer = 'cheap'" } else { "" };
    let toml = format!(
        "protocol = '{name}'\nnodes = 4\nuntil = '{until_ms}ms'\nopen_sessions = true\nnetwork.latency = '5ms'\n\
         {signer}\nprotocol-config = {{ {settings} }}\n\
         client = [{{ operations = 1000, think = '10ms', timeout = '60ms', pause = '10ms' }}]\n\
         step = [{{ at = '10ms', crash = 'n4' }}, {{ at = '1200ms', restart = 'n4' }}, {steps}]"
    );
    AuditedRun::new(&Scenario::from_toml(&toml).expect("it is a scenario"))
}

#[test]
fn second_transfer_names_its_own_snapshot() {
    for protocol in ProtocolName::ALL {
        let run = run_after_outage(protocol, 5_000, "{ at = '2s', crash = 'n4' }, { at = '4200ms', restart = 'n4' }");
        let mut coverage = Coverage::new();
        check_transfers(&run, &mut NarratedRun::new(&run), &mut coverage);
        assert!(coverage.contains("caption: second transfer"), "{protocol:?}: {coverage:?}");
    }
}

/// A partition stops the transfer until the others have discarded its checkpoint.
#[test]
fn transfer_that_turns_to_a_newer_checkpoint_names_it() {
    for protocol in [ProtocolName::Pbft, ProtocolName::HotStuff, ProtocolName::Hybrid] {
        let uninterrupted = NarratedRun::new(&run_after_outage(protocol, 2_000, ""));
        let transfer = uninterrupted.narrator.episodes.iter().find(|step| step.kind == Kind::SnapshotSent);
        let cut_ms = transfer.expect("n4 fetches the state").at.0 / 1_000 + 1;
        let heal_ms = cut_ms + 2_000;
        let steps =
            format!("{{ at = '{cut_ms}ms', partition = [['n4'], ['rest']] }}, {{ at = '{heal_ms}ms', heal = true }}");

        let run = run_after_outage(protocol, heal_ms + 1_500, &steps);
        let mut coverage = Coverage::new();
        check_transfers(&run, &mut NarratedRun::new(&run), &mut coverage);
        assert!(coverage.contains("caption: newer checkpoint"), "{protocol:?}: {coverage:?}");
    }
}

#[test]
fn silent_leader_tells_nobody() {
    let attacks = ["as = ['silent']", "as = ['withhold'], against = ['n2', 'n3', 'n4']"];
    for (protocol, attack) in [("pbft", attacks[0]), ("pbft", attacks[1]), ("hybrid", attacks[0])] {
        let step = format!("[[step]]\nat = '1ms'\nbyzantine = {{ node = 'n1', {attack} }}");
        let mut run = one_write(protocol, 4, "set x = 1", &step);
        run.assert_says(&["n1 fell silent", "n1 gave x=1 the sequence number 1, but told no other server."]);
        for caption in run.captions() {
            assert_eq!(caption.headline.contains(wording::TOLD_NOBODY), caption.headline.starts_with("n1 gave"));
        }
    }
}

#[test]
fn rule_that_is_off_removes_the_principles() {
    let mut run = one_write("raft", 3, "set x = 1", "[rules]\n'raft.one-vote-per-term' = false");
    assert!(run.captions().iter().all(|caption| caption.principle.is_empty()));
}

#[test]
fn rule_that_is_off_removes_the_promise_to_tolerate_a_liar() {
    let lie = "[[step]]\nat = '1ms'\nbyzantine = { node = 'n4', as = ['withhold'] }";
    one_write("pbft", 4, "set x = 1", lie).assert_says(&["all guarantees still hold"]);
    let captions = one_write("pbft", 4, "set x = 1", &format!("rules = {{ 'pbft.quorum' = false }}\n{lie}")).captions();
    assert!(captions.iter().all(|caption| !caption.detail.contains("guarantees")), "{captions:#?}");
}

#[test]
fn manual_timeout_does_not_blame_the_followers() {
    let timeouts = "[[step]]\nat = '900ms'\ntimeout = 'foremost'\n".repeat(40);
    for protocol in ["raft", "paxos"] {
        one_write(protocol, 3, "set x = 1", &timeouts).assert_says(&["because its timer was fired manually"]);
    }
}

/// n3 has the joint configuration and is cut off, while the leader goes on to the new one.
#[test]
fn candidate_counts_in_its_own_configuration() {
    let mut run = NarratedRun::from_toml(
        "protocol = 'raft'\nnodes = 4\nvoters = 3\nuntil = '500ms'\nnetwork.latency = '10ms'\ndisk = '1ms'\n\
         protocol-config = { election_timeout = ['10s', '20s'], pre_vote = false, check_quorum = false }\n\
         step = [
             { at = '1ms', timeout = 'n1' },
             { at = '100ms', members = { add = 'n4' } },
             { at = '300ms', members = { promote = 'n4' } },
             { at = '315ms', partition = [['n3'], ['rest']] },
             { at = '450ms', timeout = 'n3' },
         ]",
    );
    let captions = run.captions();
    let campaign = captions.iter().find(|caption| caption.headline.starts_with("n3 became candidate"));
    assert!(campaign.is_some_and(|caption| caption.principle.contains(wording::JOINT_QUORUM)), "{captions:#?}");
}

#[test]
fn forgetting_keeps_the_captions_in_between() {
    let mut run = NarratedRun::from_toml(include_str!("../../../../scenarios/snapshot.toml"));
    let step = run.narrator.episodes.iter().find(|step| step.kind == Kind::SnapshotSent).expect("a transfer").position;
    let position = run.timeline.event_end(step + 1);
    let caption = run.caption_at(position);

    run.narrator.forget_from(position);
    run.narrator.forget_before(step);
    assert_eq!(run.caption_at(position), caption);
    assert_eq!((run.narrator.episodes.len(), run.narrator.writes.len()), (1, 0));
}
