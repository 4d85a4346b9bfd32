//! The player's progress through a challenge.
//!
//! Each move is judged at once by `quorumscope_figure::challenges`, exactly as the command line judges it. The source
//! then runs the attempt's scenario, and playback shows the turn and stops at its end. The panel shows the judgement of
//! the last turn that playback has finished, so it never reveals a result early. The selection is the partition tool's.
//! A hard challenge uses the laboratory's selection instead, which can also be a link or a message.

use std::collections::BTreeSet;
use std::sync::Arc;

use quorumscope_core::types::{NodeId, Time};
use quorumscope_figure::challenges::{Attempt, Challenge, Move, Status, Turn, link};
use quorumscope_lab::presentation::timeline::{Mark, MarkKind};
use quorumscope_lab::view::View;

use super::cursor::{Cursor, CursorPosition};
use super::playing::SeekTarget;
use super::selection::{Selection, Tool, Views};
use super::{Action, Effect, Model, Notice, failures};
use crate::scene::motion::Micros;
use crate::scene::sides::is_weakened;
use crate::shared::Shared;
use crate::words::{challenge as words, notice};

/// How long the solution pauses at each move, in milliseconds, so that its label can be read.
const MOVE_PAUSE_MS: f64 = 1_200.0;
/// The cap on a frame's duration, in milliseconds. A longer gap means that the tab slept.
const LONGEST_FRAME_MS: f64 = 100.0;

/// The state of the challenges.
#[derive(Default)]
pub struct Challenges {
    /// The open screen. Without one, the page shows a lesson or the laboratory.
    pub screen: Option<Screen>,
    /// The ids of the solved built-in challenges, separated by spaces.
    pub solved: String,
}

/// A screen of the challenges.
pub enum Screen {
    /// The list of challenges.
    List,
    /// One challenge.
    Game(Game),
}

/// An open challenge.
#[derive(Clone, PartialEq)]
pub struct Game {
    /// The challenge.
    pub challenge: Arc<Challenge>,
    /// The moves so far, and their judgement.
    pub attempt: Shared<Attempt>,
    /// The number of revealed hints.
    pub hints: usize,
    /// Why the last move was rejected, as a sentence. It stays until the next move.
    pub rejection: Option<String>,
    /// The player's own attempt, while `attempt` is the file's solution.
    pub own: Option<Shared<Attempt>>,
    /// The URL fragment of the player's own attempt.
    link: Shared<String>,
    /// The remaining pause of playback, in milliseconds.
    pause_ms: f64,
    /// Whether the end of the attempt has been announced.
    announced: bool,
}

/// An action in the challenges.
#[derive(Clone, Debug, PartialEq)]
pub enum ChallengeAction {
    /// Show the list.
    List,
    /// Open a challenge after these moves, which are written as in a link.
    Open(Arc<Challenge>, String),
    /// Make a move.
    Move(Move),
    /// Take back the last move, or stop watching the solution.
    Undo,
    /// Take back all moves.
    Restart,
    /// Reveal the next hint.
    Hint,
    /// Play the file's solution.
    Watch,
    /// Jump to the end of playback.
    Skip,
    /// Play the last move again.
    Replay,
}

impl Challenges {
    /// Returns the open challenge.
    #[must_use]
    pub fn game(&self) -> Option<&Game> {
        match &self.screen {
            Some(Screen::Game(game)) => Some(game),
            Some(Screen::List) | None => None,
        }
    }

    fn game_mut(&mut self) -> Option<&mut Game> {
        match &mut self.screen {
            Some(Screen::Game(game)) => Some(game),
            Some(Screen::List) | None => None,
        }
    }

    /// Returns the URL fragment of the open screen.
    #[must_use]
    pub fn link(&self) -> Option<&str> {
        self.screen.as_ref()?;
        Some(self.game().map_or(link::LIST, |game| game.link.as_str()))
    }
}

