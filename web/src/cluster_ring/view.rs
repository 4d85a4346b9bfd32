//! The stage, which shows the cluster as a ring of nodes, and the table of its logs and votes.
//!
//! The background and the nodes are redrawn on each event, and moving elements on each frame. The tools and the legend
//! are drawn on top; the legend lists only what is currently visible. The caption is in `narration`.

use std::collections::BTreeSet;

use crate::log_table::view::LogTable;
use crate::scene::step::Step;
use quorumscope_core::internal::small_sort;
use quorumscope_core::record::Command;
use quorumscope_core::types::{LogIndex, NodeId};
use quorumscope_figure::draw::cluster::{ClusterPicture, Details, Highlights};
use quorumscope_figure::draw::traffic::TrafficFrame;
use quorumscope_figure::draw::{node, stage};
use quorumscope_figure::shape::colour::{BAD, FOREGROUND, MUTED};
use quorumscope_figure::shape::{Bounds, Shape, bounding_box, stroke};
use quorumscope_view::step::Compared;
use quorumscope_view::view_model::Focus;
use quorumscope_view::{View, view_model};
use yew::prelude::*;

use super::glide::{LayoutInputs, Transition};
use super::text;
use crate::inspector::model::Insight;
use crate::menu::layout::Surroundings;
use crate::menu::model::Menu;
use crate::model::Action;
use crate::model::cursor::Recent;
use crate::model::selection::{Selection, Tool};
use crate::parts::canvas::{canvas, legend_icon, memoized_canvas, partition_canvas, px, selection_callback};
use crate::parts::click_handler;
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::memoized;
use crate::scene::geometry::{Point, polygon_contains};
use crate::scene::glyph::cross;
use crate::scene::layout::Space;
use crate::scene::motion::{Micros, Pace, fade};
use crate::scene::{ring, table};
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::text::regions;
use crate::{attacks, glossary, js, live, menu};

/// The props of the stage.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// The view at the cursor.
    pub view: Shared<View>,
    /// Recent events that are still drawn.
    pub recent: Shared<Recent>,
    /// The explanations of the selection. For an entry, they name the nodes that hold it.
    pub insight: Shared<Insight>,
    /// The narrator's current step.
    pub step: Shared<Step>,
    /// The space for the ring and the table.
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
    pub capabilities: Capabilities,
    /// Whether there is a command to undo.
    pub can_undo: bool,
    /// Whether there is a command to redo.
    pub can_redo: bool,
    /// Callback that dispatches actions to the model.
    pub on_action: Callback<Action>,
}

