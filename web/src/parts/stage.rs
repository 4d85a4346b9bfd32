//! The stage, which shows the cluster as a ring of nodes.
//!
//! The background and the nodes are redrawn on each event, and moving elements on each frame. The tools and the legend
//! are drawn on top; the legend lists only what is currently visible. The hint line is in `app::caption`.

use std::collections::BTreeSet;

use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Command;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_figure::draw::cluster::{ClusterPicture, Details, Highlights};
use quorumscope_figure::draw::traffic::TrafficFrame;
use quorumscope_figure::draw::{message, node, wording};
use quorumscope_figure::shape::colour::{BAD, FOREGROUND, MUTED};
use quorumscope_figure::shape::{Bounds, Shape, extent, stroke};
use quorumscope_lab::presentation::step::Compared;
use quorumscope_lab::presentation::view_model::{self, MessageKind};
use quorumscope_lab::view::View;
use yew::prelude::*;

use super::canvas::{canvas, choosing, legend_icon, px, resting, selects};
use super::glossary::{self, explained};
use super::icons::{Icon, glyph};
use super::menu;
use super::part::part;
use crate::js;
use crate::model::cursor::Recent;
use crate::model::insight::Insight;
use crate::model::menu::Menu;
use crate::model::selection::{Selection, Tool};
use crate::model::{Action, hint};
use crate::parts::emits;
use crate::scene::geometry::{Point, inside};
use crate::scene::glide::{LayoutInputs, Transition};
use crate::scene::glyph::cross;
use crate::scene::layout::Space;
use crate::scene::menu::Surroundings;
use crate::scene::motion::{Micros, Pace, fade};
use crate::scene::{ring, table};
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::words::{act, hints, regions, stage as words};

/// The props of the stage.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// Recent events that are still drawn.
    pub recent: Shared<Recent>,
    /// The explanations of the selection. For an entry, they name the nodes that hold it.
    pub insight: Shared<Insight>,
    /// The space available for the cluster.
    pub space: Space,
    /// The optional elements to draw.
    pub details: Details,
    /// Whether the run's quorums are one vote too small.
    pub weakened: bool,
    /// The cursor's time.
    pub time: Micros,
    /// How long a past event stays visible.
    pub linger: Micros,
    /// Whether animations are smooth or move in steps.
    pub pace: Pace,
    /// The current selection, if any.
    pub selection: Option<Selection>,
    /// The entries and votes that the debugger's selected rule reads.
    #[prop_or_default]
    pub compared: Option<Compared>,
    /// The actions for the selection.
    #[prop_or_default]
    pub menu: Option<Menu>,
    /// The tool for clicks.
    pub tool: Tool,
    /// The source's capabilities.
    pub offers: Capabilities,
    /// Whether undo and redo are possible.
    pub history: (bool, bool),
    /// Callback that dispatches actions to the model.
    pub on: Callback<Action>,
}