/// Returns whether `solved`, a value of [`Challenges::solved`], lists `challenge`.
#[must_use]
pub fn is_solved(solved: &str, challenge: &Challenge) -> bool {
    solved.split(' ').any(|id| Some(id) == challenge.id())
}

fn end_of(turn: &Turn) -> Micros {
    turn.end.0 as f64
}

fn empty_selection(challenge: &Challenge) -> Tool {
    if challenge.is_hard() { Tool::Select } else { Tool::Partition(BTreeSet::new()) }
}

fn at(time: Micros) -> CursorPosition {
    CursorPosition { time, position: None }
}

impl Model {
    /// Handles the general actions that mean something else in a challenge. Returns `None` for all others.
    pub(super) fn reduce_in_challenge(&mut self, action: &Action) -> Option<Vec<Effect>> {
        let is_hard = self.challenges.game()?.challenge.is_hard();
        match action {
            Action::Choose(node) if is_hard => {
                let subject = Some(Selection::Node(*node));
                return Some(self.select_subject(if self.selection == subject { None } else { subject }));
            }
            // The debugger lists the causes of a step.
            Action::Select(Some(Selection::Record(_))) => return None,
            // A message of an earlier turn has no moves, but it has a step.
            Action::Select(Some(message @ Selection::Message(..)))
                if self.sheet.is_some() && self.position_of(*message).is_some() =>
            {
                return None;
            }
            Action::Select(subject) if is_hard => return Some(self.select_subject(*subject)),
            Action::Tool(_) if is_hard => {}
            Action::Frame(elapsed_ms) => self.play_turn(elapsed_ms.clamp(0.0, LONGEST_FRAME_MS)),
            Action::Choose(node) => self.toggle_node(*node),
            Action::Tool(Tool::Partition(nodes)) => self.select_nodes(nodes.clone()),
            Action::Tool(Tool::Select) => self.select_nodes(BTreeSet::new()),
            // The debugger may have left the cursor in an earlier turn.
            Action::Sheet(None) if self.sheet.is_some() => {
                self.sheet = None;
                self.selection = None;
                return Some(self.on_challenge_action(ChallengeAction::Skip));
            }
            // Playback has no other control that could resume it.
            Action::Blank(blank) => self.blank = *blank,
            Action::Select(_) => {}
            _ => return None,
        }
        Some(Vec::new())
    }

    pub(super) fn on_challenge_action(&mut self, action: ChallengeAction) -> Vec<Effect> {
        match (action, self.challenges.game().cloned()) {
            (ChallengeAction::List, _) => self.list_challenges(),
            (ChallengeAction::Open(challenge, moves), _) => return self.open_challenge(challenge, &moves),
            (_, None) => {}
            (ChallengeAction::Move(next), Some(game)) => return self.make_move(&game, next),
            (ChallengeAction::Undo, Some(Game { own: Some(own), .. })) => return self.show_attempt(own, None, None),
            (ChallengeAction::Undo, Some(game)) => {
                return self.rewind(&game, game.attempt.moves.len().saturating_sub(1));
            }
            (ChallengeAction::Restart, Some(game)) => return self.rewind(&game, 0),
            (ChallengeAction::Hint, Some(_)) => return self.reveal_hint(),
            (ChallengeAction::Watch, Some(game)) => return self.watch_solution(game),
            (ChallengeAction::Skip, Some(game)) => self.move_cursor(end_of(game.attempt.last()), false),
            (ChallengeAction::Replay, Some(game)) => {
                if let Some(before) = game.attempt.turns.iter().nth_back(1) {
                    self.move_cursor(end_of(before), true);
                }
            }
        }
        Vec::new()
    }

    fn list_challenges(&mut self) {
        self.halt();
        self.learning = None;
        self.challenges.screen = Some(Screen::List);
    }

