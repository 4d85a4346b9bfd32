//! Observers: read replicas without a vote.
//!
//! *Observers* receive committed entries and serve reads. They never vote, campaign or get promoted, and the membership
//! lists them separately. An observer serves a read either with a read index from the leader (thesis §6.4, "followers
//! can help offload") or as an explicitly stale read. Both use the same code as on a follower, in `reads`.
//!
//! There may be many observers, and they must not slow down the voters:
//! * They do not count towards commits, check-quorum or leases. An observer's reply does not confirm leadership,
//!   because the observer may share a partition with a deposed leader (`raft.voters-confirm`).
//! * They are not part of heartbeat rounds, so they add no messages to a read.
//! * The leader sends them only committed entries. They can apply entries immediately and never truncate their log.
//! * A partial batch is delayed until the previous one is acknowledged. Under load, an observer costs one message per
//!   round trip instead of one per commit.
//!
//! The leader sends a removed observer the entry that removes it, once, when that entry commits. An observer that
//! misses it forgets its silent leader and serves stale reads.
//!
//! A nearby voter can replicate to a distant observer: see `feeders`.

use quorumscope_base::membership::Membership;
use quorumscope_base::quorum::QuorumSystem;
use quorumscope_base::rules::{Rule, Rules};
use quorumscope_base::types::{LogIndex, NodeId};

use super::flow_control::{Mode, position_of};
use crate::state::{Leader, Progress, Role};
use crate::{Effects, Raft};

/// Selects which entries the leader replicates to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Feed {
    /// All entries, as soon as possible. Used for voters and learners.
    Log,
    /// Committed entries only. A partial batch waits until the previous one is acknowledged. Used for observers.
    Committed,
    /// Committed entries, without the batching delay. Used for an observer whose removal has been committed.
    Farewell,
}

/// A leader's state for its observers. They come last in the progress list, because other nodes are looked up more
/// often.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observers {
    /// Index of the first observer in the progress list.
    first: usize,
    /// The commit index at the last replication to observers.
    fed: LogIndex,
    /// Whether any learner has a feeder. Such a learner also receives only committed entries.
    pub(crate) learners_too: bool,
}

impl Observers {
    pub(crate) fn among(progress: &[Progress]) -> Self {
        let first = progress.iter().take_while(|progress| progress.flow.feed == Feed::Log).count();
        Self { first, fed: LogIndex::ZERO, learners_too: false }
    }
}

impl Leader {
    /// The number of nodes that use `Feed::Log`: voters and learners, including those being removed. They come first in
    /// the progress list.
    pub(crate) fn followers(&self) -> usize {
        self.extensions.observers.first
    }

    /// The position of a follower or observer in the progress list.
    pub(crate) fn position_of(&self, node: NodeId) -> Option<usize> {
        let (followers, observers) = self.progress.split_at_checked(self.followers())?;
        let observer = || Some(followers.len() + position_of(observers, node)?);
        position_of(followers, node).or_else(observer)
    }

    pub(crate) fn progress_of(&self, node: NodeId) -> Option<&Progress> {
        self.position_of(node).and_then(|position| self.progress.get(position))
    }

    fn positions_of_observers(&self) -> core::ops::Range<usize> {
        self.extensions.observers.first..self.progress.len()
    }
}

impl Progress {
    /// Returns how many entries may be sent to an observer, up to `window_left`. `full` is the maximum batch size.
    pub(crate) fn committed_window(&self, window_left: u32, full: u32, commit: LogIndex) -> u32 {
        let lacks = u32::try_from(commit.next().0.saturating_sub(self.next_index.0)).unwrap_or(u32::MAX);
        let unanswered = self.flow.mode == Mode::Replicate && self.next_index > self.match_index.next();
        let waits = self.flow.feed == Feed::Committed && unanswered && lacks < full;
        if waits { 0 } else { window_left.min(lacks) }
    }
}

impl<R: Rules, Q: QuorumSystem> Raft<R, Q> {
    /// Sends newly committed entries to observers. Called at the end of each step.
    #[inline]
    pub(crate) fn feed_observers(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        let anybody =
            leader.extensions.observers.first < leader.progress.len() || leader.extensions.observers.learners_too;
        if !anybody || leader.extensions.observers.fed == self.commit_index {
            return;
        }
        self.feed_all_observers(out);
    }

    #[inline(never)]
    fn feed_all_observers(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &mut self.role else { return };
        leader.extensions.observers.fed = self.commit_index;
        let first = if leader.extensions.observers.learners_too { 0 } else { leader.extensions.observers.first };
        for position in first..leader.progress.len() {
            self.replicate_to(position, out);
        }
    }

    /// Sends a heartbeat to each observer. The replies also reveal lost AppendEntries requests.
    pub(crate) fn heartbeat_observers(&mut self, out: &mut Effects) {
        let Role::Leader(leader) = &self.role else { return };
        for position in leader.positions_of_observers() {
            self.send_heartbeat(position, out);
        }
    }

    /// Sends removed observers their removal entry before the leader stops replicating to them.
    pub(crate) fn notify_removed_observers(&mut self, out: &mut Effects) {
        let members = &self.members.current().1;
        let Role::Leader(leader) = &mut self.role else { return };
        for progress in leader.progress.iter_mut().skip(leader.extensions.observers.first) {
            if !members.contains(progress.node) {
                progress.flow.feed = Feed::Farewell;
            }
        }
        self.feed_all_observers(out);
    }

    /// Returns a quorum over all members if `raft.voters-confirm` is disabled, otherwise `None`. This variant is
    /// deliberately unsafe: a leader that has lost its voter quorum keeps leading and serving reads.
    pub(crate) fn all_members_quorum(&self) -> Option<Q> {
        if self.on(Rule::VotersConfirm) {
            return None;
        }
        let anybody = Membership::from_voters(self.membership().members().collect());
        Some(Q::new(&anybody, !self.on(Rule::MajorityQuorum)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn observer(matched: u64, next: u64, mode: Mode) -> Progress {
        let matched = LogIndex(matched);
        let next = LogIndex(next);
        let mut progress = Progress::new(NodeId(9), next).with(Feed::Committed);
        (progress.match_index, progress.flow.mode) = (matched, mode);
        progress
    }

    #[test]
    fn observer_window_ends_at_commit_index() {
        let progress = observer(4, 5, Mode::Replicate);
        assert_eq!(progress.committed_window(64, 64, LogIndex(7)), 3);
        assert_eq!(progress.committed_window(64, 64, LogIndex(4)), 0);
        assert_eq!(progress.committed_window(2, 64, LogIndex(7)), 2);
        assert_eq!(observer(0, 9, Mode::Probe { sent: false }).committed_window(64, 64, LogIndex(4)), 0);
    }

    #[test]
    fn partial_append_waits_for_previous_ack() {
        let unanswered = observer(4, 6, Mode::Replicate);
        assert_eq!(unanswered.committed_window(64, 8, LogIndex(12)), 0);
        assert_eq!(unanswered.committed_window(64, 8, LogIndex(13)), 8);
        let leaves = unanswered.with(Feed::Farewell);
        assert_eq!(leaves.committed_window(64, 8, LogIndex(12)), 7);
    }
}
