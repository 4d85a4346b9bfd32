//! Tests of side-by-side comparison with the real engines.

use quorumscope_core::record::Command;
use quorumscope_core::record::{Body, Record, Verdict};
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_figure::translate;
use quorumscope_lab::scenario::ProtocolName;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::scenario::{Run, Scenario, StepCommand};
use quorumscope_lab::state::Liveness;

use super::model::{CompareWith, Pair, PairAction, ScenarioDiff, Side, Tally, Traffic, moving};
use super::text;
use crate::document::Document;
use crate::model::Action;
use crate::model::cursor::to_record_time;
use crate::model::selection::Selection;
use crate::model::tests::Page;
use crate::scenarios;
use crate::scene::motion::Micros;
use crate::share::link;

const THREE_NODES: &str = r#"name = "Three"
protocol = "raft"
nodes = 3
seed = 5
until = "1200ms"
[network]
latency = ["6ms", "14ms"]
[[step]]
at = "600ms"
propose = { to = "leader", set = { key = "x", value = "1" } }
[[step]]
at = "700ms"
propose = { set = { key = "y", value = "2" } }
[[step]]
at = "800ms"
propose = { set = { key = "z", value = "3" } }
[[step]]
at = "900ms"
read = { key = "x", how = "index" }
"#;

fn open_at(scenario: &str, time: Micros) -> Page {
    let mut page = Page::with_first_scenario();
    page.dispatch(Action::Open { scenario: scenario.into(), at: Some(time) });
    page
}

fn dispatch_pair_action(page: &mut Page, action: PairAction) {
    page.dispatch(Action::Pair(action));
}

/// The run without a crash beside the run in which n1 crashes at 650 ms.
fn crash_comparison() -> Page {
    let mut page = open_at(THREE_NODES, Micros(650_000.0));
    page.dispatch(Action::Execute(Command::Crash(NodeId(1))));
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Before));
    page
}

fn protocol_comparison(protocol: ProtocolName) -> Page {
    let mut page = open_at(THREE_NODES, Micros(500_000.0));
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Protocol(protocol)));
    page
}

fn current_pair(page: &Page) -> &Pair {
    page.model.player().pair().unwrap_or_else(|| panic!("no pair: {:?}", page.model.player().notice))
}

fn read_both_runs<T>(page: &Page, read: impl Fn(&crate::model::Run) -> T) -> [T; 2] {
    page.model.player().both_runs().expect("a pair").map(read)
}

fn is_crashed(run: &crate::model::Run, node: u32) -> bool {
    run.cursor.view.nodes[&NodeId(node)].liveness == Liveness::Crashed
}

/// Runs a scenario on its own and returns its records.
fn simulate_alone(scenario: &Document) -> Vec<Record> {
    let mut run = Run::new(scenario.parsed().expect("a scenario")).expect("it runs");
    run.set_lenient(true);
    run.run_to_end();
    run.take_records()
}

#[test]
fn before_and_after_diverge_at_command() {
    let mut page = crash_comparison();
    assert_eq!(current_pair(&page).setup.titles, ["Without “crash n1” at 650.0 ms", "With “crash n1” at 650.0 ms"]);
    let difference = current_pair(&page).difference.clone().expect("they differ");
    assert_eq!(difference.at, Time(650_000));
    assert_eq!(difference.sentences, [text::NO_EVENT, "n1 crashed. The data on its disk survives."]);

    page.dispatch(Action::Seek(Micros(100_000.0)));
    assert_eq!(read_both_runs(&page, |run| is_crashed(run, 1)), [false, false]);
    dispatch_pair_action(&mut page, PairAction::ToDifference);
    assert_eq!(
        read_both_runs(&page, |run| (run.cursor.time, is_crashed(run, 1))),
        [(Micros(650_000.0), false), (Micros(650_000.0), true)]
    );
}

