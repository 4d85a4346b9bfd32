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
        match self {
            Self::Expect => "expect",
            Self::Freeze => "freeze",
            Self::Export => "export",
            Self::Install => "install",
            Self::Record => "record",
            Self::Release => "release",
            Self::Finish => "finish",
        }
    }
}

/// Drives one move. The caller retries [`Mover::next_request`] until it has a response for [`Mover::on_response`].
#[derive(Clone, Debug)]
pub struct Mover {
    range_move: RangeMove,
    rules: Rules,
    /// The next request, or `None` once the mover has finished.
    next: Option<(Stage, ShardRequest)>,
    /// The start of the next chunk that the target needs.
    cursor: Option<Cursor>,
    is_frozen: bool,
    last_response: MonoTime,
}

impl Mover {
    /// Starts or resumes a move listed in the map.
    #[must_use]
    pub fn new(range_move: RangeMove, rules: Rules, now: MonoTime) -> Self {
        let mut mover = Self { range_move, rules, next: None, cursor: None, is_frozen: false, last_response: now };
        match range_move.verdict {
            None => mover.set_next_command(Stage::Expect, Command::Expect(range_move.id, range_move.range)),
            Some(verdict) => mover.on_response(now, ShardResponse::Recorded(verdict)),
        }
        mover
    }

    /// Returns the next request with its stage and destination group, or `None` if the mover has finished.
    pub fn next_request(&mut self, now: MonoTime) -> Option<(Stage, GroupId, ShardRequest)> {
        let is_undecided = self.range_move.verdict.is_none() && self.next.is_some();
        if is_undecided && now >= self.last_response + RESPONSE_TIMEOUT {
            if self.rules.on(Rule::ThawAfterRefuse) {
                // The last chunk may be in flight, so only the target's log can decide that the move has failed.
                self.set_next_command(Stage::Install, Command::Reject(self.range_move.id));
            } else {
                self.on_response(now, ShardResponse::Decided(MoveOutcome::Rejected));
            }
        }

        let (stage, request) = self.next.clone()?;
        let group = match stage {
            Stage::Expect | Stage::Install => GroupId::Shard(self.range_move.to),
            Stage::Freeze | Stage::Export | Stage::Release => GroupId::Shard(self.range_move.from),
            Stage::Record | Stage::Finish => GroupId::Global,
        };
        Some((stage, group, request))
    }

    /// Handles the response to any of this mover's requests.
    pub fn on_response(&mut self, now: MonoTime, response: ShardResponse) {
        let id = self.range_move.id;
        self.last_response = now;
        match response {
            ShardResponse::Wants(cursor) => {
                self.cursor = Some(cursor);
                self.freeze_or_export();
            }
            ShardResponse::Frozen => {
                self.is_frozen = true;
                self.freeze_or_export();
            }
            ShardResponse::Chunk(chunk) => self.set_next_command(Stage::Install, Command::Install(id, chunk)),
            ShardResponse::Decided(verdict) => {
                self.range_move.verdict = Some(verdict);
                self.set_next_command(Stage::Record, Command::Record(id, verdict));
            }
            ShardResponse::Recorded(verdict) => self.set_next_command(Stage::Release, Command::Release(id, verdict)),
            ShardResponse::Released => self.set_next_command(Stage::Finish, Command::Finish(id)),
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

    fn freeze_or_export(&mut self) {
        let RangeMove { id, range, .. } = self.range_move;
        if self.is_frozen
            && let Some(cursor) = self.cursor.clone()
        {
            self.next = Some((Stage::Export, ShardRequest::Query(Query::Export(id, cursor))));
        } else {
            self.set_next_command(Stage::Freeze, Command::Freeze(id, range));
        }
    }

    fn set_next_command(&mut self, stage: Stage, command: Command) {
        self.next = Some((stage, ShardRequest::Command(command)));
    }
}
