//! Makes a run from the nodes' files of symptoms, so that the page can draw it.
//!
//! The run has the leaders, and the faults in the terms of the simulator. It has no messages and no log entries.

use quorumscope_core::record::{
    Body, ConditionKind, DiskSpeed, Endpoint, Names, NodeStatus, Record, Role, StreamStart, SymptomKind,
};
use quorumscope_core::types::{Incarnation, MonoTime, NodeId, RecordId, Time};
use quorumscope_core::wire::RELAY;
use quorumscope_lab::sim::TRUE_RATE_PPM;
use quorumscope_lab::trace::symptoms::ClusterSymptoms;

use super::causes::{self, Cause, Fault};
use crate::text::text;

/// The run begins this many microseconds before the first symptom, and ends this long after the last.
const MARGIN_US: u64 = 1_000_000;

/// An event with its time on the wall clock and its node.
type Event = (u64, Option<NodeId>, Body);

/// Returns the records of the run, in order.
#[must_use]
pub fn to_records(cluster: &ClusterSymptoms) -> Vec<Record> {
    let symptoms = cluster.log.list();
    let start = symptoms.first().map_or(0, |first| first.unix_us.saturating_sub(MARGIN_US));
    let end = symptoms.iter().map(|symptom| symptom.end_unix_us()).max().unwrap_or(0).saturating_add(MARGIN_US);
    let header = StreamStart {
        protocol: cluster.protocol.clone(),
        name: text!("Symptoms of {name}", name = cluster.name),
        nodes: cluster.nodes.clone(),
        voters: cluster.voters.clone(),
        clients: Vec::new(),
        seed: None,
        names: Names::default(),
        slow_disks: Vec::new(),
    };
    let mut events = vec![
        (start, None, Body::Began(header)),
        (start, None, Body::SegmentBegan { unix_us: start }),
        (start, None, Body::PastSymptoms(symptoms.to_vec())),
    ];
    let mut running = Vec::new();
    for symptom in symptoms {
        let node = Some(symptom.node);
        if !running.contains(&node) {
            running.push(node);
            events.push((symptom.unix_us, node, started()));
        }
        if let SymptomKind::NewLeader { new, term, .. } = symptom.kind {
            let role = if new == symptom.node { Role::Leader } else { Role::Follower };
            let status = NodeStatus { role, term, leader: Some(new), ..NodeStatus::default() };
            events.push((symptom.end_unix_us(), node, Body::Status(status.into())));
        } else if symptom.kind != SymptomKind::Started {
            events.push((symptom.end_unix_us(), node, Body::Symptom(Box::new(symptom.clone()))));
        }
    }
    let mut causes = causes::find(symptoms, Names::NONE);
    causes.retain(|cause| !cause.is_approximate);
    for cause in &causes {
        add_fault(&mut events, cause, &causes);
    }
    events.push((end, None, Body::Ended));

    events.sort_by_key(|(unix_us, ..)| *unix_us);
    let to_record = |(sequence, (unix_us, node, body)): (u64, Event)| {
        let id = RecordId { origin: RELAY, sequence };
        let at = Time(unix_us.saturating_sub(start));
        Record { id, cause: None, at, node, mono: MonoTime(at.0), body, evaluations: Vec::new() }
    };
    (1..).zip(events).map(to_record).collect()
}

fn started() -> Body {
    Body::Started { incarnation: Incarnation::default(), mono: MonoTime(0), rate_ppm: TRUE_RATE_PPM, new_disk: false }
}

fn add_fault(events: &mut Vec<Event>, Cause { period, nodes, fault, .. }: &Cause, all_causes: &[Cause]) {
    let disk = |node: NodeId, speed, template| Body::ConditionChanged {
        kind: ConditionKind::DiskLatency(speed),
        text: text!(template, node = node.to_string()),
    };
    if let Some(Fault::Cut(_)) = fault {
        return events.extend([period.start, period.end].map(|time| (time, None, links_cut_at(time, all_causes))));
    }
    for node in nodes.iter().copied() {
        let (begin, end) = match fault {
            Some(Fault::Pause) => (Body::Paused, Body::Resumed),
            Some(Fault::Crash) => (Body::Crashed { survived: None }, started()),
            Some(Fault::SlowDisk(slowest)) => (
                disk(node, DiskSpeed::Slow(*slowest, *slowest), "the disk of {node} is slow"),
                disk(node, DiskSpeed::Normal, "the disk of {node} is no longer seen to be slow"),
            ),
            Some(Fault::Cut(_)) | None => return,
        };
        events.extend([(period.start, Some(node), begin), (period.end, Some(node), end)]);
    }
}

fn links_cut_at(unix_us: u64, causes: &[Cause]) -> Body {
    let mut cut = Vec::new();
    for Cause { period, fault, .. } in causes {
        if let Some(Fault::Cut(links)) = fault
            && (period.start..period.end).contains(&unix_us)
        {
            cut.extend(links.iter().map(|(from, to)| (Endpoint::Node(*from), Endpoint::Node(*to))));
        }
    }
    cut.sort_unstable();
    cut.dedup();
    Body::LinksCut { cut }
}