    /// Opens `challenge` at the end of `moves`. If they are rejected, opens it at its start and says why.
    fn open_challenge(&mut self, challenge: Arc<Challenge>, moves: &str) -> Vec<Effect> {
        let replayed = link::replay(&challenge, moves);
        let problem = replayed.as_ref().err().cloned();
        let mut effects = Vec::new();
        let advice = match replayed
            .or_else(|reason| if moves.is_empty() { Err(reason) } else { link::replay(&challenge, "") })
        {
            Ok(attempt) => {
                self.learning = None;
                effects = self.begin(attempt.scenario.clone().into(), Some(at(end_of(attempt.last()))));
                self.speed = self.speed.faster();
                self.views = Views::Both;
                self.sheet = None;
                self.tool = empty_selection(&challenge);
                self.challenges.screen = Some(Screen::Game(Game {
                    link: Shared::new(link::make(&challenge, &attempt.moves)),
                    challenge,
                    attempt: Shared::new(attempt),
                    hints: 0,
                    rejection: None,
                    own: None,
                    pause_ms: 0.0,
                    announced: false,
                }));
                words::STARTS_OVER
            }
            Err(_) => {
                self.list_challenges();
                words::CHOOSE
            }
        };
        self.notice = problem.map(|reason| Notice { text: notice::and(&reason, advice), bad: true, undo: false });
        effects
    }

    /// Returns the selected nodes, sorted.
    #[must_use]
    pub fn selected_nodes(&self) -> Vec<NodeId> {
        match &self.tool {
            Tool::Partition(nodes) => nodes.iter().copied().collect(),
            Tool::Select => Vec::from_iter(self.selection.and_then(Selection::node)),
        }
    }

    /// Selects a node, link or message in a hard challenge. Moves apply to the end of the turn, so playback skips there.
    fn select_subject(&mut self, subject: Option<Selection>) -> Vec<Effect> {
        self.select(None);
        let Some(game) = self.challenges.game() else { return Vec::new() };
        if subject.is_none() || game.own.is_some() {
            return Vec::new();
        }
        self.move_cursor(end_of(game.attempt.last()), false);
        self.select(subject);
        vec![Effect::Focus(".action-menu button")]
    }

    fn toggle_node(&mut self, node: NodeId) {
        let Tool::Partition(mut nodes) = self.tool.clone() else { return };
        let takes_several = |game: &Game| game.challenge.file.moves.iter().any(|kind| *kind.select.end() > 1);
        if !nodes.remove(&node) {
            if !self.challenges.game().is_some_and(takes_several) {
                nodes.clear();
            }
            nodes.insert(node);
        }
        self.select_nodes(nodes);
    }

    fn select_nodes(&mut self, mut nodes: BTreeSet<NodeId>) {
        let Some(game) = self.challenges.game_mut() else { return };
        let selectable = game.challenge.selectable();
        if let Some(other) = nodes.iter().find(|node| !selectable.contains(node)) {
            game.rejection = Some(words::not_selectable(*other));
        }
        let is_playable = game.own.is_none() && game.attempt.last().status == Status::Open;
        nodes.retain(|node| is_playable && selectable.contains(node));
        self.tool = Tool::Partition(nodes);
    }

    fn make_move(&mut self, game: &Game, next: Move) -> Vec<Effect> {
        let start = end_of(game.attempt.last());
        // The previous move may have ended the attempt while its turn is still playing.
        if game.own.is_some() || game.attempt.last().status != Status::Open {
            self.move_cursor(start, false);
            return Vec::new();
        }
        let is_instant = game.challenge.is_hard() && game.challenge.counts(&next);
        let mut moves = game.attempt.moves.clone();
        moves.push(next);
        match game.challenge.play(&moves) {
            Ok(attempt) => {
                let is_new =
                    attempt.last().status == Status::Solved && !is_solved(&self.challenges.solved, &game.challenge);
                let mut effects = self.show_attempt(Shared::new(attempt), None, (!is_instant).then_some(start));
                if is_instant {
                    // The menu that had the focus is gone.
                    effects.push(Effect::Focus(".deck .moves button"));
                }
                if let Some(id) = game.challenge.id().filter(|_| is_new) {
                    self.challenges.solved = format!("{} {id}", self.challenges.solved).trim().into();
                    effects.push(Effect::SaveSolved(self.challenges.solved.clone()));
                }
                effects
            }
            Err((_, reason)) => {
                if let Some(game) = self.challenges.game_mut() {
                    game.rejection = Some(words::rejected(&reason));
                }
                Vec::new()
            }
        }
    }

