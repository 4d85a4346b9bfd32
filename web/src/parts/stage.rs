//! The stage.
//!
//! It has two layers: the static one is redrawn on each event, the moving one on each frame. Above them are the tools
//! and the legend, which explains only what is visible now. The hint line is below all pictures (`app::caption`).

use std::collections::BTreeSet;

use quorumscope_core::few;
use quorumscope_core::record::{Command, DropReason};
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_lab::trace::face::{self, Subjects};
use quorumscope_lab::view::View;
use yew::prelude::*;

use super::glossary::explained;
use super::icons::{Icon, glyph};
use super::message::{message, sample, tag};
use super::nodes::{self, Emphasis, cross, px};
use super::part::part;
use crate::js;
use crate::model::cursor::Recent;
use crate::model::insight::Insight;
use crate::model::selection::{Selection, Sheet, Tool};
use crate::model::{Action, hint};
use crate::parts::emits;
use crate::scene::geometry::{Point, inside};
use crate::scene::layout::Layout;
use crate::scene::motion::{self, Micros, Pace, fade};
use crate::scene::{ring, table};
use crate::shared::Shared;
use crate::source::Offers;
use crate::words::{act, hints, regions, search as texts, stage as words};

/// The props of the stage.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// Recent events that are still drawn.
    pub recent: Shared<Recent>,
    /// The explanations of the selection. For an entry, they name the nodes that hold it.
    pub insight: Shared<Insight>,
    /// The positions of all elements.
    pub layout: Shared<Layout>,
    /// The cursor's time.
    pub time: Micros,
    /// How long a mark lingers.
    pub linger: Micros,
    /// Whether animations are smooth or move in steps.
    pub pace: Pace,
    /// The selection.
    pub selection: Option<Selection>,
    /// The tool for clicks.
    pub tool: Tool,
    /// The source's capabilities.
    pub offers: Offers,
    /// Whether undo and redo are possible.
    pub history: (bool, bool),
    /// Receives the actions.
    pub on: Callback<Action>,
}

/// The ring with everything on it.
#[component]
pub fn Stage(props: &Props) -> Html {
    let lasso = use_state(Vec::<Point>::new);
    let choosing = matches!(props.tool, Tool::Partition(_));
    let (down, moved, up) = lasso_handlers(&lasso, choosing, &props.layout, &props.on);
    let background = {
        let on = props.on.clone();
        Callback::from(move |_: MouseEvent| {
            if !choosing {
                on.emit(Action::Select(None))
            }
        })
    };
    let size = props.layout.size;
    html! {
        <div class={classes!("ring", choosing.then_some("choosing"), props.layout.is_low().then_some("flat"))}>
            <svg viewBox={format!("0 0 {:.0} {:.0}", size.width, size.height)} aria-label={regions::RING} role="group"
                data-testid="ring" onpointerdown={down} onpointermove={moved} onpointerup={up}>
                <rect class="ground" width={px(size.width)} height={px(size.height)} onclick={background} />
                { part(RestProps { view: props.view.clone(), layout: props.layout.clone(), selection: props.selection,
                    tool: props.tool.clone(), on: props.on.clone() }, rest) }
                { moving(props) }
                if !lasso.is_empty() {
                    <polygon class="lasso" points={lasso.iter().map(|p| format!("{:.0},{:.0} ", p.x, p.y)).collect::<String>()} />
                }
            </svg>
            { part(LegendProps { view: props.view.clone(), losing: !props.recent.losses.is_empty(), ring: true }, legend) }
            { tools(props) }
        </div>
    }
}

type Pointer = Callback<PointerEvent>;

/// The selector of the drawing. Positions count from its upper left corner.
const DRAWING: &str = ".ring > svg";

