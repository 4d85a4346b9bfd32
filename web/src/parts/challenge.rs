//! The text components of the challenges: the panel of an open challenge, and the list.

use std::sync::Arc;

use quorumscope_core::types::NodeId;
use quorumscope_figure::challenges::{self, Challenge, Move, MoveKind, Status, Turn, link};
use yew::prelude::*;

use super::emits;
use super::glossary::explained;
use crate::js;
use crate::model::Action;
use crate::model::challenge::{ChallengeAction, Game, is_solved};
use crate::scene::motion::Micros;
use crate::words::{challenge as words, learn};

/// The props of the panel.
#[derive(PartialEq)]
pub struct PanelProps {
    /// The open challenge.
    pub game: Game,
    /// The number of moves whose turn has played to its end.
    pub finished: usize,
    /// The selected nodes, sorted.
    pub selected: Vec<NodeId>,
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

impl PanelProps {
    fn send(&self, action: ChallengeAction) -> Callback<MouseEvent> {
        emits(&self.on, Action::Challenge(action))
    }

    /// The judgement of the last turn that has played to its end.
    fn turn(&self) -> &Turn {
        self.game.attempt.turns.get(self.finished).unwrap_or(self.game.attempt.last())
    }
}

/// Renders `text` with its glossary terms, and keeps a command such as `x = 1` on one line.
fn prose(text: &str) -> Html {
    explained(&text.replace(" = ", "\u{a0}=\u{a0}"))
}

/// Renders the open challenge: its task, goals, moves, hints and result.
pub fn panel(props: &PanelProps) -> Html {
    let Game { challenge, attempt, hints, own, .. } = &props.game;
    let file = &challenge.file;
    let status = props.turn().status;
    let state = match status {
        Status::Open if props.finished < attempt.moves.len() => "playing",
        Status::Open => "open",
        Status::Solved if own.is_some() => "watched",
        Status::Solved => "solved",
        Status::Broken(_) | Status::OutOfMoves => "failed",
    };
    let mut history = Vec::new();
    for (index, played) in attempt.moves.iter().enumerate().take(props.finished + 1) {
        if challenge.counts(played) {
            let label = &attempt.turns[index + 1].label;
            history.push(html! { <li aria-current={(index == props.finished).then_some("step")}>{ label }</li> });
        }
    }
    html! {
        <div class="page challenge" data-testid="challenge" data-challenge={challenge.id()} data-state={state} data-moves={attempt.moves.len().to_string()}>
            <div class="place">
                <p>{ words::place(challenge.index, challenge.scenario.protocol.presentation().title) }</p>
                <a href={link::LIST} data-testid="all-challenges">{ words::ALL }</a>
            </div>
            <h1>{ &file.name }</h1>
            { for file.task.text.split("\n\n").map(|text| html! { <p class="idea">{ prose(text) }</p> }) }
            { goals(props) }
            if status == Status::Open && own.is_none() {
                { deck(props) }
                if challenge.is_hard() { <p class="how">{ words::HOW_TO_PLAY }</p> }
            }
            if !history.is_empty() {
                <ol class="history" aria-label={words::HISTORY} data-testid="history">
                    { for history }
                </ol>
            }
            if *hints > 0 && status != Status::Solved {
                <ol class="hints" aria-label={words::HINTS} data-testid="hints">
                    { for file.hints.iter().take(*hints).map(|hint| html! { <li tabindex="-1">{ prose(&hint.text) }</li> }) }
                </ol>
            }
            { result(props) }
            { ways(props) }
        </div>
    }
}

fn goals(props: &PanelProps) -> Html {
    let file = &props.game.challenge.file;
    let turn = props.turn();
    let [reached, open, kept, broken] = words::STATES;
    let goals = file.goals.iter().enumerate();
    let goals =
        goals.map(|(index, goal)| if index < turn.reached { (goal, "reached", reached) } else { (goal, "open", open) });
    let keep = file.keep.iter().enumerate().map(|(index, condition)| {
        if turn.status == Status::Broken(index) { (condition, "broken", broken) } else { (condition, "kept", kept) }
    });
    html! {
        <ul class="goals" aria-label={words::GOALS} aria-live="polite" data-testid="goals">
            { for goals.chain(keep).map(|(condition, class, (symbol, prefix))| html! {
                <li {class}><i aria-hidden="true">{ symbol }</i><span><span class={if matches!(class, "kept" | "broken") { "prefix" } else { "aloud" }}>{ prefix }</span>{ prose(&condition.statement) }</span></li>
            }) }
        </ul>
    }
}

/// Renders the node buttons and the move buttons. A move that does not fit the selection still takes a click, which
/// explains what it needs. A hard challenge has its moves on nodes, links and messages only in the picture.
fn deck(props: &PanelProps) -> Html {
    let Game { challenge, attempt, rejection, .. } = &props.game;
    let node = |node: NodeId| {
        html! {
            <button aria-pressed={props.selected.contains(&node).to_string()} data-testid={format!("select-{node}")}
                onclick={emits(&props.on, Action::Choose(node))}>{ node.to_string() }</button>
        }
    };
    let button = |(index, kind): (usize, &MoveKind)| {
        let takes_nodes = *kind.select.end() > 0;
        if challenge.is_hard() && (takes_nodes || kind.takes_message() || kind.by.is_some()) {
            return Html::default();
        }
        let next = Move::new(index, if takes_nodes { props.selected.clone() } else { Vec::new() });
        let is_ready = if challenge.is_hard() {
            attempt.offers.contains(&next)
        } else {
            challenge.allows(&attempt.moves, &next).is_ok()
        };
        let shown = if is_ready { next.clone() } else { Move::new(index, Vec::new()) };
        html! {
            <button class={is_ready.then_some("ready")} data-testid={format!("move-{}", kind.id.text)} onclick={props.send(ChallengeAction::Move(next))}>
                { challenge.label(&shown) }
                if let Some(left) = challenge.uses_left(&attempt.moves, index) { { " " }<small>{ words::uses_left(left) }</small> }
            </button>
        }
    };
    let score = challenge.score(&attempt.moves);
    let limit = challenge.file.limit;
    let budget = match challenge.file.par {
        Some(par) => words::score(score, limit, par),
        None => words::moves_left(limit.saturating_sub(score)),
    };
    html! {
        <div class={classes!("deck", challenge.is_hard().then_some("hard"))}>
            <div class="nodes" role="group" aria-label={words::NODES}>
                { for challenge.selectable().into_iter().map(node) }
                <span data-testid="moves-left">{ budget }</span>
            </div>
            <div class="moves" role="group" aria-label={words::MOVES}>{ for challenge.file.moves.iter().enumerate().map(button) }</div>
            <p class="rejection" role="status" data-testid="rejection">{ rejection.clone().unwrap_or_default() }</p>
        </div>
    }
}

fn result(props: &PanelProps) -> Html {
    let Game { challenge, attempt, own, .. } = &props.game;
    let file = &challenge.file;
    let turn = props.turn();
    let problem = match turn.status {
        Status::Open => return Html::default(),
        Status::Solved => None,
        Status::Broken(index) => file.keep.get(index).map(|condition| words::broken(&condition.statement)),
        Status::OutOfMoves => file.goals.get(turn.reached).map(|goal| words::out_of_moves(&goal.statement)),
    };
    if let Some(problem) = problem {
        return html! {
            <div class="result failed" tabindex="-1" data-testid="result">
                <h2>{ words::FAILED }</h2><p>{ prose(&problem) }{ " " }{ words::TRY_AGAIN }</p>
            </div>
        };
    }
    let next = challenge.index.and_then(|index| challenges::nth(index + 1));
    let laboratory = Action::Open { scenario: attempt.scenario.clone().into(), at: Some(Micros::from(turn.end)) };
    html! {
        <div class="result" tabindex="-1" data-testid="result">
            <h2>{ if own.is_some() { words::WATCHED.into() } else { words::solved(challenge.score(&attempt.moves), file.par) } }</h2>
            <p>{ prose(&file.explanation.text) }if !file.source.is_empty() { { " " }<cite>{ &file.source }</cite> }</p>
            <div class="onward">
                if own.is_none() {
                    if let Some(next) = next { <a href={link::make(&next, &[])} data-testid="next-challenge">{ words::NEXT }</a> }
                    <button data-testid="copy-solution" onclick={emits(&props.on, Action::Share { lecture: false })}>{ words::COPY }</button>
                }
                <button class="plain" data-testid="to-laboratory" onclick={emits(&props.on, laboratory)}>{ learn::LEAVE }</button>
            </div>
        </div>
    }
}

/// Renders undo, start over, hint and solution. They use `aria-disabled`, so that they keep the keyboard focus.
fn ways(props: &PanelProps) -> Html {
    let Game { challenge, attempt, hints, own, .. } = &props.game;
    let all_hints = challenge.file.hints.len();
    let button = |id: &'static str, text: String, is_useless: bool, action| {
        html! { <button data-testid={id} aria-disabled={is_useless.to_string()} onclick={props.send(action)}>{ text }</button> }
    };
    html! {
        <div class="ways">
            if own.is_some() {
                { button("stop-watching", words::STOP_WATCHING.into(), false, ChallengeAction::Undo) }
            } else {
                { button("undo-move", words::UNDO.into(), attempt.moves.is_empty(), ChallengeAction::Undo) }
                { button("start-over", words::RESTART.into(), attempt.moves.is_empty(), ChallengeAction::Restart) }
                if all_hints > 0 && props.turn().status != Status::Solved {
                    { button("next-hint", words::hint(*hints, all_hints), *hints == all_hints, ChallengeAction::Hint) }
                }
            }
            if !challenge.solution.is_empty() { { button("watch-solution", words::WATCH.into(), false, ChallengeAction::Watch) } }
        </div>
    }
}

