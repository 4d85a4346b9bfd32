//! Recovery after a restart.
//!
//! Every promise that the replica has made is in its stored state. Wishes are not promises, so only those that
//! ended the previous term are stored. Peers resend their acknowledgements after the next `Append`.

use std::collections::VecDeque;
use std::sync::Arc;

use quorumscope_base::crypto::Hash256;
use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::ByzantineQuorum;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::storage::DiskImage;
use quorumscope_base::types::{LogIndex, NodeId, Now, Sequence, Term};
use quorumscope_bft::internal::{CheckpointState, Execution, Kernel, RateLimiter, Snapshots, Timers};
use quorumscope_pbft::Config;
use quorumscope_pbft::internal::checkpoint_settings;

use super::Rounds;
use super::chain::Chain;
use super::hard::HardState;
use super::message::Stable;
use super::replicate::AckTally;
use super::terms::Ballots;

impl<R: Rules> Rounds<R> {
    /// Recovers `node` from its stored state, like [`Protocol::recover`](quorumscope_base::protocol::Protocol::recover)
    /// but without a random seed.
    #[must_use]
    pub fn recover(config: &Config<R>, node: NodeId, image: &DiskImage<HardState>, now: Now) -> Self {
        let settings = &config.settings;
        let members =
            image.initial_members().cloned().unwrap_or_else(|| Membership::from_voters(settings.voters.clone()));
        let is_quorum_weakened = !config.rules.on(Rule::HybridQuorum);
        let quorum = ByzantineQuorum::new(&members.voters, is_quorum_weakened);
        let can_sign = image.format.is_some() && quorum.is_voter(node);
        let signer = if can_sign { config.signers.signer(node) } else { None };
        let poll_intervals = (settings.retransmit, settings.idle_status);
        let verifies_transfers = true;

        let hard = &image.hard;
        let is_first_start = *hard == HardState::default();
        let is_active = hard.term == Term(0) || hard.lead.as_ref().is_some_and(|proof| proof.term == hard.term);
        let mut replica = Self {
            kernel: Kernel::recover(node, Self::domain(config), members, signer, settings.limits, image),
            term: hard.term,
            is_active,
            is_aligned: is_active && (hard.rooted || hard.term == Term(0)),
            term_proof: hard.lead.clone(),
            wished_term: Term(0),
            ballots: Ballots::default(),
            missing_history: None,
            is_stopped: hard.stopped,
            stop_statement: hard.statement.clone(),
            is_retired: false,
            convicted: Vec::new(),
            initial_checkpoint: config
                .root()
                .map(|root| Arc::new(Stable::from_epoch_root(root, &Self::domain(config)))),
            epoch_end: None,
            chain: stored_chain(hard),
            last_acknowledged: hard.accepted,
            prepared: hard.prepared.clone(),
            tally: AckTally::default(),
            own_acks: VecDeque::new(),
            unsent_links: Vec::new(),
            is_append_due: false,
            announced_prepare: None,
            announced_commit: None,
            committed: hard.committed,
            last_commit: hard.commit.clone(),
            commit_certificates: VecDeque::new(),
            stable: hard.stable.clone(),
            snapshots: Snapshots::new(checkpoint_settings(settings, verifies_transfers), image.snapshot.as_deref()),
            early_checkpoint_votes: Vec::new(),
            timers: Timers::new(now, settings.request_timeout, poll_intervals, is_first_start),
            progress: Default::default(),
            late_terms: Default::default(),
            early_appends: Default::default(),
            leader_monitor: Default::default(),
            status_limiter: RateLimiter::default(),
            link_limiter: RateLimiter::default(),
            has_started: false,
            config: Arc::new(config.clone()),
            quorum,
        };
        replica.record_wishes(&hard.wishes);
        replica.restore_hard_state(image);
        replica
    }

    /// Treats the whole log as applied: another protocol has applied it, or a snapshot will replace it.
    pub fn mark_log_applied(&mut self) {
        let last = self.kernel.log.last_index();
        self.kernel.apply_requested = last;
        self.kernel.applied = last;
    }

    /// Restores the links, the certificates and the checkpoint from the disk image.
    fn restore_hard_state(&mut self, image: &DiskImage<HardState>) {
        if let Some(commit) = &self.last_commit
            && self.chain.contains(&commit.mark)
        {
            self.commit_certificates.push_back(Arc::clone(commit));
        }

        // A replica that is behind its stable checkpoint must fetch that state first.
        let stable_sequence = self.stable_sequence();
        if stable_sequence > self.committed {
            return;
        }

        let mut last_index = LogIndex::ZERO;
        if let Some(stable) = &self.stable {
            let checkpoint = stable.proof.checkpoint;
            let chain = stable.chain;
            last_index = checkpoint.index;
            if let Some(snapshot) = &image.snapshot
                && snapshot.meta.index == last_index
            {
                self.snapshots.offer_to_peers(CheckpointState { checkpoint, chain, snapshot: Arc::clone(snapshot) });
            } else {
                // The replica takes the snapshot again once it has applied the log up to the checkpoint.
                let execution = Execution { sequence: stable_sequence, last: last_index, hash: chain };
                self.snapshots.on_executed(&mut self.kernel, execution, None);
            }
        }

        // Replay the executed links. Those after the end of the epoch have no entries.
        self.recover_epoch_end();
        let last_executed = match self.ended() {
            Some((end, _)) if self.has_epoch_ended() => end,
            Some(_) | None => self.committed,
        };
        for link in self.chain.links_after(stable_sequence).take_while(|link| link.sequence() <= last_executed) {
            let previous_index = last_index;
            last_index = LogIndex(previous_index.0 + link.entry_count());
            self.snapshots.count_batch(link.sequence(), link.batch().bytes(), stable_sequence);
            let execution = Execution { sequence: link.sequence(), last: last_index, hash: link.hash() };
            self.snapshots.on_executed(&mut self.kernel, execution, Some(previous_index));
        }
    }
}

/// The stored history. It starts after the stable checkpoint, or after the commit point if that is lower.
fn stored_chain(hard: &HardState) -> Chain {
    let stable = hard.stable.as_ref().filter(|stable| stable.proof.checkpoint.sequence <= hard.committed);
    let (base, hash) = match stable {
        Some(stable) => (stable.proof.checkpoint.sequence, stable.chain),
        None if hard.stable_sequence() > hard.committed => (hard.committed, hard.committed_hash),
        None => (Sequence(0), Hash256::ZERO),
    };
    let mut chain = Chain::with_base(base, hash);
    for link in hard.links.iter().filter(|link| link.sequence() > base) {
        chain.push(Arc::clone(link));
    }
    for link in &hard.kept {
        chain.restore_retained(Arc::clone(link));
    }
    chain
}