/// The ring with everything on it.
#[component]
pub fn Stage(props: &Props) -> Html {
    let Props { view, weakened, selection, tool, .. } = props;
    let focus = match &props.compared {
        Some(compared) => Focus::of_rule(view, compared),
        None => props.step.focus.clone(),
    };
    let parts = use_memo(
        (view.clone(), props.space, props.details, *weakened, focus),
        |(view, space, details, weakened, focus)| stage::Stage::new(view, *space, *details, *weakened, focus.as_ref()),
    );
    let stage::Stage { ring: space, details, table } = &*parts;
    let lasso = use_state(Vec::<Point>::new);
    let transition = use_mut_ref(Transition::default);
    let redraw = use_force_update();
    let inputs = LayoutInputs { view: view.clone(), space: *space, details: *details, weakened: *weakened };
    let cluster = transition.borrow_mut().cluster(inputs, props.pace, js::now_ms());

    let scroller = use_node_ref();
    // The menu stays in the visible part of a picture that scrolls.
    let onscroll = if props.menu.is_some() {
        let redraw = redraw.clone();
        Some(Callback::from(move |_: Event| redraw.force_update()))
    } else {
        None
    };

    let is_frame_requested = use_mut_ref(bool::default);
    if transition.borrow().is_moving() && !is_frame_requested.replace(true) {
        js::request_animation_frame(move |_| {
            is_frame_requested.replace(false);
            redraw.force_update();
        });
    }

    // Memoize the callbacks so that child parts see equal props and skip rendering.
    let callbacks = use_memo((props.on_action.clone(), details.controls), |(on_action, controls)| {
        let on_action = if *controls { on_action.clone() } else { Callback::noop() };
        (selection_callback(&on_action), on_action)
    });
    let (on_select, on_action) = &*callbacks;
    let is_choosing = *tool != Tool::Select;
    let (on_down, on_move, on_up) = lasso_handlers(&lasso, matches!(tool, Tool::Partition(_)), &cluster, on_action);
    let deselect = if is_choosing { None } else { Some(click_handler(on_action, Action::Select(None))) };

    let static_props = || StaticLayerProps {
        view: view.clone(),
        cluster: cluster.clone(),
        selection: *selection,
        tool: tool.clone(),
        named: if is_choosing { Vec::new() } else { props.step.named_nodes() },
        on_action: on_action.clone(),
    };

    let size = cluster.layout.space.size;
    let is_scrollable = size.height > space.size.height;
    let style = is_scrollable.then(|| format!("width:{}px;height:{}px", px(size.width), px(size.height)));
    let notice = match &props.compared {
        Some(compared) => cluster.compared_tags(view, compared),
        None => Vec::from_iter(commit_notice(props, &cluster)),
    };
    let traffic = traffic_layers(props, &cluster, &notice);
    let menu = action_menu(props, &cluster, &traffic, is_scrollable.then_some(&scroller));
    let overlay = Vec::from_iter(copy_markers(props, &cluster).into_iter().chain(notice));
    let class = classes!(
        "ring",
        "cluster",
        is_choosing.then_some("choosing"),
        is_scrollable.then_some("scrolls"),
        (!details.controls).then_some("inert")
    );
    // The tools are at the right edge of the whole picture, unless the ring clips them.
    let table_width = if is_scrollable { 0.0 } else { props.space.size.width - space.size.width };
    let ring_style = table.is_some().then(|| {
        format!(
            "width:{}px;height:{}px;--table-width:{}px",
            px(space.size.width),
            px(space.size.height),
            px(table_width)
        )
    });
    html! {
        <>
        <div ref={scroller} style={ring_style} {class} {onscroll} tabindex={is_scrollable.then_some("0")}>
            <svg {style} viewBox={format!("0 0 {:.0} {:.0}", size.width, size.height)} aria-label={regions::RING} role="group"
                data-testid="ring" onpointerdown={on_down} onpointermove={on_move} onpointerup={on_up}>
                <rect class="ground" width={px(size.width)} height={px(size.height)} onclick={deselect} />
                { memoized(static_props(), background_layer) }
                { canvas(&traffic, on_select) }
                { memoized(static_props(), node_layer) }
                { canvas(&overlay, on_select) }
                if !lasso.is_empty() {
                    <polygon class="lasso" points={lasso.iter().map(|point| format!("{:.0},{:.0} ", point.x, point.y)).collect::<String>()} />
                }
            </svg>
            { menu.unwrap_or_default() }
            if details.legend { { memoized((view.clone(), !props.recent.losses.is_empty(), *details), ring_legend) } }
            if details.controls && details.tools { { memoized(tools_props(props), tool_buttons) } }
        </div>
        if let Some((place, options)) = table {
            <LogTable view={view.clone()} time={props.time} pace={props.pace} options={options.clone()} place={*place}
                selection={*selection} compared={props.compared.clone()} on_action={on_action.clone()} />
        }
        </>
    }
}

/// Renders the menu next to its subject, if that is drawn. `scroller` is the picture's element if it scrolls.
fn action_menu(props: &Props, cluster: &ClusterPicture, traffic: &[Shape], scroller: Option<&NodeRef>) -> Option<Html> {
    /// The width of a thin scroll bar, in pixels.
    const SCROLL_BAR: f64 = 10.0;
    let Props { space, on_action, .. } = props;
    let menu = props.menu.clone()?;
    // The menu may cover the table.
    let mut visible = Bounds::new(Point::default(), space.size.width, space.size.height);
    if let Some(element) = scroller.and_then(NodeRef::cast::<web_sys::Element>) {
        let top = Point::new(0.0, f64::from(element.scroll_top()));
        visible = Bounds::new(top, cluster.layout.space.size.width - SCROLL_BAR, f64::from(element.client_height()));
    }

    let is_subject =
        |shape: &&Shape| shape.interaction.as_ref().is_some_and(|hooks| hooks.selects == Some(menu.subject));
    let message_shape = traffic.iter().flat_map(Shape::children).find(is_subject);
    let message = message_shape.map(core::slice::from_ref).and_then(bounding_box);
    let surroundings = Surroundings::new(&cluster.layout, menu.subject, message, visible)?;
    Some(memoized(
        menu::view::Props { menu, surroundings: Some(surroundings), on_action: on_action.clone() },
        menu::view::menu,
    ))
}

type PointerHandler = Callback<PointerEvent>;

/// The selector of the drawing. Positions count from its upper left corner.
const DRAWING: &str = ".ring > svg";

/// A drag with at most this many points counts as a click.
const MAX_CLICK_POINTS: usize = 8;

