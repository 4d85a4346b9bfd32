//! The connection between the world and the nodes' drivers, which `driver` simulates.
//!
//! The world reaches that code only through [`DriverLayer`], so a WebAssembly module that never creates one omits it.

use std::collections::VecDeque;

use dyn_clone::DynClone;
use quorumscope_core::driver::RequestName;
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{NodeId, RecordId, WallTime};

use super::client::SimOperation;
use super::protocol::SimProtocol;
use super::world::World;

/// An occurrence that concerns a driver. Nodes and clients are identified by their index in `World`.
#[derive(Clone)]
pub(crate) enum DriverInput {
    /// A client has an operation.
    Operation { client: usize, operation: SimOperation, cause: Option<RecordId> },
    /// A node has started or taken a step.
    Stepped { node: usize, cause: RecordId },
    /// A replica has responded to a gateway's request.
    Response { node: usize, name: RequestName, outcome: Outcome },
    /// The first node has applied a command.
    Executed { name: RequestName, log_time: WallTime },
    /// One of the layer's own events is due.
    Timer,
}

/// The drivers of all nodes.
pub(crate) trait DriverLayer<P: SimProtocol>: DynClone + Send + Sync {
    /// Handles all queued inputs, and those that result from them.
    fn run(&mut self, world: &mut World<P>);

    /// Inspects a peer's message to node `index`. Returns whether the replica receives it.
    fn on_message(&mut self, world: &World<P>, index: usize, from: NodeId, message: &P::Message) -> bool;

    /// Whether node `index` was ready at its last sweep.
    fn is_ready(&self, index: usize) -> bool;

    /// The client's operation that a gateway has proposed under `name`.
    fn client_request_of(&self, name: RequestName) -> Option<RequestName>;
}

dyn_clone::clone_trait_object!(<P> DriverLayer<P> where P: SimProtocol);

/// The world's side of the connection.
#[derive(Clone)]
pub(crate) struct DriverPort<P: SimProtocol> {
    /// Inputs wait until the current event has been handled, because a driver steps its node in turn.
    pub(super) inputs: VecDeque<DriverInput>,
    /// `None` while the layer is running.
    pub(super) layer: Option<Box<dyn DriverLayer<P>>>,
}

impl<P: SimProtocol> World<P> {
    /// Queues an input, if the run has drivers.
    #[inline]
    pub(super) fn notify_drivers(&mut self, input: DriverInput) {
        if let Some(port) = &mut self.drivers {
            port.inputs.push_back(input);
        }
    }

    /// Calls the layer. Returns `None` if the run has no drivers, or if the layer itself is the caller.
    #[inline]
    pub(super) fn with_drivers<T>(&mut self, call: impl FnOnce(&mut dyn DriverLayer<P>, &mut Self) -> T) -> Option<T> {
        let mut layer = self.drivers.as_mut()?.layer.take()?;
        let result = call(layer.as_mut(), self);
        self.drivers.as_mut()?.layer = Some(layer);
        Some(result)
    }

    pub(super) fn driver_layer(&self) -> Option<&dyn DriverLayer<P>> {
        self.drivers.as_ref()?.layer.as_deref()
    }
}
