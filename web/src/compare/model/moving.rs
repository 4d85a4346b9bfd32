//! Moves one cursor across two runs.
//!
//! The runs share the time, but each has its own position. If several events fall in the same microsecond, the runs
//! pass them in lockstep, so identical runs always show identical pictures.

use quorumscope_core::types::Time;

use super::{Pair, Runs, Side};
use crate::model::cursor::{Cursor, CursorLocation, to_record_time};
use crate::model::{Action, Effect, Player};
use crate::scene::motion::Micros;

/// How long to play before a mark, in milliseconds of real time. An election takes about this long to watch.
const MARK_LEAD_MS: f64 = 4_000.0;

/// A moment in both runs. Moments are ordered by time, and then by the number of events.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Moment {
    /// The time in microseconds.
    time_us: u64,
    /// The number of events at that time that have passed.
    events: usize,
}

impl Moment {
    /// The time, in the cursor's unit.
    pub(super) fn time(self) -> Micros {
        Micros(self.time_us as f64)
    }
}

/// Whether the record at `position` starts an event. A later message loss counts as a separate event here, because the
/// other run may have events before it.
fn begins_event(cursor: &Cursor, position: u64) -> bool {
    let Some(record) = cursor.timeline.record(position) else { return true };
    let previous = position.checked_sub(1).and_then(|previous| cursor.timeline.record(previous));
    record.body.begins_an_event() || previous.is_none_or(|previous| previous.at < record.at)
}

/// The end of the event that contains the record before `position`.
pub(crate) fn event_end(cursor: &Cursor, position: u64) -> u64 {
    (position..cursor.timeline.len()).find(|end| begins_event(cursor, *end)).unwrap_or(cursor.timeline.len())
}

/// The moment right after the record at `position - 1`.
fn moment_at(cursor: &Cursor, position: u64) -> Moment {
    let time_of = |position: u64| cursor.timeline.record(position).map_or(0, |record| record.at.0);
    let time_us = time_of(position.saturating_sub(1));
    let simultaneous = (0..position).rev().take_while(|earlier| time_of(*earlier) == time_us);
    let events = simultaneous.filter(|earlier| begins_event(cursor, *earlier)).count();
    Moment { time_us, events }
}

/// The moment right after the event that contains the record before `position`.
fn moment_after_event(cursor: &Cursor, position: u64) -> Moment {
    moment_at(cursor, event_end(cursor, position))
}

/// The position of a run at a moment.
fn position_of(cursor: &Cursor, moment: Moment) -> u64 {
    let position_after = |time_us: u64| cursor.timeline.position_at(Time(time_us));
    let mut position = moment.time_us.checked_sub(1).map_or(0, position_after);
    let end = position_after(moment.time_us);
    for _ in 0..moment.events {
        if position >= end {
            break;
        }
        position = event_end(cursor, position + 1);
    }
    position.min(end)
}

/// Returns a cursor's moment. A cursor past the last event at its time is also past all of the other run's events at
/// that time.
fn current_moment(cursor: &Cursor) -> Moment {
    let time_us = to_record_time(cursor.time).0;
    let next_record = cursor.timeline.record(cursor.position);
    if next_record.is_none_or(|record| record.at.0 > time_us) {
        return Moment { time_us, events: usize::MAX };
    }
    let last_event = moment_at(cursor, cursor.position);
    if last_event.time_us == time_us { last_event } else { Moment { time_us, events: 0 } }
}

/// The moment after the next event of a run.
fn next_event(cursor: &Cursor) -> Option<Moment> {
    cursor.timeline.record(cursor.position)?;
    Some(moment_after_event(cursor, cursor.position + 1))
}

/// The moment of the next mark of a run.
fn next_mark(cursor: &Cursor) -> Option<Moment> {
    let mark = cursor.marks.marks.iter().find(|mark| mark.position > cursor.position)?;
    Some(moment_after_event(cursor, mark.position))
}

/// The moment of a run's last mark before `current`.
fn previous_mark(cursor: &Cursor, current: Moment) -> Option<Moment> {
    let passed_marks = cursor.marks.marks.iter().rev().filter(|mark| mark.position <= cursor.position);
    passed_marks.map(|mark| moment_after_event(cursor, mark.position)).find(|moment| *moment < current)
}

