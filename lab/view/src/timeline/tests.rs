//! Tests of the timeline.

use quorumscope_core::protocols::raft::Switches;
use quorumscope_core::record::{Body, Command, Names, Record};
use quorumscope_core::types::{ClientId, LogIndex, MonoTime, NodeId, RecordId, Term, Time, TimeDelta};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Run;
use quorumscope_lab::sim::{ClientSetup, MachineSetup, Network, Setup, Simulation, Workload};

use super::{MAX_MARKS, MarkKind, Timeline};
use crate::View;

/// A large prime, so that its multiples visit the positions in a scattered order.
const SCATTER_STRIDE: usize = 7_919;

/// Three Raft nodes under load, which crash and restart one after the other.
fn run_with_crashes() -> Simulation {
    let nodes: Vec<_> = (1..=3).map(NodeId).collect();
    let workload = Workload::new(100, 2, (TimeDelta(1_000), TimeDelta(9_000)));
    let setup = Setup {
        name: "test".into(),
        protocol: ProtocolName::Raft,
        settings: Default::default(),
        voters: nodes.clone(),
        rules: Switches::all_on(),
        signer: Default::default(),
        zones: Vec::new(),
        names: Default::default(),
        nodes,
        clients: vec![ClientSetup { workload: Some(workload), ..ClientSetup::manual(ClientId(1)) }],
        seed: 5,
        network: Network { duplicate_ppm: 50_000, ..Network::default() },
        disk: (TimeDelta(500), TimeDelta(2_000)),
        machine: MachineSetup::default(),
        node_overrides: Vec::new(),
        committed: LogIndex(0),
    };
    let mut simulation = Simulation::new(setup).expect("valid");
    simulation.run_until(Time(1_500_000));
    for node in 1..=3 {
        simulation.command(&Command::Crash(NodeId(node))).expect("it runs");
        simulation.run_until(simulation.now() + TimeDelta(700_000));
        simulation.command(&Command::Restart(NodeId(node))).expect("it crashed");
    }
    simulation.run_until(Time(5_000_000));
    simulation
}

#[test]
fn seek_matches_fold_from_start() {
    let records = run_with_crashes().take_records();
    let mut timeline = Timeline::compressed();
    timeline.push(records.clone());
    assert!(records.len() > 3_000, "{}", records.len());
    let mut views = vec![View::default()];
    for record in &records {
        let mut view = views.last().expect("not empty").clone();
        view.fold(record);
        views.push(view);
    }

    let length = records.len();
    let forward = (0..length).step_by(97);
    let backward = (0..=length).rev().step_by(61);
    let scattered = (0..200).map(|step| (step * SCATTER_STRIDE) % (length + 1));
    for position in forward.chain(backward).chain(scattered) {
        assert!(*timeline.view_at(position as u64) == views[position], "position {position}");
    }
}

#[test]
fn marks_track_crashes_restarts_and_leaders() {
    let mut timeline = Timeline::compressed();
    timeline.push(run_with_crashes().take_records());
    let count = |kind| timeline.marks().iter().filter(|mark| mark.kind == kind).count();
    assert_eq!((count(MarkKind::Crash), count(MarkKind::Restart)), (3, 3));
    assert_eq!(count(MarkKind::Leader), timeline.terms().len());
    let ended = timeline.terms().iter().filter(|band| band.to.is_some()).count();
    assert_eq!(timeline.terms().len() - ended, 1);
    assert!(ended >= 1);
}

#[test]
fn arrival_matches_delivery_time() {
    let records = run_with_crashes().take_records();
    let mut timeline = Timeline::compressed();
    timeline.push(records.clone());
    let mut delivery_count = 0;
    for record in &records {
        if let Body::Delivered { message } = record.body {
            let arrivals = [0, 1].map(|copy| timeline.arrival(message, copy));
            assert!(arrivals.contains(&Some(record.at)));
            delivery_count += 1;
        }
    }
    assert!(delivery_count > 300, "{delivery_count}");
}

