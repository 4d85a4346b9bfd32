//! The first screen: a running cluster, one sentence on what it is, and an invitation to crash its leader.
//!
//! `demo` runs the cluster and `narration` describes it. This module renders both, with the Laboratory's stage.

mod demo;
mod narration;
#[cfg(test)]
mod tests;

use quorumscope_figure::draw::cluster::Details;
use quorumscope_lab::view::View;
use web_sys::Element;
use yew::prelude::*;

use crate::js::{self, FrameTimes, SizeWatch};
use crate::model::Action;
use crate::model::insight::Insight;
use crate::model::selection::{Selection, Tool};
use crate::parts::icons::{Icon, glyph};
use crate::parts::part::part;
use crate::parts::stage::Stage;
use crate::scene::layout::{Size, Space};
use crate::scene::motion::Pace;
use crate::shared::Shared;
use crate::source::Capabilities;
use crate::words::home as words;
use demo::{Demo, Fault, LINGER, PROTOCOLS};

/// The props of the first screen.
#[derive(Properties, PartialEq)]
pub struct Props {
    /// Whether animations are smooth or move in steps. With steps, the cluster starts paused.
    pub pace: Pace,
    /// Receives the script time of each frame.
    pub frames: Shared<FrameTimes>,
}

/// The first screen.
pub struct Home {
    /// The cluster, or the reason why it could not start.
    demo: Result<Demo, String>,
    is_playing: bool,
    /// The timestamp of the previous frame, while playing.
    last_frame: Option<f64>,
    is_frame_requested: bool,
    picture: NodeRef,
    /// The size of the picture, once the browser has reported it.
    size: Option<Size>,
    watch: Option<SizeWatch>,
    on: Callback<Message>,
    on_stage: Callback<Action>,
    insight: Shared<Insight>,
}

/// An input of the first screen.
#[derive(Clone, Copy)]
pub enum Message {
    /// An animation frame, with its timestamp in milliseconds.
    Frame(f64),
    /// The picture was resized.
    Size(Size),
    /// The visitor injects or repairs a fault.
    Fault(Fault),
    /// The visitor selects this position of [`PROTOCOLS`].
    Protocol(usize),
    /// The visitor plays or pauses.
    TogglePlay,
}

/// The elements of the picture.
fn details(pace: Pace) -> Details {
    Details {
        disks: false,
        legend: false,
        actions: false,
        tools: false,
        entries: true,
        timers: pace == Pace::Smooth,
        ..Details::default()
    }
}

fn space(size: Size) -> Space {
    Space { size, reserved: (0.0, 0.0), font_size: (size.width / 52.0).min(size.height / 42.0).clamp(11.5, 24.0) }
}

fn start(protocol: usize) -> Result<Demo, String> {
    Demo::new(protocol).map_err(|error| error.to_string())
}

impl Component for Home {
    type Message = Message;
    type Properties = Props;

    fn create(context: &Context<Self>) -> Self {
        let on = context.link().callback(core::convert::identity);
        let on_stage = on.filter_reform(|action| match action {
            Action::Select(Some(Selection::Node(node))) => Some(Message::Fault(Fault::Toggle(node))),
            _ => None,
        });
        Self {
            demo: start(0),
            is_playing: context.props().pace == Pace::Smooth,
            last_frame: None,
            is_frame_requested: false,
            picture: NodeRef::default(),
            size: None,
            watch: None,
            on,
            on_stage: Callback::from(move |action| _ = on_stage.emit(action)),
            insight: Shared::default(),
        }
    }

    fn update(&mut self, _: &Context<Self>, message: Message) -> bool {
        match (message, &mut self.demo) {
            (Message::Size(size), _) => self.size = Some(size),
            (Message::Protocol(protocol), _) => self.demo = start(protocol),
            (Message::TogglePlay, _) => self.is_playing = !self.is_playing,
            (Message::Fault(fault), Ok(demo)) => {
                demo.inject(fault);
                self.is_playing = true;
            }
            (Message::Frame(now), Ok(demo)) => {
                self.is_frame_requested = false;
                if let Some(last) = self.last_frame.filter(|_| self.is_playing) {
                    demo.advance(now - last);
                }
                self.last_frame = self.is_playing.then_some(now);
            }
            (Message::Fault(_) | Message::Frame(_), Err(_)) => {}
        }
        true
    }

