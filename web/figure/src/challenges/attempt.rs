//! Replays the moves of an attempt, and judges the run.
//!
//! The scenario's own evaluator and property checkers decide every fact. Conditions are checked at the start and at the
//! end of each turn, which are the moments at which the player sees the run at rest. A goal that has been reached stays
//! reached, and counts only once all earlier goals have been reached.

use quorumscope_core::types::Time;
use quorumscope_lab::scenario::{ExpectationResult, Run, Scenario, Step};

use super::{Challenge, Condition, Move, names};

/// The maximum number of events in an attempt. The page judges on its main thread, and then keeps all records.
const MAX_EVENTS: u64 = 50_000;

/// The number of a rejected move, from 1, and the reason. The number is 0 if the run fails before the first move.
pub type MoveError = (usize, String);

/// The reason why a condition does not hold, or `None` if it holds.
type Unmet = Option<String>;

/// A sequence of legal moves, and its judgement.
#[derive(Clone, Debug, PartialEq)]
pub struct Attempt {
    /// The moves.
    pub moves: Vec<Move>,
    /// The challenge's scenario, with the moves as steps.
    pub scenario: Scenario,
    /// The state at the start, and then after each move.
    pub turns: Vec<Turn>,
    /// The results of the file's `given` at the start.
    pub(super) given: Vec<Unmet>,
}

/// The state of an attempt at the end of a turn.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Turn {
    /// The time at which the turn ends and the next move is made.
    pub end: Time,
    /// The number of goals reached so far.
    pub reached: usize,
    /// Whether the attempt goes on.
    pub status: Status,
    /// The checker's reason why the next goal is not reached, or why a condition is broken. May be empty.
    pub detail: String,
}

/// The result of an attempt so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Status {
    /// The player can make another move.
    #[default]
    Open,
    /// All goals are reached.
    Solved,
    /// The condition at this index of the file's `keep` does not hold.
    Broken(usize),
    /// All moves are used up, and a goal is not reached.
    OutOfMoves,
}

impl Attempt {
    /// Returns the state after the last move.
    ///
    /// # Panics
    /// Never: `turns` begins with the start.
    #[must_use]
    pub fn last(&self) -> &Turn {
        self.turns.last().expect("an attempt has a start")
    }
}

impl Challenge {
    /// Returns how often the move at index `kind` can still be made after `moves`; `None` if it has no limit.
    #[must_use]
    pub fn uses_left(&self, moves: &[Move], kind: usize) -> Option<usize> {
        let used = moves.iter().filter(|played| played.kind == kind).count();
        Some(self.file.moves.get(kind)?.uses?.saturating_sub(used))
    }

    /// Checks that the file allows `next` after `moves`. The simulator may still reject it.
    ///
    /// # Errors
    /// One sentence, without a full stop, that tells the player what to change.
    pub fn allows(&self, moves: &[Move], next: &Move) -> Result<(), String> {
        let (kind, (among, _)) = self.file.moves.get(next.kind).zip(self.kinds.get(next.kind)).ok_or("unknown move")?;
        if moves.len() >= self.file.limit {
            return Err(format!("the limit is {} moves", self.file.limit));
        }
        if self.uses_left(moves, next.kind) == Some(0) {
            return Err("this move is used up".into());
        }
        if !kind.select.contains(&next.nodes.len()) {
            return Err(match (*kind.select.start(), *kind.select.end()) {
                (_, 0) => "this move takes no nodes".into(),
                (_, 1) => "select one node for this move".into(),
                (least, most) if least == most => format!("select {most} nodes for this move"),
                (least, most) => format!("select {least} to {most} nodes for this move"),
            });
        }
        if !next.nodes.iter().all(|node| among.contains(node)) {
            return Err(format!("this move applies only to {}", names(among).join(", ")));
        }
        Ok(())
    }

    /// Runs the scenario with `moves`, and judges each turn.
    ///
    /// # Errors
    /// Fails if the file or the simulator rejects a move, if a move follows the end of the attempt, or if the run
    /// exceeds the limit on events.
    pub fn play(&self, moves: &[Move]) -> Result<Attempt, MoveError> {
        for (index, next) in moves.iter().enumerate() {
            self.allows(&moves[..index], next).map_err(|reason| (index + 1, reason))?;
        }
        let (scenario, ends) = self.scenario_after(moves).map_err(|error| (moves.len(), error.message))?;
        let (turns, given) = self.judge_run(&scenario, &ends)?;
        if turns.len() < ends.len() {
            return Err((turns.len(), "the attempt is already over".into()));
        }
        Ok(Attempt { moves: moves.to_vec(), scenario, turns, given })
    }