#[test]
fn truncate_then_push_restores_timeline() {
    let records = run_with_crashes().take_records();
    let mut timeline = Timeline::compressed();
    timeline.push(records.clone());
    let position = records.len() as u64 / 2;
    let expected_view = timeline.view_at(position).clone();

    timeline.truncate_after(position);
    assert_eq!(timeline.len(), position);
    assert!(*timeline.view_at(u64::MAX) == expected_view);

    timeline.push(records[records.len() / 2..].to_vec());
    let mut full_timeline = Timeline::compressed();
    full_timeline.push(records);
    assert_eq!(timeline.marks(), full_timeline.marks());
    assert_eq!(timeline.terms(), full_timeline.terms());
    assert!(timeline.view_at(u64::MAX) == full_timeline.view_at(u64::MAX));
}

#[test]
fn drop_oldest_adds_gap_and_preserves_views() {
    let records = run_with_crashes().take_records();
    let mut full_timeline = Timeline::compressed();
    let mut timeline = Timeline::compressed();
    full_timeline.push(records.clone());
    timeline.push(records.clone());

    timeline.drop_oldest(1_000);
    assert_eq!((timeline.len(), timeline.dropped()), (records.len() as u64 - 1_000, 1_000));
    assert_eq!(timeline.marks().first().map(|mark| mark.kind), Some(MarkKind::Gap));
    for position in (0..=timeline.len()).step_by(211) {
        let mut expected = full_timeline.view_at(position + 1_000).clone();
        expected.gaps += 1_000;
        assert!(*timeline.view_at(position) == expected, "position {position}");
    }
}

#[test]
fn hybrid_switch_mark_follows_its_record() {
    let timeline = run_scenario(include_str!("../../../../scenarios/hybrid-under-attack.toml"), 5_000_000);
    let switches: Vec<_> = timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Switch).collect();
    assert!(switches.len() >= 3, "{switches:?}");
    for mark in switches {
        let record = timeline.record(mark.position - 1).expect("a mark stands right after its record");
        assert_eq!((record.at, record.node), (mark.at, mark.node));
        let line =
            crate::event_list::event_line(&record, timeline.protocol(), |_| None, Names::NONE).expect("it has a line");
        assert!(line.text.contains("switched to PBFT"), "{}", line.text);
    }
}

fn run_scenario(toml: &str, until_us: u64) -> Timeline {
    use quorumscope_lab::scenario::Scenario;
    let mut run = Run::new(&Scenario::from_toml(toml).expect("it is a scenario")).expect("it can run");
    run.run_until(Time(until_us));
    let mut timeline = Timeline::compressed();
    timeline.push(run.take_records());
    timeline
}

#[test]
fn new_epoch_gets_exactly_one_mark() {
    for (toml, until_us) in [
        (include_str!("../../../../scenarios/pbft-members.toml"), 9_000_000),
        (include_str!("../../../../scenarios/hotstuff-members.toml"), 9_000_000),
        (include_str!("../../../../scenarios/pbft-replaces-convicted.toml"), 9_000_000),
        (include_str!("../../../../scenarios/hybrid-members.toml"), 18_000_000),
    ] {
        let mut timeline = run_scenario(toml, until_us);
        let marks: Vec<_> = timeline.marks().iter().copied().filter(|mark| mark.kind == MarkKind::Epoch).collect();
        let [mark] = marks.as_slice() else { panic!("{marks:?}") };
        let record = timeline.record(mark.position - 1).expect("its record");
        let line = crate::event_list::event_line(&record, timeline.protocol(), |_| None, Names::NONE);
        assert!(line.expect("it has a line").text.contains("begins epoch 1"));
        assert_eq!(timeline.view_at(mark.position - 1).epoch, 0);
        assert_eq!(timeline.view_at(mark.position).epoch, 1);

        // The leaders before the mark belong to epoch 0, and the later ones to epoch 1.
        let bands = timeline.terms().to_vec();
        let epochs: Vec<u64> = bands.iter().map(|band| band.epoch).collect();
        assert!(epochs.is_sorted() && epochs.first() == Some(&0) && epochs.last() == Some(&1), "{epochs:?}");
        let end = timeline.view_at(u64::MAX);
        for (band, epoch) in bands.iter().zip(epochs) {
            assert_eq!((band.from >= mark.at, end.epoch_of(band.term)), (epoch == 1, epoch), "{band:?}");
        }
        let voter_epochs = end.voters.iter().map(|voter| end.nodes[voter].epoch());
        assert_eq!(
            voter_epochs.filter(|epoch| *epoch == 1).count(),
            end.voters.len(),
            "every voter is in the new epoch"
        );
    }
}

