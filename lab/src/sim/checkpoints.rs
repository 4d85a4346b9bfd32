//! Executes a Byzantine replica's requests to take a checkpoint and to stage a stable one.

use std::sync::Arc;

use quorumscope_core::protocol::Input;
use quorumscope_core::types::{LogIndex, RecordId};

use super::execute::SNAPSHOT_TIME;
use super::protocol::SimProtocol;
use super::queue::Event;
use super::world::{World, number};

impl<P: SimProtocol> World<P> {
    /// Starts a checkpoint of the current state. A machine without a tree is serialized like a snapshot.
    pub(super) fn begin_checkpoint(&mut self, index: usize, first: RecordId) {
        let tree = self.nodes.get_mut(index).and_then(|node| Arc::make_mut(&mut node.machine).checkpoint());
        self.begin_snapshot(index, first, tree);
    }

    /// Starts to prepare the file of the snapshot at `through`.
    pub(super) fn begin_staging(&mut self, index: usize, first: RecordId, through: LogIndex) {
        let Some(node) = self.nodes.get_mut(index) else { return };
        node.staging = Some((through, first));
        let event = Event::SnapshotStaged { node: number(index), incarnation: node.incarnation };
        self.queue.push(self.now + SNAPSHOT_TIME, event);
    }

    /// Reports the staged snapshot to the protocol. A simulated disk always has space.
    pub(super) fn on_snapshot_staged(&mut self, index: usize) {
        if let Some((through, cause)) = self.nodes.get_mut(index).and_then(|node| node.staging.take()) {
            self.step_node(index, cause, Input::Staged { index: through, fits: true });
        }
    }
}
