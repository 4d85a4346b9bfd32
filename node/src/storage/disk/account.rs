//! Disk space accounting, without I/O.
//!
//! All stores on one file system share an account. Their *budget* is the free space plus the size of their files, so
//! only other programs can change it. Each store *claims* (reserves) space for its live files and its next snapshot.
//! The account also keeps a *margin* for deletes and in-flight requests. The remainder is the *slack*. `volume`
//! supplies the measurements.

use std::collections::BTreeMap;

/// Bounds on the margin, which is 1/16 of the file system. On a tiny file system it is capped at 1/4.
const MIN_MARGIN_BYTES: u64 = 8 << 20;
const MAX_MARGIN_BYTES: u64 = 64 << 20;

/// Worst-case space amplification of a command: two copies in the log and two in the next snapshot. Including the space
/// reserved for further copies, its claim can be twice that.
const AMPLIFICATION: u64 = 4;

/// The space reserved for one store, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reservation {
    /// The segments and snapshot needed for recovery, plus the space that a restart needs.
    pub(super) files: u64,
    /// The part of the claim that a snapshot would free, mostly the used part of the segments.
    pub(super) log: u64,
    /// The estimated size of the next snapshot file, plus the data that the log rewrites until then.
    pub(super) next: u64,
    /// The size of a snapshot that did not fit. Used as a lower bound for `next`.
    pub(super) rejected: u64,
    /// Commands that were admitted but are not in the log yet.
    pub(super) admitted: u64,
}

/// A file system's total and free space, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) size: u64,
    pub(super) free: u64,
}

/// Space accounting for all stores on one file system. Assumes enough space until the first measurement.
#[derive(Debug, Default)]
pub(super) struct SpaceAccount {
    /// The last measurement and the budget derived from it.
    measured: Option<(Space, u64)>,
    reservations: BTreeMap<u64, Reservation>,
    /// The sum of all reservations. Each store contributes the larger of `next` and `rejected` to `next`.
    total: Reservation,
    low: bool,
}

impl SpaceAccount {
    /// Records a measurement. `store_bytes` is the total size of the stores' files.
    pub(super) fn on_measured(&mut self, space: Space, store_bytes: u64) {
        self.measured = Some((space, space.free.saturating_add(store_bytes)));
        self.update_low();
    }

    /// Updates a store's claim.
    pub(super) fn set_reservation(&mut self, store: u64, change: impl FnOnce(&mut Reservation)) {
        let reservation = self.reservations.entry(store).or_default();
        let old = *reservation;
        change(reservation);
        let new = *reservation;

        let total = &mut self.total;
        total.files = total.files - old.files + new.files;
        total.log = total.log - old.log + new.log;
        total.next = total.next - old.next.max(old.rejected) + new.next.max(new.rejected);
        total.admitted = total.admitted - old.admitted + new.admitted;
        self.update_low();
    }

    /// Removes a closed store. From the next measurement on, its files count as another program's.
    pub(super) fn close(&mut self, store: u64) {
        self.set_reservation(store, |reservation| *reservation = Reservation::default());
        self.reservations.remove(&store);
    }

    /// Returns whether a command that adds `bytes` may be proposed, and reserves the space if so.
    pub(super) fn admit(&mut self, store: u64, bytes: u64) -> bool {
        let cost = (2 * self.total.admitted).saturating_add(bytes).saturating_mul(AMPLIFICATION);
        let fits = !self.low && cost <= self.slack().saturating_add(self.margin() / 2);
        if fits {
            self.set_reservation(store, |reservation| reservation.admitted += bytes);
        }
        fits
    }

    /// Whether the node must reject all commands that add data.
    pub(super) fn is_low(&self) -> bool {
        self.low
    }

    /// Whether a snapshot should compact the log now. Becomes true before writes are rejected, which often avoids that.
    pub(super) fn is_tight(&self) -> bool {
        self.low || self.slack() < self.total.log
    }

    /// Whether a snapshot of this size fits next to the stores' live files and leaves some space for the log.
    pub(super) fn fits(&self, bytes: u64) -> bool {
        self.budget().saturating_sub(self.total.files) >= bytes.saturating_add(self.margin() / 8)
    }