impl Pair {
    /// Moves the other run to `cursor`, if that has moved or the other run's records have changed.
    pub(super) fn sync_to_cursor(&mut self, cursor: &Cursor, linger: Micros) {
        let synced_to = Some((cursor.time, cursor.view_version));
        if self.synced_to == synced_to || self.other.pending_opens > 0 || self.other.cursor.marks.records == 0 {
            return;
        }
        let other_cursor = &mut self.other.cursor;
        let position = position_of(other_cursor, current_moment(cursor));
        if self.synced_to.is_none() || position != other_cursor.position {
            other_cursor.seek_location(CursorLocation { time: cursor.time, position: Some(position) }, linger);
        } else {
            other_cursor.time = cursor.time.min(other_cursor.known_until);
        }
        self.synced_to = synced_to;
        self.other.seek_target = None;
    }
}

impl Player {
    /// Moves the cursor of a pair by events and marks of either run. `None` leaves the action to the inspected run,
    /// which the other one then follows.
    pub(crate) fn move_both(&mut self, action: &Action) -> Option<Vec<Effect>> {
        let Runs::Two(run, pair) = &mut self.runs else { return None };
        let cursors = [&run.cursor, &pair.other.cursor];
        let current = cursors.map(|cursor| moment_at(cursor, cursor.position)).into_iter().max()?;
        let known_us = to_record_time(cursors[0].known_until.min(cursors[1].known_until)).0;

        let target = match action {
            Action::StepForward => cursors.into_iter().filter_map(next_event).min()?,
            Action::StepBack => {
                let one_event_back = Moment { events: current.events.saturating_sub(1), ..current };
                let moments = cursors.map(|cursor| moment_at(cursor, position_of(cursor, one_event_back)));
                let previous = moments.into_iter().max()?;
                if previous == Moment::default() { current } else { previous }
            }
            Action::NextMark | Action::Next => {
                let divergence = pair.divergence(&run.cursor).filter(|moment| *moment > current);
                cursors.into_iter().filter_map(next_mark).chain(divergence).min()?
            }
            Action::PreviousMark | Action::Back => {
                let divergence = pair.divergence(&run.cursor).filter(|moment| *moment < current);
                cursors.into_iter().filter_map(|cursor| previous_mark(cursor, current)).chain(divergence).max()?
            }
            _ => return None,
        };
        if target.time_us > known_us {
            return None;
        }

        let is_playing_to_mark = self.playback.playing && pair.segment_end.is_some();
        if matches!(action, Action::Next) && !is_playing_to_mark {
            pair.segment_end = Some(target);
            let play_from = target.time() - self.playback.speed.span(MARK_LEAD_MS);
            if play_from > run.cursor.time {
                self.seek_within_known(play_from);
            }
            self.playback.playing = true;
        } else {
            self.pause_at(target);
        }
        Some(self.prefetch())
    }

    /// Pauses both runs at a moment.
    pub(super) fn pause_at(&mut self, moment: Moment) {
        self.stop_playback();
        let linger = self.linger();
        let Runs::Two(run, pair) = &mut self.runs else { return };
        for cursor in [&mut run.cursor, &mut pair.other.cursor] {
            let position = Some(position_of(cursor, moment));
            cursor.seek_location(CursorLocation { time: moment.time(), position }, linger);
        }
        pair.segment_end = None;
        pair.synced_to = Some((run.cursor.time, run.cursor.view_version));
    }

    /// Limits playback to the slower run's known records and to the end of a play-to-next-mark segment.
    pub(crate) fn clamp_to_pair(&self, time: Micros) -> Micros {
        let Some(pair) = self.pair() else { return time };
        let segment_end = pair.segment_end.map_or(time, Moment::time);
        time.min(pair.other.cursor.known_until).min(segment_end)
    }

    /// The times of the last listed event before the cursor and of the next one, in either run.
    pub(crate) fn surrounding_events(&mut self) -> (Micros, Micros) {
        let mut previous: Micros = Micros::ZERO;
        let mut next = Micros::INFINITY;
        for side in Side::BOTH {
            if let Some(run) = self.runs.side_mut(side) {
                previous = previous.max(Micros::from(run.cursor.latest_event_time));
                next = next.min(run.cursor.next_listed_event_time());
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
        let moments = Side::BOTH.map(|side| moment_at(cursors[side.index()], difference.positions[side.index()]));
        moments.into_iter().max()
    }
}