/// The handlers of the lasso, which chooses the nodes that it encloses.
fn lasso_handlers(
    lasso: &UseStateHandle<Vec<Point>>,
    is_choosing: bool,
    cluster: &Shared<ClusterPicture>,
    on_action: &Callback<Action>,
) -> (PointerHandler, PointerHandler, PointerHandler) {
    let on_down = {
        let lasso = lasso.clone();
        Callback::from(move |event: PointerEvent| {
            if is_choosing && let Some(point) = js::pointer_position_in(&event, DRAWING) {
                lasso.set(vec![point]);
            }
        })
    };
    let on_move = {
        let lasso = lasso.clone();
        Callback::from(move |event: PointerEvent| {
            if !lasso.is_empty()
                && let Some(point) = js::pointer_position_in(&event, DRAWING)
            {
                let mut points = (*lasso).clone();
                points.push(point);
                lasso.set(points);
            }
        })
    };
    let on_up = {
        let lasso = lasso.clone();
        let cluster = cluster.clone();
        let on_action = on_action.clone();
        Callback::from(move |_: PointerEvent| {
            let nodes_inside = cluster.layout.nodes().filter(|(_, position)| polygon_contains(&lasso, *position));
            let enclosed: BTreeSet<NodeId> = small_sort::set(nodes_inside.map(|(node, _)| node));
            // A short drag is a click on a node, which chooses it by itself.
            if lasso.len() > MAX_CLICK_POINTS && !enclosed.is_empty() {
                on_action.emit(Action::Tool(Tool::Partition(enclosed)));
            }
            lasso.set(Vec::new());
        })
    };
    (on_down, on_move, on_up)
}

#[derive(PartialEq)]
struct StaticLayerProps {
    view: Shared<View>,
    cluster: Shared<ClusterPicture>,
    selection: Option<Selection>,
    tool: Tool,
    named: Vec<NodeId>,
    on_action: Callback<Action>,
}

fn background_layer(props: &StaticLayerProps) -> Html {
    memoized_canvas(props.cluster.background(&props.view, props.selection), &props.on_action)
}

fn node_layer(StaticLayerProps { cluster, view, selection, tool, named, on_action }: &StaticLayerProps) -> Html {
    let shapes = |chosen| {
        cluster.nodes(&Highlights {
            selection: *selection,
            chosen,
            named: named.clone(),
            term: Some(glossary::view::era_tooltip_ids(view.term_noun())),
        })
    };
    match tool.chosen_nodes() {
        Some(chosen) => partition_canvas(shapes(chosen), on_action),
        None => memoized_canvas(shapes(Vec::new()), on_action),
    }
}

/// Draws the per-frame layers below the nodes. Each kind has its own group, so that messages keep their DOM elements.
fn traffic_layers(props: &Props, cluster: &ClusterPicture, overlay: &[Shape]) -> [Shape; 4] {
    let Props { view, recent, time, linger, pace, selection, .. } = props;
    let frame = TrafficFrame {
        time: *time,
        pace: *pace,
        losses: &recent.losses,
        fade_duration: *linger,
        selection: *selection,
        step: Some(&props.step),
    };
    let highlights = match &props.compared {
        Some(compared) => cluster.compared_nodes(compared),
        None => Vec::new(),
    };
    let losses = cluster.losses(frame);
    let messages = cluster.messages(view, frame, &[overlay, &losses].concat());
    [highlights, cluster.timers(view, *time), losses, messages].map(Shape::group)
}

/// The entry that has just been committed, and the strength of its flash from 1 down to 0.
fn fading_commit(Props { recent, time, linger, details, .. }: &Props) -> Option<(LogIndex, f64)> {
    if !details.commits {
        return None;
    }
    let mut fading = recent.decided.iter().rev().map(|(index, _, at)| (*index, fade(*at, *time, *linger)));
    fading.find(|(_, strength)| *strength > 0.0)
}

/// Marks the copies of the selected entry, or else of the entry that has just been committed.
fn copy_markers(props: &Props, cluster: &ClusterPicture) -> Option<Shape> {
    if !props.details.disks || props.compared.is_some() {
        return None;
    }
    if let Some((index, support)) = &props.insight.support {
        return Some(cluster.copy_badges(*index, support, 1.0));
    }
    let (index, strength) = fading_commit(props)?;
    Some(cluster.copy_badges(index, &props.recent.support, strength))
}

/// Announces the entry that has just been committed.
fn commit_notice(props: &Props, cluster: &ClusterPicture) -> Option<Shape> {
    let Props { view, recent, .. } = props;
    let (index, strength) = fading_commit(props)?;
    let caption = view.commit_caption(index);
    cluster.commit_notice([&caption, &recent.support.text], &recent.support.nodes, strength)
}

#[derive(PartialEq)]
pub(crate) struct LegendProps {
    pub(crate) view: Shared<View>,
    pub(crate) has_recent_loss: bool,
    /// Whether the legend is for the ring, whose nodes also show timers and threat levels.
    pub(crate) is_ring: bool,
}

/// Explains what is on the stage now, and nothing else.
pub(crate) fn legend(props: &LegendProps) -> Html {
    render_legend(props, Details::default())
}

