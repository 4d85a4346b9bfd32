//! Appends records to a room's stream.
//!
//! Members publish their own records, and the host also publishes those of tabs. The relay adds `Began` and `Gap`
//! records and reports lost messages.

use std::collections::BTreeSet;
use std::time::Instant;

use bytes::Bytes;
use quorumscope_core::record::{Body, ConditionKind, DropReason, Names, Record, StreamStart};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, Time};
use quorumscope_core::wire::{ClusterInfo, ErrorCode, Frame, Problem, RELAY, RecordBatch, Records, Role};

use super::RoomState;
use crate::clock::record_time;
use crate::reorder::Item;

/// The origin of the host's own records.
const HOST_ORIGIN: NodeId = NodeId(0);

impl RoomState {
    /// Validates a member's records and appends them to the stream.
    pub(super) fn publish(&mut self, role: Role, records: Records) -> Result<(), Problem> {
        if !records.records.iter().all(|record| self.may_publish(role, record)) {
            return Err(ErrorCode::NotAllowed.with_message("a connection may only publish its own records"));
        }

        let items = records.records.into_iter().map(|record| Item::Record(Box::new(record)));
        let items = items.chain(records.round.map(Item::Round));
        if let Some(reorder) = &mut self.reorder {
            let publisher = if let Role::Node(node) = role { node } else { HOST_ORIGIN };
            for (origin, item) in reorder.push(publisher, items, Instant::now()) {
                let origin_role = if origin == HOST_ORIGIN { Role::Host } else { Role::Node(origin) };
                self.append_item(origin_role, item);
            }
        } else {
            for item in items {
                self.append_item(role, item);
            }
        }

        if self.stream.is_round_due() {
            self.begin_round();
        }
        Ok(())
    }

    fn may_publish(&self, role: Role, record: &Record) -> bool {
        match role {
            Role::Node(node) => record.id.origin == node && record.node == Some(node),
            // The host also publishes the records of tabs, which are not in the room.
            Role::Host => !self.nodes.contains_key(&record.id.origin) && record.id.origin != RELAY,
            Role::Observer | Role::Controller => false,
        }
    }

    fn append_item(&mut self, role: Role, item: Item) {
        match item {
            Item::Record(mut record) => {
                let previous_time = self.stream.last_time();
                record.at = match self.cluster {
                    Some(_) => record_time(record.at, previous_time, self.clock.now()),
                    // A node may publish before the host has named the cluster, and with it the epoch.
                    None => record.at.max(previous_time),
                };
                self.untrack_message(&record);
                self.stream.push(&record);
            }
            Item::Round(round) => self.stream.on_response(role, round, Instant::now()),
            Item::Lost(message) => self.append_relay_record(None, Body::Dropped { message, reason: DropReason::Loss }),
        }
    }

    /// Handles a node's disconnect. An observed node is shown as crashed, because the relay cannot distinguish a crash
    /// from a lost connection.
    pub(super) fn on_node_left(&mut self, node: NodeId) {
        let Some(reorder) = &mut self.reorder else { return };
        for (_, item) in reorder.release(node, Instant::now()) {
            self.append_item(Role::Node(node), item);
        }
        if !self.is_observe_only {
            return;
        }
        let text = format!("{node} left the relay, and is shown as crashed until it returns");
        self.append_relay_record(Some(node), Body::ConditionChanged { kind: ConditionKind::Notice, text });
        self.append_relay_record(Some(node), Body::Crashed { survived: None });
    }

    fn append_relay_record(&mut self, node: Option<NodeId>, body: Body) {
        let record = self.new_relay_record(self.clock.now(), node, body);
        self.stream.push(&record);
    }

    /// Records the links that the relay has told the nodes to cut. A `cause` marks the record as a repetition.
    pub(super) fn record_cuts(&mut self, cause: Option<RecordId>) -> RecordId {
        let body = Body::LinksCut { cut: self.cut_links.iter().copied().collect() };
        let record = Record { cause, ..self.new_relay_record(self.clock.now(), None, body) };
        self.stream.push(&record);
        record.id
    }

    /// Stops tracking a message as in flight once it is delivered or dropped.
    fn untrack_message(&mut self, record: &Record) {
        if let Body::Delivered { message } | Body::Dropped { message, .. } = &record.body
            && let Some(member) = record.node.and_then(|node| self.nodes.get_mut(&node))
        {
            member.in_flight.remove(message);
        }
    }

    /// Starts a resync round, which requests the current state from all nodes and the host.
    pub(super) fn begin_round(&mut self) {
        let mut members: BTreeSet<Role> = self.nodes.keys().map(|node| Role::Node(*node)).collect();
        if self.host.is_some() {
            members.insert(Role::Host);
        }
        let Some(round) = self.stream.begin_round(members, Instant::now()) else { return };

        self.record_node_list();
        if self.last_cut_record.is_some() {
            self.record_cuts(self.last_cut_record);
        }
        let frame = Frame::Resync { round };
        for member in self.nodes.values() {
            member.peer.send(&frame);
        }
        self.send_to_host(&frame);
    }

    /// Records the node list if it has changed, so that an observer starting here knows which tabs exist.
    pub(super) fn record_node_list(&mut self) {
        if self.has_node_list_changed
            && let Some(cluster) = &self.cluster
        {
            let body = Body::Began(stream_start(cluster));
            self.append_relay_record(None, body);
        }
    }

    /// Returns the marker records that precede a run of records: `Began` for a new observer, and `Gap` if records
    /// were skipped.
    pub(super) fn start_markers(&mut self, at: Time, is_new_observer: bool, missing: u64) -> Option<Bytes> {
        let mut markers = RecordBatch::default();
        if is_new_observer && let Some(cluster) = &self.cluster {
            let body = Body::Began(stream_start(cluster));
            let record = self.new_relay_record(at, None, body);
            markers.push(&RecordBatch::encode(&record));
        }
        if missing > 0 {
            let record = self.new_relay_record(at, None, Body::Gap { missing: Some(missing) });
            markers.push(&RecordBatch::encode(&record));
        }
        if markers.is_empty() { None } else { Some(markers.finish(at)) }
    }

    fn new_relay_record(&mut self, at: Time, node: Option<NodeId>, body: Body) -> Record {
        self.relay_record_count += 1;
        let id = RecordId { origin: RELAY, sequence: self.relay_record_count };
        Record { id, cause: None, at, node, mono: MonoTime(0), body, evaluations: Vec::new() }
    }
}

fn stream_start(cluster: &ClusterInfo) -> StreamStart {
    let ClusterInfo { protocol, name, nodes, voters, clients, .. } = cluster.clone();
    StreamStart { protocol, name, nodes, voters, clients, seed: None, names: Names::default(), slow_disks: Vec::new() }
}
