//! Appends records to a room's stream.
//!
//! Members publish their own records, and the host also publishes those of tabs. All pass through the merger, and the
//! relay adds the beginning of each segment.

use quorumscope_core::record::{Body, MAX_SYMPTOMS, Names, Record, Reporting, StreamStart, Symptom};
use quorumscope_core::types::{NodeId, Time, TimeDelta};
use quorumscope_core::wire::{ClusterInfo, ErrorCode, Frame, Problem, RELAY, Records, Role};

use super::RoomState;
use crate::clock::record_time;
use crate::merge::Item;
use crate::stream::{Place, Stream, relay_record};
use crate::viewer::Feed;

/// The relay's record of a late node is dated at most this long before the horizon.
const MAX_BACKDATING: TimeDelta = TimeDelta::from_secs(1);

/// A node reports the end of a symptom at most this long afterwards.
const SYMPTOM_DELAY: TimeDelta = TimeDelta::from_secs(30);

/// The origin of the host's own records.
const HOST_ORIGIN: NodeId = NodeId(0);

impl RoomState {
    /// Validates a member's records, which took `bytes` on the wire, and passes them on to the stream.
    pub(super) fn publish(&mut self, role: Role, batch: Records, bytes: usize) -> Result<(), Problem> {
        if !batch.records.iter().all(|record| self.may_publish(role, record)) {
            return Err(ErrorCode::NotAllowed.with_message("a connection may only publish its own records"));
        }
        // A node may publish before the host has named the cluster, and with it the epoch.
        let now = if self.cluster.is_some() { self.clock.now() } else { Time(1) };
        let own_origin = if let Role::Node(node) = role { node } else { HOST_ORIGIN };
        let record_bytes = bytes / batch.records.len().max(1);

        // If the relay carries the messages, records arrive in causal order, whatever their clocks say.
        if let Some(round) = batch.round {
            let at = self.publisher(role).map_or(now, |publisher| publisher.relay_time(batch.at, now));
            self.merger.push(own_origin, Item::Round(round), at, 0);
        }
        for mut record in batch.records {
            self.untrack_message(&record);
            let mut due = now;
            if let Some(publisher) = self.publisher(role) {
                record.at = publisher.relay_time(record.at, now);
                due = record.at;
                if matches!(record.body, Body::Gap { .. }) {
                    publisher.on_gap();
                }
            }
            self.merger.push(record.id.origin, Item::Record(record), due, record_bytes);
        }
        if let Some(publisher) = self.publisher(role) {
            publisher.on_published(batch.at, now);
        }
        self.release_records();
        Ok(())
    }

    fn may_publish(&self, role: Role, record: &Record) -> bool {
        let symptoms = record.body.symptoms();
        if symptoms.len() > MAX_SYMPTOMS || symptoms.iter().any(|symptom| role != Role::Node(symptom.node)) {
            return false;
        }
        match role {
            Role::Node(node) => record.id.origin == node && record.node == Some(node),
            // The host also publishes the records of tabs, which are not in the room.
            Role::Host => !self.nodes.contains_key(&record.id.origin) && record.id.origin != RELAY,
            Role::Observer | Role::Controller => false,
        }
    }

    /// Adds a record of the relay, behind the waiting records of its node.
    pub(super) fn record(&mut self, node: Option<NodeId>, body: Body) {
        let now = self.clock.now();
        let record = Record { node, ..self.new_record(now, body) };
        // The node's next records need not wait for the present to reach the horizon.
        let due = if matches!(record.body, Body::Reporting(Reporting::Punctual | Reporting::Late(_))) {
            Time(0)
        } else {
            now
        };
        self.merger.push(node.unwrap_or(RELAY), Item::Record(Record { at: due, ..record }), due, 0);
    }

    /// Moves the records that need not wait any longer from the merger to the stream.
    pub(super) fn release_records(&mut self) {
        if self.cluster.is_none() {
            // Only what exceeds the merger's limits is dropped.
            while self.merger.pop(Time(0)).is_some() {}
            return;
        }
        let now = self.clock.now();
        // Tabs exchange messages without the relay.
        let bypasses_relay = self.observation.is_some() || self.has_node_list_changed;
        let horizon = if bypasses_relay { self.horizon(now) } else { Time(u64::MAX) };
        while let Some(item) = self.merger.pop(horizon) {
            match item {
                Item::Record(mut record) => {
                    let previous_time = self.stream.last_time();
                    // The relay dates some of its records by their place in the stream.
                    if record.id.origin == RELAY && record.at == Time(0) {
                        record.at = previous_time.max(Time(horizon.min(now).0.saturating_sub(MAX_BACKDATING.0)));
                    }
                    record.at = record_time(record.at, previous_time, now);
                    self.append(record, now);
                }
                Item::Round(round) if self.stream.on_response(round) => {
                    self.begin_segment(self.stream.last_time(), now)
                }
                Item::Round(_) => {}
            }
        }
        // A viewer must learn that no node reports.
        if self.observation.is_some() && self.stream.positions().is_empty() {
            self.begin_segment(horizon, now);
        }
        if self.stream.is_round_due() {
            self.request_round();
        }
    }