#[test]
fn stepping_visits_both_runs_and_is_reversible() {
    let mut page = crash_comparison();
    page.dispatch(Action::Seek(Micros(630_000.0)));
    page.dispatch(Action::StepForward);
    let mut position_history = vec![read_both_runs(&page, |run| run.cursor.position)];
    while page.model.run().cursor.time < Micros(760_000.0) {
        page.dispatch(Action::StepForward);
        let old_positions = position_history[position_history.len() - 1];
        let new_positions = read_both_runs(&page, |run| run.cursor.position);
        let cursors = page.model.player().both_runs().expect("a pair").map(|run| &run.cursor);
        assert!(new_positions != old_positions);
        assert_eq!(cursors[0].time, cursors[1].time);
        for side in 0..2 {
            let next_position = moving::event_end(cursors[side], old_positions[side] + 1);
            assert!(
                new_positions[side] == old_positions[side] || new_positions[side] == next_position,
                "a run advances by at most one event"
            );
        }
        assert!(
            cursors[0].time >= Micros(650_000.0) || new_positions[0] == new_positions[1],
            "equal runs stay in step"
        );
        position_history.push(new_positions);
    }

    // Stepping back visits the same positions in reverse order.
    position_history.pop();
    while let Some(old_positions) = position_history.pop() {
        page.dispatch(Action::StepBack);
        assert_eq!(read_both_runs(&page, |run| run.cursor.position), old_positions);
    }
}

#[test]
fn marks_and_playback_cover_both_runs() {
    let mut page = crash_comparison();
    let marks = read_both_runs(&page, |run| run.cursor.marks.marks.iter().map(|mark| mark.at.0).collect::<Vec<_>>());
    assert_ne!(marks[0], marks[1]);
    page.dispatch(Action::Seek(Micros::ZERO));
    let mut stops = Vec::new();
    for _ in marks.concat() {
        page.dispatch(Action::NextMark);
        stops.push(page.model.run().cursor.time.whole_micros());
    }
    assert!(marks.concat().iter().all(|mark| stops.contains(mark)), "{marks:?} {stops:?}");

    // Playing to the next mark pauses both runs there.
    page.dispatch(Action::Seek(Micros(649_000.0)));
    page.dispatch(Action::Next);
    for _ in 0..40 {
        page.dispatch(Action::Frame(16.0));
    }
    assert_eq!(
        read_both_runs(&page, |run| run.cursor.time),
        [Micros(650_000.0); 2],
        "playback pauses at the next mark"
    );

    // Free playback keeps both cursors at the same time.
    page.dispatch(Action::TogglePlay);
    for _ in 0..200 {
        page.dispatch(Action::Frame(100.0));
    }
    let time = page.model.run().cursor.time;
    assert!(time > Micros(800_000.0));
    for run in page.model.player().both_runs().expect("a pair") {
        assert_eq!(run.cursor.time, time);
        assert_eq!(run.cursor.position, run.cursor.timeline.position_at(to_record_time(time)));
    }
}

#[test]
fn command_and_undo_apply_to_both_runs() {
    for side in Side::BOTH {
        let mut page = crash_comparison();
        assert!(!page.model.player().can_undo());
        dispatch_pair_action(&mut page, PairAction::Inspect(side));
        page.dispatch(Action::Seek(Micros(750_000.0)));
        let titles = current_pair(&page).setup.titles.clone();
        page.dispatch(Action::Execute(Command::Crash(NodeId(2))));
        assert_eq!(
            read_both_runs(&page, |run| [1, 2].map(|node| is_crashed(run, node))),
            [[false, true], [true, true]]
        );
        assert_eq!(current_pair(&page).setup.titles, titles);
        page.dispatch(Action::Undo);
        assert_eq!(
            read_both_runs(&page, |run| [1, 2].map(|node| is_crashed(run, node))),
            [[false, false], [true, false]]
        );
        page.dispatch(Action::Redo);
        assert_eq!(read_both_runs(&page, |run| is_crashed(run, 2)), [true, true]);

        // A command that only run B accepts becomes another difference.
        page.dispatch(Action::Execute(Command::Restart(NodeId(1))));
        let notice = page.model.player().notice.as_ref().expect("n1 is up in run A");
        assert!(notice.text.starts_with("Run A rejected"), "{notice:?}");
        assert_eq!(current_pair(&page).setup.exclusive[1].len(), 2, "the list has what only one run did");
    }
}

#[test]
fn message_command_affects_only_its_run() {
    let mut page = protocol_comparison(ProtocolName::Paxos);
    page.dispatch(Action::Seek(Micros(601_000.0)));
    let ((message, _), _) = page.model.run().cursor.view.messages.iter().next().expect("a request is in flight");
    page.dispatch(Action::Execute(Command::Drop(*message)));
    assert_eq!(read_both_runs(&page, |run| run.scenario.steps().len()), [5, 4]);
}