#[test]
fn restarted_primary_of_past_view_is_not_leader() {
    let mut timeline = run_scenario(include_str!("../../../../scenarios/pbft-silent-primary.toml"), 4_200_000);
    let restarts: Vec<_> = timeline.marks().iter().copied().filter(|mark| mark.kind == MarkKind::Restart).collect();
    let [restart] = restarts.as_slice() else { panic!("{restarts:?}") };
    let crash = timeline.marks().iter().find(|mark| mark.kind == MarkKind::Crash).expect("n1 crashes");
    assert_eq!(timeline.terms()[0].to, Some(crash.at), "a crashed node does not lead");
    let is_later_leader_mark = |mark: &&super::Mark| mark.kind == MarkKind::Leader && mark.at >= restart.at;
    assert_eq!(
        timeline.marks().iter().filter(is_later_leader_mark).count(),
        0,
        "n1 comes back as the primary of view 0"
    );
    assert_eq!(timeline.terms().iter().filter(|band| band.to.is_none()).count(), 1);

    // n1 resumes its old role, but the view does not show it as the leader.
    let position = (restart.position..).find(|position| {
        let view = timeline.view_at(*position);
        view.nodes.get(&NodeId(1)).is_some_and(|node| node.status.role == quorumscope_core::record::Role::Leader)
    });
    let view = timeline.view_at(position.expect("n1 believes that it leads"));
    let n1 = view.nodes.get(&NodeId(1)).expect("it is there");
    assert!(!view.is_leader(n1) && view.leader() != Some(NodeId(1)));
    assert_eq!(view.role_display(n1).text, "old primary");
}

#[test]
fn silent_leader_band_ends_with_its_view() {
    let toml = "name = \"silent\"\nprotocol = \"pbft\"\nnodes = 4\nseed = 3\nuntil = \"4s\"\n\
        [[step]]\nat = \"500ms\"\nbyzantine = { node = \"n1\", as = [\"silent\"] }\n\
        [[step]]\nat = \"1s\"\npropose = { set = { key = \"x\", value = \"1\" } }\n";
    let timeline = run_scenario(toml, 4_000_000);
    let bands = timeline.terms();
    assert!(bands.len() >= 2, "{bands:?}");
    assert_eq!(bands[0].leader, NodeId(1));
    let end = bands[0].to.expect("the view has ended, although n1 does not know");
    assert!(end > Time(1_000_000) && end <= bands[1].from, "{bands:?}");
}

/// A record without a node or a cause, whose time is its sequence number.
pub(super) fn record(sequence: u64, body: Body) -> Record {
    Record {
        id: RecordId { origin: NodeId(0), sequence },
        cause: None,
        at: Time(sequence),
        node: None,
        mono: MonoTime(0),
        body,
        evaluations: Vec::new(),
    }
}

#[test]
fn late_fault_is_marked_after_many_commits() {
    let commit_count = 5 * MAX_MARKS as u64;
    let commit = |sequence| record(sequence, Body::Decided { index: LogIndex(sequence), term: Term(1) });
    let mut timeline = Timeline::compressed();
    timeline.push(vec![record(0, Body::Crashed { survived: None })]);
    timeline.push((1..commit_count).map(commit).collect());
    timeline.push(vec![record(commit_count, Body::Crashed { survived: None })]);

    assert!(timeline.marks().len() <= MAX_MARKS);
    assert_eq!(timeline.marks().iter().filter(|mark| mark.kind == MarkKind::Crash).count(), 2);
    assert_eq!(timeline.decision(LogIndex(2)), Some(2));
}

#[test]
fn logs_share_equal_entries() {
    let mut timeline = Timeline::compressed();
    timeline.push(run_with_crashes().take_records());
    let view = timeline.view_at(timeline.len() - 1_000);
    let index = LogIndex(5);
    let entries: Vec<_> = view.nodes.values().map(|node| node.entry(index).expect("it is not compacted")).collect();
    assert!(entries.iter().all(|entry| std::sync::Arc::ptr_eq(entry, entries[0])));
}
