//! The interface through which a server connects a replica to browser tabs.

use std::any::Any;

use bytes::Bytes;
use quorumscope_core::driver::Driver;
use quorumscope_core::executor::RecordingExecutor;
use quorumscope_core::protocols::pbft::Pbft;
use quorumscope_core::protocols::raft::Raft;
use quorumscope_core::record::Record;
use quorumscope_core::replica::epoch::Epochs;
use quorumscope_core::types::MonoTime;
use tokio::sync::mpsc;

use super::protocols::NativeProtocol;
use super::{Machine, Replica};
use crate::os::clock::Clock;

/// The executor of a replica whose protocol tabs can run.
pub enum TabPeer<'a> {
    Raft(&'a mut RecordingExecutor<Raft, Clock, Machine>),
    Pbft(&'a mut RecordingExecutor<Epochs<Pbft>, Clock, Machine>),
}

/// A connection to a room of browser tabs that are peers of this replica.
pub trait TabRoom: Send {
    /// The frames from the room. `None` signals a disconnect.
    fn frames(&mut self) -> &mut mpsc::Receiver<Option<Bytes>>;

    /// Validates a frame and passes its message to the executor.
    fn on_frame(&mut self, now: MonoTime, frame: Option<&[u8]>, executor: TabPeer<'_>);

    /// Takes the messages and responses for tabs from the executor's outbox, and sends them.
    fn flush(&mut self, now: MonoTime, executor: TabPeer<'_>);

    /// Removes the records that the live view does not show.
    /// Returns whether the filter has changed, so that observers need the complete status again.
    fn filter(&mut self, records: &mut Vec<Record>) -> bool;
}

impl<P: NativeProtocol> Replica<P> {
    /// Drops the frame if the node is not processing packets from its peers either.
    pub(super) fn on_tab_frame(&mut self, frame: Option<Bytes>) {
        let accepts_input = !self.state.is_paused && self.query_driver(Driver::accepts_input);
        let is_disconnect = frame.is_none();
        if !accepts_input && !is_disconnect {
            return;
        }
        let now = self.clock.now().mono;
        if let Some((tabs, executor)) = self.tabs_and_executor() {
            tabs.on_frame(now, frame.as_deref(), executor);
        }
    }

    pub(super) fn send_to_tabs(&mut self, now: MonoTime) {
        if let Some((tabs, executor)) = self.tabs_and_executor() {
            tabs.flush(now, executor);
        }
    }

    /// Returns `None` for protocols other than Raft and PBFT, whose configuration does not allow tabs.
    fn tabs_and_executor(&mut self) -> Option<(&mut Box<dyn TabRoom>, TabPeer<'_>)> {
        let tabs = self.tabs.as_mut()?;
        let executor: &mut dyn Any = &mut self.executor;
        let peer = if P::FAMILY.is_byzantine() {
            TabPeer::Pbft(executor.downcast_mut()?)
        } else {
            TabPeer::Raft(executor.downcast_mut()?)
        };
        Some((tabs, peer))
    }
}