    /// Judges `scenario` at each of `ends`, until the attempt is over. Also returns the results of `given`.
    pub(super) fn judge_run(&self, scenario: &Scenario, ends: &[Time]) -> Result<(Vec<Turn>, Vec<Unmet>), MoveError> {
        let run = run(&self.with_checks(scenario, ends), ends)?;
        let mut results = run.expectations();
        let mut turns: Vec<Turn> = Vec::new();
        let mut given = Vec::new();
        for (number, end) in ends.iter().enumerate() {
            let mut unmet = Vec::new();
            let conditions = self.file.given.iter().chain(&self.file.goals).chain(&self.file.keep);
            for (condition, alternatives) in conditions.zip(&self.facts) {
                let own = results.split_off(..alternatives.len()).unwrap_or_default();
                unmet.push(why_unmet(condition, number, own));
            }
            let others = unmet.split_off(self.file.given.len());
            if number == 0 {
                given = unmet;
            }
            let turn = self.judge(number, *end, turns.last().map_or(0, |turn| turn.reached), &others);
            let is_over = turn.status != Status::Open;
            turns.push(turn);
            if is_over {
                break;
            }
        }
        Ok((turns, given))
    }

    /// Judges the turn of move `number`. `unmet` has the results of the goals, and then those of `keep`.
    fn judge(&self, number: usize, end: Time, reached: usize, unmet: &[Unmet]) -> Turn {
        let (goals, keep) = unmet.split_at(self.file.goals.len());
        let broken = keep.iter().position(Option::is_some);
        let gained = goals.iter().skip(reached).take_while(|unmet| unmet.is_none() && broken.is_none()).count();
        let reached = reached + gained;
        let (status, detail) = match (broken, goals.get(reached)) {
            (Some(broken), _) => (Status::Broken(broken), keep[broken].clone()),
            (None, None) => (Status::Solved, None),
            (None, Some(next)) if number >= self.file.limit => (Status::OutOfMoves, next.clone()),
            (None, Some(next)) => (Status::Open, next.clone()),
        };
        Turn { end, reached, status, detail: detail.unwrap_or_default() }
    }

    /// Returns `scenario` with one step for each alternative of each condition at each of `ends`. These steps precede
    /// the next move, and are the only ones with expectations.
    fn with_checks(&self, scenario: &Scenario, ends: &[Time]) -> Scenario {
        let mut checked = scenario.clone();
        for step in &mut checked.steps {
            step.expect.clear();
        }
        for &at in ends {
            let first = checked.steps.partition_point(|step| step.at < at);
            for (index, facts) in (first..).zip(self.facts.iter().flatten()) {
                let step = Step { at, after: None, wait: None, bind: Vec::new(), command: None, expect: facts.clone() };
                checked.steps.insert(index, step);
            }
        }
        checked
    }
}

/// Runs `scenario` up to the last of `ends`. An error has the number of the move in whose turn it occurred.
fn run(scenario: &Scenario, ends: &[Time]) -> Result<Run, MoveError> {
    let mut run = Run::new(scenario).map_err(|error| (0, error.message))?;
    run.set_recording(false);
    let Some((end, starts)) = ends.split_last() else { return Ok(run) };
    while run.next_at().is_some_and(|at| at <= *end) && run.simulation().events() <= MAX_EVENTS {
        run.step();
    }
    let number = starts.partition_point(|start| *start <= run.simulation().now());
    if let Some(error) = run.error() {
        return Err((number, error.message.clone()));
    }
    if run.simulation().events() > MAX_EVENTS {
        return Err((number, format!("the run exceeds {MAX_EVENTS} events; the challenge needs shorter turns")));
    }
    Ok(run)
}

/// Returns why `condition` does not hold after `moves` moves, given the results of its alternatives.
fn why_unmet(condition: &Condition, moves: usize, results: &[ExpectationResult]) -> Unmet {
    if moves < condition.after_moves {
        return Some(format!("it needs {} moves", condition.after_moves));
    }
    match results {
        _ if results.iter().any(|result| result.held == Some(true)) => None,
        [only] => Some(only.detail.clone()),
        _ => Some("none of its alternatives holds".into()),
    }
}