    /// How much non-essential space one store may hold, as a spare segment or an oversized reserve.
    pub(super) fn allowance(&self) -> u64 {
        self.slack() / 4 / self.stores()
    }

    /// The part of the margin that one store preallocates, so that other programs cannot take it.
    pub(super) fn share(&self) -> u64 {
        self.margin() / 2 / self.stores()
    }

    /// The space that a store needs for its next snapshot.
    pub(super) fn next(&self, store: u64) -> u64 {
        self.reservations.get(&store).map_or(0, |reservation| reservation.next.max(reservation.rejected))
    }

    /// How many more bytes the stores may use before the node rejects new data.
    pub(super) fn slack(&self) -> u64 {
        self.budget().saturating_sub(self.reserved())
    }

    pub(super) fn margin(&self) -> u64 {
        let size = self.measured.map_or(0, |(space, _)| space.size);
        (size / 16).clamp(MIN_MARGIN_BYTES, MAX_MARGIN_BYTES).min(size / 4)
    }

    pub(super) fn free(&self) -> u64 {
        self.measured.map_or(0, |(space, _)| space.free)
    }

    fn budget(&self) -> u64 {
        self.measured.map_or(u64::MAX, |(_, budget)| budget)
    }

    fn reserved(&self) -> u64 {
        self.total.files.saturating_add(self.total.next).saturating_add(self.margin())
    }

    fn stores(&self) -> u64 {
        self.reservations.len().max(1) as u64
    }

    /// Updates `low`, with hysteresis so that the state does not flap.
    ///
    /// The stores never use the last free bytes while they have slack. Very little free space therefore means that
    /// another program is filling the disk, and the stores keep their spare files for deletes.
    fn update_low(&mut self) {
        let margin = self.margin();
        let required_slack = if self.low { margin / 4 } else { 0 };
        let required_free = if self.low { margin / 4 } else { margin / 8 };
        self.low = self.budget() < self.reserved().saturating_add(required_slack) || self.free() < required_free;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// An empty 100 MiB disk, which has a margin of 8 MiB.
    fn account() -> SpaceAccount {
        let mut account = SpaceAccount::default();
        account.on_measured(Space { size: 100 * MIB, free: 100 * MIB }, 0);
        account
    }

    fn hold(account: &mut SpaceAccount, store: u64, mib: u64) {
        account.set_reservation(store, |reservation| {
            reservation.files = mib * MIB;
            reservation.next = mib * MIB;
        });
    }

    #[test]
    fn stores_on_one_disk_share_free_space() {
        let mut account = account();
        hold(&mut account, 1, 24);
        assert!(!account.is_low());
        hold(&mut account, 2, 24);
        assert!(account.is_low() && !account.admit(1, 1));
        account.close(2);
        assert!(account.admit(1, 1));
    }

    #[test]
    fn admission_counts_unwritten_commands() {
        let mut account = account();
        let mut admitted = 0;
        for _ in 0..100 {
            if account.admit(1, MIB) {
                admitted += 1;
            }
        }
        assert_eq!(admitted, 12);
        account.set_reservation(1, |reservation| reservation.admitted = 0);
        assert!(account.admit(1, MIB));
    }

    #[test]
    fn low_space_state_has_hysteresis() {
        let mut account = account();
        let lows = [46, 47, 46, 45].map(|mib| {
            hold(&mut account, 1, mib);
            account.is_low()
        });
        assert_eq!(lows, [false, true, true, false]);
    }

    #[test]
    fn rejected_snapshot_raises_size_estimate() {
        let mut account = account();
        hold(&mut account, 1, 20);
        assert!(account.fits(79 * MIB) && !account.fits(80 * MIB));
        account.set_reservation(1, |reservation| reservation.rejected = 80 * MIB);
        assert!(account.is_low());
    }

    #[test]
    fn zero_free_space_is_low_despite_slack() {
        let mut account = account();
        account.on_measured(Space { size: 100 * MIB, free: 0 }, 50 * MIB);
        assert!(account.is_low() && account.slack() > 0);
    }
}
