//! Draws nodes, clients, lanes and hulls.
//!
//! A stroke and a shape show a role; a number and a hue show a term. A node that is down is grey and crossed. The
//! keyboard can reach and select each node and client.

use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::trace::face::{self, Ring};
use quorumscope_lab::trace::members::Part;
use quorumscope_lab::view::Liveness;
use yew::prelude::*;

use super::glossary;
use crate::scene::geometry::Point;
use crate::scene::glyph;
pub use crate::scene::glyph::cross;
use crate::scene::layout::Layout;
use crate::scene::ring::{Disk, LaneShape, LaneState, NodeShape, VoteDot, hue};

/// How a node is highlighted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Emphasis {
    /// The inspector shows it.
    pub selected: bool,
    /// It is chosen for one side of a partition.
    pub chosen: bool,
}

/// A node with its label. Its body is the button, whose accessible name includes all text around the node.
pub fn node(shape: &NodeShape, layout: &Layout, emphasis: Emphasis, on_click: Callback<NodeId>) -> Html {
    let look = shape.look;
    let (label, anchor) = layout.label(shape.place);
    let (place, Point { x, y }) = (shape.place, shape.place);
    let ring = match look.ring {
        Ring::Plain => "plain",
        Ring::Dashed => "dashed",
        Ring::Crowned => "crowned",
        Ring::Small => "small",
        Ring::Paused => "paused",
        Ring::Crossed => "crossed",
    };
    let radius = if look.ring == Ring::Small { layout.radius * 0.74 } else { layout.radius };
    let id = shape.id;
    let (click, key) = pressed(Callback::from(move |()| on_click.emit(id)));
    let dots = !shape.votes.is_empty();
    let number = glossary::number("term");
    let (standing, name) = (shape.standing(), shape.label());
    let class = classes!(
        "node",
        ring,
        part_name(shape.part),
        shape.lies.then_some("liar"),
        emphasis.selected.then_some("selected"),
        emphasis.chosen.then_some("chosen")
    );
    html! {
        <g {class} key={id.0} data-role={shape.role.name()} data-testid={format!("node-{id}")} onclick={click}
            data-node={id.to_string()} data-part={part_name(shape.part)} data-term={shape.term.0.to_string()} data-status={status_name(shape.liveness)} data-threat={shape.threat.as_ref().map(|threat| threat.level)} data-hue={hue(shape.term).to_string()}>
            <circle class="halo" cx={px(x)} cy={px(y)} r={px(layout.radius + 14.0)} />
            <circle class="body" cx={px(x)} cy={px(y)} r={px(radius)} tabindex="0" role="button" data-keys=""
                aria-label={name} aria-describedby={number.1.clone()} aria-pressed={emphasis.selected.to_string()} onkeydown={key} />
            <g aria-hidden="true">
                if look.ring == Ring::Crowned {
                    <circle class="inner" cx={px(x)} cy={px(y)} r={px(radius - 6.0)} />
                    <path class="crown" transform={format!("translate({x:.1} {:.1}) scale({:.2})", y - radius * 0.53, radius / 40.0)}
                        d={glyph::CROWN} />
                }
                if look.ring != Ring::Crossed { <text class="term" data-word={number.0.clone()} data-drawn="" x={px(x)} y={px(y + shape.term_drop(layout.radius))}
                    style={format!("font-size:{:.0}px", (layout.radius * if dots { 0.52 } else { 0.62 }).max(13.0))}>{ shape.term.within_instance().0 }</text> }
                { votes(shape, layout.radius) }
                if look.ring == Ring::Crossed {
                    <path class="cross" d={cross(shape.place, radius * 0.44)} />
                }
                if look.ring == Ring::Paused {
                    <path class="bars" d={format!("M{:.1} {:.1}v9M{:.1} {:.1}v9", x - 4.0, y + radius * 0.36, x + 4.0, y + radius * 0.36)} />
                }
                { part_mark(shape, radius) }
                if shape.lies { { mask(shape, radius) } }
                if let Some(verdict) = &shape.verdict {
                    <g transform={format!("translate({:.1} {:.1})", x - radius * 0.86, y - radius * 0.76)} data-testid={format!("convicted-{id}")}>
                        <title>{ verdict }</title>{ seal() }
                    </g>
                }
                { disk(shape, layout.radius) }
                if let Some(threat) = &shape.threat { { meter(Point::new(x + 15.0, y + layout.radius + 20.0), threat.step) } }
                <text class="name" x={px(label.x)} y={px(label.y)} text-anchor={anchor.name()}>{ id.to_string() }</text>
                { line(place, layout, 0, "role", &standing, None) }
                if let Some(differs) = &shape.differs { { line(place, layout, 1, "role differs", differs, Some(format!("differs-{id}"))) } }
            </g>
        </g>
    }
}

