//! Finds the periods in which each member's process was not running.
//!
//! The rules in `cause` read only the lines near a leader change, but a member may have stopped long before it.

use super::cause::MAX_SHUTDOWN_TIME;
use super::cluster::Cluster;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::incident::CLOCK_TOLERANCE;
use super::stamp::SECOND;
use crate::Timestamp;

/// How long a closed connection counts for a member without a log, whose restart may leave no line.
const MAX_RETRY_INTERVAL: i64 = 30 * SECOND;
/// The maximum time from the first sign of life of a new process until it logs its start.
const MAX_STARTUP_TIME: i64 = 10 * SECOND;

/// A period in which a member's process was not running.
#[derive(Clone, Copy)]
pub(super) struct Downtime<'a> {
    /// The member's shutdown, the first closed connection to it, or else its restart.
    pub line: &'a Event,
    /// The time of `line`. If that is the restart, the time of the member's previous event.
    pub since: Timestamp,
    /// The time of the restart, or [`Timestamp::MAX`] if the member's log shows none.
    pub until: Timestamp,
}

impl<'a> Downtime<'a> {
    fn starting_with(line: &'a Event) -> Self {
        Self { line, since: line.at, until: Timestamp::MAX }
    }

    /// Whether a line shows the exit. If not, the process may have run for any part of the period.
    pub fn is_observed(&self) -> bool {
        self.line.kind != EventKind::Started
    }

    pub fn is_shutdown(&self) -> bool {
        self.line.kind == EventKind::Stopping
    }
}

/// The downtimes of each member, in order.
pub(super) struct Downtimes<'a>(Vec<Vec<Downtime<'a>>>);

impl<'a> Downtimes<'a> {
    pub fn new(cluster: &'a Cluster) -> Self {
        let mut histories = vec![History::default(); cluster.members.len()];
        // A member's silence shows nothing if its lines may have been dropped or given to another writer.
        if !cluster.has_interleaved_logs && !cluster.is_untimed {
            for event in &cluster.events {
                histories[event.writer].on_own_event(event, !cluster.lacks_info_lines(event.writer));
                if let Some(peer) = event.peer
                    && peer != event.writer
                {
                    histories[peer].on_peer_event(event, cluster.has_log(peer));
                }
            }
        }

        let mut downtimes = Vec::new();
        for (history, member) in histories.into_iter().zip(&cluster.members) {
            downtimes.push(history.finish(member.log.map(|log| log.end)));
        }
        Self(downtimes)
    }

    /// Returns the downtime of `member` that covers `at`.
    pub fn find(&self, member: MemberIndex, at: Timestamp) -> Option<Downtime<'a>> {
        let downtimes = &self.0[member];
        let begun = downtimes.partition_point(|downtime| downtime.since <= at);
        downtimes[..begun].last().copied().filter(|downtime| at < downtime.until)
    }

    /// Returns the first closed connection to a member that had exited without a shutdown by `end`, but after `start`.
    pub fn abrupt_exit(&self, member: MemberIndex, start: Timestamp, end: Timestamp) -> Option<&'a Event> {
        // `end` may be the time of the restart.
        let downtime = self.find(member, end - 1)?;
        let is_abrupt_exit = downtime.is_observed() && !downtime.is_shutdown() && downtime.since >= start;
        is_abrupt_exit.then_some(downtime.line)
    }
}

/// What the events so far show about one member's process.
#[derive(Clone, Default)]
struct History<'a> {
    ended: Vec<Downtime<'a>>,
    /// The downtime that no later line has refuted or ended.
    current: Option<Downtime<'a>>,
    /// The latest closed connection that a sign of life has followed. It was an exit only if a start comes soon.
    reopened: Option<Downtime<'a>>,
    last_own_event: Option<&'a Event>,
}

impl<'a> History<'a> {
    fn on_own_event(&mut self, event: &'a Event, has_info_lines: bool) {
        let previous = self.last_own_event.replace(event);
        if event.kind == EventKind::Started
            && let Some(reopened) = self.reopened.take()
            && self.current.is_none()
            && event.at < reopened.until + MAX_STARTUP_TIME
        {
            self.current = Some(reopened);
        }

        match (event.kind, self.current) {
            (EventKind::Started, Some(downtime)) => {
                self.ended.push(Downtime { until: event.at.min(downtime.until), ..downtime });
                self.current = None;
            }
            (EventKind::Started, None) => {
                if has_info_lines && let Some(previous) = previous {
                    self.ended.push(Downtime { line: event, since: previous.last_at.min(event.at), until: event.at });
                }
            }
            // A process keeps logging while it shuts down. If it goes on, the line of its restart is missing.
            (kind, Some(downtime)) if downtime.is_shutdown() => {
                let has_restarted = kind == EventKind::WonElection || event.at > downtime.since + MAX_SHUTDOWN_TIME;
                if has_restarted {
                    self.current = None;
                }
            }
            (EventKind::Stopping, _) => self.current = Some(Downtime::starting_with(event)),
            (_, Some(downtime)) if event.last_at > downtime.since + CLOCK_TOLERANCE => self.on_sign_of_life(event),
            _ => {}
        }
    }

    fn on_sign_of_life(&mut self, event: &Event) {
        if let Some(downtime) = self.current.take() {
            self.reopened = Some(Downtime { until: event.at, ..downtime });
        }
    }

    fn on_peer_event(&mut self, event: &'a Event, has_log: bool) {
        if self.current.is_some_and(|downtime| downtime.is_shutdown()) {
            return;
        }
        if event.kind == EventKind::PeerConnected {
            self.on_sign_of_life(event);
        }
        if event.kind != EventKind::PeerUnreachable || event.failure != Failure::Closed {
            return;
        }

        // A process refuses connections while it starts, and its merged lines may continue past this one.
        let is_running = self.last_own_event.is_some_and(|own| {
            let is_starting = own.kind == EventKind::Started && event.is_refused && event.at < own.at + SECOND;
            is_starting || own.last_at > event.latest_possible_at() + CLOCK_TOLERANCE
        });
        if is_running {
            return;
        }

        self.ended.extend(self.current.take_if(|downtime| downtime.until < event.at));
        let downtime = self.current.get_or_insert(Downtime::starting_with(event));
        if !has_log {
            downtime.until = event.last_at + MAX_RETRY_INTERVAL;
        }
    }

    /// Returns all downtimes. `log_end` is the time of the member's last line, which need not be an event.
    fn finish(mut self, log_end: Option<Timestamp>) -> Vec<Downtime<'a>> {
        if let Some(downtime) = self.current {
            let grace_period = if downtime.is_shutdown() { MAX_SHUTDOWN_TIME } else { SECOND };
            if log_end.is_none_or(|end| end <= downtime.since + grace_period) {
                self.ended.push(downtime);
            }
        }
        self.ended
    }
}
