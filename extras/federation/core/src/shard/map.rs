//! The shard map, which assigns each slot to a group.
//!
//! The map is replicated in the global group, whose log starts each move and later records the target's verdict.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{GroupId, MoveId, MoveOutcome, Range, SLOTS, ShardResponse, Slot};

/// The maximum number of ranges. Limited because clients read the whole map.
pub const MAX_RANGES: usize = 1_024;

/// The assignment of ranges to groups, and the moves in progress.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ShardMap {
    shards: u16,
    /// The first slot of each range, with the number of its group.
    starts: BTreeMap<Slot, u16>,
    /// The moves in progress. Each group is involved in at most one.
    moves: Vec<RangeMove>,
}

/// The migration of a range from one shard group to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RangeMove {
    /// The move's ID.
    pub id: MoveId,
    /// The range being moved.
    pub range: Range,
    /// The number of the source group.
    pub from: u16,
    /// The number of the target group.
    pub to: u16,
    /// The target's verdict, once it is recorded in the map.
    pub verdict: Option<MoveOutcome>,
}

/// The reason a split or move was rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum MapRejection {
    /// The slot is out of range.
    #[error("slot out of range; choose one from 0 to {}", SLOTS - 1)]
    NoSlot,
    /// The target group does not exist. Contains the highest group number.
    #[error("unknown group; choose one from g1 to g{0}")]
    NoGroup(u16),
    /// The target group already owns the range.
    #[error("this group already owns the range")]
    AlreadyThere,
    /// Another move involves the same range or one of the groups.
    #[error("{0} is still using this range or one of these groups; retry when it has finished")]
    Busy(MoveId),
    /// The map is full.
    #[error("the shard map has reached its limit of {MAX_RANGES} ranges")]
    TooManyRanges,
}

impl ShardMap {
    /// Creates a map with one equally sized range for each of `shards` groups.
    #[must_use]
    pub fn new(shards: u16) -> Self {
        let start = |number: u16| Slot(u32::from(number - 1) * SLOTS / u32::from(shards));
        Self { shards, starts: (1..=shards).map(|number| (start(number), number)).collect(), moves: Vec::new() }
    }

    /// The ranges in order, each with its group.
    pub fn ranges(&self) -> impl Iterator<Item = (Range, GroupId)> {
        let ends = self.starts.keys().skip(1).copied().chain([Slot(SLOTS)]);
        self.starts.iter().zip(ends).map(|((&start, &number), end)| (Range { start, end }, GroupId::Shard(number)))
    }

    /// Returns the group that requests for `slot` should be routed to.
    #[must_use]
    pub fn group_of(&self, slot: Slot) -> GroupId {
        GroupId::Shard(self.range_of(slot).map_or(1, |(_, number)| number))
    }

    /// Returns the moves in progress.
    #[must_use]
    pub fn moves(&self) -> &[RangeMove] {
        &self.moves
    }

    /// Splits a range at `slot`. Both parts stay in the same group, which need not be notified. Idempotent.
    pub(super) fn split(&mut self, slot: Slot) -> Result<(), MapRejection> {
        let (range, number) = self.range_of(slot).ok_or(MapRejection::NoSlot)?;
        if range.start == slot {
            return Ok(());
        }
        if let Some(range_move) = self.moves.iter().find(|range_move| range_move.range == range) {
            return Err(MapRejection::Busy(range_move.id));
        }
        if self.starts.len() >= MAX_RANGES {
            return Err(MapRejection::TooManyRanges);
        }
        self.starts.insert(slot, number);
        Ok(())
    }

    /// Starts a move. If the same move is already in progress, returns its ID.
    pub(super) fn start_move(&mut self, id: MoveId, slot: Slot, to: u16) -> Result<MoveId, MapRejection> {
        let (range, from) = self.range_of(slot).ok_or(MapRejection::NoSlot)?;
        if !(1..=self.shards).contains(&to) {
            return Err(MapRejection::NoGroup(self.shards));
        }
        if let Some(same_move) = self.moves.iter().find(|range_move| (range_move.range, range_move.to) == (range, to)) {
            return Ok(same_move.id);
        }
        let is_involved = |number| number == from || number == to;
        if let Some(range_move) =
            self.moves.iter().find(|range_move| is_involved(range_move.from) || is_involved(range_move.to))
        {
            return Err(MapRejection::Busy(range_move.id));
        }
        if from == to {
            return Err(MapRejection::AlreadyThere);
        }
        self.moves.push(RangeMove { id, range, from, to, verdict: None });
        Ok(id)
    }

    pub(super) fn record_outcome(&mut self, id: MoveId, verdict: MoveOutcome) -> ShardResponse {
        let Some(range_move) = self.moves.iter_mut().find(|range_move| range_move.id == id) else {
            return ShardResponse::Over;
        };
        let verdict = *range_move.verdict.get_or_insert(verdict);
        if verdict == MoveOutcome::Installed {
            self.starts.insert(range_move.range.start, range_move.to);
        }
        ShardResponse::Recorded(verdict)
    }

    pub(super) fn finish(&mut self, id: MoveId) -> ShardResponse {
        self.moves.retain(|range_move| range_move.id != id);
        ShardResponse::Over
    }

    /// Returns the range that contains `slot`, and the number of its group.
    fn range_of(&self, slot: Slot) -> Option<(Range, u16)> {
        if slot.0 >= SLOTS {
            return None;
        }
        let (&start, &number) = self.starts.range(..=slot).next_back()?;
        let end = self.starts.range(Slot(slot.0 + 1)..).next().map_or(Slot(SLOTS), |(end, _)| *end);
        Some((Range { start, end }, number))
    }
}
