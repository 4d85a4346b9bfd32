//! Records published by the host.
//!
//! They cover crashes, cut links, client operations and the state of crashed nodes. A record is sent before any frames
//! that it causes. A bounded number of records is buffered while the relay is disconnected.

use quorumscope_core::record::{Body, Endpoint, Record};
use quorumscope_core::types::{NodeId, RecordId};
use quorumscope_core::wire::{Frame, Problem};

use super::{HostLoop, Lifecycle};

impl HostLoop {
    pub(super) fn record_cuts(&mut self) {
        self.send_cuts_to_tabs();
        let cut = self.shown_cuts();
        self.last_cut_record = Some(self.record(None, None, Body::LinksCut { cut: cut.clone() }));
        self.publish();
        self.link.send(&Frame::Links { cut });
    }

    /// Returns the cut links, excluding those of tabs that the live view does not show.
    pub(super) fn shown_cuts(&self) -> Vec<(Endpoint, Endpoint)> {
        let is_shown = |endpoint: &Endpoint| match endpoint {
            Endpoint::Node(node) => self.cluster.nodes.contains(node),
            Endpoint::Client(_) => true,
        };
        self.cut.iter().filter(|(from, to)| is_shown(from) && is_shown(to)).copied().collect()
    }

    /// Records the state that running nodes cannot report: cut links and crashed nodes. Also resynchronizes the tabs.
    pub(super) fn record_state(&mut self) {
        // Setting a cause tells readers that this repeats an earlier change rather than being a new one.
        if self.last_cut_record.is_some() {
            self.record(None, self.last_cut_record, Body::LinksCut { cut: self.shown_cuts() });
        }
        self.resync_tabs();
        for node in self.cluster.nodes.clone() {
            if let Some(Lifecycle::Down) = self.nodes.get(&node).map(|hosted| &hosted.state) {
                self.record_down(node, None);
            }
        }
    }

    /// Records the persistent state of a node that is down.
    pub(super) fn record_down(&mut self, node: NodeId, cause: Option<RecordId>) {
        let Some(state) = self.nodes.get(&node).map(|hosted| hosted.store.state()) else { return };
        self.record(Some(node), cause, Body::NodeState(Box::new(state)));
    }

    pub(super) fn record(&mut self, node: Option<NodeId>, cause: Option<RecordId>, body: Body) -> RecordId {
        self.sequence += 1;
        let id = RecordId { origin: NodeId(0), sequence: self.sequence };
        let mono = self.clock.now().mono;
        self.unpublished.push(Record {
            id,
            cause,
            at: self.clock.global(mono),
            node,
            mono,
            body,
            evaluations: Vec::new(),
        });
        id
    }

    /// Publishes pending records, or buffers them while the relay is disconnected.
    pub(super) fn publish(&mut self) {
        self.link.publish(&mut self.unpublished, self.clock.global(self.clock.now().mono));
    }

    pub(super) fn acknowledge(&mut self, number: u64, problem: Option<Problem>) {
        self.publish();
        self.link.send(&Frame::Done { number, problem });
    }
}
