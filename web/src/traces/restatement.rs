//! The records that replace the dropped beginning of a run in a saved trace.

use quorumscope_core::record::{Body, DiskSpeed, NodeState, NodeStatus, Record, Reporting, StreamStart};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_lab::state::{Liveness, NodeView};
use quorumscope_view::View;

use crate::scene::motion::{Micros, clock_at};

/// The origin in the IDs of these records. It is neither a node nor the relay.
pub(crate) const ORIGIN: NodeId = NodeId(u32::MAX - 1);

/// A view does not hold the reason for a halt, or the names of attacks.
const NOT_RECORDED: &str = "the details are not in this trace";

/// Returns a header, a gap of `missing` records, and the state of the nodes and links in `view`, all at the time `at`.
/// Messages in flight and client operations are not restated.
pub(crate) fn restate(view: &View, missing: u64, at: Time) -> Vec<Record> {
    let mut records = Vec::new();
    let mut add = |node: Option<NodeId>, body| {
        let id = RecordId { origin: ORIGIN, sequence: records.len() as u64 + 1 };
        // The header as a cause marks a condition as restated, so that it is not listed as a new fault.
        let cause = records.first().map(|header: &Record| header.id);
        let mono = node.and_then(|id| view.nodes.get(&id)).map_or(MonoTime(0), |node| node_time(node, at));
        records.push(Record { id, cause, at, node, mono, body, evaluations: Vec::new() });
    };

    add(None, Body::Began(header(view)));
    add(None, Body::Gap { missing: Some(missing) });
    if let Some(start) = view.start_unix_us {
        add(None, Body::SegmentBegan { unix_us: start.saturating_add(at.0) });
    }
    if !view.tabs.roster.tabs.is_empty() {
        add(None, Body::Roster(view.tabs.roster.clone()));
    }
    for (id, node) in &view.nodes {
        for body in restate_node(node, at) {
            add(Some(*id), body);
        }
    }
    if !view.cut.is_empty() {
        add(None, Body::LinksCut { cut: view.cut.iter().copied().collect() });
    }
    for violation in &view.violations {
        add(violation.node, Body::Violated { property: violation.property.clone(), detail: violation.detail.clone() });
    }
    records
}

fn header(view: &View) -> StreamStart {
    let disks = view.nodes.iter().map(|(id, node)| (*id, node.disk));
    StreamStart {
        protocol: view.protocol.clone(),
        name: view.name.clone(),
        nodes: view.nodes.keys().copied().collect(),
        voters: view.voters.clone(),
        clients: view.clients.keys().copied().collect(),
        seed: None,
        names: view.names.clone(),
        slow_disks: disks.filter(|(_, speed)| *speed != DiskSpeed::Normal).collect(),
    }
}

/// The contents of the node's disk, followed by its pending writes and its faults.
fn restate_node(node: &NodeView, at: Time) -> Vec<Body> {
    if node.liveness == Liveness::Down {
        return Vec::new();
    }
    let state = NodeState {
        incarnation: node.incarnation,
        up: node.liveness != Liveness::Crashed,
        status: NodeStatus { commit: node.known_commit(), ..node.status.clone() },
        hard: node.durable_hard.clone().unwrap_or_default(),
        log: node.stored.clone(),
        base: node.stored_base,
        snapshot: node.stored_snapshot.clone(),
        new_disk: node.new_disk,
    };
    let clock = Body::ClockChanged { mono: node_time(node, at), rate_ppm: node.clock.rate_ppm };
    let mut bodies = vec![Body::NodeState(Box::new(state)), clock];
    bodies.extend(node.writing.iter().cloned().map(Body::WriteBegan));
    if let Some((through, state)) = node.state {
        bodies.push(Body::AppliedThrough { through, state });
    }

    if node.is_byzantine {
        bodies.push(Body::BecameByzantine { attacks: vec![NOT_RECORDED.into()], against: Vec::new() });
    }
    match node.liveness {
        Liveness::Paused => bodies.push(Body::Paused),
        Liveness::Halted => bodies.push(Body::Halted { fault: NOT_RECORDED.into() }),
        Liveness::Unknown => bodies.push(Body::Reporting(Reporting::Disconnected)),
        Liveness::Down | Liveness::Up | Liveness::Crashed => {}
    }
    bodies
}

fn node_time(node: &NodeView, at: Time) -> MonoTime {
    MonoTime(clock_at(&node.clock, Micros::from(at)).whole_micros())
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};
    use quorumscope_lab::trace::{self, Header};

    use super::*;
    use crate::model::cursor::Cursor;

    const FAULTS: &str = "nodes = 7\nuntil = '2s'\n[[client]]\noperations = 40\nthink = '20ms'\n\
        [[step]]\nat = '600ms'\ncrash = 'n7'\n\
        [[step]]\nat = '610ms'\npause = 'n6'\n\
        [[step]]\nat = '620ms'\ncut = { between = 'n4', and = 'n5' }\n";

    #[test]
    fn saved_trace_keeps_faults_and_logs_from_before_its_first_record() {
        for protocol in ["raft", "paxos", "pbft", "hotstuff", "hybrid"] {
            let mut run =
                Run::new(&Scenario::from_toml(&format!("protocol = '{protocol}'\n{FAULTS}")).unwrap()).unwrap();
            run.run_until(Time(1_200_000));
            let records = run.take_records();
            let mut cursor = Cursor::default();
            cursor.push(records.clone(), Time(1_200_000));

            // The trace begins during a write.
            let is_late_write =
                |record: &Record| record.at > Time(700_000) && matches!(record.body, Body::WriteBegan(_));
            let dropped = records.iter().position(is_late_write).expect(protocol) + 1;
            cursor.drop_oldest(dropped, Micros::ZERO);
            let file = trace::write(Header::recording(protocol, "test"), &cursor.records());
            let (_, saved) = trace::read(&file).expect(protocol);
            assert!(saved.ends_with(&records[dropped..]), "{protocol}");

            let mut reopened = Cursor::default();
            reopened.push(saved, Time(1_200_000));
            assert_eq!(reopened.marks.gaps, [], "{protocol}: no values are stale");
            for time in [cursor.start_time, cursor.known_until] {
                cursor.seek(time, Micros::ZERO);
                reopened.seek(time, Micros::ZERO);
                assert_eq!(reopened.view.cut, cursor.view.cut, "{protocol}");
                for (id, expected) in &cursor.view.nodes {
                    let state_of = |node: &NodeView| {
                        let progress = (node.current_term(), node.status.role, node.known_commit(), node.durable);
                        (node.liveness, progress, node.log.clone(), node_time(node, Time(2_000_000)))
                    };
                    assert_eq!(state_of(&reopened.view.nodes[id]), state_of(expected), "{protocol}, {id}");
                }
            }
        }
    }
}
