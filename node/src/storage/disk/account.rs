//! Does the disk have room? This file decides, without I/O.
//!
//! The stores on one file system share one account. Their *budget* is the free space and all their files, so only other
//! programs change it. Each store *claims* the files that it needs, and room for its next snapshot. The account also
//! keeps a *margin* for deletes and for the requests under way. What remains is the *slack*. `volume` feeds the account.

use std::collections::BTreeMap;

/// The margin is a sixteenth of the file system, within these bounds. A tiny file system gives a quarter.
const MARGIN_BYTES: (u64, u64) = (8 << 20, 64 << 20);

/// A command costs at most this many times its bytes: twice in the log, and twice in the next snapshot.
const COST: u64 = 4;

/// What one store needs, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Claim {
    /// The segments and the snapshot that a start reads, and the room for that start.
    pub(super) files: u64,
    /// The used part of these segments. A snapshot frees it.
    pub(super) log: u64,
    /// An estimate of the next snapshot's file.
    pub(super) next: u64,
    /// The file of a snapshot that found no room. It corrects the estimate.
    pub(super) refused: u64,
    /// Commands that were admitted and are not in the log yet.
    pub(super) admitted: u64,
}

/// A file system at one moment, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) size: u64,
    pub(super) free: u64,
}

/// The space of all stores on one file system. It has room until its first measurement.
#[derive(Debug, Default)]
pub(super) struct Account {
    /// The last measurement, and the budget then.
    measured: Option<(Space, u64)>,
    claims: BTreeMap<u64, Claim>,
    /// The sum of the claims. Each `next` in it is at least its store's `refused`.
    total: Claim,
    low: bool,
}

impl Account {
    /// Takes a measurement. `own` is the length of all files of the stores.
    pub(super) fn on_measured(&mut self, space: Space, own: u64) {
        self.measured = Some((space, space.free.saturating_add(own)));
        self.judge();
    }

    /// Changes the claim of a store.
    pub(super) fn claim(&mut self, store: u64, change: impl FnOnce(&mut Claim)) {
        let claim = self.claims.entry(store).or_default();
        let old = *claim;
        change(claim);
        let (new, total) = (*claim, &mut self.total);
        total.files = total.files - old.files + new.files;
        total.log = total.log - old.log + new.log;
        total.next = total.next - old.next.max(old.refused) + new.next.max(new.refused);
        total.admitted = total.admitted - old.admitted + new.admitted;
        self.judge();
    }

    /// A store has closed. Its files count like another program's from the next measurement on.
    pub(super) fn close(&mut self, store: u64) {
        self.claim(store, |claim| *claim = Claim::default());
        self.claims.remove(&store);
    }

    /// Says whether a command that adds this many bytes may be ordered, and counts it if so.
    pub(super) fn admit(&mut self, store: u64, bytes: u64) -> bool {
        let cost = self.total.admitted.saturating_add(bytes).saturating_mul(COST);
        let fits = !self.low && cost <= self.slack().saturating_add(self.margin() / 2);
        if fits {
            self.claim(store, |claim| claim.admitted += bytes);
        }
        fits
    }

    /// Whether the node must refuse all that adds data.
    pub(super) fn is_low(&self) -> bool {
        self.low
    }

    /// Whether a snapshot should free the log now. That begins before the first refusal, and often prevents it.
    pub(super) fn is_tight(&self) -> bool {
        self.low || self.slack() < self.total.log
    }

    /// Whether a snapshot's file fits beside the files that the stores need, and leaves some room for the log.
    pub(super) fn fits(&self, bytes: u64) -> bool {
        self.budget().saturating_sub(self.total.files) >= bytes.saturating_add(self.margin() / 8)
    }

    /// How much one store may hold without need: in a spare segment, or in too large a reserve.
    pub(super) fn allowance(&self) -> u64 {
        self.slack() / 4 / self.stores()
    }

    /// The part of the margin that one store holds against other programs.
    pub(super) fn share(&self) -> u64 {
        self.margin() / 2 / self.stores()
    }

    /// The room that a store needs for its next snapshot.
    pub(super) fn next(&self, store: u64) -> u64 {
        self.claims.get(&store).map_or(0, |claim| claim.next.max(claim.refused))
    }

    /// What the stores may still take before the node refuses data.
    pub(super) fn slack(&self) -> u64 {
        self.budget().saturating_sub(self.claimed())
    }

    pub(super) fn margin(&self) -> u64 {
        let size = self.measured.map_or(0, |(space, _)| space.size);
        (size / 16).clamp(MARGIN_BYTES.0, MARGIN_BYTES.1).min(size / 4)
    }

    pub(super) fn free(&self) -> u64 {
        self.measured.map_or(0, |(space, _)| space.free)
    }

    fn budget(&self) -> u64 {
        self.measured.map_or(u64::MAX, |(_, budget)| budget)
    }

    fn claimed(&self) -> u64 {
        self.total.files.saturating_add(self.total.next).saturating_add(self.margin())
    }

    fn stores(&self) -> u64 {
        self.claims.len().max(1) as u64
    }

    /// Leaving the low state takes more room than staying out of it, so the answer does not flap.
    ///
    /// The stores never take the last free bytes while they have slack. So too few of them mean that another program
    /// fills the disk, and the stores keep their spare files for deletes.
    fn judge(&mut self) {
        let margin = self.margin();
        let (slack, free) = if self.low { (margin / 4, margin / 4) } else { (0, margin / 8) };
        self.low = self.budget() < self.claimed().saturating_add(slack) || self.free() < free;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// An empty disk of 100 MiB. Its margin has 8 MiB.
    fn account() -> Account {
        let mut account = Account::default();
        account.on_measured(Space { size: 100 * MIB, free: 100 * MIB }, 0);
        account
    }

    fn hold(account: &mut Account, store: u64, mib: u64) {
        account.claim(store, |claim| (claim.files, claim.next) = (mib * MIB, mib * MIB));
    }

    #[test]
    fn stores_on_one_disk_cannot_count_the_same_free_space() {
        let mut account = account();
        hold(&mut account, 1, 24);
        assert!(!account.is_low());
        hold(&mut account, 2, 24);
        assert!(account.is_low() && !account.admit(1, 1));
        account.close(2);
        assert!(account.admit(1, 1));
    }

    #[test]
    fn a_burst_is_counted_before_it_reaches_the_disk() {
        let mut account = account();
        assert_eq!((0..100).filter(|_| account.admit(1, MIB)).count(), 24);
        account.claim(1, |claim| claim.admitted = 0);
        assert!(account.admit(1, MIB));
    }

    #[test]
    fn the_answer_does_not_flap_at_the_limit() {
        let mut account = account();
        let lows = [46, 47, 46, 45].map(|mib| {
            hold(&mut account, 1, mib);
            account.is_low()
        });
        assert_eq!(lows, [false, true, true, false]);
    }

    #[test]
    fn a_snapshot_that_found_no_room_corrects_the_estimate() {
        let mut account = account();
        hold(&mut account, 1, 20);
        assert!(account.fits(79 * MIB) && !account.fits(80 * MIB));
        account.claim(1, |claim| claim.refused = 80 * MIB);
        assert!(account.is_low());
    }

    #[test]
    fn a_disk_without_free_bytes_is_low_however_much_the_stores_hold() {
        let mut account = account();
        account.on_measured(Space { size: 100 * MIB, free: 0 }, 50 * MIB);
        assert!(account.is_low() && account.slack() > 0);
    }
}
