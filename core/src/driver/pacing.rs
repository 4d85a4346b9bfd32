//! Slows writes down while a leader retains much of its log for a peer that is catching up.
//!
//! The log is in memory, and copying a state on disk to a peer can take minutes. At full speed, the log would outgrow
//! the memory. If the leader discarded it instead, the peer would need one copy after another.

use std::collections::VecDeque;

use quorumscope_base::internal::{Space, Waitlist};

use super::Driver;
use super::interface::{Context, Output};
use super::watchdog::SWEEP_INTERVAL;
use crate::entry::Proposal;
use crate::protocol::Outcome;
use crate::types::{MonoTime, TimeDelta};

/// The memory that an entry uses in addition to its payload.
const ENTRY_OVERHEAD_BYTES: u64 = 256;

/// Each sweep admits the unused budget divided by this number, so the rate falls as the log grows.
const BUDGET_SWEEPS: u64 = TimeDelta::from_secs(10).0 / SWEEP_INTERVAL.0;

/// Writes never stop: each sweep admits at least this much, which is 256 KiB per second.
const MIN_SWEEP_BYTES: u64 = (256 << 10) * SWEEP_INTERVAL.0 / TimeDelta::from_secs(1).0;

/// Further proposals are rejected, and their gateways retry them. The slowest pace drains this much in 4 seconds.
const MAX_WAITING_BYTES: u64 = 1 << 20;

/// Only a snapshot releases the entries that the peer has received, so a paced leader takes one at this interval.
const SNAPSHOT_INTERVAL: TimeDelta = TimeDelta::from_secs(1);

/// A token bucket in front of the leader's log.
#[derive(Clone, Debug, Default)]
pub(super) struct Pacer {
    budget_bytes: u64,
    /// Whether the log is retained for a peer. The usual tail can be large too, but it does not keep growing.
    is_peer_catching_up: bool,
    /// The bytes that may be proposed before the next sweep, or `None` for any amount. Negative after a large proposal.
    credit_bytes: Option<i64>,
    waiting: VecDeque<Proposal>,
    waiting_bytes: u64,
    /// The rejected proposals. Without it, local retries would take all space that a sweep frees.
    waitlist: Waitlist,
    next_snapshot: MonoTime,
}

impl Pacer {
    fn refill(&mut self, retained_bytes: u64) {
        if !self.is_peer_catching_up || retained_bytes <= self.budget_bytes / 2 {
            self.credit_bytes = None;
            return;
        }
        let share_bytes = self.budget_bytes.saturating_sub(retained_bytes) / BUDGET_SWEEPS;
        let debt_bytes = self.credit_bytes.unwrap_or(0).min(0);
        self.credit_bytes = Some(debt_bytes.saturating_add_unsigned(share_bytes.max(MIN_SWEEP_BYTES)));
    }

    /// Replaces `proposals` with those that may enter the log now, oldest first. Returns the rejected ones.
    fn admit(&mut self, now: MonoTime, proposals: &mut Vec<Proposal>) -> Vec<Proposal> {
        let mut rejected = Vec::new();
        let Some(credit_bytes) = &mut self.credit_bytes else {
            proposals.splice(..0, self.waiting.drain(..));
            self.waiting_bytes = 0;
            return rejected;
        };

        for proposal in proposals.drain(..) {
            let is_duplicate =
                self.waiting.iter().any(|queued| queued.client == proposal.client && queued.number == proposal.number);
            if is_duplicate {
                continue;
            }
            // The last proposal may cross the limit in any case, so the spare slot is the one after it.
            let space = if self.waiting_bytes < MAX_WAITING_BYTES {
                Space::Free
            } else if self.waiting_bytes - self.waiting.back().map_or(0, memory_bytes) < MAX_WAITING_BYTES {
                Space::Spare
            } else {
                Space::Full
            };
            if self.waitlist.admit(now, proposal.client, proposal.number, space) {
                self.waiting_bytes += memory_bytes(&proposal);
                self.waiting.push_back(proposal);
            } else {
                rejected.push(proposal);
            }
        }

        while *credit_bytes > 0
            && let Some(proposal) = self.waiting.pop_front()
        {
            *credit_bytes = credit_bytes.saturating_sub_unsigned(memory_bytes(&proposal));
            self.waiting_bytes -= memory_bytes(&proposal);
            proposals.push(proposal);
        }
        rejected
    }
}

fn memory_bytes(proposal: &Proposal) -> u64 {
    ENTRY_OVERHEAD_BYTES + proposal.payload.len() as u64
}

impl Driver {
    /// Slows proposals down while a peer is catching up, once the entries before the snapshot use half of
    /// `budget_bytes`. At the full budget, they pass at 256 KiB per second.
    pub fn limit_retained_log(&mut self, budget_bytes: u64) {
        self.pacer = Some(Box::new(Pacer { budget_bytes, ..Pacer::default() }));
    }