/// A line below a node's name, if there is room for it.
fn line(place: Point, layout: &Layout, number: usize, class: &'static str, text: &str, test: Option<String>) -> Html {
    let Some((at, anchor)) = layout.words(place, text.chars().count()) else { return Html::default() };
    let y = at.y + number as f64 * (at.y - layout.label(place).0.y);
    html! { <text {class} x={px(at.x)} y={px(y)} text-anchor={anchor.name()} data-testid={test}>{ text.to_owned() }</text> }
}

fn part_name(part: Part) -> &'static str {
    match part {
        Part::Voter => "voter",
        Part::Joining => "joining",
        Part::Leaving => "leaving",
        Part::Learner => "learner",
        Part::Observer => "observer",
        Part::Edge => "edge",
        Part::Spare | Part::StandsBy => "spare",
        Part::Retired => "retired",
    }
}

/// An eye for an observer, and a badge for an edge or a node that joins or leaves.
fn part_mark(shape: &NodeShape, radius: f64) -> Html {
    let Point { x, y } = shape.place;
    let badge = |sign: &'static str| {
        html! {
            <g class="badge" transform={format!("translate({:.1} {:.1})", x + radius * 0.76, y - radius * 0.76)}>
                <circle r="8.500" /><text y="4.200">{ sign }</text>
            </g>
        }
    };
    match shape.part {
        Part::Voter | Part::Learner | Part::Spare | Part::StandsBy | Part::Retired => Html::default(),
        Part::Joining => badge("+"),
        Part::Leaving => badge("−"),
        Part::Edge => badge("E"),
        Part::Observer => html! {
            <path class="eye" transform={format!("translate({x:.1} {:.1})", y - radius * 0.5)} d={glyph::EYE} />
        },
    }
}

/// A horned mask for a Byzantine node. It takes the badge's place, because Byzantine protocols have no joining or
/// leaving voters.
fn mask(shape: &NodeShape, radius: f64) -> Html {
    let at = format!("translate({:.1} {:.1})", shape.place.x + radius * 0.76, shape.place.y - radius * 0.76);
    html! {
        <g class="mask" transform={at} data-testid={format!("liar-{}", shape.id)}>
            <circle r="13" />
            <path class="face" d={glyph::MASK} />
            <path class="eyes" d={glyph::MASK_EYES} />
        </g>
    }
}

/// A seal with a section sign, for a node that the cluster has convicted, whether or not it still lies.
pub(super) fn seal() -> Html {
    html! { <g class="seal"><rect x="-11" y="-11" width="22" height="22" rx="4" /><text y="5.500">{ "§" }</text></g> }
}

/// The liveness as a name, for assistive technology and tests.
pub(super) fn status_name(liveness: Liveness) -> &'static str {
    match liveness {
        Liveness::Up => "up",
        Liveness::Paused => "paused",
        Liveness::Down => "down",
        Liveness::Crashed => "crashed",
        Liveness::Broken => "broken",
    }
}

fn votes(shape: &NodeShape, radius: f64) -> Html {
    let dots = shape.vote_dots(radius).map(|(dot, at, size)| {
        let class = match dot {
            VoteDot::Have => "vote have",
            VoteDot::Coming => "vote coming",
            VoteDot::Refused => "vote refused",
            VoteDot::Open => "vote",
        };
        html! {
            <>
                <circle {class} cx={px(at.x)} cy={px(at.y)} r={px(size)} />
                if dot == VoteDot::Refused {
                    <path class="vote refused" d={cross(at, size * 0.55)} />
                }
            </>
        }
    });
    dots.collect()
}