#[test]
fn either_side_can_be_inspected_and_kept() {
    for side in Side::BOTH {
        let mut page = crash_comparison();
        dispatch_pair_action(&mut page, PairAction::Inspect(side));
        page.dispatch(Action::Select(Some(Selection::Node(NodeId(1)))));
        let crashed =
            page.model.run().insight.explanations.iter().any(|explained| explained.answer.sentence.contains("crashed"));
        assert_eq!(crashed, side == Side::B);
        dispatch_pair_action(&mut page, PairAction::Keep(side));
        assert!(page.model.player().pair().is_none());
        assert!(page.model.run().cursor.time == Micros(650_000.0));
        page.dispatch(Action::Execute(Command::Crash(NodeId(2))));
        assert_eq!([1, 2].map(|node| is_crashed(page.model.run(), node)), [side == Side::B, true]);
        page.dispatch(Action::Undo);
        page.dispatch(Action::Undo);
        assert_eq!(is_crashed(page.model.run(), 1), side == Side::A, "undo leads back to the run that was not kept");
    }
}

/// The encoded size in bytes of each message that was sent up to `end`.
fn message_sizes(records: &[Record], end: Time) -> Vec<usize> {
    let mut sizes = Vec::new();
    for record in records {
        if record.at <= end
            && let Body::Sent { message, .. } = &record.body
        {
            sizes.push(postcard::to_allocvec(message).expect("it encodes").len());
        }
    }
    sizes
}

/// The latencies of the successful requests that went through the log, in ascending order.
fn sorted_commit_latencies(run: &crate::model::Run) -> Vec<TimeDelta> {
    let mut latencies = Vec::new();
    // The view tracks clients independently of the ledger. Only PBFT reads through the log.
    for request in run.cursor.view.clients.values().flat_map(|client| &client.operations) {
        let is_logged = request.operation.as_kv().is_some() && request.operation.consistency().is_none();
        if is_logged && let Some((completed_at, Verdict::Ok, ..)) = request.completion {
            latencies.push(completed_at - request.invoked_at);
        }
    }
    latencies.sort();
    latencies
}

#[test]
fn metrics_match_independent_runs() {
    let mut page = protocol_comparison(ProtocolName::Pbft);
    page.dispatch(Action::Seek(Micros(750_000.0)));
    let leaders = read_both_runs(&page, |run| run.cursor.view.leader());
    let follower = (1..=3).map(NodeId).find(|node| !leaders.contains(&Some(*node))).expect("two of three lead");
    page.dispatch(Action::Execute(Command::Crash(follower)));

    let independent_records = read_both_runs(&page, |run| simulate_alone(&run.scenario));
    for time in [1_200_000, 0, 660_000, 760_000] {
        page.dispatch(Action::Seek(Micros(time as f64)));
        for (side, run) in page.model.player().both_runs().expect("a pair").into_iter().enumerate() {
            let sizes = message_sizes(&independent_records[side], Time(time));
            let latencies = sorted_commit_latencies(run);
            let median_index = latencies.len().saturating_sub(1) / 2;
            let operations = run.cursor.view.clients.values().flat_map(|client| &client.operations);
            let tally = current_pair(&page).tallies[side];
            let expected = Tally {
                messages: tally.messages,
                commands: operations.filter(|request| request.operation.consistency().is_none()).count() as u64,
                bytes: sizes.iter().sum::<usize>() as u64,
                committed: latencies.len() as u64,
                latency: latencies.get(median_index).copied(),
            };
            assert_eq!(tally, expected, "side {side} at {time}");
            assert_eq!(tally.total_messages(), sizes.len() as u64, "side {side} at {time}");
        }
    }
    page.dispatch(Action::ToEnd);
    assert_eq!(current_pair(&page).tallies.map(|tally| tally.committed), [3, 4]);
}

/// With n = 5, a command takes 2(n − 1) = 8 messages in Raft and 2n(n − 1) = 40 in PBFT. Elections and heartbeats make
/// Raft's total the larger one.
#[test]
fn messages_per_command_match_papers() {
    let mut page = open_at(scenarios::by_name("Log replication").expect("a scenario").toml, Micros::ZERO);
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Protocol(ProtocolName::Pbft)));
    page.dispatch(Action::Seek(Micros(590_000.0)));
    let [raft, pbft] = current_pair(&page).tallies;
    let per_command =
        |tally: Tally| Traffic::REPLICATION.map(|traffic| tally.tenths_per_command(tally.message_count(traffic)));
    assert_eq!(per_command(raft), [40, 40, 0].map(Some), "{raft:?}");
    assert_eq!(per_command(pbft), [40, 160, 200].map(Some), "{pbft:?}");
    assert!(raft.message_count(Traffic::Election) > 0, "{raft:?}");
    assert!(raft.message_count(Traffic::Heartbeat) > 0, "{raft:?}");
    assert!(raft.total_messages() > pbft.total_messages(), "{raft:?} {pbft:?}");
}