    /// Reports whether the protocol retains its log for a peer. See [`Self::limit_retained_log`].
    pub fn set_peer_catching_up(&mut self, is_catching_up: bool) {
        if let Some(pacer) = self.pacer() {
            pacer.is_peer_catching_up = is_catching_up;
        }
    }

    /// Sets the pace until the next sweep.
    pub(super) fn update_pace(&mut self, cx: &Context<'_>) {
        let Some(pacer) = self.pacer() else { return };
        let entry_count = cx.snapshots.index.0.saturating_sub(cx.log.base().index.0);
        let payload_bytes = cx.log.bytes().saturating_sub(cx.log.bytes_after(cx.snapshots.index));
        let was_paced = pacer.credit_bytes.is_some();
        let retained_bytes = if cx.is_leader() { payload_bytes + entry_count * ENTRY_OVERHEAD_BYTES } else { 0 };
        pacer.refill(retained_bytes);

        let is_snapshot_due = if pacer.credit_bytes.is_some() { cx.now >= pacer.next_snapshot } else { was_paced };
        if is_snapshot_due {
            pacer.next_snapshot = cx.now + SNAPSHOT_INTERVAL;
            self.outputs.push_back(Output::TakeSnapshot);
        }
    }

    /// Holds back the proposals that exceed the pace, and adds the earlier ones that are due.
    pub(super) fn apply_pacing(&mut self, cx: &Context<'_>, proposals: &mut Vec<Proposal>) {
        let Some(pacer) = self.pacer() else { return };
        for rejected in pacer.admit(cx.now, proposals) {
            self.on_response(cx, (rejected.client, rejected.number), Outcome::Overloaded);
        }
    }

    /// Always `None` in wasm, which has no state on disk.
    #[inline(always)]
    fn pacer(&mut self) -> Option<&mut Pacer> {
        if cfg!(target_family = "wasm") { None } else { self.pacer.as_deref_mut() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{ClientId, RequestNumber};

    const BUDGET: u64 = 48 << 20;

    const PROPOSAL_BYTES: usize = 256 << 10;

    /// Offers proposals of `PROPOSAL_BYTES`. Returns the numbers of the admitted and of the rejected ones.
    fn offer(pacer: &mut Pacer, numbers: &[u64]) -> [Vec<u64>; 2] {
        offer_at(pacer, MonoTime(0), numbers)
    }

    fn offer_at(pacer: &mut Pacer, now: MonoTime, numbers: &[u64]) -> [Vec<u64>; 2] {
        let proposal = |number: &u64| Proposal {
            payload: vec![0; PROPOSAL_BYTES].into(),
            ..Proposal::open_session(ClientId(1), RequestNumber(*number))
        };
        let mut proposals = numbers.iter().map(proposal).collect();
        let rejected = pacer.admit(now, &mut proposals);
        [proposals, rejected].map(|list| list.iter().map(|proposal| proposal.number.0).collect())
    }

    #[test]
    fn proposals_wait_in_order_until_log_shrinks() {
        let mut pacer = Pacer { budget_bytes: BUDGET, is_peer_catching_up: true, ..Pacer::default() };
        pacer.refill(BUDGET);
        assert_eq!(offer(&mut pacer, &[1, 2, 3, 4, 5, 2]), [vec![1], vec![5]]);
        pacer.refill(BUDGET / 2);
        assert_eq!(offer(&mut pacer, &[5, 6]), [vec![2, 3, 4, 5, 6], vec![]]);
    }

    #[test]
    fn rejected_proposal_has_its_turn() {
        let mut pacer = Pacer { budget_bytes: BUDGET, is_peer_catching_up: true, ..Pacer::default() };
        pacer.refill(BUDGET);
        assert_eq!(offer(&mut pacer, &[1, 2, 3, 4, 5]), [vec![1], vec![5]]);
        assert_eq!(offer_at(&mut pacer, MonoTime(1), &[6, 7, 5]), [vec![], vec![7]]);
    }

    #[test]
    fn large_log_alone_delays_nothing() {
        let mut pacer = Pacer { budget_bytes: BUDGET, ..Pacer::default() };
        pacer.refill(2 * BUDGET);
        assert_eq!(offer(&mut pacer, &[1, 2, 3, 4, 5]), [vec![1, 2, 3, 4, 5], vec![]]);
    }

    #[test]
    fn log_stays_near_budget_while_writes_continue() {
        let mut pacer = Pacer { budget_bytes: BUDGET, is_peer_catching_up: true, ..Pacer::default() };
        let mut retained = 0;
        for sweep in 0..TimeDelta::from_secs(60).0 / SWEEP_INTERVAL.0 {
            pacer.refill(retained);
            let [admitted, _] = offer(&mut pacer, &[0, 1, 2, 3].map(|offset| 4 * sweep + offset));
            retained += (admitted.len() * PROPOSAL_BYTES) as u64;
        }
        assert!((BUDGET + (4 << 20)..BUDGET + (10 << 20)).contains(&retained), "{retained} bytes");
    }
}
