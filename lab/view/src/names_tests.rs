//! Tests that all text calls nodes and clients by their names.

use core::fmt::Debug;

use quorumscope_core::machine::any::{AnyCommand, MachineKind};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{LogIndex, NodeId, Time, TimeDelta};
use quorumscope_lab::check::linearizable;
use quorumscope_lab::scenario::{LINEARIZABILITY_BUDGET, Run, Scenario, StepCommand};

use crate::captions::{Conditions, Narrator};
use crate::causes::{self, committed, leader, role};
use crate::run_summary::Summary;
use crate::step::{Step, reasons};
use crate::timeline::Timeline;
use crate::{View, chart, event_list, view_model};

/// Names that look like our own words, templates or markup.
const NODE_NAMES: [&str; 9] = ["etcd-1", "term 3", "Ann", "x=1", "[[leader]]", "<b>", "{node}", "東京", "{to}"];

/// The number of moments of a run at which the test reads the whole view.
const MOMENTS: u64 = 60;

/// The first word of `text` that is an ID. A generated key or value, such as `k0=c1-3`, is not one.
fn bare_id(text: &str) -> Option<&str> {
    let mut words = text.split(|character: char| !character.is_alphanumeric() && !"-=#…".contains(character));
    let is_id =
        |word: &str| word.strip_prefix(['n', 'c']).is_some_and(|digits| matches!(digits.parse::<u8>(), Ok(1..)));
    words.find(|word| is_id(word.split('#').next().unwrap_or(word)))
}

/// Checks every string in `value`. The debug form of an ID itself is `NodeId(1)`.
#[track_caller]
fn check(value: impl Debug) {
    let text = format!("{value:?}");
    assert_eq!(bare_id(&text), None, "{text}");
}

fn with_names(toml: &str) -> Scenario {
    let mut scenario = Scenario::from_toml(toml).expect("it is a scenario");
    scenario.node_names = scenario.nodes.iter().copied().zip(NODE_NAMES.map(String::from)).collect();
    scenario.client_names = scenario.clients.iter().map(|client| (client.id, format!("app {}", client.id.0))).collect();
    // The commands of the cluster machine mention nodes, but those are data.
    if scenario.machine.kind == MachineKind::Cluster {
        scenario.machine.kind = MachineKind::Kv;
        scenario.expect.clear();
        for step in &mut scenario.steps {
            if let Some(StepCommand::Propose { operation, .. }) = &mut step.command {
                *operation = AnyCommand::from(Operation::Set { key: "x".into(), value: "1".into() }).encode();
            }
        }
    }
    scenario
}

fn check_run(toml: &str) {
    let scenario = with_names(toml);
    let mut run = Run::new(&scenario).expect("it can run");
    run.run_to_end();
    check((run.step_summaries(), run.expectation_sentences(), run.expectations(), run.error()));
    check(linearizable::check(run.simulation().history(), LINEARIZABILITY_BUDGET));
    check(run.simulation().violations());
    for step in &scenario.steps {
        // The key `client` is not a selector, so it keeps its ID.
        check(step.with_names(&scenario.names()).action_text().filter(|text| !text.contains("client = ")));
    }

    let records = run.take_records();
    let mut summary = Summary::new(&scenario);
    let mut narrator = Narrator::default();
    let mut timeline = Timeline::new();
    timeline.push_observed(records.clone(), &mut |position, record, view| narrator.observe(position, record, view));
    let lookup = |id| records.get(records.binary_search_by_key(&id, |record: &Record| record.id).ok()?);

    let mut view = View::default();
    let mut charts = chart::Charts::default();
    let mut last_leader = None;
    let interval = (records.len() as u64 / MOMENTS).max(1);
    for (position, record) in (0..).zip(&records) {
        view.fold(record);
        summary.push(record, scenario.protocol);
        let line = event_list::event_line(record, scenario.protocol, lookup, &view.names);
        check((&line, causes::explain(record, scenario.protocol, lookup, &view.names)));

        let newest_first = || records[..=position as usize].iter().rev();
        if let Some(new) = view.leader()
            && let Some(old) = last_leader.replace(new).filter(|old| *old != new)
        {
            check(leader::explain_leader_change(newest_first(), lookup, scenario.protocol, old, new, &view.names));
        }
        if position % interval == 0 {
            check(narrator.caption(position + 1, &view, Time(0), Conditions::default()));
            check(charts.chart_if_changed(&timeline, record.at));
            check_view(&view);
            for node in view.nodes.keys() {
                check(role::explain_role(newest_first(), lookup, &view, *node));
                check(committed::explain_commit(newest_first(), &view, *node, view.nodes[node].last_index()));
            }
        }
        let has_event = record.cause.is_some() && matches!(record.body, Body::Event(_)) && line.is_some();
        if has_event && let Some(start) = record.cause.and_then(|cause| timeline.find(cause)) {
            check_step(&mut timeline, start, &scenario);
        }
    }
    check(narrator.episodes(timeline.len(), usize::MAX, &view, Conditions::default()));
    check(summary.finish());
}