#[test]
fn every_protocol_has_proposals_and_votes() {
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| *protocol != ProtocolName::Raft) {
        let mut page = protocol_comparison(protocol);
        page.dispatch(Action::Seek(Micros(690_000.0)));
        let tally = current_pair(&page).tallies[1];
        assert!(tally.message_count(Traffic::Proposal) > 0, "{}: {tally:?}", protocol.name());
        assert!(tally.message_count(Traffic::Vote) > 0, "{}: {tally:?}", protocol.name());
    }
}

#[test]
fn latency_matches_papers_with_fixed_delays() {
    let scenario = "protocol = 'raft'\nnodes = 3\nuntil = '700ms'\ndisk = '0ms'\n[network]\nlatency = '10ms'\n\
                    [[step]]\nat = '600ms'\npropose = { to = 'leader', set = { key = 'x', value = '1' } }";
    let mut page = open_at(scenario, Micros::ZERO);
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Protocol(ProtocolName::Pbft)));
    page.dispatch(Action::ToEnd);
    // Raft: request, AppendEntries, reply, response. PBFT: request, pre-prepare, prepare, commit, reply.
    assert_eq!(
        current_pair(&page).tallies.map(|tally| tally.latency),
        [Some(TimeDelta(40_000)), Some(TimeDelta(50_000))]
    );
    let difference = current_pair(&page).difference.clone().expect("Raft answers first");
    assert_eq!(difference.at, Time(640_000));
    let sentences =
        ["Ann gets the result of “set x = 1” after 40.0 ms.", "Ann is still waiting for the result of “set x = 1”."];
    assert_eq!(difference.sentences.each_ref().map(|sentence| sentence.replace('\u{a0}', " ")), sentences);
}

#[test]
fn disabled_rule_diverges_before_violation() {
    let witness = include_str!("../../../scenarios/witness/up-to-date-check.toml");
    let mut page = open_at(witness, Micros::ZERO);
    let rule = quorumscope_lab::scenario::rule("raft.up-to-date-check").expect("a rule");
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Rule(rule)));
    assert_eq!(current_pair(&page).setup.titles, ["Rule on: raft.up-to-date-check", "Rule off: raft.up-to-date-check"]);
    page.seek(page.model.run().scenario.parsed().expect("a scenario").until.into());
    let violation_times = read_both_runs(&page, |run| run.cursor.view.violations.first().map(|violation| violation.at));
    let difference = current_pair(&page).difference.clone().expect("they differ");
    assert!(violation_times[0].is_none(), "{violation_times:?}");
    assert!(violation_times[1].is_some_and(|at| at >= difference.at), "{violation_times:?}");

    let [with_rule, without_rule] = read_both_runs(&page, |run| simulate_alone(&run.scenario));
    let (record_on, record_off) =
        with_rule.iter().zip(&without_rule).find(|(left, right)| left != right).expect("a record differs");
    assert_eq!(difference.at, record_on.at.min(record_off.at));
    assert_ne!(difference.sentences[0], difference.sentences[1]);
}

#[test]
fn unused_rule_causes_no_divergence() {
    let mut page = open_at(THREE_NODES, Micros::ZERO);
    let rule = quorumscope_lab::scenario::rule("raft.up-to-date-check").expect("a rule");
    dispatch_pair_action(&mut page, PairAction::Open(CompareWith::Rule(rule)));
    assert_eq!(current_pair(&page).difference, None);
    assert!(read_both_runs(&page, |run| run.is_finished) == [true; 2], "both were searched to their end");
}

