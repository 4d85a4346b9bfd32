//! A running node and its handle.
//!
//! A node has three tasks: the event loop, the writer and the link. Only the loop uses the executor. Killing a node
//! drops all three, including unfinished writes. Only the store remains. Read `life` next.

use std::time::Duration;

use quorumscope_core::entry::Proposal;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::protocol::OperatorAnswer;
use quorumscope_core::protocols::raft::{AllOn, Config, ConfigError, HardState};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::NodeId;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::JoinHandle;

use crate::clock::Clock;
use crate::executor::{Executor, Report};
use crate::hooks::{Hooks, NoHooks};
use crate::link::{Address, Link};
use crate::propose::{Asker, Placed, ProposeError};
use crate::store::{Store, StoreError};
use crate::writer::{Written, write_batches};

mod life;

use life::EventLoop;

/// Writes that wait for the store; beyond it the loop waits, which a store that works ends.
const WRITE_QUEUE: usize = 1_024;

/// What a node is started with.
#[derive(Clone, Debug)]
pub struct NodeSettings {
    /// Which node.
    pub node: NodeId,
    /// Of which cluster; a store of another one is refused.
    pub cluster: u64,
    /// Settings of the cluster, the same on all nodes. Its voters are those that the store was formatted with; where
    /// they are others, the store's count, and [`Hooks::on_settings_differ`] says so.
    pub config: Config<AllOn>,
    /// Where to meet the others.
    pub relay: Address,
    /// For its own random choices; differs between nodes and between starts.
    pub seed: u64,
    /// Its clocks.
    pub clock: Clock,
}

/// Why a node does not start.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StartError {
    /// The settings make no sense.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The store cannot be read, or is another node's.
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// A running node. Dropping it kills it.
#[derive(Debug)]
pub struct Node {
    control: mpsc::Sender<Control>,
    task: JoinHandle<()>,
}

/// What its owner asks of a node.
#[derive(Debug)]
enum Control {
    SetPaused(bool),
    Timeout,
    Snapshot,
    Transfer(NodeId, oneshot::Sender<Option<OperatorAnswer>>),
    Change(MembershipChange, oneshot::Sender<Option<OperatorAnswer>>),
    Propose(Proposal, Asker),
    Stop,
    Report(oneshot::Sender<Report>),
}

impl Drop for Node {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Node {
    /// Starts a node from its store.
    ///
    /// # Errors
    /// The settings make no sense, or the store cannot be read or is another node's.
    pub fn start(settings: NodeSettings, store: impl Store<HardState>) -> Result<Self, StartError> {
        Self::start_with(settings, store, NoHooks)
    }

    /// Starts a node with hooks.
    ///
    /// # Errors
    /// The settings make no sense, or the store cannot be read or is another node's.
    pub fn start_with(
        settings: NodeSettings,
        mut store: impl Store<HardState>,
        mut hooks: impl Hooks,
    ) -> Result<Self, StartError> {
        settings.config.validate()?;
        let image = store.open()?;
        let NodeSettings { node, cluster, config, relay, seed, clock } = settings;
        image.belongs_to(cluster, node).map_err(StoreError::from)?;
        let mut executor = Executor::start(&config, node, &image, seed, clock);
        if let Some(why) = other_members(&image, &config.voters) {
            executor.tell(&why);
            hooks.on_settings_differ(&why);
        }
        let patience = Duration::from_micros(config.election_timeout.1.0);
        let (control, controls) = mpsc::channel(16);
        let task = tokio::spawn(async move {
            let (writes, queued) = mpsc::channel(WRITE_QUEUE);
            let (report, written) = watch::channel(Written::default());
            // A node makes one snapshot at a time.
            let (made, snapshots) = mpsc::channel(1);
            let life = EventLoop::new(executor, clock, Link::keep(relay, seed), writes, made, hooks, patience);
            tokio::select! {
                () = life.run(controls, written, snapshots) => {}
                () = write_batches(store, queued, report) => {}
            }
        });
        Ok(Self { control, task })
    }

    /// Kills the node: nothing of it runs any more once this returns.
    pub async fn kill(mut self) {
        self.task.abort();
        // Cancelled, which is what was asked for, or over already.
        let _ = (&mut self.task).await;
    }

    /// Ends the node in order: a leader hands its leadership over first, for which it takes no longer than the longest
    /// election timeout, and what was begun to be written is durable once this returns.
    pub async fn stop(mut self) {
        // Over already is what was asked for, as well.
        if self.control.send(Control::Stop).await.is_ok() {
            let _ = (&mut self.task).await;
        }
    }

    /// Proposes a command at this node and waits for its place in the log, and for its result where it is critical.
    /// Clients of the process must have other names than those that come through the relay, and open their sessions
    /// as they do. Dropping the future, or `within`, ends the waiting and not the command.
    ///
    /// # Errors
    /// It was refused, or may still happen: [`ProposeError::is_refusal`] tells the one from the other.
    pub async fn propose(&self, proposal: Proposal, within: Duration) -> Result<Placed, ProposeError> {
        let (ask, answer) = oneshot::channel();
        let asked = async {
            self.control.send(Control::Propose(proposal, ask)).await.map_err(|_| ProposeError::Stopped)?;
            answer.await.map_err(|_| ProposeError::Stopped)?
        };
        tokio::time::timeout(within, asked).await.map_err(|_| ProposeError::TimedOut)?
    }

    /// Whether it runs; it ends by itself only where an invariant or its store broke.
    #[must_use]
    pub fn is_running(&self) -> bool {
        !self.task.is_finished()
    }

    /// Stops it from reacting, or lets it go on. False where it does not run.
    pub async fn set_paused(&self, paused: bool) -> bool {
        self.control.send(Control::SetPaused(paused)).await.is_ok()
    }

    /// Fires its timer now. False where it does not run.
    pub async fn fire_timer(&self) -> bool {
        self.control.send(Control::Timeout).await.is_ok()
    }

    /// Lets it make a snapshot now. False where it does not run.
    pub async fn take_snapshot(&self) -> bool {
        self.control.send(Control::Snapshot).await.is_ok()
    }

    /// Asks it to hand its leadership over: whether it does, or why not. `None` where it does not run.
    pub async fn transfer(&self, to: NodeId) -> Option<OperatorAnswer> {
        let (ask, answer) = oneshot::channel();
        self.control.send(Control::Transfer(to, ask)).await.ok()?;
        answer.await.ok()?
    }

    /// Requests a membership change. Returns its log position or the reason for refusal, or `None` if the node is not
    /// running. The node's records show whether the change commits.
    pub async fn change_members(&self, change: MembershipChange) -> Option<OperatorAnswer> {
        let (ask, answer) = oneshot::channel();
        self.control.send(Control::Change(change, ask)).await.ok()?;
        answer.await.ok()?
    }

    /// What it says of itself; `None` where it does not run.
    pub async fn report(&self) -> Option<Report> {
        let (ask, answer) = oneshot::channel();
        self.control.send(Control::Report(ask)).await.ok()?;
        answer.await.ok()
    }
}

/// What to say where the settings name other voters than those that the store was made with.
fn other_members(image: &DiskImage<HardState>, named: &[NodeId]) -> Option<String> {
    let first = image.first_members().filter(|first| first.voters != named)?;
    let list = |nodes: &[NodeId]| nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    Some(format!(
        "the settings name the voters {}, and the store was made with {}: the store counts; to change members, ask the \
         leader",
        list(named),
        list(&first.voters)
    ))
}

#[cfg(test)]
#[path = "node_tests.rs"]
mod tests;
