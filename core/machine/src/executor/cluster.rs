//! An in-memory cluster that runs on a single thread.

use std::collections::VecDeque;

use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{Input, Protocol};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{NodeId, Now};

use super::{Executor, LogApplier, Output, StopReason};

/// The cluster ID in the stores. Its value is arbitrary, because these nodes never meet another cluster.
const CLUSTER_ID: u64 = 1;

/// Nodes on a perfect network, in virtual time.
///
/// Messages arrive instantly and in order. All nodes are honest, so signatures are not verified. Use the laboratory to
/// simulate faults.
#[derive(Clone)]
pub struct MemoryCluster<P: Protocol, M> {
    ids: Vec<NodeId>,
    nodes: Vec<Executor<P, M>>,
    /// Messages in flight, oldest first.
    network: VecDeque<InFlight<P::Message>>,
    now: Now,
}

#[derive(Clone)]
struct InFlight<Message> {
    from: NodeId,
    to: NodeId,
    message: Message,
}

impl<P: Protocol, M: LogApplier + Clone> MemoryCluster<P, M> {
    /// Starts the `voters` of a validated configuration, each with a new store and a copy of `machine`.
    pub fn new(config: &P::Config, voters: &[NodeId], machine: &M) -> Self {
        let now = Now::default();
        let start_node = |id: &NodeId| {
            let mut image = DiskImage::formatted(CLUSTER_ID, *id, Membership::from_voters(voters.to_vec()));
            image.incarnation.0 += 1;
            let seed = u64::from(id.0);
            Executor::recover(config, *id, image, machine.clone(), seed, now)
        };
        Self { ids: voters.to_vec(), nodes: voters.iter().map(start_node).collect(), network: VecDeque::new(), now }
    }

    /// The nodes, in the order of the voters.
    pub fn nodes(&self) -> &[Executor<P, M>] {
        &self.nodes
    }

    /// Passes an input to a node and delivers messages until none is left. Returns all outputs other than messages. An
    /// input for an unknown node is dropped.
    ///
    /// # Errors
    /// Fails if a node has stopped.
    pub fn step(&mut self, mut id: NodeId, mut input: Input<P::Message>) -> Result<Vec<Output<P>>, StopReason> {
        let mut outputs = Vec::new();
        loop {
            if let Some(index) = self.ids.iter().position(|node_id| *node_id == id) {
                self.nodes[index].step(self.now, input, |output| match output {
                    Output::Send(to, message) => self.network.push_back(InFlight { from: id, to, message }),
                    Output::Response(..) | Output::Operator(_) => outputs.push(output),
                })?;
            }

            let Some(InFlight { from, to, message }) = self.network.pop_front() else { return Ok(outputs) };
            id = to;
            input = Input::Receive { from, message };
        }
    }

    /// Advances the clock to the earliest deadline and fires it with [`Self::step`].
    ///
    /// # Errors
    /// Fails if a node has stopped.
    pub fn tick(&mut self) -> Result<Vec<Output<P>>, StopReason> {
        let deadlines = self.nodes.iter().zip(&self.ids).filter_map(|(node, id)| Some((node.next_deadline()?, *id)));
        let Some((deadline, id)) = deadlines.min() else { return Ok(Vec::new()) };

        let elapsed = deadline.max(self.now.mono) - self.now.mono;
        self.now = Now { mono: self.now.mono + elapsed, wall: self.now.wall + elapsed };
        self.step(id, Input::DeadlineReached)
    }
}
