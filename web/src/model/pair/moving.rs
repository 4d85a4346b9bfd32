//! Moves one cursor across two runs.
//!
//! The runs share the time, but each has its own position. If several events fall in the same microsecond, the runs
//! pass them in lockstep, so identical runs always show identical pictures.

use quorumscope_core::types::Time;

use super::{Pair, Runs, Side};
use crate::model::cursor::{Cursor, CursorPosition, instant};
use crate::model::playing::LEAD_MS;
use crate::model::{Action, Effect, Player};
use crate::scene::motion::Micros;

/// A moment in both runs: a time in microseconds, and the number of events at that time that have passed.
pub(super) type Moment = (u64, usize);

/// Whether the record at `position` starts an event. A later message loss counts as a separate event here, because the
/// other run may have events before it.
fn begins(cursor: &Cursor, position: u64) -> bool {
    let before = position.checked_sub(1).and_then(|before| cursor.timeline.record(before));
    let record = cursor.timeline.record(position);
    record.is_none_or(|record| record.body.begins_an_event() || before.is_none_or(|before| before.at < record.at))
}

/// The end of the event that contains the record before `position`.
pub(super) fn after_event(cursor: &Cursor, position: u64) -> u64 {
    (position..cursor.timeline.len()).find(|end| begins(cursor, *end)).unwrap_or(cursor.timeline.len())
}

/// The moment right after the record at `position - 1`.
fn moment(cursor: &Cursor, position: u64) -> Moment {
    let time = |position: u64| cursor.timeline.record(position).map_or(0, |record| record.at.0);
    let at = time(position.saturating_sub(1));
    (at, (0..position).rev().take_while(|back| time(*back) == at).filter(|back| begins(cursor, *back)).count())
}

/// The position of a run at a moment.
fn position(cursor: &Cursor, (at, events): Moment) -> u64 {
    let time = |at: u64| cursor.timeline.position_at(Time(at));
    let (mut position, end) = (at.checked_sub(1).map_or(0, time), time(at));
    for _ in 0..events {
        if position >= end {
            break;
        }
        position = after_event(cursor, position + 1);
    }
    position.min(end)
}

/// Returns a cursor's moment. A cursor past the last event at its time is also past all of the other run's events at
/// that time.
fn now(cursor: &Cursor) -> Moment {
    let at = instant(cursor.time).0;
    match moment(cursor, cursor.position) {
        _ if cursor.timeline.record(cursor.position).is_none_or(|next| next.at.0 > at) => (at, usize::MAX),
        (last, events) if last == at => (at, events),
        _ => (at, 0),
    }
}

impl Pair {
    /// Moves the other run to `cursor`, if that has moved or the other run's records have changed.
    pub(super) fn follow(&mut self, cursor: &Cursor, linger: Micros) {
        let followed = Some((cursor.time, cursor.shown));
        if self.followed == followed || self.other.awaited > 0 || self.other.cursor.marks.records == 0 {
            return;
        }
        let other = &mut self.other.cursor;
        let position = position(other, now(cursor));
        if self.followed.is_none() || position != other.position {
            other.go_back_to(CursorPosition { time: cursor.time, position: Some(position) }, linger);
        } else {
            other.time = cursor.time.min(other.known);
        }
        self.followed = followed;
        self.other.goal = None;
    }
}

impl Player {
    /// Moves the cursor of a pair by events and marks of either run. `None` leaves the action to the inspected run,
    /// which the other one then follows.
    pub(in crate::model) fn move_both(&mut self, action: &Action) -> Option<Vec<Effect>> {
        let Runs::Two(run, pair) = &mut self.runs else { return None };
        let cursors = [&run.cursor, &pair.other.cursor];
        let passed = cursors.map(|cursor| moment(cursor, cursor.position)).into_iter().max()?;
        let known = instant(cursors[0].known.min(cursors[1].known)).0;
        let target = match action {
            Action::StepForward => {
                let open = cursors.into_iter().filter(|cursor| cursor.timeline.record(cursor.position).is_some());
                open.map(|cursor| moment(cursor, after_event(cursor, cursor.position + 1))).min()
            }
            Action::StepBack => {
                let before = (passed.0, passed.1.saturating_sub(1));
                let moments = cursors.map(|cursor| moment(cursor, position(cursor, before)));
                moments.into_iter().max().filter(|moment| *moment > (0, 0)).or(Some(passed))
            }
            Action::NextMark | Action::PlayToMark => {
                let own = |cursor: &Cursor| {
                    let mark = cursor.marks.marks.iter().find(|mark| mark.position > cursor.position)?;
                    Some(moment(cursor, after_event(cursor, mark.position)))
                };
                let parting = pair.divergence(&run.cursor).filter(|parting| *parting > passed);
                cursors.into_iter().filter_map(own).chain(parting).min()
            }
            Action::PreviousMark => {
                let own = |cursor: &Cursor| {
                    let before = cursor.marks.marks.iter().rev().filter(|mark| mark.position <= cursor.position);
                    before.map(|mark| moment(cursor, after_event(cursor, mark.position))).find(|mark| *mark < passed)
                };
                let parting = pair.divergence(&run.cursor).filter(|parting| *parting < passed);
                cursors.into_iter().filter_map(own).chain(parting).max()
            }
            _ => None,
        };
        let target = target.filter(|target| target.0 <= known)?;
        if matches!(action, Action::PlayToMark) && !(self.playback.playing && pair.leg.is_some()) {
            pair.leg = Some(target);
            let from = Micros(target.0 as f64) - self.playback.speed.span(LEAD_MS);
            if from > run.cursor.time {
                self.seek_known(from);
            }
            self.playback.playing = true;
            self.playback.leg = None;
        } else {
            self.pause_at(target);
        }
        Some(self.prefetch())
    }

    /// Pauses both runs at a moment.
    pub(super) fn pause_at(&mut self, moment: Moment) {
        self.halt();
        let linger = self.linger();
        let Runs::Two(run, pair) = &mut self.runs else { return };
        for cursor in [&mut run.cursor, &mut pair.other.cursor] {
            let position = Some(position(cursor, moment));
            cursor.go_back_to(CursorPosition { time: Micros(moment.0 as f64), position }, linger);
        }
        pair.leg = None;
        pair.followed = Some((run.cursor.time, run.cursor.shown));
    }

    /// Limits playback to the slower run's known records and to the end of a play-to-next-mark segment.
    pub(in crate::model) fn within_pair(&self, time: Micros) -> Micros {
        let Some(pair) = self.pair() else { return time };
        time.min(pair.other.cursor.known).min(pair.leg.map_or(time, |leg| Micros(leg.0 as f64)))
    }

    /// The times of the last listed event before the cursor and of the next one, in either run.
    pub(in crate::model) fn surrounding_events(&mut self) -> (Micros, Micros) {
        let mut previous: Micros = Micros::ZERO;
        let mut next = Micros::INFINITY;
        for side in Side::BOTH {
            if let Some(run) = self.runs.side_mut(side) {
                previous = previous.max(Micros::from(run.cursor.latest.at));
                next = next.min(run.cursor.next_line());
            }
        }
        (previous, next)
    }
}

impl Pair {
    /// The moment of the first difference. `cursor` is that of the inspected run.
    pub(super) fn divergence(&self, cursor: &Cursor) -> Option<Moment> {
        let difference = self.difference.as_ref()?;
        let cursors = self.inspected.order(cursor, &self.other.cursor);
        let moments = Side::BOTH.map(|side| moment(cursors[side.index()], difference.positions[side.index()]));
        moments.into_iter().max()
    }
}