#[test]
fn translation_lists_its_changes() {
    let extra_toml = "[[step]]\nat = '1s'\nsnapshot = 'n1'\n[[expect]]\nat = '1s'\nleader = 'n2'\n[[expect]]\nat = '1s'\n\
                linearizable = true\n[protocol-config]\npre_vote = false\n";
    let original = Scenario::from_toml(&format!("{THREE_NODES}{extra_toml}")).expect("a scenario");
    let translated = translate::translate(&original, ProtocolName::Pbft).expect("it has a translation");
    assert_eq!(translated.name.as_str(), "Three under PBFT");
    assert_eq!(translated.voters.len(), 4);
    assert_eq!(translated.expect.len(), 1);
    assert!(matches!(
        translated.steps.last().and_then(|step| step.command.as_ref()),
        Some(StepCommand::Propose { .. })
    ));

    let setup = ScenarioDiff::between([&original, &translated]);
    let listings = setup
        .exclusive
        .each_ref()
        .map(|changes| changes.iter().map(|change| change.text.as_str()).collect::<Vec<_>>().join("; "));
    for part in ["nodes = 3", "pre_vote = false", "read", "snapshot n1", "expects at 1s: leader n2"] {
        assert!(listings[0].contains(part), "{part}: {listings:?}");
    }
    assert_eq!(setup.exclusive.each_ref().map(Vec::len), [5, 2], "{listings:?}");
    assert_eq!(setup.exclusive[0].iter().filter(|change| change.reason.is_some()).count(), 2, "{setup:?}");
}

#[test]
fn built_in_scenarios_translate_or_give_reason() {
    for built_in in scenarios::all() {
        let original = Scenario::from_toml(built_in.toml).expect("a scenario");
        let has_byzantine_step =
            original.steps.iter().any(|step| matches!(step.command, Some(StepCommand::Byzantine { .. })));
        for protocol in ProtocolName::ALL.into_iter().filter(|protocol| *protocol != original.protocol) {
            match translate::translate(&original, protocol) {
                Ok(translated) => {
                    assert!(
                        !has_byzantine_step || protocol.is_bft(),
                        "{}: a Byzantine node is never dropped",
                        built_in.id
                    );
                    assert_eq!(Scenario::from_toml(&translated.to_toml()).as_ref(), Ok(&translated), "{}", built_in.id);
                }
                Err(reason) => {
                    let has_waiting_step = original.steps.iter().any(|step| step.wait.is_some());
                    assert!(
                        has_byzantine_step || has_waiting_step || !original.node_overrides.is_empty(),
                        "{}: {reason}",
                        built_in.id
                    );
                }
            }
        }
    }
}

#[test]
fn rejected_comparison_shows_error_notice() {
    let mut page = open_at(THREE_NODES, Micros::ZERO);
    for comparison in [CompareWith::Before, CompareWith::Protocol(ProtocolName::Raft)] {
        page.model.player_mut().notice = None;
        dispatch_pair_action(&mut page, PairAction::Open(comparison));
        assert!(page.model.player().pair().is_none());
        assert!(page.model.player().notice.as_ref().is_some_and(|notice| notice.is_error));
    }
}

#[test]
fn link_restores_pair_until_another_run_opens() {
    let mut page = crash_comparison();
    page.dispatch(Action::Seek(Micros(700_000.0)));
    let fragment = link::make_fragment(&page.model, true).expect("a link");
    let mut restored = Page::with_first_scenario();
    restored.navigate(&fragment);
    assert!(restored.model.preferences.lecture);
    let state = |run: &crate::model::Run| (run.scenario.clone(), run.cursor.location());
    assert_eq!(read_both_runs(&restored, state), read_both_runs(&page, state));
    assert_eq!(current_pair(&restored).inspected, Side::B);
    assert_eq!(current_pair(&restored).tallies, current_pair(&page).tallies);

    restored.dispatch(Action::Open { scenario: THREE_NODES.into(), at: Some(Micros(700_000.0)) });
    assert!(restored.model.player().pair().is_none());
    assert!(!is_crashed(restored.model.run(), 1));
    assert!(restored.model.player().computing().is_none());

    assert!((2..fragment.len()).step_by(7).all(|end| link::linked_run(&fragment[..end]).is_err()));
    let scenario = Scenario::from_toml(THREE_NODES).expect("a scenario");
    let invalid_link = share::encode(&ShareLink { layout: "ring\nnodes = 3".into(), ..ShareLink::new(scenario) });
    let error = link::linked_run(&invalid_link).expect_err("the second scenario has no protocol");
    assert!(error.starts_with("the second scenario in this link cannot run"), "{error}");
}
