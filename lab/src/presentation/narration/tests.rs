//! Checks the narrator against the nodes' state, in generated runs and in the situations that it must explain.

use quorumscope_core::quorum::{byzantine_quorum, majority};
use quorumscope_core::record::Detail;
use quorumscope_core::types::{LogIndex, TimeDelta};
use quorumscope_testing::sweep;

use super::*;
use crate::presentation::timeline::{MarkKind, Timeline};
use crate::presentation::view_model::{entry_display, request_label};
use crate::scenario::{Run, Scenario, lecture_run};
use crate::view::{Liveness, NodeView};

/// About three message delays, as on the first screen.
const READING_TIME: TimeDelta = TimeDelta::from_millis(28);

/// A finished run and its narrator.
struct NarratedRun {
    timeline: Timeline,
    narrator: Narrator,
    conditions: Conditions,
}

impl NarratedRun {
    fn new(scenario: &Scenario) -> Self {
        let mut run = Run::new(scenario).expect("it can run");
        run.run_to_end();
        let mut timeline = Timeline::new();
        let mut narrator = Narrator::default();
        timeline
            .push_observed(run.take_records(), &mut |position, record, view| narrator.observe(position, record, view));
        let conditions = Conditions { has_rules_off: !scenario.rules_off.is_empty(), is_weakened: false };
        Self { timeline, narrator, conditions }
    }

    fn from_toml(toml: &str) -> Self {
        Self::new(&Scenario::from_toml(toml).expect("it is a scenario"))
    }