/// The ring with everything on it.
#[component]
pub fn Stage(props: &Props) -> Html {
    let Props { view, space, details, weakened, selection, tool, .. } = props;
    let (lasso, glide, redraw) = (use_state(Vec::<Point>::new), use_mut_ref(Transition::default), use_force_update());
    let wanted = LayoutInputs { view: view.clone(), space: *space, details: *details, weakened: *weakened };
    let cluster = glide.borrow_mut().cluster(wanted, props.pace, js::now_ms());
    let scroller = use_node_ref();
    // The menu stays in the visible part of a picture that scrolls.
    let onscroll = props.menu.is_some().then(|| {
        let redraw = redraw.clone();
        Callback::from(move |_: Event| redraw.force_update())
    });
    let waiting = use_mut_ref(bool::default);
    if glide.borrow().is_moving() && !waiting.replace(true) {
        js::next_frame(move |_| {
            waiting.replace(false);
            redraw.force_update();
        });
    }
    // Memoize the callbacks so that child parts see equal props and skip rendering.
    let callbacks = use_memo((props.on.clone(), details.controls), |(on, controls)| {
        let on = if *controls { on.clone() } else { Callback::noop() };
        (selects(&on), on)
    });
    let (select, on) = (&callbacks.0, &callbacks.1);
    let choosing = matches!(tool, Tool::Partition(_));
    let (down, moved, up) = lasso_handlers(&lasso, choosing, &cluster, on);
    let background = (!choosing).then(|| emits(on, Action::Select(None)));
    let rest = || RestProps {
        view: view.clone(),
        cluster: cluster.clone(),
        selection: *selection,
        tool: tool.clone(),
        on: on.clone(),
    };
    let size = cluster.layout.space.size;
    let scrolls = size.height > space.size.height;
    let style = scrolls.then(|| format!("width:{}px;height:{}px", px(size.width), px(size.height)));
    let notice = match &props.compared {
        Some(compared) => cluster.compared_tags(view, compared),
        None => Vec::from_iter(commit_notice(props, &cluster)),
    };
    let traffic = traffic(props, &cluster, &notice);
    let menu = action_menu(props, &cluster, &traffic, scrolls.then_some(&scroller));
    let class = classes!(
        "ring",
        "cluster",
        choosing.then_some("choosing"),
        scrolls.then_some("scrolls"),
        (!details.controls).then_some("inert")
    );
    html! {
        <div ref={scroller} {class} {onscroll} tabindex={scrolls.then_some("0")}>
            <svg {style} viewBox={format!("0 0 {:.0} {:.0}", size.width, size.height)} aria-label={regions::RING} role="group"
                data-testid="ring" onpointerdown={down} onpointermove={moved} onpointerup={up}>
                <rect class="ground" width={px(size.width)} height={px(size.height)} onclick={background} />
                { part(rest(), ground) }
                { canvas(&traffic, select) }
                { part(rest(), nodes) }
                { canvas(&Vec::from_iter(copies(props, &cluster).into_iter().chain(notice)), select) }
                if !lasso.is_empty() {
                    <polygon class="lasso" points={lasso.iter().map(|p| format!("{:.0},{:.0} ", p.x, p.y)).collect::<String>()} />
                }
            </svg>
            { menu.unwrap_or_default() }
            if details.legend { { part((view.clone(), !props.recent.losses.is_empty(), cluster.clone()), ring_legend) } }
            if details.controls && details.tools { { part(tools_props(props), tools) } }
        </div>
    }
}

/// Renders the menu next to its subject, if that is drawn. `scroller` is the picture's element if it scrolls.
fn action_menu(props: &Props, cluster: &ClusterPicture, traffic: &[Shape], scroller: Option<&NodeRef>) -> Option<Html> {
    /// The width of a thin scroll bar, in pixels.
    const SCROLL_BAR: f64 = 10.0;
    let Props { view, insight, space, on, .. } = props;
    let menu = props.menu.clone()?;
    let mut visible = Bounds::new(Point::default(), space.size.width, space.size.height);
    if let Some(element) = scroller.and_then(NodeRef::cast::<web_sys::Element>) {
        visible = visible.moved(0.0, f64::from(element.scroll_top()));
        visible.to.x -= SCROLL_BAR;
    }
    let is_subject = |shape: &&Shape| shape.hooks.as_ref().is_some_and(|hooks| hooks.selects == Some(menu.subject));
    let message = traffic.iter().flat_map(Shape::children).find(is_subject).map(core::slice::from_ref).and_then(extent);
    let mut around = Surroundings::new(&cluster.layout, menu.subject, message, visible)?;
    // Labels without a log change with each role, and would make the menu jump.
    if cluster.details.entries {
        around.shapes.extend_from_slice(cluster.routes.labels());
    }
    Some(part(menu::Props::new(menu, Some(around), view, insight, on), menu::menu))
}

type Pointer = Callback<PointerEvent>;

/// The selector of the drawing. Positions count from its upper left corner.
const DRAWING: &str = ".ring > svg";

