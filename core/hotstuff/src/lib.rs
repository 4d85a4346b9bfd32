//! HotStuff: Byzantine fault-tolerant consensus with linear message complexity.
//!
//! Chained HotStuff (Yin, Malkhi, Reiter, Golan Gueta and Abraham, "HotStuff: BFT
//! Consensus with Linearity and Responsiveness", PODC '19, §4–§6), with the
//! timeout certificates of DiemBFT v4 as its pacemaker.
//!
//! Time is divided into *views*, and the *leader* rotates with each view. The leader proposes a *block* that extends
//! the highest certified block. Replicas send their votes to the leader. A quorum of votes forms a *quorum certificate*
//! (QC), which the next leader includes in its own block. The QC for a block thus also completes the second phase of
//! its parent and the third phase of its grandparent. A block is *committed* once it, its child and its grandchild are
//! certified in three consecutive views. If a view makes no progress, *timeouts* from a quorum form a *timeout
//! certificate* (TC), which ends the view.
//!
//! Without faults, a decision takes 2(n−1)+1 messages: the proposal, the votes to the leader of the same view, and the
//! QC to the next leader. A timeout carries its sender's highest QC and last vote, so that the next live leader can
//! rebuild a QC that a failed leader did not forward.
//!
//! Choices that the papers leave open:
//! * A block's QC defines its parent. There are no dummy blocks, and *consecutive* refers to views.
//! * Every message that refers to a later view carries a QC or TC that proves the view. An unproven view number never
//!   advances a replica, and one message is enough to catch up.
//! * Empty blocks produce no log entry. Leaders propose them only while a block with requests is not known to be
//!   committed, so an idle cluster sends no messages.
//! * A replica persists its voting state (`VotingState`) before it sends a vote, proposal or timeout.
//!
//! Two rules extend the papers: a replica keeps a timeout that worked (`pacemaker`), and does not wait for a leader
//! that is silent or slow (`leaders`).
//!
//! The voter set changes only between instances ([`epoch`](quorumscope_bft::epoch)). Read `message` and `block` next,
//! then `safety`, `proposals`, `votes`, `pacemaker` and `commit`; then `sync`, `instance` and `accuse`.

#![warn(clippy::unwrap_used)]

mod accuse;
mod block;
mod block_tree;
mod buffers;
mod checkpoints;
mod commit;
mod config;
mod epochs;
mod event;
mod hard;
mod install;
mod instance;
mod leaders;
mod message;
mod pacemaker;
mod persist;
mod proposals;
mod safety;
mod status;
mod sync;
#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
mod verify;
mod votes;

use std::collections::VecDeque;
use std::sync::Arc;

pub use block::Block;
use block_tree::{BlockTree, Root};
pub use config::{Config, ConfigError, Settings};
pub use event::{Event, IgnoreReason, ViewReason, VoteRejection};
pub use hard::{CommitPoint, HardState};
use instance::InstanceEnd;
use litemap::LiteMap;
pub use message::{
    Fetch, Message, Proposal, QuorumCertificate, SignedCheckpoint, Timeout, TimeoutCertificate, Vote,
    proposal_statement, timeout_statement, vote_statement,
};
use pacemaker::Pacemaker;
use quorumscope_base::crypto::{Hash256, SignatureCheck};
use quorumscope_base::internal::require;
use quorumscope_base::log::Log;
use quorumscope_base::membership::Membership;
use quorumscope_base::protocol::{self, Input, Outcome, Priority, Protocol, ReadConsistency};
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{AllOn, Rule, Rules};
use quorumscope_base::small_sort;
use quorumscope_base::snapshot::LogBase;
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, MonoTime, NodeId, Now, Term, WriteId};
use quorumscope_base::usage::BufferUsage;
use quorumscope_bft::internal::{Accuser, Execution, Kernel, Snapshots, reject_unsigned};
pub use quorumscope_bft::signed::hotstuff::{BlockId, Header};
use quorumscope_bft::{Bundle, ReplicaEvent, StableCheckpoint, bundle_claims};
pub use safety::VotingState;
pub use status::{BlockStatus, ReplicaStatus};
use sync::SyncState;

type Effects = protocol::Effects<Message, HardState, ReplicaEvent<Event>>;