    /// Keeps only the first `count` moves.
    fn rewind(&mut self, game: &Game, count: usize) -> Vec<Effect> {
        // Every prefix of a legal attempt is legal.
        let Ok(attempt) = game.challenge.play(&game.attempt.moves[..count]) else { return Vec::new() };
        self.show_attempt(Shared::new(attempt), None, None)
    }

    fn reveal_hint(&mut self) -> Vec<Effect> {
        let Some(game) = self.challenges.game_mut() else { return Vec::new() };
        game.hints = (game.hints + 1).min(game.challenge.file.hints.len());
        vec![Effect::Focus(".hints li:last-child")]
    }

    fn watch_solution(&mut self, game: Game) -> Vec<Effect> {
        let solution = game.challenge.play(&game.challenge.solution).ok();
        let Some(solution) = solution.filter(|attempt| attempt.last().status == Status::Solved) else {
            self.notice = Some(Notice { text: words::BAD_SOLUTION.into(), bad: true, undo: false });
            return Vec::new();
        };
        let start = solution.turns.first().map(end_of);
        self.show_attempt(Shared::new(solution), game.own.or(Some(game.attempt)), start)
    }

    /// Loads the run of `attempt`, and plays it from the time `from` or else shows its end. `own` is the player's
    /// attempt if `attempt` is the solution.
    fn show_attempt(
        &mut self,
        attempt: Shared<Attempt>,
        own: Option<Shared<Attempt>>,
        from: Option<Micros>,
    ) -> Vec<Effect> {
        let Some(game) = self.challenges.game_mut() else { return Vec::new() };
        let end = end_of(attempt.last());
        let scenario = attempt.scenario.clone().into();
        game.link = Shared::new(link::make(&game.challenge, &own.as_ref().unwrap_or(&attempt).moves));
        game.pause_ms = if own.is_some() { MOVE_PAUSE_MS } else { 0.0 };
        game.attempt = attempt;
        game.own = own;
        game.rejection = None;
        game.announced = false;
        self.tool = empty_selection(&game.challenge);
        self.selection = None;
        self.notice = None;
        self.playing = from.is_some();
        self.load(scenario, end, SeekTarget::Place(at(from.unwrap_or(end))))
    }

    /// Moves the cursor within the attempt, or changes its destination if the records have not arrived yet.
    fn move_cursor(&mut self, time: Micros, playing: bool) {
        self.playing = playing;
        if self.goal.is_none() && time <= self.cursor.known {
            self.cursor.seek(time, self.linger());
        } else {
            self.goal = Some(SeekTarget::Place(at(time)));
        }
    }

    /// Returns the number of moves whose turn has played to its end.
    #[must_use]
    pub fn finished_turns(&self) -> usize {
        let time = if let Some(SeekTarget::Place(place)) = self.goal { place.time } else { self.cursor.time };
        let turns = self.challenges.game().map_or(&[][..], |game| &game.attempt.turns);
        turns.partition_point(|turn| end_of(turn) <= time).saturating_sub(1)
    }