/// The handlers of the lasso, which chooses the nodes that it encloses.
fn lasso_handlers(
    lasso: &UseStateHandle<Vec<Point>>,
    choosing: bool,
    layout: &Shared<Layout>,
    on: &Callback<Action>,
) -> (Pointer, Pointer, Pointer) {
    let down = {
        let lasso = lasso.clone();
        Callback::from(move |event: PointerEvent| {
            if let (true, Some(point)) = (choosing, js::pointer_in(&event, DRAWING)) {
                lasso.set(vec![point]);
            }
        })
    };
    let moved = {
        let lasso = lasso.clone();
        Callback::from(move |event: PointerEvent| {
            if let (false, Some(point)) = (lasso.is_empty(), js::pointer_in(&event, DRAWING)) {
                let mut points = (*lasso).clone();
                points.push(point);
                lasso.set(points);
            }
        })
    };
    let up = {
        let (lasso, layout, on) = (lasso.clone(), layout.clone(), on.clone());
        Callback::from(move |_: PointerEvent| {
            let held: BTreeSet<NodeId> =
                few::set(layout.nodes().filter(|(_, place)| inside(&lasso, *place)).map(|(node, _)| node));
            // A short drag is a click on a node, which chooses it by itself.
            if lasso.len() > 8 && !held.is_empty() {
                on.emit(Action::Tool(Tool::Partition(held)));
            }
            lasso.set(Vec::new());
        })
    };
    (down, moved, up)
}

#[derive(PartialEq)]
struct RestProps {
    view: Shared<View>,
    layout: Shared<Layout>,
    selection: Option<Selection>,
    tool: Tool,
    on: Callback<Action>,
}

/// The layer that does not change between two events.
fn rest(props: &RestProps) -> Html {
    let RestProps { view, layout, selection, tool, on } = props;
    let on_node = {
        let (on, choosing) = (on.clone(), matches!(tool, Tool::Partition(_)));
        Callback::from(move |node| {
            on.emit(if choosing { Action::Choose(node) } else { Action::Select(Some(Selection::Node(node))) });
        })
    };
    let on_lane = {
        let on = on.clone();
        Callback::from(move |(from, to)| on.emit(Action::Select(Some(Selection::Link(from, to)))))
    };
    let on_client = {
        let on = on.clone();
        Callback::from(move |client| on.emit(Action::Select(Some(Selection::Client(client)))))
    };
    let lanes = ring::lanes(view, layout);
    let concerns = |from, to| match selection {
        Some(Selection::Link(a, b)) => *a == from && *b == to,
        Some(_) | None => false,
    };
    html! {
        <g class="rest">
            { for ring::hulls(view, layout).into_iter().enumerate().map(hull) }
            { for lanes.iter().map(|lane| nodes::lane(lane, concerns(lane.from, lane.to), on_lane.clone())) }
            { for layout.clients().map(|(id, place)| {
                nodes::client(id, place, layout.client_radius, *selection == Some(Selection::Client(id)), on_client.clone())
            }) }
            { for ring::nodes(view, layout).iter().map(|shape| {
                let emphasis = Emphasis {
                    selected: selection.and_then(Selection::node) == Some(shape.id),
                    chosen: matches!(tool, Tool::Partition(chosen) if chosen.contains(&shape.id)),
                };
                nodes::node(shape, layout, emphasis, on_node.clone())
            }) }
        </g>
    }
}

/// The hull around one side of a partition. Sides differ in tint, line and fill: dots, stripes or none.
fn hull((side, path): (usize, String)) -> Html {
    let (class, fill) = match side % 3 {
        0 => ("hull", "dots"),
        1 => ("hull other", "stripes"),
        _ => ("hull third", ""),
    };
    let inside = (!fill.is_empty()).then(|| format!("fill:url(#{fill})"));
    html! {
        <g {class}>
            if side == 0 {
                <defs>
                    <pattern id="dots" width="12" height="12" patternUnits="userSpaceOnUse"><circle cx="6" cy="6" r="1.2" /></pattern>
                    <pattern id="stripes" width="9" height="9" patternUnits="userSpaceOnUse" patternTransform="rotate(45)"><path d="M0 0V9" /></pattern>
                </defs>
            }
            <path d={path.clone()} /><path class="inside" d={path} style={inside} />
        </g>
    }
}