/// The handlers of the lasso, which chooses the nodes that it encloses.
fn lasso_handlers(
    lasso: &UseStateHandle<Vec<Point>>,
    choosing: bool,
    cluster: &Shared<ClusterPicture>,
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
        let (lasso, cluster, on) = (lasso.clone(), cluster.clone(), on.clone());
        Callback::from(move |_: PointerEvent| {
            let held: BTreeSet<NodeId> = small_sort::set(
                cluster.layout.nodes().filter(|(_, place)| inside(&lasso, *place)).map(|(node, _)| node),
            );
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
    cluster: Shared<ClusterPicture>,
    selection: Option<Selection>,
    tool: Tool,
    on: Callback<Action>,
}

fn ground(props: &RestProps) -> Html {
    resting(props.cluster.background(&props.view, props.selection), &props.on)
}

fn nodes(RestProps { cluster, view, selection, tool, on, .. }: &RestProps) -> Html {
    let shapes =
        |chosen| cluster.nodes(&Highlights { selection: *selection, chosen, term: Some(glossary::number(view.era())) });
    match tool {
        Tool::Partition(chosen) => choosing(shapes(chosen.iter().copied().collect()), on),
        Tool::Select => resting(shapes(Vec::new()), on),
    }
}

/// Draws the per-frame layers below the nodes. Each kind has its own group, so that messages keep their DOM elements.
fn traffic(props: &Props, cluster: &ClusterPicture, overlay: &[Shape]) -> [Shape; 4] {
    let Props { view, recent, time, linger, pace, selection, .. } = props;
    let now = TrafficFrame { time: *time, pace: *pace, losses: &recent.losses, linger: *linger, selection: *selection };
    let quorum = fading_commit(props).and_then(|(_, strength)| cluster.commit_quorum(&recent.support.by, strength));
    let layers = [
        props.compared.as_ref().map_or_else(|| Vec::from_iter(quorum), |compared| cluster.compared_nodes(compared)),
        cluster.timers(view, *time),
        cluster.losses(now),
        cluster.messages(view, now, overlay),
    ];
    layers.map(Shape::group)
}

/// The entry that has just been committed, and the strength of its flash from 1 down to 0.
fn fading_commit(Props { recent, time, linger, details, .. }: &Props) -> Option<(LogIndex, f64)> {
    let fading = recent.decided.iter().rev().map(|(index, _, at)| (*index, fade(*at, *time, *linger)));
    fading.filter(|_| details.commits).find(|(_, strength)| *strength > 0.0)
}

/// Marks the copies of the selected entry, or else of the entry that has just been committed.
fn copies(props: &Props, cluster: &ClusterPicture) -> Option<Shape> {
    if !props.details.disks || props.compared.is_some() {
        return None;
    }
    if let Some((index, support)) = &props.insight.support {
        return Some(cluster.copies(*index, support, 1.0));
    }
    let (index, strength) = fading_commit(props)?;
    Some(cluster.copies(index, &props.recent.support, strength))
}

/// Announces the entry that has just been committed.
fn commit_notice(props: &Props, cluster: &ClusterPicture) -> Option<Shape> {
    let Props { view, recent, details, .. } = props;
    let (index, strength) = fading_commit(props)?;
    // The logs next to the nodes have no indexes, so the caption names the value.
    let entry = view
        .nodes
        .values()
        .find_map(|node| node.entry(index).filter(|entry| view.decided.get(&index) == Some(&entry.term)));
    let caption = match entry {
        Some(entry) if details.entries => words::committed(&view_model::entry(entry.borrowed()).label),
        Some(_) | None => view.decided_caption(index),
    };
    cluster.commit([&caption, &recent.support.words], &recent.support.by, strength)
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
    legend_of(props, Details::default(), &[])
}

fn ring_legend((view, losing, cluster): &(Shared<View>, bool, Shared<ClusterPicture>)) -> Html {
    legend_of(
        &LegendProps { view: view.clone(), losing: *losing, ring: true },
        cluster.details,
        &cluster.message_symbols(),
    )
}

fn legend_of(LegendProps { view, losing, ring }: &LegendProps, details: Details, kinds: &[MessageKind]) -> Html {
    /// The most terms in the legend. Further terms are identified by their numbers alone.
    const TERMS: usize = 4;
    let terms = table::legend_terms(view, if details.terms { TERMS } else { 0 });
    let sign = |kind: &MessageKind| (message::sample(*kind, Point::default(), 1.0), wording::kind(view, *kind));
    let mut signs: Vec<_> = kinds.iter().map(sign).collect();
    if *ring && details.timers && view.nodes.values().any(|node| node.status.timer.is_some()) {
        signs.push((Shape::path("M0-10A10 10 0 1 1-8.700-5", stroke(MUTED, 4.5)), words::TIMER));
    }
    if *ring && view.nodes.values().any(|node| view_model::threat(view, node).is_some()) {
        signs.push((Shape::placed(Point::default(), 1.5, node::meter(2)), words::THREAT));
    }
    if *ring && !view.tabs.roster.tabs.is_empty() {
        signs.push((Shape::group(node::browser_tab()), crate::words::live::TAB));
    }
    if *ring && view.messages.values().any(|message| message.held) {
        signs.push((Shape::circle(Point::default(), 11.0, stroke(FOREGROUND, 3.5).dashed(4.0, 7.0)), words::HELD));
    }
    signs.extend((!view.convicted.is_empty()).then(|| (Shape::group(node::seal()), words::CONVICTED)));
    signs.extend(losing.then(|| (Shape::path(cross(Point::default(), 7.5), stroke(BAD, 4.0)), words::LOST)));
    html! {
        <ul class="legend" aria-label={words::LEGEND}>
            { for terms.iter().map(|term| html! {
                <li class="term" data-hue={ring::hue_in(view, *term).to_string()}><i class="swatch"></i>{ words::term(view, *term) }</li>
            }) }
            { for signs.into_iter().map(|(shape, words)| html! { <li>{ legend_icon(&[shape]) }{ words }</li> }) }
        </ul>
    }
}

#[derive(PartialEq)]
struct ToolsProps {
    tool: Tool,
    nodes: usize,
    is_cut: bool,
    offers: Capabilities,
    history: (bool, bool),
    on: Callback<Action>,
}

fn tools_props(Props { view, tool, offers, history, on, .. }: &Props) -> ToolsProps {
    let (nodes, is_cut) = (view.nodes.len(), !view.cut.is_empty());
    ToolsProps { tool: tool.clone(), nodes, is_cut, offers: *offers, history: *history, on: on.clone() }
}

/// The tools that act on the whole run. Each appears only while it applies.
fn tools(props: &ToolsProps) -> Html {
    let send = |action: Action| emits(&props.on, action);
    if let Tool::Partition(chosen) = &props.tool {
        return html! {
            <div class="tools deciding">
                <button class="primary" data-testid="split" disabled={chosen.is_empty() || chosen.len() >= props.nodes} onclick={send(Action::Split)}>
                    { words::split(chosen) }
                </button>
                <button data-testid="cancel" onclick={send(Action::Tool(Tool::Select))}>{ act::CANCEL }</button>
            </div>
        };
    }
    html! {
        <div class="tools">
            if props.offers.network && props.is_cut {
                <button data-testid="heal" onclick={send(Action::Act(Command::Heal))}>{ act::HEAL }</button>
            }
            // A disabled button is invisible but keeps its space, so that the other does not move under the pointer.
            if props.offers.past && (props.history.0 || props.history.1) {
                <button class="square" title={act::UNDO} aria-label={act::UNDO} data-testid="undo" disabled={!props.history.0} onclick={send(Action::Undo)}>{ glyph(Icon::Undo) }</button>
                <button class="square" title={act::REDO} aria-label={act::REDO} data-testid="redo" disabled={!props.history.1} onclick={send(Action::Redo)}>{ glyph(Icon::Redo) }</button>
            }
        </div>
    }
}

/// The props of the hint line.
#[derive(PartialEq)]
pub struct HintProps {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// Whether playback is running.
    pub playing: bool,
    /// Whether the user is selecting the nodes of a partition.
    pub choosing: bool,
    /// The source's capabilities.
    pub offers: Capabilities,
    /// A text that replaces the hint.
    pub instead: Option<String>,
}

/// One line that says what to try next.
pub fn hint_line(props: &HintProps) -> Html {
    let device = if js::media("(hover: none)") { hints::Device::Touch } else { hints::Device::Keyboard };
    let text = match &props.instead {
        Some(instead) => instead.clone(),
        None if props.choosing => act::PARTITION_HINT.to_owned(),
        None => hint::next(&props.view, props.playing, props.offers, device),
    };
    let text = props.view.tabs.with_names(&text, quorumscope_figure::glossary::literal);
    html! { <p class="hint" data-testid="hint">{ explained(&text) }</p> }
}