    /// Advances playback by one frame, up to the end of the current turn. Idle periods pass quickly.
    fn play_turn(&mut self, elapsed_ms: f64) {
        let finished = self.finished_turns();
        let Some(game) = self.challenges.game_mut().filter(|_| self.playing && self.goal.is_none()) else { return };
        let Some(end) = game.attempt.turns.get(finished + 1).map(end_of) else {
            self.playing = false;
            return;
        };
        if game.pause_ms > 0.0 {
            game.pause_ms -= elapsed_ms;
            return;
        }
        let now = self.cursor.time;
        let last = self.cursor.latest.at.0 as f64;
        let next = self.cursor.next_line();
        let next = if next < end { next } else { Micros::INFINITY };
        let time = match self.speed.idle_until(now, (last, next), true) {
            Some(idle_end) => (now + self.speed.fast_span(elapsed_ms)).min(idle_end),
            None => now + self.speed.span(elapsed_ms),
        };
        if time >= end && game.own.is_some() {
            game.pause_ms = MOVE_PAUSE_MS;
        }
        self.cursor.advance(time.min(end), self.linger());
    }

    /// The time at which the move that is playing, or else the last one, was made. `None` before the first move.
    fn turn_start(&self) -> Option<Time> {
        let attempt = &self.challenges.game()?.attempt;
        let last = attempt.moves.len().checked_sub(1)?;
        Some(attempt.turns.get(self.finished_turns().min(last))?.end)
    }

    /// Shows the failures of the current move, and no others, until the next move.
    pub(super) fn explain_turn(&mut self) {
        let Some(game) = self.challenges.game() else { return };
        let Cursor { timeline, position, view, .. } = &self.cursor;
        // Waiting is not a move, so it keeps the failures of the move before it.
        let mut begun = game.attempt.moves.iter().take(self.finished_turns() + 1);
        let current = begun.rposition(|played| game.challenge.counts(played));
        let is_under_way = self.finished_turns() < game.attempt.moves.len()
            || (game.challenge.is_hard() && view.messages.values().any(|message| !message.held));
        let failures = match current.map(|index| game.attempt.turns[index].end) {
            Some(start) if self.has_arrived() && is_under_way => failures::rejections(start, timeline, *position, view),
            Some(start) if self.has_arrived() => {
                failures::of_turn(start, timeline, *position, view, is_weakened(&game.attempt.scenario))
            }
            Some(_) | None => Vec::new(),
        };
        if failures != view.failures {
            self.cursor.view = Shared::new(View { failures, ..View::clone(view) });
        }
    }

    /// Says why the current move has failed, or else names its latest main event.
    #[must_use]
    pub fn turn_outcome(&self) -> Option<String> {
        let Cursor { view, timeline, position, marks, .. } = &self.cursor;
        let start = self.turn_start()?;
        if !self.has_arrived() {
            return None;
        }
        if !view.failures.is_empty() {
            return Some(crate::words::failures::sentences(&view.failures));
        }
        // The picture's banner already reports a violation.
        if !view.violations.is_empty() && self.challenges.game()?.attempt.turns.last()?.status == Status::Solved {
            return None;
        }
        let is_violation = |at: Time| view.violations.iter().any(|violation| violation.at == at);
        let events = || {
            let of_turn = super::insight::events_before(timeline, *position).take_while(|line| line.at > start);
            of_turn.filter(|line| !is_violation(line.at))
        };
        let latest = events().find(|line| line.headline).or_else(|| events().next())?;
        let text = crate::words::captions::with_client_name(&latest.text);
        let is_election = |mark: &&Mark| mark.kind == MarkKind::Leader && start < mark.at && mark.at < latest.at;
        Some(match marks.marks.iter().rfind(is_election).and_then(|mark| mark.node) {
            Some(winner) if !view.is_bft() => words::after_election(winner, view.era(), &text),
            Some(_) | None => text,
        })
    }

    /// Moves the focus to the result once playback has reached the end of a finished attempt.
    pub(super) fn announce_result(&mut self) -> Option<Effect> {
        let finished = self.finished_turns();
        let game = self.challenges.game_mut()?;
        let is_over = game.attempt.turns.get(finished)?.status != Status::Open;
        (is_over && !core::mem::replace(&mut game.announced, true)).then_some(Effect::Focus(".result"))
    }
}

#[cfg(test)]
#[path = "challenge_tests.rs"]
mod tests;