/// The layer that changes with every frame.
fn moving(props: &Props) -> Html {
    let Props { view, recent, layout, time, linger, pace, selection, on, .. } = props;
    let timers = motion::timers(view, layout, *time);
    let travelling = motion::messages(view, layout, *time, *pace);
    let subjects = Subjects::at(view);
    let losses = motion::losses(&recent.losses, layout, *time, *linger);
    let decided = recent
        .decided
        .iter()
        .rev()
        .map(|(index, _, at)| (index, fade(*at, *time, *linger)))
        .find(|(_, strength)| *strength > 0.0);
    // Highlight the copies of the selected entry, or else those of the entry that has just been committed.
    let lit = props.insight.support.as_ref().map(|(index, support)| (*index, support, 1.0));
    let lit = lit.or_else(|| decided.map(|(index, strength)| (*index, &recent.support, strength)));
    html! {
        <g class="moving">
            if let Some((index, support, strength)) = lit {
                <g class="copies" style={format!("opacity:{strength:.2}")}>{ for support.by.iter().filter_map(|node| Some(copy(index, layout.node(*node)?, layout))) }</g>
            }
            { for timers.into_iter().map(|timer| {
                let hue = view.nodes.get(&timer.node).map_or(0, |node| ring::hue(node.status.term));
                let class = classes!("timer", (timer.left < 0.12).then_some("ending"));
                html! { <path {class} key={timer.node.0} data-hue={hue.to_string()} d={timer.path} /> }
            }) }
            if let Some((index, strength)) = decided {
                <g class="decided" style={format!("opacity:{strength:.2}")} transform={format!("translate({:.1} {:.1})", layout.center.x, layout.center.y)}>
                    <circle r={px(30.0 + (1.0 - strength) * 16.0)} />
                    <text class="tick" y="7">{ "✓" }</text>
                    <text class="index" y="52">{ words::decided(*index) }</text>
                    <text class="index" y="67" data-testid="support">{ &recent.support.words }</text>
                </g>
            }
            { for travelling.iter().map(|moving| {
                let (id, copy) = moving.key;
                let selected = *selection == Some(Selection::Message(id, copy));
                let click = emits(on, Action::Select(Some(Selection::Message(id, copy))));
                let look = face::message(&moving.message.content);
                let class = classes!("message", selected.then_some("selected"), moving.message.held.then_some("held"));
                html! {
                    <g {class} key={format!("{id}/{copy}")} onclick={click} data-testid="message">
                        if selected { <path class="way" d={moving.lane.path()} /> }
                        <circle class="reach" cx={px(moving.at.x)} cy={px(moving.at.y)} r="18" />
                        { message(&look, moving.at) }{ tag(&subjects, &look, moving.at) }
                    </g>
                }
            }) }
            { for losses.iter().enumerate().map(|(index, loss)| html! {
                <g class="loss" style={format!("opacity:{:.2}", loss.strength.sqrt())}>
                    <path d={cross(loss.at, 7.5)} />
                    if index + 1 == losses.len() { <text x={px(loss.at.x + 13.0)} y={px(loss.at.y + 4.0)}>{ lost(loss.reason) }</text> }
                </g>
            }) }
        </g>
    }
}

/// A copy of an entry, on the disk below its node.
fn copy(index: LogIndex, Point { x, y }: Point, layout: &Layout) -> Html {
    let text = index.0.to_string();
    let half = 6.0 + 3.5 * text.len() as f64;
    html! {
        <g data-testid="copy" transform={format!("translate({x:.1} {:.1})", y + layout.radius + 20.0)}>
            <rect x={px(-half)} y="-9" width={px(half * 2.0)} height="17" rx="4" /><text y="4">{ text }</text>
        </g>
    }
}

fn lost(reason: DropReason) -> &'static str {
    match reason {
        DropReason::Loss => words::LOST,
        DropReason::Cut => words::LOST_CUT,
        DropReason::ReceiverDown => words::LOST_DOWN,
        DropReason::SenderCrashed => words::LOST_SENDER,
        DropReason::Hand => words::LOST_HAND,
    }
}

#[derive(PartialEq)]
pub(super) struct LegendProps {
    pub(super) view: Shared<View>,
    pub(super) losing: bool,
    /// Whether the legend is for the ring, whose nodes also show timers and threat levels.
    pub(super) ring: bool,
}