    fn append(&mut self, mut record: Record, now: Time) {
        if self.stream.positions().is_empty() {
            self.begin_segment(record.at, now);
        }
        if record.id.origin == RELAY {
            record = Record { node: record.node, ..self.new_record(record.at, record.body) };
        }
        self.stream.push(&record, now);
        for symptom in record.body.symptoms() {
            self.symptoms.insert(symptom.clone());
        }
        match record.body {
            _ if record.id.origin != RELAY => {}
            Body::Reporting(Reporting::Punctual) => drop(self.lasting_records.remove(&record.node)),
            Body::Reporting(_) | Body::Crashed { .. } | Body::LinksCut { .. } => {
                self.lasting_records.insert(record.node, record);
            }
            _ => {}
        }
    }

    /// Begins a segment, and restates what only the relay knows.
    fn begin_segment(&mut self, at: Time, now: Time) {
        let unix_us = self.clock.epoch_unix_us().saturating_add(at.0);
        let start = self.new_record(at, Body::SegmentBegan { unix_us });
        self.stream.push(&start, now);

        let header = self.header().filter(|_| self.has_node_list_changed);
        let mut restated = Vec::from_iter(header.map(|header| (None, None, header)));
        restated
            .extend(self.lasting_records.values().map(|record| (Some(record.id), record.node, record.body.clone())));
        // A viewer may remember cuts and running nodes from before a restart of the relay.
        if let (Some(_), Some(cluster)) = (&self.observation, &self.cluster) {
            let absent_nodes = cluster.nodes.iter().filter(|node| !self.nodes.contains_key(node));
            let defaults = absent_nodes.map(|node| (Some(*node), Body::Reporting(Reporting::Disconnected)));
            for (node, body) in defaults.chain([(None, Body::LinksCut { cut: Vec::new() })]) {
                if !self.lasting_records.contains_key(&node) {
                    restated.push((Some(start.id), node, body));
                }
            }
        }
        for (cause, node, body) in restated {
            self.stream.push(&Record { cause, node, ..self.new_record(at, body) }, now);
        }
    }

    /// A record of the relay, with the ID that belongs to the end of the stream.
    fn new_record(&self, at: Time, body: Body) -> Record {
        relay_record(self.stream.positions().end, Place::Stream, at, body)
    }

    /// Stops tracking a message as in flight once it is delivered or dropped.
    fn untrack_message(&mut self, record: &Record) {
        if let Body::Delivered { message } | Body::Dropped { message, .. } = &record.body
            && let Some(member) = record.node.and_then(|node| self.nodes.get_mut(&node))
        {
            member.in_flight.remove(message);
        }
    }

    /// Records the node list, because a node or a tab has joined or left.
    pub(super) fn record_node_list(&mut self) {
        let Some(header) = self.header() else { return };
        // The new node's records must not overtake it.
        let now = self.clock.now();
        let at = self.stream.last_time().max(self.horizon(now));
        self.append(self.new_record(at, header), now);
    }
}

impl Feed for RoomState {
    fn stream(&self) -> &Stream {
        &self.stream
    }

    fn header(&self) -> Option<Body> {
        self.cluster.as_ref().map(|cluster| Body::Began(stream_start(cluster)))
    }

    fn symptoms_since(&self, time: Option<Time>) -> Vec<Symptom> {
        let unix_us =
            time.map_or(0, |time| self.clock.epoch_unix_us().saturating_add(time.0).saturating_sub(SYMPTOM_DELAY.0));
        self.symptoms.list().iter().filter(|symptom| symptom.end_unix_us() >= unix_us).cloned().collect()
    }

    fn request_round(&mut self) {
        let now = self.clock.now();
        let Some(round) = self.stream.begin_round(now) else { return };
        let frame = Frame::Resync { round };
        for member in self.nodes.values() {
            member.peer.send(&frame);
        }
        self.send_to_host(&frame);
        // If no node responds, a viewer must still be able to start.
        let is_anyone_responsive = match &self.observation {
            Some(observation) => observation.is_anyone_responsive(now),
            None => self.host.is_some() || !self.nodes.is_empty(),
        };
        if !is_anyone_responsive {
            self.merger.push(RELAY, Item::Round(round), now, 0);
        }
    }
}

fn stream_start(cluster: &ClusterInfo) -> StreamStart {
    let ClusterInfo { protocol, name, nodes, voters, clients, .. } = cluster.clone();
    StreamStart { protocol, name, nodes, voters, clients, seed: None, names: Names::default(), slow_disks: Vec::new() }
}