/// A small platter at the foot of the node.
fn disk(shape: &NodeShape, radius: f64) -> Html {
    let class = match shape.disk {
        Disk::Synced => "disk",
        Disk::Writing => "disk writing",
        Disk::Down => "disk down",
    };
    let (x, y) = (shape.place.x, shape.place.y + radius + 20.0);
    html! {
        <g {class} transform={format!("translate({x:.1} {y:.1})")}>
            <path d="M-9-2.500v4.500c0 1.700 4 3 9 3s9-1.300 9-3v-4.500" />
            <ellipse cx="0" cy="-2.500" rx="9" ry="3" />
        </g>
    }
}

/// Rising bars that show a threat level. `step` of them are filled.
pub(super) fn meter(at: Point, step: u8) -> Html {
    let bar = |place: u8| {
        let (x, height) = (at.x + f64::from(place) * 5.0, 4.0 + 3.0 * f64::from(place));
        let full = (place < step).then_some(if step > face::STEPS / 2 { "full bad" } else { "full" });
        html! { <rect class={classes!(full)} x={px(x)} y={px(at.y + 5.0 - height)} width="3.600" height={px(height)} /> }
    };
    html! { <g class="meter">{ for (0..face::STEPS).map(bar) }</g> }
}

/// Handlers that make a shape act like a button: on a click, on Enter and on Space.
pub fn pressed(act: Callback<()>) -> (Callback<MouseEvent>, Callback<KeyboardEvent>) {
    let click = act.reform(|_| ());
    let key = Callback::from(move |event: KeyboardEvent| {
        if event.key() == "Enter" || event.key() == " " {
            event.prevent_default();
            act.emit(());
        }
    });
    (click, key)
}

/// A client's box.
pub fn client(id: ClientId, place: Point, half: f64, selected: bool, on_click: Callback<ClientId>) -> Html {
    let class = classes!("client", selected.then_some("selected"));
    let (click, key) = pressed(Callback::from(move |()| on_click.emit(id)));
    html! {
        <g {class} key={format!("{id}")} tabindex="0" role="button" data-keys="" aria-label={format!("client {id}")} data-testid={format!("client-{id}")}
            onclick={click} onkeydown={key}>
            <rect x={px(place.x - half)} y={px(place.y - half)} width={px(half * 2.0)} height={px(half * 2.0)} rx="5" />
            <text x={px(place.x)} y={px(place.y + 4.5)}>{ id.to_string() }</text>
        </g>
    }
}

/// One direction of a link; a wide invisible stroke takes the clicks.
pub fn lane(shape: &LaneShape, selected: bool, on_click: Callback<(NodeId, NodeId)>) -> Html {
    let class = classes!(
        "lane",
        match shape.state {
            LaneState::Open => "open",
            LaneState::Idle => "idle",
            LaneState::Cut => "cut",
            LaneState::Apart => "cut apart",
            LaneState::CutOneWay => "cut one-way",
        },
        selected.then_some("selected")
    );
    let (from, to) = (shape.from, shape.to);
    let cut = matches!(shape.state, LaneState::Cut | LaneState::CutOneWay | LaneState::Apart);
    let path = if cut { shape.lane.path_until(0.46) } else { shape.lane.path() };
    let middle = shape.lane.at(0.47);
    html! {
        <g {class} key={format!("{from}-{to}")} onclick={Callback::from(move |_: MouseEvent| on_click.emit((from, to)))}>
            <path class="reach" d={shape.lane.path()} />
            <path class="line" d={path} />
            if shape.state == LaneState::CutOneWay {
                <g transform={format!("translate({:.1} {:.1}) rotate({:.0})", middle.x, middle.y, shape.lane.heading(0.47))}>
                    <path class="blade" d={glyph::BLADE} />
                </g>
            }
            if shape.state == LaneState::Cut {
                <g transform={format!("translate({:.1} {:.1}) rotate({:.0})", middle.x, middle.y, shape.lane.heading(0.47))}>
                    <path class="blade" d="M0-5v10" />
                </g>
            }
        </g>
    }
}

/// A coordinate as SVG reads it.
#[must_use]
pub fn px(value: f64) -> String {
    format!("{value:.1}")
}