fn ring_legend((view, has_recent_loss, details): &(Shared<View>, bool, Details)) -> Html {
    render_legend(&LegendProps { view: view.clone(), has_recent_loss: *has_recent_loss, is_ring: true }, *details)
}

fn render_legend(LegendProps { view, has_recent_loss, is_ring }: &LegendProps, details: Details) -> Html {
    /// The most terms that are each labelled in full.
    const MAX_FULL_LABELS: usize = 4;
    let terms = if details.terms { table::legend_terms(view, MAX_FULL_LABELS) } else { Vec::new() };
    let mut symbols = Vec::new();
    if *is_ring && details.timers && view.nodes.values().any(|node| node.status.timer.is_some()) {
        symbols.push((Shape::path("M0-10A10 10 0 1 1-8.700-5", stroke(MUTED, 4.5)), text::TIMER));
    }
    if *is_ring && view.nodes.values().any(|node| view_model::threat_display(view, node).is_some()) {
        symbols.push((Shape::placed(Point::default(), 1.5, node::meter(2)), text::THREAT));
    }
    if *is_ring && !view.tabs.roster.tabs.is_empty() {
        symbols.push((Shape::group(node::browser_tab()), live::text::TAB));
    }
    if *is_ring && view.messages.values().any(|message| message.held) {
        symbols.push((Shape::circle(Point::default(), 11.0, stroke(FOREGROUND, 3.5).dashed(4.0, 7.0)), text::HELD));
    }
    if !view.convicted.is_empty() {
        symbols.push((Shape::group(node::seal()), text::CONVICTED));
    }
    if *has_recent_loss {
        symbols.push((Shape::path(cross(Point::default(), 7.5), stroke(BAD, 4.0)), text::LOST));
    }

    html! {
        <ul class="legend" aria-label={text::LEGEND}>
            { for terms.iter().map(|(term, label)| html! {
                <li class="term" data-hue={ring::hue_in(view, *term).to_string()}><i class="swatch"></i>{ label }</li>
            }) }
            { for symbols.into_iter().map(|(shape, label)| html! { <li>{ legend_icon(&[shape]) }{ label }</li> }) }
        </ul>
    }
}

#[derive(PartialEq)]
struct ToolsProps {
    /// The label of the button that confirms the chosen nodes, and whether it is enabled.
    confirmation: Option<(String, bool)>,
    is_cut: bool,
    capabilities: Capabilities,
    can_undo: bool,
    can_redo: bool,
    on_action: Callback<Action>,
}

fn tools_props(Props { view, tool, capabilities, can_undo, can_redo, on_action, .. }: &Props) -> ToolsProps {
    let confirmation = match tool {
        Tool::Select => None,
        Tool::Partition(side) => {
            Some((text::partition_button_label(side, &view.names), (1..view.nodes.len()).contains(&side.len())))
        }
        Tool::Victims(draft) => Some((attacks::text::confirm_label(draft, &view.names), draft.command(view).is_some())),
    };
    let is_cut = !view.cut.is_empty();
    ToolsProps {
        confirmation,
        is_cut,
        capabilities: *capabilities,
        can_undo: *can_undo,
        can_redo: *can_redo,
        on_action: on_action.clone(),
    }
}

/// The tools that act on the whole run. Each appears only while it applies.
fn tool_buttons(props: &ToolsProps) -> Html {
    let on_click = |action: Action| click_handler(&props.on_action, action);
    if let Some((label, is_enabled)) = &props.confirmation {
        return html! {
            <div class="tools deciding">
                <button class="primary" data-testid="split" disabled={!is_enabled} onclick={on_click(Action::ConfirmChoice)}>
                    { label }
                </button>
                <button data-testid="cancel" onclick={on_click(Action::Tool(Tool::Select))}>{ menu::text::CANCEL }</button>
            </div>
        };
    }
    html! {
        <div class="tools">
            if props.capabilities.network && props.is_cut {
                <button data-testid="heal" onclick={on_click(Action::Execute(Command::Heal))}>{ menu::text::HEAL }</button>
            }
            // A disabled button is invisible but keeps its space, so that the other does not move under the pointer.
            if props.capabilities.is_replayable && (props.can_undo || props.can_redo) {
                <button class="square" title={menu::text::UNDO} aria-label={menu::text::UNDO} data-testid="undo" disabled={!props.can_undo} onclick={on_click(Action::Undo)}>{ glyph(Icon::Undo) }</button>
                <button class="square" title={menu::text::REDO} aria-label={menu::text::REDO} data-testid="redo" disabled={!props.can_redo} onclick={on_click(Action::Redo)}>{ glyph(Icon::Redo) }</button>
            }
        </div>
    }
}