/// One HotStuff replica.
#[derive(Clone, Debug)]
pub struct HotStuff<R: Rules = AllOn> {
    kernel: Kernel<HardState>,
    config: Arc<Config<R>>,
    quorum: ByzantineQuorum,
    /// The hash of the genesis block.
    genesis_hash: Hash256,
    /// The current view: one above the view of the highest known QC or TC.
    view: Term,
    voting: VotingState,
    committed: CommitPoint,
    /// The committed block at the root of the block tree.
    root: CommitPoint,
    /// The highest QC whose block is in the tree.
    high_qc: Arc<QuorumCertificate>,
    /// The highest known QC, even if its block is missing.
    newest_qc: Arc<QuorumCertificate>,
    /// The TC that ended the latest failed view.
    last_tc: Option<Arc<TimeoutCertificate>>,
    tree: BlockTree,
    /// The latest vote from each voter.
    votes: LiteMap<NodeId, Vote>,
    pacemaker: Pacemaker,
    leader_health: leaders::LeaderHealth,
    sync: SyncState,
    /// Whether the instance's initial state is still missing. Execution is suspended until the state has been fetched.
    awaits_initial_state: bool,
    /// Set once the instance's final block is committed.
    instance_end: Option<InstanceEnd>,
    snapshots: Snapshots,
    /// Committed blocks that need a snapshot once they are applied.
    due_checkpoints: VecDeque<Execution>,
    /// The certificate of the latest stable checkpoint whose state this replica has.
    stable_proof: Option<Arc<StableCheckpoint>>,
    /// The latest known checkpoint certificate.
    newest_stable_proof: Option<Arc<StableCheckpoint>>,
    /// The view of the QC that was last written to storage.
    written_qc_view: Term,
    /// The view of the TC that was last written to storage.
    written_tc_view: Term,
    /// This replica's own votes and timeouts. Each is counted once its write is durable.
    own_messages: VecDeque<(WriteId, OwnMessage)>,
    /// Whether the stored state is missing or incomplete. Such a replica ignores all input.
    is_store_lost: bool,
    started_at: MonoTime,
    /// When this replica last broadcast a checkpoint vote.
    checkpoint_sent_at: MonoTime,
    accuser: Accuser,
}

/// An outgoing vote or timeout that the sender also counts towards its own quorum.
#[derive(Clone, Debug)]
enum OwnMessage {
    Vote(Vote),
    Timeout(Box<Timeout>),
}

impl<R: Rules> Protocol for HotStuff<R> {
    type Message = Message;
    type Hard = HardState;
    type Event = ReplicaEvent<Event>;
    type Detail = ReplicaStatus;
    type Config = Config<R>;

    fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, _seed: u64, now: Now) -> Self {
        let HardState { promises: mut voting, mut committed, mut root, high, entered_by: last_tc, .. } =
            image.hard.clone();
        let snapshot_meta = image.snapshot.as_ref().map(|snapshot| &snapshot.meta);
        let snapshot_base = snapshot_meta.map_or(LogBase::NONE, |meta| meta.base());
        let members = match (&config.root, snapshot_meta, image.initial_members()) {
            (Some(_), ..) | (None, None, None) => Membership::from_voters(config.voters.clone()),
            (None, Some(meta), _) => meta.membership.clone(),
            (None, None, Some(members)) => members.clone(),
        };
        let is_quorum_weakened = !config.rules.on(Rule::HotStuffQuorum);
        let quorum = ByzantineQuorum::new(&members.voters, is_quorum_weakened);
        let signer = if quorum.is_voter(node) { config.signers.signer(node) } else { None };

        // On the first start, the genesis block is both committed and locked.
        let genesis = config.genesis_point();
        let genesis_hash = genesis.block.unwrap_or_default();
        if committed == CommitPoint::default() {
            committed = genesis;
            root = genesis;
        }
        if voting.lock == BlockId::default() {
            voting.lock.block = genesis_hash;
        }

        // Rebuild the block tree, parents first.
        let mut tree = BlockTree::new(Root { view: root.view, block: root.block });
        let mut blocks: Vec<_> = image.hard.blocks.iter().collect();
        small_sort::sort(&mut blocks, |a, b| a.view() < b.view());
        for block in blocks {
            tree.insert(block);
        }

        let high_qc = high.unwrap_or_else(|| Arc::new(QuorumCertificate::for_genesis(genesis_hash)));
        let tc_view = last_tc.as_ref().map_or(Term(0), |tc| tc.view);
        let view = high_qc.view.max(tc_view).next();

        let initial_checkpoint = config.root.as_ref().map(|root| &root.stable);
        let stable = image.hard.stable.as_ref().or(initial_checkpoint).cloned();
        let awaits_initial_state = config.root.is_some() && snapshot_base.index < genesis.index;
        let is_snapshot_missing = image.base.index > snapshot_base.index && !awaits_initial_state;

        let mut replica = Self {
            kernel: Kernel::recover(node, config.domain(), members, signer, config.settings.pool, image),
            quorum,
            genesis_hash,
            view,
            voting,
            committed,
            root,
            newest_qc: Arc::clone(&high_qc),
            high_qc,
            last_tc,
            tree,
            votes: LiteMap::new(),
            pacemaker: Pacemaker::new(&config.settings),
            leader_health: leaders::LeaderHealth::default(),
            sync: SyncState::default(),
            awaits_initial_state,
            instance_end: None,
            snapshots: Snapshots::new(config.settings.checkpoint_settings(), image.snapshot.as_deref()),
            due_checkpoints: VecDeque::new(),
            stable_proof: if awaits_initial_state { None } else { stable.clone() },
            newest_stable_proof: stable,
            written_qc_view: Term(0),
            written_tc_view: Term(0),
            own_messages: VecDeque::new(),
            is_store_lost: image.format.is_none() || is_snapshot_missing,
            started_at: now.mono,
            checkpoint_sent_at: now.mono,
            accuser: accuse::new_accuser(config, node),
            config: Arc::new(config.clone()),
        };
        // A snapshot does not include the root block's hash, but a stored child block may supply it.
        replica.copy_root_hash_from_tree();
        replica.recover_stable_checkpoint(image.snapshot.as_ref());
        replica.recover_pending_executions();
        replica.recover_announced_commits();
        replica
    }

    fn step(&mut self, now: Now, input: Input<Message>, out: &mut Effects) {
        if self.is_store_lost {
            return;
        }
        match input {
            Input::Receive { from, message } => self.receive(now, from, message, out),
            Input::DeadlineReached => self.on_deadline(now, out),
            // Non-voters do not order requests.
            Input::Requests(_) if !self.quorum.is_voter(self.kernel.id) => {}
            Input::Requests(bundles) => self.kernel.pool.admit_requests(now.mono, bundles, out),
            Input::Written(write_id) => self.kernel.persist.mark_durable(write_id),
            Input::Applied { through, results } => self.kernel.on_applied(self.view, through, results, out),
            Input::SnapshotTaken(taken) => self.on_snapshot_taken(now, *taken, out),
            Input::TakeSnapshot => self.snapshots.request_store(),
            Input::Staged { index, fits } => self.snapshots.on_staged(&mut self.kernel, index, fits),
            // Only a leader with edge nodes requests projections, and HotStuff supports no edge nodes.
            Input::Projected { .. } => {}
            Input::ExpiryAt(expiry) => self.kernel.expiry = expiry,
            Input::Convicted(convictions) => drop(self.accuser.on_convicted(&convictions, out)),
            Input::Forged { from } => out.note(|| Event::Forged { from }.into()),
            // Only signed requests are ordered.
            Input::Propose(_) => reject_unsigned(&input, out),
            // A single replica cannot prove that its state is current, so linearizable reads go through the log.
            Input::Read(requests) => {
                for request in requests {
                    if request.consistency == ReadConsistency::Stale {
                        out.read(request, self.kernel.applied, ReadConsistency::Stale);
                    } else {
                        out.respond(request.client, request.number, Outcome::NotLeader { leader: None });
                    }
                }
            }
            // Neither applies: leaders rotate, and membership is fixed within an instance.
            Input::TransferLeadership { .. } | Input::Reconfigure(_) => {}
        }
        self.finish_step(now, out);
    }

    fn priority(message: &Message) -> Priority<Message> {
        Priority::urgent_if(message.is_urgent())
    }

    fn payload_bytes(message: &Message) -> u64 {
        match message {
            Message::Proposal(proposal) => proposal.block.batch().bytes(),
            Message::Blocks(blocks) => blocks.iter().map(|block| block.batch().bytes()).sum(),
            Message::Chunk(chunk) => chunk.data.len() as u64,
            Message::Probe(probe) => probe.padding_bytes(),
            Message::Later { message, .. } => Self::payload_bytes(message),
            Message::Vote(_)
            | Message::Certificate(_)
            | Message::Timeout(_)
            | Message::TimeoutCertificate(_)
            | Message::Fetch(_)
            | Message::Checkpoint(_)
            | Message::Stable(_)
            | Message::FetchChunk(_)
            | Message::Evidence(_)
            | Message::Epoch(_) => 0,
        }
    }

    fn next_deadline(&self) -> Option<MonoTime> {
        if self.is_store_lost {
            return None;
        }
        let last_durable = self.kernel.persist.durable().min(self.kernel.log.last_index());
        let can_apply = self.snapshots.is_idle() && self.sync.pending_install.is_none() && !self.awaits_initial_state;
        let must_apply = self.kernel.apply_requested < last_durable && can_apply;

        // A deadline in the past makes the executor step the replica at once.
        let immediate = if must_apply || self.needs_initial_state() { Some(self.started_at) } else { None };
        let deadlines = [
            immediate,
            self.pacemaker.deadline(),
            self.sync.deadline(),
            self.final_qc_deadline(),
            self.checkpoint_deadline(),
            self.accuser.deadline(),
            self.snapshots.deadline(),
        ];
        deadlines.into_iter().flatten().min()
    }

    fn status(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(ReplicaStatus { blocks: self.block_statuses(), ..self.summary() })
    }

    fn status_summary(&self) -> protocol::Status<ReplicaStatus> {
        self.node_status(self.summary())
    }

    fn disputed_checkpoint(&self) -> Option<LogIndex> {
        self.snapshots.disputed_index(&self.quorum, self.awaits_checkpoint())
    }

    fn check_invariants(&self) -> Result<(), &'static str> {
        if !self.config.rules.all_on() {
            return Ok(());
        }
        self.kernel.check_invariants()?;
        require(self.root.view <= self.committed.view, "the root of the block tree is committed")?;
        require(self.root.index <= self.committed.index, "the root's entries are committed")?;
        require(self.high_qc.view <= self.newest_qc.view, "no QC is above the newest one")?;
        require(self.high_qc.view < self.view, "the view is above the highest QC")?;
        require(self.voting.lock.view < self.view, "the locked block is from an earlier view")?;
        let last_vote = self.voting.vote.unwrap_or_default();
        require(last_vote.view <= self.voting.voted, "a vote closes its view to further votes")
    }

    fn buffers(&self, usage: &mut Vec<BufferUsage>) {
        self.kernel.pool.buffers(usage);
        usage.push(BufferUsage {
            name: "blocks kept for catch-up",
            bytes: self.sync.kept_bytes(),
            limit_bytes: self.catch_up_limits().bytes,
        });
        usage.push(self.accuser.usage());
    }

    fn claims(&self, from: NodeId, message: &Message, claims: &mut Vec<SignatureCheck>) {
        self.list_claims(from, message, claims);
    }

    fn request_claims(&self, bundle: &Bundle, claims: &mut Vec<SignatureCheck>) {
        bundle_claims(bundle, self.config.cluster, claims);
    }
}

