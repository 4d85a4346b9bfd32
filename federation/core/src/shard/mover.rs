//! The coordinator that moves a range between groups.
//!
//! The leader of the global group starts a [`Mover`] for each move in the map. All progress is stored in the logs of
//! the source, target and global groups, and every step is idempotent. A mover may therefore fail at any step, and the
//! next leader's mover resumes from there. Concurrent movers for the same move are safe.

use quorumscope_core::types::{MonoTime, TimeDelta};

use super::{Command, Cursor, GroupId, MoveOutcome, Query, RangeMove, Rule, Rules, ShardRequest, ShardResponse};

/// If no response arrives within this timeout, the mover aborts by asking the target to reject the range.
const RESPONSE_TIMEOUT: TimeDelta = TimeDelta::from_secs(5);

/// The stages of a successful move.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The target is prepared first, so that the range is not frozen if the target has no quorum.
    Expect,
    /// The source stops serving the range.
    Freeze,
    /// The source exports a chunk.
    Export,
    /// The target installs a chunk or rejects the range.
    Install,
    /// The global group records the verdict in the map.
    Record,
    /// The source drops or unfreezes the range.
    Release,
    /// The global group removes the move from the map.
    Finish,
}

impl Stage {
    /// All stages.
    pub const ALL: [Self; 7] =
        [Self::Expect, Self::Freeze, Self::Export, Self::Install, Self::Record, Self::Release, Self::Finish];

    /// Returns the stage's name in scenario files.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["expect", "freeze", "export", "install", "record", "release", "finish"][self as usize]
    }
}

/// Drives one move. The caller retries [`Mover::next_request`] until it has a response for [`Mover::on_response`].
#[derive(Clone, Debug)]
pub struct Mover {
    order: RangeMove,
    rules: Rules,
    /// The next request, or `None` once the mover has finished.
    next: Option<(Stage, ShardRequest)>,
    /// The start of the next chunk that the target needs.
    cursor: Option<Cursor>,
    frozen: bool,
    last_response: MonoTime,
}

impl Mover {
    /// Starts or resumes a move listed in the map.
    #[must_use]
    pub fn new(order: RangeMove, rules: Rules, now: MonoTime) -> Self {
        let mut mover = Self { order, rules, next: None, cursor: None, frozen: false, last_response: now };
        match order.verdict {
            None => mover.command(Stage::Expect, Command::Expect(order.id, order.range)),
            Some(verdict) => mover.on_response(now, ShardResponse::Recorded(verdict)),
        }
        mover
    }

    /// Returns the next request with its stage and destination group, or `None` if the mover has finished.
    pub fn next_request(&mut self, now: MonoTime) -> Option<(Stage, GroupId, ShardRequest)> {
        if self.order.verdict.is_none() && self.next.is_some() && now >= self.last_response + RESPONSE_TIMEOUT {
            if self.rules.on(Rule::ThawAfterRefuse) {
                // The last chunk may be in flight, so only the target's log can decide that the move has failed.
                self.command(Stage::Install, Command::Reject(self.order.id));
            } else {
                self.on_response(now, ShardResponse::Decided(MoveOutcome::Rejected));
            }
        }
        let (stage, request) = self.next.clone()?;
        let group = match stage {
            Stage::Expect | Stage::Install => GroupId::Shard(self.order.to),
            Stage::Freeze | Stage::Export | Stage::Release => GroupId::Shard(self.order.from),
            Stage::Record | Stage::Finish => GroupId::Global,
        };
        Some((stage, group, request))
    }

    /// Handles the response to any of this mover's requests.
    pub fn on_response(&mut self, now: MonoTime, response: ShardResponse) {
        let id = self.order.id;
        self.last_response = now;
        match response {
            ShardResponse::Wants(cursor) => {
                self.cursor = Some(cursor);
                self.fetch();
            }
            ShardResponse::Frozen => {
                self.frozen = true;
                self.fetch();
            }
            ShardResponse::Chunk(chunk) => self.command(Stage::Install, Command::Install(id, chunk)),
            ShardResponse::Decided(verdict) => {
                self.order.verdict = Some(verdict);
                self.command(Stage::Record, Command::Record(id, verdict));
            }
            ShardResponse::Recorded(verdict) => self.command(Stage::Release, Command::Release(id, verdict)),
            ShardResponse::Released => self.command(Stage::Finish, Command::Finish(id)),
            // Stop. If the move is still in the map, the global leader starts a new mover.
            ShardResponse::Over
            | ShardResponse::Malformed
            | ShardResponse::Written(_)
            | ShardResponse::Value(_)
            | ShardResponse::Item(_)
            | ShardResponse::Done
            | ShardResponse::NotHere
            | ShardResponse::NoSession
            | ShardResponse::Outdated
            | ShardResponse::Reused
            | ShardResponse::Opened(_)
            | ShardResponse::Map(_)
            | ShardResponse::Ordered(_)
            | ShardResponse::Rejected(_) => self.next = None,
        }
    }

    fn fetch(&mut self) {
        let RangeMove { id, range, .. } = self.order;
        match self.cursor.clone().filter(|_| self.frozen) {
            Some(cursor) => self.next = Some((Stage::Export, ShardRequest::Query(Query::Export(id, cursor)))),
            None => self.command(Stage::Freeze, Command::Freeze(id, range)),
        }
    }

    fn command(&mut self, stage: Stage, command: Command) {
        self.next = Some((stage, ShardRequest::Command(command)));
    }
}
