//! Disk space accounting, without I/O.
//!
//! All stores on one file system share an account. Their *budget* is the free space plus the size of their files, so
//! only other programs can change it. Each store *reserves* space for its live files and its next snapshot.
//! The account also keeps a *margin* for deletes and in-flight requests. The remainder is the *slack*. `volume`
//! supplies the measurements.

use std::collections::BTreeMap;

/// Bounds on the margin, which is 1/16 of the file system. On a tiny file system it is capped at 1/4.
const MIN_MARGIN_BYTES: u64 = 8 << 20;
const MAX_MARGIN_BYTES: u64 = 64 << 20;

/// Worst-case space amplification of a command: two copies in the log and two in the next snapshot. Including the space
/// reserved for further copies, its reservation can be twice that.
const AMPLIFICATION: u64 = 4;

/// The space reserved for one store, in bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Reservation {
    /// The segments and snapshot needed for recovery, plus the space that a restart needs.
    pub(super) live_bytes: u64,
    /// The part of the reservation that a snapshot would free, mostly the used part of the segments.
    pub(super) compactable_bytes: u64,
    /// The estimated size of the next snapshot file, plus the data that the log rewrites until then.
    pub(super) next_snapshot_bytes: u64,
    /// The size of a snapshot that did not fit. Used as a lower bound for `next_snapshot_bytes`.
    pub(super) rejected_snapshot_bytes: u64,
    /// Commands that were admitted but are not in the log yet.
    pub(super) admitted_bytes: u64,
}

impl Reservation {
    /// The space that the next snapshot needs.
    fn snapshot_estimate(&self) -> u64 {
        self.next_snapshot_bytes.max(self.rejected_snapshot_bytes)
    }
}

/// A file system's total and free space, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Space {
    pub(super) size: u64,
    pub(super) free: u64,
}

/// One measurement of a file system, and the budget derived from it.
#[derive(Clone, Copy, Debug)]
struct Measurement {
    space: Space,
    budget: u64,
}

/// Space accounting for all stores on one file system. Assumes enough space until the first measurement.
#[derive(Debug, Default)]
pub(super) struct SpaceAccount {
    last_measurement: Option<Measurement>,
    reservations: BTreeMap<u64, Reservation>,
    /// The sum of all reservations. Each store adds its `snapshot_estimate` to `next_snapshot_bytes`.
    total: Reservation,
    is_low: bool,
}

impl SpaceAccount {
    /// Records a measurement. `store_bytes` is the total size of the stores' files.
    pub(super) fn on_measured(&mut self, space: Space, store_bytes: u64) {
        self.last_measurement = Some(Measurement { space, budget: space.free.saturating_add(store_bytes) });
        self.update_is_low();
    }

    /// Updates a store's reservation.
    pub(super) fn set_reservation(&mut self, store_id: u64, change: impl FnOnce(&mut Reservation)) {
        let reservation = self.reservations.entry(store_id).or_default();
        let old = *reservation;
        change(reservation);
        let new = *reservation;

        let total = &mut self.total;
        total.live_bytes = total.live_bytes - old.live_bytes + new.live_bytes;
        total.compactable_bytes = total.compactable_bytes - old.compactable_bytes + new.compactable_bytes;
        total.next_snapshot_bytes = total.next_snapshot_bytes - old.snapshot_estimate() + new.snapshot_estimate();
        total.admitted_bytes = total.admitted_bytes - old.admitted_bytes + new.admitted_bytes;
        self.update_is_low();
    }

    /// Removes a closed store. From the next measurement on, its files count as another program's.
    pub(super) fn close(&mut self, store_id: u64) {
        self.set_reservation(store_id, |reservation| *reservation = Reservation::default());
        self.reservations.remove(&store_id);
    }

    /// Returns whether a command that adds `bytes` may be proposed, and reserves the space if so.
    pub(super) fn admit(&mut self, store_id: u64, bytes: u64) -> bool {
        let cost = (2 * self.total.admitted_bytes).saturating_add(bytes).saturating_mul(AMPLIFICATION);
        let fits = !self.is_low && cost <= self.slack().saturating_add(self.margin() / 2);
        if fits {
            self.set_reservation(store_id, |reservation| reservation.admitted_bytes += bytes);
        }
        fits
    }

    /// Whether the node must reject all commands that add data.
    pub(super) fn is_low(&self) -> bool {
        self.is_low
    }

    /// Whether a snapshot should compact the log now. Becomes true before writes are rejected, which often avoids that.
    pub(super) fn is_space_tight(&self) -> bool {
        self.is_low || self.slack() < self.total.compactable_bytes
    }