impl<R: Rules> HotStuff<R> {
    /// Returns this replica's node ID.
    #[must_use]
    pub fn id(&self) -> NodeId {
        self.kernel.id
    }

    /// Returns the current view.
    #[must_use]
    pub fn view(&self) -> Term {
        self.view
    }

    /// Returns the latest block that this replica knows to be committed.
    #[must_use]
    pub fn committed(&self) -> &CommitPoint {
        &self.committed
    }

    /// Returns the log, which contains only committed entries.
    #[must_use]
    pub fn log(&self) -> &Log {
        &self.kernel.log
    }

    /// Returns the number of requests in the pool.
    #[must_use]
    pub fn pending_requests(&self) -> u64 {
        self.kernel.pool.requests()
    }

    /// Returns the blocks in the block tree, in no particular order.
    #[must_use]
    pub fn blocks(&self) -> Vec<Arc<Block>> {
        self.tree.iter().cloned().collect()
    }

    fn on(&self, rule: Rule) -> bool {
        self.config.rules.on(rule)
    }

    fn leader_of(&self, view: Term) -> Option<NodeId> {
        self.quorum.primary_of(view)
    }

    fn is_leader_of(&self, view: Term) -> bool {
        self.leader_of(view) == Some(self.kernel.id)
    }

    /// All voters except this replica.
    fn peers(&self) -> impl Iterator<Item = NodeId> {
        self.quorum.voters().iter().copied().filter(|voter| *voter != self.kernel.id)
    }

    fn broadcast(&self, message: &Message, after: Option<WriteId>, out: &mut Effects) {
        for peer in self.peers() {
            out.send(peer, message.clone(), after);
        }
    }

    fn ignore(from: NodeId, reason: IgnoreReason, out: &mut Effects) {
        out.note(|| Event::Ignored { from, reason }.into());
    }

    /// Runs at the end of every step: counts this replica's durable votes, proposes, updates the timer and issues the
    /// step's write.
    fn finish_step(&mut self, now: Now, out: &mut Effects) {
        self.leader_health.prober.time_write(now, &self.kernel);
        self.submit_due_evidence(now, out);
        self.broadcast_final_qc_if_due(now, out);
        self.continue_transfer(now, out);
        self.restore_if_durable(now, out);
        self.snapshots.stage_if_due(&self.kernel, out);
        self.count_own_messages(now, out);
        self.propose_if_due(now, out);
        self.update_timer(now);
        self.skip_view_if_due(now, out);
        self.flush(out);
        self.apply_ready(out);
    }
}

impl From<Event> for ReplicaEvent<Event> {
    fn from(event: Event) -> Self {
        Self::Own(event)
    }
}