    fn view(&self, context: &Context<Self>) -> Html {
        let demo = match &self.demo {
            Ok(demo) => demo,
            Err(reason) => return html! { <main class="home"><p class="narration" role="alert">{ reason }</p></main> },
        };
        let (pace, view) = (context.props().pace, demo.view.clone());
        let controls = Controls {
            view: view.clone(),
            protocol: demo.protocol,
            has_crashed: demo.crashed().next().is_some(),
            committed: demo.committed,
            is_playing: self.is_playing,
            on: self.on.clone(),
        };
        html! {
            <main class="home" data-testid="home">
                { part(view.clone(), pitch) }
                <div class="picture" ref={self.picture.clone()}>
                    if let Some(size) = self.size {
                        <Stage key={demo.protocol} {view} recent={demo.recent.clone()} insight={self.insight.clone()} space={space(size)}
                            details={details(pace)} weakened=false time={demo.time} linger={LINGER} {pace}
                            selection={None} tool={Tool::Select} offers={Capabilities::LIVE} history={(false, false)} on={self.on_stage.clone()} />
                    }
                </div>
                <p class="narration" data-testid="narration">{ narration::describe(demo) }</p>
                { part(controls, self::controls) }
            </main>
        }
    }

    fn rendered(&mut self, context: &Context<Self>, is_first: bool) {
        if is_first {
            let on = self.on.clone();
            self.watch = self
                .picture
                .cast::<Element>()
                .and_then(|picture| SizeWatch::new(picture, move |size| on.emit(Message::Size(size))));
        }
        if self.is_playing && !core::mem::replace(&mut self.is_frame_requested, true) {
            let (on, frames) = (self.on.clone(), context.props().frames.clone());
            js::next_frame(move |now| frames.measure(|| on.emit(Message::Frame(now))));
        }
    }
}

fn pitch(view: &Shared<View>) -> Html {
    let [first, second, third] = words::headline(view);
    html! {
        <div class="pitch">
            <h1><span>{ first }</span>{ " " }<span>{ second }</span>{ " " }<span>{ third }</span></h1>
            <p>{ words::pitch(view) }</p>
        </div>
    }
}

#[derive(PartialEq)]
struct Controls {
    view: Shared<View>,
    protocol: usize,
    has_crashed: bool,
    committed: u64,
    is_playing: bool,
    on: Callback<Message>,
}

fn controls(Controls { view, protocol, has_crashed, committed, is_playing, on }: &Controls) -> Html {
    let send = |message: Message| on.reform(move |_: MouseEvent| message);
    let protocols = PROTOCOLS.iter().enumerate().map(|(position, (name, _))| {
        html! {
            <button aria-pressed={(position == *protocol).to_string()} data-testid={format!("protocol-{}", name.name())} onclick={send(Message::Protocol(position))}>
                { name.presentation().title }
            </button>
        }
    });
    let links = words::LINKS
        .iter()
        .map(|(href, title, about)| html! { <a href={*href}><b>{ *title }</b><span>{ *about }</span></a> });
    let (play, icon) = if *is_playing { (words::PAUSE, Icon::Pause) } else { (words::PLAY, Icon::Resume) };
    // A disabled button would lose the focus, so the buttons that cannot act right now only say so.
    html! {
        <>
            <div class="faults">
                <button class="primary" data-testid="crash-leader" aria-disabled={view.leader().is_none().to_string()} onclick={send(Message::Fault(Fault::CrashLeader))}>
                    { words::crash_leader(view) }
                </button>
                <button data-testid="cut-network" onclick={send(Message::Fault(Fault::TogglePartition))}>{ if view.cut.is_empty() { words::CUT } else { words::HEAL } }</button>
                <button data-testid="restart-all" aria-disabled={(!has_crashed).to_string()} onclick={send(Message::Fault(Fault::RestartAll))}>{ words::RESTART }</button>
                <p>{ if js::media("(hover: none)") { words::TAP } else { words::CLICK } }</p>
            </div>
            <div class="status">
                <div class="segments" role="group" aria-label={words::PROTOCOL}>{ for protocols }</div>
                <p data-testid="score">{ words::score(*committed, view.violations.len()) }</p>
                <button class="square" data-testid="play" title={play} aria-label={play} onclick={send(Message::TogglePlay)}>{ glyph(icon) }</button>
                <p class="aloud" role="status">{ if view.presentation().rotates { String::new() } else { words::status(view) } }</p>
            </div>
            <nav class="next" aria-label={words::NEXT_STEPS}>{ for links }</nav>
        </>
    }
}