/// The props of the list.
#[derive(PartialEq)]
pub struct ListProps {
    /// The ids of the solved challenges, separated by spaces.
    pub solved: String,
    /// Callback for files that the user opens.
    pub files: Callback<web_sys::File>,
}

/// Renders all built-in challenges, and marks the solved ones.
pub fn list(props: &ListProps) -> Html {
    let card = |(number, challenge): (usize, Arc<Challenge>)| {
        html! {
            <li><a href={link::make(&challenge, &[])} data-testid={challenge.id().map(|id| format!("challenge-{id}"))}>
                <i>{ number }</i><b>{ &challenge.file.name }</b><span>{ &challenge.file.about }</span>
                <small>{ challenge.scenario.protocol.presentation().title }
                    if let Some(par) = challenge.file.par { { " · " }<em>{ words::hard(par) }</em> }
                    if is_solved(&props.solved, &challenge) { { " · " }<em class="done">{ words::SOLVED }</em> }
                </small>
            </a></li>
        }
    };
    let solved = challenges::all().filter(|challenge| is_solved(&props.solved, challenge)).count();
    let files = props.files.clone();
    let chosen = Callback::from(move |event: Event| {
        if let Some(file) = js::files::chosen(&event) {
            files.emit(file);
        }
    });
    html! {
        <>
            <div class="place"><h1>{ words::CHALLENGES }</h1>
                <p data-testid="solved-count">{ words::progress(solved, challenges::BUILT_IN.len()) }</p>
            </div>
            <p>{ words::INVITATION }</p>
            <ol>{ for (1..).zip(challenges::all()).map(card) }</ol>
            <label class="open-file">{ words::OPEN_FILE }<input type="file" accept=".toml" data-testid="open-file" onchange={chosen} /></label>
            <p><a href="docs/how-to/challenges.html">{ words::HOW_TO_WRITE }</a></p>
        </>
    }
}

/// Renders the card in the list of lessons that leads to the challenges.
pub fn card() -> Html {
    html! {
        <li><a href={link::LIST} data-testid="to-challenges">
            <i aria-hidden="true">{ "→" }</i><b>{ words::CHALLENGES }</b><span>{ words::INVITATION }</span>
        </a></li>
    }
}

/// Renders the link from the end of the built-in lesson `lesson` to its challenge, if it has one.
pub fn after_lesson(lesson: Option<&str>) -> Html {
    let Some(challenge) = lesson.and_then(challenges::after_lesson) else { return Html::default() };
    html! {
        <a class="to-challenge" href={link::make(&challenge, &[])} data-testid="to-challenge">{ words::from_lesson(&challenge.file.name) }</a>
    }
}
