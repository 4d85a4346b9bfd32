//! Who drives a move?
//!
//! The leader of the global group starts a [`Mover`] for each move in the map. The three logs hold all progress, and
//! each step can be repeated. So a mover may die at any step, and the next leader's mover goes on from there. Several
//! movers of one move do no harm.

use quorumscope_core::types::{Mono, Span};

use super::{Answer, Command, Cursor, GroupId, Move, Query, Question, Rule, Rules, Verdict};

/// After this long without an answer the mover asks the target to refuse the range.
const PATIENCE: Span = Span::from_secs(5);

/// The steps of a move that succeeds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    /// The target hears of the move first, so that a target without a quorum freezes nothing.
    Expect,
    /// The source stops serving the range.
    Freeze,
    /// The source gives a chunk.
    Export,
    /// The target takes a chunk, or refuses the range.
    Install,
    /// The map takes the verdict.
    Record,
    /// The source drops or thaws the range.
    Release,
    /// The map forgets the move.
    Finish,
}

impl Stage {
    /// All stages.
    pub const ALL: [Self; 7] =
        [Self::Expect, Self::Freeze, Self::Export, Self::Install, Self::Record, Self::Release, Self::Finish];

    /// Its name in a scenario file.
    #[must_use]
    pub fn name(self) -> &'static str {
        ["expect", "freeze", "export", "install", "record", "release", "finish"][self as usize]
    }
}

/// Drives one move. Its caller repeats [`Mover::question`] until [`Mover::on_answer`] has an answer.
#[derive(Clone, Debug)]
pub struct Mover {
    order: Move,
    rules: Rules,
    /// `None` at the end.
    next: Option<(Stage, Question)>,
    /// The chunk that the target wants.
    cursor: Option<Cursor>,
    frozen: bool,
    answered: Mono,
}

impl Mover {
    /// Begins or resumes a move of the map.
    #[must_use]
    pub fn new(order: Move, rules: Rules, now: Mono) -> Self {
        let mut mover = Self { order, rules, next: None, cursor: None, frozen: false, answered: now };
        match order.verdict {
            None => mover.command(Stage::Expect, Command::Expect(order.id, order.range)),
            Some(verdict) => mover.on_answer(now, Answer::Recorded(verdict)),
        }
        mover
    }

    /// What to ask now, and whom. `None`: this mover has ended.
    pub fn question(&mut self, now: Mono) -> Option<(Stage, GroupId, Question)> {
        if self.order.verdict.is_none() && self.next.is_some() && now >= self.answered + PATIENCE {
            if self.rules.on(Rule::ThawAfterRefuse) {
                // The last chunk may be on its way, so only the target's log can say that the move has failed.
                self.command(Stage::Install, Command::Refuse(self.order.id));
            } else {
                self.on_answer(now, Answer::Decided(Verdict::Refused));
            }
        }
        let (stage, question) = self.next.clone()?;
        let group = match stage {
            Stage::Expect | Stage::Install => GroupId::Shard(self.order.to),
            Stage::Freeze | Stage::Export | Stage::Release => GroupId::Shard(self.order.from),
            Stage::Record | Stage::Finish => GroupId::Global,
        };
        Some((stage, group, question))
    }

    /// Takes the answer to any of its questions.
    pub fn on_answer(&mut self, now: Mono, answer: Answer) {
        let id = self.order.id;
        self.answered = now;
        match answer {
            Answer::Wants(cursor) => {
                self.cursor = Some(cursor);
                self.fetch();
            }
            Answer::Frozen => {
                self.frozen = true;
                self.fetch();
            }
            Answer::Chunk(chunk) => self.command(Stage::Install, Command::Install(id, chunk)),
            Answer::Decided(verdict) => {
                self.order.verdict = Some(verdict);
                self.command(Stage::Record, Command::Record(id, verdict));
            }
            Answer::Recorded(verdict) => self.command(Stage::Release, Command::Release(id, verdict)),
            Answer::Released => self.command(Stage::Finish, Command::Finish(id)),
            // If the map still has the move, its leader starts another mover.
            Answer::Over
            | Answer::Malformed
            | Answer::Written(_)
            | Answer::Value(_)
            | Answer::Item(_)
            | Answer::Done
            | Answer::NotHere
            | Answer::NoSession
            | Answer::Outdated
            | Answer::Opened(_)
            | Answer::Map(_)
            | Answer::Ordered(_)
            | Answer::Refused(_) => self.next = None,
        }
    }

    fn fetch(&mut self) {
        let Move { id, range, .. } = self.order;
        match self.cursor.clone().filter(|_| self.frozen) {
            Some(cursor) => self.next = Some((Stage::Export, Question::Query(Query::Export(id, cursor)))),
            None => self.command(Stage::Freeze, Command::Freeze(id, range)),
        }
    }

    fn command(&mut self, stage: Stage, command: Command) {
        self.next = Some((stage, Question::Command(command)));
    }
}