    /// The first position from `position` on at which a cursor can stop.
    fn event_end(&self, mut position: u64) -> u64 {
        while self.timeline.record(position).is_some_and(|record| !record.body.begins_an_event()) {
            position += 1;
        }
        position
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
            position = self.event_end(position + 1);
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

fn words(text: &str) -> Vec<&str> {
    text.split(|letter: char| !letter.is_alphanumeric() && letter != '=').collect()
}

/// Whether the node's log or its accepted proposals have an entry with this label.
fn holds(view: &View, node: &NodeView, label: &str) -> bool {
    let accepted = (view.presentation().accepted_entries)(node);
    let mut entries = node.log.iter().map(|entry| &**entry).chain(&accepted);
    entries.any(|entry| label.starts_with(&entry_display(entry.borrowed()).label))
}

/// Checks the facts of `step` against the state after its event. `actor` is the node that emitted the record.
fn agrees_with_state(step: &Observation, actor: &NodeView, view: &View) -> bool {
    let Slot { term, number, .. } = step.slot;
    let voter_count = view.voters.len() as u32;
    let quorum = if view.is_bft() { byzantine_quorum(voter_count) } else { majority(voter_count) } as usize;
    let term_of = |id: &NodeId| view.nodes[id].status.term.within_instance();
    let all_nodes_are = |liveness| step.nodes.iter().all(|id| view.nodes[id].liveness == liveness);
    let has_value = || {
        let label = values::request_label(view, step.slot);
        // The hybrid keeps a batch outside its log until it commits.
        view.protocol_name() == ProtocolName::Hybrid || label.is_none_or(|label| holds(view, actor, &label))
    };

    match (step.kind, step.protocol) {
        (Kind::Committed, ProtocolName::Raft) => actor.status.commit >= LogIndex(number) && has_value(),
        (Kind::Proposed | Kind::Accepted, ProtocolName::Raft | ProtocolName::Pbft) => has_value(),
        (Kind::Prepared, ProtocolName::Pbft) => {
            let Some(Detail::Pbft(replica)) = actor.status.detail.as_deref() else {
                return step.others.len() == quorum;
            };
            let slot = replica.slots.iter().find(|slot| slot.sequence.0 == number);
            step.others.len() == quorum && slot.is_some_and(|slot| slot.prepared && slot.hash == step.slot.hash)
        }
        (Kind::Prepared | Kind::OneRivalPrepared, _) | (Kind::Committed, ProtocolName::Paxos) => {
            step.others.len() >= quorum
        }
        (Kind::Campaigned | Kind::Voted | Kind::EnteredView, _) | (Kind::LeftView, ProtocolName::Pbft) => {
            step.nodes.iter().all(|id| view.nodes[id].liveness != Liveness::Up || term_of(id) >= term)
        }
        (Kind::Elected, ProtocolName::HotStuff) => actor.status.term.within_instance() >= term,
        (Kind::Elected, _) => {
            let has_quorum = step.protocol == ProtocolName::Hybrid || step.others.len() >= quorum;
            has_quorum
                && step.peer.is_some_and(|id| view.nodes[&id].status.role == Role::Leader && term_of(&id) == term)
        }
        (Kind::SteppedDown, _) => actor.status.role != Role::Leader,
        (Kind::SnapshotSent, ProtocolName::Raft | ProtocolName::Paxos) => {
            actor.snapshot.as_ref().is_some_and(|snapshot| snapshot.index >= LogIndex(number))
        }
        (Kind::Stopped | Kind::LeaderStopped, _) => all_nodes_are(Liveness::Crashed),
        (Kind::Restarted, _) => all_nodes_are(Liveness::Up),
        (Kind::AttackBegan | Kind::BothRivalsPrepared, _) => step.nodes.iter().all(|id| view.nodes[id].is_byzantine),
        (Kind::Equivocated | Kind::OffenceProven, _) => step.peer.is_none_or(|id| view.nodes[&id].is_byzantine),
        _ => true,
    }
}

/// Checks that a caption is complete, and that each name, value and quorum in it exists in `view`.
fn assert_well_formed(caption: &Caption, view: &View) {
    let text = full_text(caption);
    assert!(caption.headline.ends_with('.') && !text.contains(['{', '}']), "{}: {text}", view.name);
    assert!(!text.contains("took a step"), "{}: {text}", view.name);
    assert!(caption.phases.is_empty() || caption.phase < caption.phases.len(), "{}: {text}", view.name);

    let requests = view.clients.values().flat_map(|client| &client.operations);
    let values: Vec<String> = requests.map(|request| request_label(&request.operation)).collect();
    let voter_count = view.voters.len() as u32;
    let quorum = if view.is_bft() { byzantine_quorum(voter_count) } else { majority(voter_count) };
    for word in words(&text) {
        if let Some(Ok(id)) = word.strip_prefix('n').map(str::parse) {
            assert!(view.nodes.contains_key(&NodeId(id)), "{}: {text}", view.name);
        }
        assert!(!word.contains('=') || values.iter().any(|value| value == word), "{}: {text}", view.name);
    }
    for phrase in words(&caption.principle).windows(3) {
        if let [needed, "of", all] = phrase
            && let (Ok(needed), Ok(all)) = (needed.parse::<u32>(), all.parse::<u32>())
        {
            assert_eq!((needed, all), (quorum, voter_count), "{}: {text}", view.name);
        }
    }
}

fn assert_steps_agree_with_state(run: &mut NarratedRun) {
    let mut steps = [run.narrator.writes.clone(), run.narrator.episodes.clone()].concat();
    steps.sort_by_key(|step| step.position);
    for step in steps {
        if let (Some(paper), Some(rule)) = (step.protocol.paper(), wording::phrase(&step).rule) {
            assert!(rule.is_empty() || paper.rule(rule).is_some(), "{rule}");
        }
        let actor = run.timeline.record(step.position).and_then(|record| record.node);
        let position = run.event_end(step.position + 1);
        let caption = run.caption_at(position);
        let view = run.timeline.view_at(position);
        assert_well_formed(&caption, view);
        if let Some(actor) = actor {
            let headline = caption::headline(&step, view, run.conditions);
            assert!(agrees_with_state(&step, &view.nodes[&actor], view), "{}: {headline}: {step:?}", view.name);
        }
    }
}

/// The timeline finds its marks in the nodes' statuses and in the events' descriptions, without the narrator.
fn assert_marks_are_narrated(run: &mut NarratedRun) {
    for mark in run.timeline.marks().to_vec() {
        let topics: &[Topic] = match mark.kind {
            // The first primary needs no election, and a reconfiguration names the next one.
            MarkKind::Leader if mark.at > Time(0) => &[Topic::LeaderChange, Topic::Reconfiguration],
            MarkKind::SnapshotInstalled => &[Topic::SnapshotTransfer],
            MarkKind::Violation => &[Topic::Violation],
            _ => continue,
        };
        let position = run.event_end(mark.position);
        let caption = run.caption_at(position);
        let view = run.timeline.view_at(position);
        // The narrator does not take a Byzantine node's word that it has installed a state or has switched to PBFT.
        let is_byzantine = mark.node.is_some_and(|id| view.nodes[&id].is_byzantine);
        let may_follow_switch = mark.kind == MarkKind::Leader && view.protocol_name() == ProtocolName::Hybrid;
        if is_byzantine && (mark.kind == MarkKind::SnapshotInstalled || may_follow_switch) {
            continue;
        }
        let episodes = run.narrator.episodes(position, usize::MAX, view, run.conditions);
        let is_listed = episodes.iter().any(|episode| topics.contains(&episode.topic));
        assert!(is_listed, "{}: {mark:?} is not among {episodes:?}", view.name);

        let is_main_event = caption.topic >= topics.iter().copied().min();
        assert!(is_main_event, "{}: {mark:?} has the caption {caption:?}", view.name);
        if mark.kind == MarkKind::Leader && caption.topic == Some(Topic::LeaderChange) {
            let leader = mark.node.expect("a leader").to_string();
            assert!(words(&caption.headline).contains(&leader.as_str()), "{}: {mark:?}: {caption:?}", view.name);
        }
    }
}

#[test]
fn captions_agree_with_generated_runs() {
    for seed in sweep::seeds(0..300) {
        let mut run = NarratedRun::new(&lecture_run(seed));
        assert_steps_agree_with_state(&mut run);
        assert_marks_are_narrated(&mut run);
    }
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

#[test]
fn rule_that_is_off_removes_the_principles() {
    let mut run = one_write("raft", 3, "set x = 1", "[rules]\n'raft.one-vote-per-term' = false");
    assert!(run.captions().iter().all(|caption| caption.principle.is_empty()));
}

#[test]
fn forgetting_keeps_the_captions_in_between() {
    let mut run = NarratedRun::from_toml(include_str!("../../../../scenarios/snapshot.toml"));
    let step = run.narrator.episodes.iter().find(|step| step.kind == Kind::SnapshotSent).expect("a transfer").position;
    let position = run.event_end(step + 1);
    let caption = run.caption_at(position);

    run.narrator.forget_from(position);
    run.narrator.forget_before(step);
    assert_eq!(run.caption_at(position), caption);
    assert_eq!((run.narrator.episodes.len(), run.narrator.writes.len()), (1, 0));
}