/// Explains what is on the stage now, and nothing else.
pub(super) fn legend(props: &LegendProps) -> Html {
    /// The most terms in the legend. Further terms are identified by their numbers alone.
    const TERMS: usize = 4;
    let terms = table::legend_terms(&props.view, TERMS);
    let timers = props.ring && props.view.nodes.values().any(|node| node.status.timer.is_some());
    html! {
        <ul class="legend" aria-label={words::LEGEND}>
            { for terms.iter().map(|term| html! {
                <li key={format!("t{}", term.0)} class="term" data-hue={ring::hue(*term).to_string()}><i class="swatch"></i>{ words::term(&props.view, *term) }</li>
            }) }
            { for face::legend(&props.view).into_iter().map(|kind| html! {
                <li>{ sample(kind) }{ kind.words() }</li>
            }) }
            if timers { <li key="timer"><svg class="legend-glyph" viewBox="-10 -10 20 20" aria-hidden="true"><path class="timer-sample" d="M0-7A7 7 0 1 1-6.060-3.500" /></svg>{ words::TIMER }</li> }
            if props.ring && props.view.nodes.values().any(|node| face::threat(&props.view, node).is_some()) {
                <li key="threat"><svg class="legend-glyph" viewBox="-10 -10 20 20" aria-hidden="true">{ nodes::meter(Point::new(-9.0, 0.0), 2) }</svg>{ words::THREAT }</li>
            }
            if !props.view.convicted.is_empty() {
                <li key="convicted"><svg class="legend-glyph" viewBox="-15 -15 30 30" aria-hidden="true">{ nodes::seal() }</svg>{ words::CONVICTED }</li>
            }
            if props.losing { <li key="lost" class="bad"><svg class="legend-glyph" viewBox="-10 -10 20 20" aria-hidden="true"><path class="loss-sample" d={cross(Point::default(), 5.0)} /></svg>{ words::LOST }</li> }
        </ul>
    }
}

/// The tools that act on the whole stage.
fn tools(props: &Props) -> Html {
    let send = |action: Action| emits(&props.on, action);
    if let Tool::Partition(chosen) = &props.tool {
        return html! {
            <div class="tools deciding">
                <button class="primary" data-testid="split" disabled={chosen.is_empty() || chosen.len() >= props.view.nodes.len()} onclick={send(Action::Split)}>
                    { words::split(chosen) }
                </button>
                <button data-testid="cancel" onclick={send(Action::Tool(Tool::Select))}>{ act::CANCEL }</button>
            </div>
        };
    }
    html! {
        <div class="tools">
            { search(&props.on) }
            if props.offers.past {
                <button class="square" title={act::UNDO} aria-label={act::UNDO} data-testid="undo" disabled={!props.history.0} onclick={send(Action::Undo)}>{ glyph(Icon::Undo) }</button>
                <button class="square" title={act::REDO} aria-label={act::REDO} data-testid="redo" disabled={!props.history.1} onclick={send(Action::Redo)}>{ glyph(Icon::Redo) }</button>
            }
            if props.offers.network {
                <button title={act::PARTITION} data-testid="partition" onclick={send(Action::Tool(Tool::Partition(BTreeSet::new())))}>{ glyph(Icon::Split) }<span>{ act::PARTITION }</span></button>
                if !props.view.cut.is_empty() {
                    <button title={act::HEAL} data-testid="heal" onclick={send(Action::Act(Command::Heal))}>{ glyph(Icon::Heal) }<span>{ act::HEAL }</span></button>
                }
            }
        </div>
    }
}

/// Opens the search.
pub(super) fn search(on: &Callback<Action>) -> Html {
    let click = emits(on, Action::Search(Some(String::new())));
    html! { <button class="square" title={texts::OPEN} aria-label={texts::OPEN} data-testid="search" onclick={click}>{ glyph(Icon::Lens) }</button> }
}

/// The props of the hint line.
#[derive(PartialEq)]
pub struct HintProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// Whether playback is running.
    pub playing: bool,
    /// Whether nodes are chosen for one side of a partition.
    pub choosing: bool,
    /// The source's capabilities.
    pub offers: Offers,
    /// `Some` if the live cluster has disconnected; true if it refused the page from the start.
    pub gone: Option<bool>,
    /// A text that replaces the hint.
    pub instead: Option<String>,
}

/// One line that says what to try next.
pub fn hint_line(props: &HintProps) -> Html {
    let device = if js::media("(hover: none)") { hints::Device::Touch } else { hints::Device::Keyboard };
    let text = match props.gone {
        Some(true) => hints::REFUSED.to_owned(),
        Some(false) => hints::GONE.to_owned(),
        None => match &props.instead {
            Some(instead) => instead.clone(),
            None if props.choosing => act::PARTITION_HINT.to_owned(),
            None => hint::next(&props.view, props.playing, props.offers, device),
        },
    };
    html! { <p class="hint" data-testid="hint">{ explained(&text) }</p> }
}
