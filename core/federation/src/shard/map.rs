//! Which group should serve a slot?
//!
//! The global log decides the map. It orders each move, and later records the verdict of the move's target.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Answer, GroupId, MoveId, Range, SLOTS, Slot, Verdict};

/// The most ranges. Clients read the whole map.
pub const MAX_RANGES: usize = 1_024;

/// The ranges with their groups, and the moves that are under way.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Map {
    shards: u16,
    /// The first slot of each range, with the number of its group.
    starts: BTreeMap<Slot, u16>,
    /// Each group takes part in one at most.
    moves: Vec<Move>,
}

/// A range on its way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Move {
    /// Its name.
    pub id: MoveId,
    /// The range.
    pub range: Range,
    /// The number of the source.
    pub from: u16,
    /// The number of the target.
    pub to: u16,
    /// The target's verdict, once the map has it.
    pub verdict: Option<Verdict>,
}

/// Why the map refuses a split or a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    /// The slot is too high.
    #[error("there is no such slot; choose one from 0 to {}", SLOTS - 1)]
    NoSlot,
    /// The target does not exist. The number is that of the last group.
    #[error("there is no such group; choose one from g1 to g{0}")]
    NoGroup(u16),
    /// The range is at the target.
    #[error("this group has the range already")]
    AlreadyThere,
    /// Another move is in the way.
    #[error("{0} still uses this range or one of these groups; try again when it has ended")]
    Busy(MoveId),
    /// The map is full.
    #[error("the map has {MAX_RANGES} ranges, and takes no more")]
    TooManyRanges,
}

impl Map {
    /// One range of equal size for each of `shards` groups.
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

    /// The group to ask for a slot.
    #[must_use]
    pub fn group_of(&self, slot: Slot) -> GroupId {
        GroupId::Shard(self.find(slot).map_or(1, |(_, number)| number))
    }

    /// The moves that are under way.
    #[must_use]
    pub fn moves(&self) -> &[Move] {
        &self.moves
    }

    /// Both parts stay with their group, which need not hear of it. A repeated split changes nothing.
    pub(super) fn split(&mut self, at: Slot) -> Result<(), Refusal> {
        let (range, number) = self.find(at).ok_or(Refusal::NoSlot)?;
        if range.start == at {
            return Ok(());
        }
        if let Some(other) = self.moves.iter().find(|other| other.range == range) {
            return Err(Refusal::Busy(other.id));
        }
        if self.starts.len() >= MAX_RANGES {
            return Err(Refusal::TooManyRanges);
        }
        self.starts.insert(at, number);
        Ok(())
    }

    /// A repeated order finds its move.
    pub(super) fn order(&mut self, id: MoveId, slot: Slot, to: u16) -> Result<MoveId, Refusal> {
        let (range, from) = self.find(slot).ok_or(Refusal::NoSlot)?;
        if !(1..=self.shards).contains(&to) {
            return Err(Refusal::NoGroup(self.shards));
        }
        if let Some(same) = self.moves.iter().find(|other| (other.range, other.to) == (range, to)) {
            return Ok(same.id);
        }
        let involved = |number| number == from || number == to;
        if let Some(other) = self.moves.iter().find(|other| involved(other.from) || involved(other.to)) {
            return Err(Refusal::Busy(other.id));
        }
        if from == to {
            return Err(Refusal::AlreadyThere);
        }
        self.moves.push(Move { id, range, from, to, verdict: None });
        Ok(id)
    }

    pub(super) fn record(&mut self, id: MoveId, verdict: Verdict) -> Answer {
        let Some(found) = self.moves.iter_mut().find(|found| found.id == id) else { return Answer::Over };
        let verdict = *found.verdict.get_or_insert(verdict);
        if verdict == Verdict::Installed {
            self.starts.insert(found.range.start, found.to);
        }
        Answer::Recorded(verdict)
    }

    pub(super) fn finish(&mut self, id: MoveId) -> Answer {
        self.moves.retain(|other| other.id != id);
        Answer::Over
    }

    fn find(&self, slot: Slot) -> Option<(Range, u16)> {
        let (&start, &number) = self.starts.range(..=slot).next_back().filter(|_| slot.0 < SLOTS)?;
        let end = self.starts.range(Slot(slot.0 + 1)..).next().map_or(Slot(SLOTS), |(end, _)| *end);
        Some((Range { start, end }, number))
    }
}
