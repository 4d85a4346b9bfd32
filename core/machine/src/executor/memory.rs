//! A node whose store is in memory.

use std::ops::Deref;

use quorumscope_base::protocol::{Input, OperatorResponse, Outcome, Protocol};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{ClientId, NodeId, Now, RequestNumber};

use super::{DurableExecutor, LogApplier, StopReason};

/// An output of a node for the program that runs it.
#[derive(Clone, Debug)]
pub enum Output<P: Protocol> {
    /// A message for this peer. The state that it depends on is already stored.
    Send(NodeId, P::Message),
    /// The response to a client's request.
    Response(ClientId, RequestNumber, Outcome),
    /// The response to a membership change or a leadership transfer.
    Operator(OperatorResponse),
}

/// A [`DurableExecutor`] whose writes and snapshots complete within each step. It dereferences to that executor.
///
/// The caller is responsible for items 7, 10 and 11 of the contract on [`Protocol`]: it fires deadlines, tags proposals
/// for edges, and verifies signatures. To restart the node, increment the incarnation of its
/// [image](DurableExecutor::image) and pass that to [`Self::recover`].
#[derive(Clone, Debug)]
pub struct Executor<P: Protocol, M>(DurableExecutor<P, M>);

impl<P: Protocol, M> Deref for Executor<P, M> {
    type Target = DurableExecutor<P, M>;

    fn deref(&self) -> &Self::Target {
        &self.0
    }
}

impl<P: Protocol, M: LogApplier> Executor<P, M> {
    /// Starts a node as [`Protocol::recover`] does, and restores `machine` from the store's snapshot. If the machine
    /// rejects that snapshot, every step fails.
    pub fn recover(config: &P::Config, id: NodeId, image: DiskImage<P::Hard>, machine: M, seed: u64, now: Now) -> Self {
        let mut node = DurableExecutor::recover(config, id, &image, machine, (), seed, now);
        node.forbid_replay();
        Self(node)
    }

    /// Passes one input to the node and completes all resulting work. `emit` receives the messages in order, and then
    /// the responses in order.
    ///
    /// # Errors
    /// Fails if the node has stopped, in this step or an earlier one.
    #[inline]
    pub fn step(
        &mut self,
        now: Now,
        input: Input<P::Message>,
        mut emit: impl FnMut(Output<P>),
    ) -> Result<(), StopReason> {
        self.0.step(now, input);
        while let Some(report) = self.complete_next_work() {
            self.0.step(now, report);
        }

        let outbox = &mut self.0.outbox;
        for outgoing in outbox.messages.drain(..) {
            emit(Output::Send(outgoing.to, outgoing.message));
        }
        for response in outbox.responses.drain(..) {
            emit(Output::Response(response.client, response.number, response.outcome));
        }
        for response in outbox.operator.drain(..) {
            emit(Output::Operator(response));
        }

        match self.0.stop_reason() {
            Some(reason) => Err(reason.clone()),
            None => Ok(()),
        }
    }

    /// Completes some of the work in the outbox and returns its report, or `None` if no work is left.
    #[inline]
    fn complete_next_work(&mut self) -> Option<Input<P::Message>> {
        let outbox = &mut self.0.outbox;
        if let Some(last_write) = outbox.writes.last() {
            let report = Input::Written(last_write.write_id);
            outbox.writes.clear();
            return Some(report);
        }
        if let Some(snapshot) = outbox.staging.pop() {
            return Some(Input::Staged { index: snapshot.meta.index, fits: true });
        }

        let state = match outbox.checkpoints.pop() {
            Some((state, _is_final)) => state,
            None => outbox.snapshots.pop()?,
        };
        match state.try_into_snapshot(None) {
            Ok(snapshot) => Some(Input::SnapshotTaken(Box::new(snapshot))),
            Err(reason) => {
                self.0.halt(reason);
                None
            }
        }
    }
}