fn check_view(view: &View) {
    check((view.explain_stall(), view_model::board(view, 4), view_model::node_sets(view)));
    check((view_model::first_conflict(view), view_model::byzantine_voters(view), view.commit_caption(LogIndex(1))));
    for (id, node) in &view.nodes {
        check((view.notes(node), view_model::tally(view, *id, None, false), view_model::threat_display(view, node)));
        check((view_model::conviction_display(view, *id), view_model::new_view_table(view, *id)));
        check(node.log.last().map(|entry| view_model::entry_display(entry.borrowed(), &view.names)));
    }
    for message in view.messages.values() {
        let display = view_model::message_display(&message.content, &view.names);
        check((view_model::message_label(view, message, &display), display));
    }
}

fn check_step(timeline: &mut Timeline, position: u64, scenario: &Scenario) {
    let Some(step) = Step::starting_at(timeline, position) else { return };
    check((&step.input.name, &step.input.fields, &step.events, &step.effects));
    check(Vec::from_iter(step.rules.iter().map(|row| &row.values)));
    check(Vec::from_iter(step.variables.iter().map(|variable| (&variable.name, &variable.before, &variable.after))));
    for rule in &scenario.rules_off {
        check(timeline.record(position).and_then(|record| reasons::describe_waived_rule(timeline, &record, *rule)));
    }
}

macro_rules! named_runs {
    ($($test:ident: $($file:literal),+;)+) => {
        $(#[test]
        fn $test() {
            $(check_run(include_str!(concat!("../../../scenarios/", $file, ".toml")));)+
        })+
    };
}

named_runs! {
    raft_text_has_no_ids: "cut-off-leader", "members", "transfer", "leader-zones", "slow-disk", "new-disk", "edge";
    paxos_text_has_no_ids: "paxos-duelling-proposers", "paxos-members";
    pbft_text_has_no_ids: "pbft-two-liars", "pbft-replaces-convicted", "pbft-silent-primary";
    hotstuff_text_has_no_ids: "hotstuff-convicted", "hotstuff-members";
    hybrid_text_has_no_ids: "hybrid-under-attack", "hybrid-members";
    violations_have_no_ids: "witness/one-vote-per-term", "witness/up-to-date-check", "witness/commit-own-term-only",
        "witness/read-index-confirms-leadership", "witness/paxos-highest-ballot-wins";
}

#[test]
fn id_detector_ignores_generated_values() {
    assert_eq!(["ballot 2.n1", "c2#4 get", "n1→n2"].map(bare_id), [Some("n1"), Some("c2#4"), Some("n1")]);
    assert_eq!(bare_id("k0=c1-3 NodeId(1) #c1234567"), None);
}

#[test]
fn values_and_names_are_shown_as_written() {
    let scenario = with_names(
        "protocol = 'raft'\nnodes = 7\nuntil = '500ms'\nopen_sessions = true\n\
         step = [{ at = '1ms', timeout = 'n7' }, { at = '200ms', propose = { to = 'n7', set = { key = 'n1', value = 'c1' } } }]",
    );
    let mut run = Run::new(&scenario).expect("it can run");
    run.run_to_end();
    let names = scenario.names();
    let explain = |record: &Record| causes::explain(record, scenario.protocol, |_| None, &names).sentence;
    let sentences: Vec<String> = run.take_records().iter().map(explain).collect();
    assert!(sentences.contains(&"app 1 asked {node} to set n1 = c1 (request 1).".into()), "{sentences:#?}");
}

#[test]
fn view_follows_the_speed_of_a_disk() {
    use quorumscope_core::record::DiskSpeed::{Hung, Normal};
    let scenario = with_names(
        "protocol = 'raft'\nnodes = 3\nuntil = '1s'\nnode.n2.disk = '80ms'\n\
         step = [{ at = '100ms', disk = { node = 'n1', latency = '3600s' } }, { at = '200ms', disk = { node = 'n2', latency = '1ms' } }]",
    );
    let mut run = Run::new(&scenario).expect("it can run");
    run.run_to_end();
    let mut timeline = Timeline::new();
    timeline.push(run.take_records());
    let mut disks_at = |millis| {
        let view = timeline.view_at(timeline.position_at(Time(0) + TimeDelta::from_millis(millis)));
        [1, 2, 3].map(|id| view.nodes[&NodeId(id)].disk)
    };
    assert!(matches!(disks_at(50), [Normal, slow, Normal] if slow != Normal && slow != Hung));
    assert_eq!(disks_at(300), [Hung, Normal, Normal]);
}