    /// Whether a snapshot of this size fits next to the stores' live files and leaves some space for the log.
    pub(super) fn fits(&self, bytes: u64) -> bool {
        self.budget().saturating_sub(self.total.live_bytes) >= bytes.saturating_add(self.margin() / 8)
    }

    /// How much non-essential space one store may hold, as a spare segment or an oversized reserve.
    pub(super) fn spare_allowance(&self) -> u64 {
        self.slack() / 4 / self.store_count()
    }

    /// The part of the margin that one store preallocates, so that other programs cannot take it.
    pub(super) fn margin_share(&self) -> u64 {
        self.margin() / 2 / self.store_count()
    }

    /// The space that a store needs for its next snapshot.
    pub(super) fn next_snapshot_bytes(&self, store_id: u64) -> u64 {
        self.reservations.get(&store_id).map_or(0, Reservation::snapshot_estimate)
    }

    /// How many more bytes the stores may use before the node rejects new data.
    pub(super) fn slack(&self) -> u64 {
        self.budget().saturating_sub(self.reserved_bytes())
    }

    pub(super) fn margin(&self) -> u64 {
        let size = self.last_measurement.map_or(0, |measurement| measurement.space.size);
        (size / 16).clamp(MIN_MARGIN_BYTES, MAX_MARGIN_BYTES).min(size / 4)
    }

    pub(super) fn free_bytes(&self) -> u64 {
        self.last_measurement.map_or(0, |measurement| measurement.space.free)
    }

    fn budget(&self) -> u64 {
        self.last_measurement.map_or(u64::MAX, |measurement| measurement.budget)
    }

    fn reserved_bytes(&self) -> u64 {
        self.total.live_bytes.saturating_add(self.total.next_snapshot_bytes).saturating_add(self.margin())
    }

    fn store_count(&self) -> u64 {
        self.reservations.len().max(1) as u64
    }

    /// Updates `is_low`, with hysteresis so that the state does not flap.
    ///
    /// The stores never use the last free bytes while they have slack. Very little free space therefore means that
    /// another program is filling the disk, and the stores keep their spare files for deletes.
    fn update_is_low(&mut self) {
        let margin = self.margin();
        let required_slack = if self.is_low { margin / 4 } else { 0 };
        let required_free = if self.is_low { margin / 4 } else { margin / 8 };
        self.is_low =
            self.budget() < self.reserved_bytes().saturating_add(required_slack) || self.free_bytes() < required_free;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// An empty 100 MiB disk, which has a margin of 8 MiB.
    fn empty_account() -> SpaceAccount {
        let mut account = SpaceAccount::default();
        account.on_measured(Space { size: 100 * MIB, free: 100 * MIB }, 0);
        account
    }

    fn reserve_mib(account: &mut SpaceAccount, store_id: u64, mib: u64) {
        account.set_reservation(store_id, |reservation| {
            reservation.live_bytes = mib * MIB;
            reservation.next_snapshot_bytes = mib * MIB;
        });
    }

    #[test]
    fn stores_on_one_disk_share_free_space() {
        let mut account = empty_account();
        reserve_mib(&mut account, 1, 24);
        assert!(!account.is_low());
        reserve_mib(&mut account, 2, 24);
        assert!(account.is_low() && !account.admit(1, 1));
        account.close(2);
        assert!(account.admit(1, 1));
    }

    #[test]
    fn admission_counts_unwritten_commands() {
        let mut account = empty_account();
        let mut admitted = 0;
        for _ in 0..100 {
            if account.admit(1, MIB) {
                admitted += 1;
            }
        }
        assert_eq!(admitted, 12);
        account.set_reservation(1, |reservation| reservation.admitted_bytes = 0);
        assert!(account.admit(1, MIB));
    }

    #[test]
    fn low_space_state_has_hysteresis() {
        let mut account = empty_account();
        let low_states = [46, 47, 46, 45].map(|mib| {
            reserve_mib(&mut account, 1, mib);
            account.is_low()
        });
        assert_eq!(low_states, [false, true, true, false]);
    }

    #[test]
    fn rejected_snapshot_raises_size_estimate() {
        let mut account = empty_account();
        reserve_mib(&mut account, 1, 20);
        assert!(account.fits(79 * MIB) && !account.fits(80 * MIB));
        account.set_reservation(1, |reservation| reservation.rejected_snapshot_bytes = 80 * MIB);
        assert!(account.is_low());
    }

    #[test]
    fn zero_free_space_is_low_despite_slack() {
        let mut account = empty_account();
        account.on_measured(Space { size: 100 * MIB, free: 0 }, 50 * MIB);
        assert!(account.is_low() && account.slack() > 0);
    }
}
