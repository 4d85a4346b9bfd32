//! The root component, which connects the model, the source and the child components.
//!
//! `App` owns the model, passes actions to its reducer and executes the resulting effects. It requests animation frames
//! only during playback. `address` handles links, and `caption` renders the caption and notices.

use quorumscope_core::types::RecordId;
use web_sys::Element;
use yew::prelude::*;

use crate::js::{self, FrameTimes, SizeWatch};
use crate::link::Target;
use crate::model::editor::EditAction;
use crate::model::editor::logs::LogEdit;
use crate::model::selection::{Selection, Sheet, Views};
use crate::model::stepper::Tab;
use crate::model::{Action, Effect, Model, Notice, Screen};
use crate::parts::emits;
use crate::parts::forms::{ChecksProps, ClientsProps, checks, clients};
use crate::parts::glossary::Glossary;
use crate::parts::part::part;
use crate::parts::timeline::TimelineBar;
use crate::parts::{guide, inspector, log_editor};
use crate::scene::layout::Size;
use crate::scene::motion::Pace;
use crate::scene::viewport::Viewport;
use crate::shared::Shared;
use crate::source::file::Trace;
use crate::source::{Response, Source, live, worker};
use crate::words::{notice, regions};

mod address;
mod breaking;
mod caption;
mod challenge;
mod embed;
mod files;
mod home;
mod learn;
mod pair;
mod panels;
mod picture;
mod shell;
mod stepper;

use address::{Address, BrowserHistory};

/// The storage key of the learner's progress in each lesson.
const PROGRESS: &str = "quorumscope.lessons";

/// The media query for reduced motion.
const REDUCED_MOTION: &str = "(prefers-reduced-motion: reduce)";

fn pace(reduces_motion: bool) -> Pace {
    if reduces_motion { Pace::Steps } else { Pace::Smooth }
}

/// The root component.
pub struct App {
    model: Model,
    source: Box<dyn Source>,
    on: Callback<Action>,
    /// The action callbacks of the two runs in a side-by-side comparison.
    sides: [Callback<Action>; 2],
    /// The action callback of the first screen's picture and timeline.
    on_home: Callback<Action>,
    reseed: Callback<Option<u64>>,
    files: Callback<web_sys::File>,
    /// The number of trace files that the page has started to read.
    read_count: u32,
    ring: NodeRef,
    strip: NodeRef,
    stage: NodeRef,
    window: Size,
    ring_size: Size,
    strip_width: f64,
    stage_width: f64,
    stage_height: f64,
    watches: Vec<SizeWatch>,
    ring_watch: Option<(Element, SizeWatch)>,
    /// The stage element that `watches` observes.
    watched_stage: Option<Element>,
    address: Address<BrowserHistory>,
    /// Set if the page runs inside a `<quorum-scope>` element.
    embedding: Option<embed::Embedding>,
    /// The selector of the element to focus after the next render.
    pending_focus: Option<&'static str>,
    /// The lesson layout at the last render.
    last_lesson_layout: Option<learn::LessonLayout>,
    /// Whether to scroll to a question's answer after the next render.
    reveal_answer: bool,
    /// The scenario list's filter text and highlighted index at the last render.
    last_list_state: Option<(String, usize)>,
    /// The debugger's step, row and tab at the last render.
    revealed_rule: (Option<RecordId>, Option<usize>, Tab),
    /// The element of the help dialog into which the symbol legend is rendered.
    help: Option<Element>,
    focus: js::focus::Focus,
    frames: Shared<FrameTimes>,
    is_frame_requested: bool,
    last_frame: Option<f64>,
    /// The notice after the previous update.
    last_notice: Option<Notice>,
    /// Counts the changes of the notice, so that a timer dismisses only the notice for which it was started.
    notice_number: u32,
}

/// Messages of the root component.
pub enum Message {
    /// An action for the reducer.
    Action(Action),
    /// An animation frame, with its timestamp in milliseconds.
    Frame(f64),
    /// A command name and value from a keyboard shortcut or a shell button.
    Command(String, String),
    /// The ring was resized.
    RingSize(Size),
    /// The timeline was resized.
    StripSize(Size),
    /// The stage was resized.
    StageSize(Size),
    /// The window was resized.
    WindowSize(Size),
    /// The notice with this number has timed out.
    DismissNotice(u32),
    /// The URL fragment has changed.
    Address,
    /// The timer for the delayed URL update has fired.
    WriteAddress,
    /// The user has supplied a file.
    File(web_sys::File),
    /// The file has been read.
    Read(files::ReadId, Result<Trace, String>),
    /// Reruns the scenario with this seed, or with the next seed if `None`.
    Reseed(Option<u64>),
    /// The preference for reduced motion has changed.
    ReducedMotion(bool),
}

impl Component for App {
    type Message = Message;
    type Properties = worker::Props;

    fn create(context: &Context<Self>) -> Self {
        let pace = pace(js::media(REDUCED_MOTION));
        let link = context.link().clone();
        js::watch_media(REDUCED_MOTION, move |reduces_motion| {
            link.send_message(Message::ReducedMotion(reduces_motion))
        });
        let host = context.props().host.as_ref();
        if host.is_none() {
            let link = context.link().clone();
            js::watch_fragment(move || link.send_message(Message::Address));
            let link = context.link().clone();
            js::files::watch_drops(move |file| link.send_message(Message::File(file)));
        }
        let link = context.link().clone();
        js::shell::watch_commands(move |name, value| link.send_message(Message::Command(name, value)));

        let on = context.link().callback(Message::Action);
        let respond: Callback<Response> = on.reform(Action::Response);
        // Any site may frame an embedded page, so it must never reach live nodes.
        let attachment = if host.is_some() { None } else { live::Attachment::from_url() };
        let source: Box<dyn Source> = match attachment {
            Some(attachment) => Box::new(live::LiveSource::open(attachment, respond)),
            None => worker::open(context.props(), respond),
        };

        let mut app = Self {
            model: Model::new(source.capabilities(), pace),
            source,
            reseed: context.link().callback(Message::Reseed),
            files: context.link().callback(Message::File),
            read_count: 0,
            sides: pair::receivers(context.link()),
            on_home: crate::home::receiver(on.clone()),
            on,
            ring: NodeRef::default(),
            strip: NodeRef::default(),
            stage: NodeRef::default(),
            window: window_size(),
            ring_size: Size::default(),
            strip_width: 800.0,
            stage_width: 860.0,
            stage_height: 0.0,
            watches: Vec::new(),
            ring_watch: None,
            watched_stage: None,
            address: Address::default(),
            embedding: host.cloned().map(embed::Embedding::new),
            pending_focus: None,
            last_lesson_layout: None,
            reveal_answer: false,
            last_list_state: None,
            revealed_rule: (None, None, Tab::Rules),
            help: None,
            focus: js::focus::Focus::watch(),
            frames: Shared::default(),
            is_frame_requested: false,
            last_frame: None,
            last_notice: None,
            notice_number: 0,
        };
        app.model.preferences.progress = js::load_local(PROGRESS).unwrap_or_default();
        app.model.preferences.solved = js::load_local(challenge::SOLVED).unwrap_or_default();
        app.frames.publish();

        if let Some(host) = host {
            app.open_embedded(context, host);
        } else {
            let route = app.address.read(&app.model);
            let effects = app.address.open(&mut app.model, route);
            app.perform(context, effects);
        }
        app.start_notice_timer(context);
        app
    }

    fn update(&mut self, context: &Context<Self>, message: Message) -> bool {
        match message {
            Message::Action(action) => self.dispatch(context, action),
            Message::Frame(now) => {
                self.is_frame_requested = false;
                let elapsed = self.last_frame.map_or(0.0, |last| now - last);
                self.last_frame = Some(now);
                self.dispatch(context, Action::Frame(elapsed));
            }
            Message::Command(name, value) => self.run_command(context, &name, &value),
            Message::DismissNotice(number) => self.dismiss(context, number),
            Message::Address => self.on_url_change(context),
            Message::WriteAddress => self.address.on_timer(&self.model),
            Message::File(file) => self.read_file(context, file),
            Message::Read(id, trace) => self.open_file(context, id, trace),
            Message::RingSize(size) => self.ring_size = size,
            Message::StripSize(size) => self.strip_width = size.width,
            Message::StageSize(size) => {
                self.stage_width = size.width;
                self.stage_height = size.height;
            }
            Message::WindowSize(size) => self.window = size,
            Message::ReducedMotion(reduces_motion) => self.model.preferences.pace = pace(reduces_motion),
            Message::Reseed(seed) => {
                if let Some(scenario) = self.model.run().scenario.reseeded(seed) {
                    self.dispatch(context, Action::Open { scenario, at: None });
                }
            }
        }

        self.model.preferences.fits_two_views = if self.model.player().pair().is_some() {
            self.viewport().has_two_in_pair()
        } else {
            self.viewport().has_two()
        };
        self.model.preferences.is_wide = !self.viewport().is_narrow();
        self.start_notice_timer(context);
        if self.embedding.is_some() {
            self.report_to_host();
        } else if self.address.sync(&self.model) {
            let link = context.link().clone();
            js::after(address::WRITE_DELAY_MS, move || link.send_message(Message::WriteAddress));
        }
        self.tick(context);
        true
    }

    fn view(&self, _context: &Context<Self>) -> Html {
        match &self.model.screen {
            Screen::Home(home) => self.home_page(home),
            Screen::Lesson(lesson) => self.lesson_stage(lesson),
            Screen::Challenge(challenge) => self.challenge_screen(Some(challenge)),
            Screen::ChallengeList(_) => self.challenge_screen(None),
            Screen::Laboratory if self.model.run().has_failed_to_connect() => self.connect_page(),
            Screen::Laboratory => self.laboratory_page(),
        }
    }

    fn rendered(&mut self, context: &Context<Self>, _first: bool) {
        // The laboratory and the lesson stage have different elements.
        let stage = self.stage.cast::<Element>();
        let has_new_stage = stage != self.watched_stage;
        self.watched_stage = stage;
        if self.sync_lesson_layout() || has_new_stage {
            self.ring_watch = None;
            self.watch_sizes(context);
        }

        if let Some(selector) = self.pending_focus.take() {
            js::focus(selector);
            // A browser centres a focused element, which hides the heading of a tall result.
            js::scroll_into_view(".result:focus > :first-child");
        }
        if core::mem::take(&mut self.reveal_answer) {
            js::scroll_into_view(".verdict");
        }
        // Other renders must leave the list where the user has scrolled it.
        let has_list_changed = self.last_list_state != self.model.scenario_list;
        self.last_list_state = self.model.scenario_list.clone();
        if has_list_changed && self.last_list_state.is_some() {
            js::scroll_into_view("[role=option][aria-selected=true]");
        }
        self.reveal_rule();
        self.focus.restore();

        // The picture element is recreated when the views change or a comparison opens, so observe the new one.
        let ring = self.ring.cast::<Element>();
        if self.ring_watch.as_ref().map(|(watched, _)| watched) != ring.as_ref() {
            let link = context.link().clone();
            self.ring_watch = ring.zip(watch(&self.ring, move |size| link.send_message(Message::RingSize(size))));
        }
    }
}

/// The size of the window. The first render needs it, because it may already scroll to a result.
fn window_size() -> Size {
    let size = |body: Element| Size { width: f64::from(body.client_width()), height: f64::from(body.client_height()) };
    js::body().map(size).unwrap_or_default()
}

fn watch(node: &NodeRef, callback: impl Fn(Size) + 'static) -> Option<SizeWatch> {
    node.cast::<Element>().and_then(|element| SizeWatch::new(element, callback))
}

impl App {
    /// Observes the sizes of the timeline, the stage and the window.
    fn watch_sizes(&mut self, context: &Context<Self>) {
        let link = context.link().clone();
        let strip = watch(&self.strip, move |size| link.send_message(Message::StripSize(size)));
        let link = context.link().clone();
        let stage = watch(&self.stage, move |size| link.send_message(Message::StageSize(size)));
        let link = context.link().clone();
        let window =
            js::body().and_then(|body| SizeWatch::new(body, move |size| link.send_message(Message::WindowSize(size))));
        self.watches = [strip, stage, window].into_iter().flatten().collect();
    }

    fn dispatch(&mut self, context: &Context<Self>, action: Action) {
        if self.embedding.is_none() {
            self.address.before_action(&self.model, &action);
        }
        if let Action::Edit(EditAction::Logs(LogEdit::Open)) = action {
            self.pending_focus = Some(".log-editor");
        }
        let effects = self.model.update(action);
        self.perform(context, effects);
    }

    /// Opens the link in the URL after a `hashchange` event.
    fn on_url_change(&mut self, context: &Context<Self>) {
        let route = self.address.read(&self.model);
        if self.model.run().is_live() || matches!(route.target, Target::Live(_)) {
            // A live cluster needs another source, and the page chooses its source only when it loads.
            return js::reload();
        }
        let effects = self.address.open(&mut self.model, route);
        self.perform(context, effects);
    }

    fn perform(&mut self, context: &Context<Self>, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send(request) => self.source.request(request),
                Effect::ShowAnswer => {
                    self.reveal_answer = true;
                    self.report_answer();
                }
                Effect::SaveProgress(progress) => js::store_local(PROGRESS, &progress),
                Effect::SaveSolved(solved) => js::store_local(challenge::SOLVED, &solved),
                Effect::Focus(selector) => self.pending_focus = Some(selector),
                Effect::Search(number, task) => self.run_search_task(number, task),
                Effect::Save => self.save(),
                Effect::Share { lecture } => self.share(context, lecture),
            }
        }
    }

    /// Writes a link to the current moment to the URL and copies it to the clipboard.
    fn share(&mut self, context: &Context<Self>, lecture: bool) {
        // The dialog offers no link for a run without a scenario.
        if !self.address.share(&self.model, lecture) {
            return;
        }
        let link = context.link().clone();
        js::copy(js::address(), move |copied| {
            let text = if copied { notice::COPIED } else { notice::NOT_COPIED };
            let notice = Notice { text: text.into(), is_error: false, offers_undo: false };
            link.send_message(Message::Action(Action::Notice(Some(notice))));
        });
    }

    fn notify(&mut self, text: String, is_error: bool) {
        self.model.player_mut().notice = Some(Notice { text, is_error, offers_undo: false });
    }

    /// Requests the next frame during playback, one at a time.
    fn tick(&mut self, context: &Context<Self>) {
        let is_hidden = self.embedding.as_ref().is_some_and(|embedding| embedding.host.is_hidden());
        if !self.model.player().playback.playing || is_hidden {
            self.last_frame = None;
            return;
        }
        if self.is_frame_requested {
            return;
        }
        self.is_frame_requested = true;
        let link = context.link().clone();
        let frames = self.frames.clone();
        js::next_frame(move |now| frames.measure(|| link.send_message(Message::Frame(now))));
    }

    fn viewport(&self) -> Viewport {
        Viewport::new(self.window, self.model.preferences.lecture)
    }

    fn laboratory_page(&self) -> Html {
        let model = &self.model;
        let shown = model.shown_views();
        let has_two = shown == Views::Both || shown.has_lower_view() && model.preferences.fits_two_views;
        let views = match shown {
            Views::Both | Views::Lanes if has_two => "both",
            Views::Both | Views::Ring | Views::Lanes | Views::Round => "ring-only",
            Views::Log => "log-only",
            Views::Board => "board-only",
        };
        // While the screen is blanked, the content behind the overlay must not receive keys or focus.
        let inert = model.is_blank;
        let viewport = self.viewport();
        let focus = self.focus.clone();
        html! {
            <div class={self.page_classes()} style={model.preferences.lecture.then(|| format!("zoom:{0:.3};--scale:{0:.3}", viewport.scale))} onclick={Callback::from(|event: MouseEvent| js::release(&event))} onchange={Callback::from(move |_: Event| focus.leave_list())}>
                { self.top(true) }
                <main ref={self.stage.clone()} class={classes!("stage", views, model.player().computing().map(|_| "computing"))} {inert} aria-busy={(!model.run().has_reached_seek_target()).to_string()} aria-label={regions::STAGE}>
                    if let Some(pair) = model.player().pair() { { self.pair_stage(pair) } } else {
                        if shown.has_picture() {
                            <div class="ring-box">
                                <div class="picture" ref={self.ring.clone()}>{ self.picture_of(model.run(), &self.on) }</div>
                                { self.live_status() }
                                { self.caption() }
                                { self.tab_activity() }
                            </div>
                        }
                        if let Some(draft) = &model.laboratory.editor.logs {
                            { log_editor::editor(draft, model.player().can_undo(), &self.on) }
                        } else if has_two || !shown.has_picture() {
                            { self.table_of(model.run(), &self.on) }
                            if model.laboratory.has_editable_logs() { { log_editor::opener(&self.on) } }
                        }
                        if !shown.has_picture() { { self.docked_menu() }{ self.live_status() }{ self.notice() } }
                    }
                </main>
                <div class="status" {inert}>{ guide::stages(model, &self.on) }{ self.rules_strip() }</div>
                { self.side_panel() }
                <footer class="time" {inert} aria-label={regions::TIMELINE}>
                    { self.timeline() }
                    if model.laboratory.is_editing() { { self.step_lane() } }
                </footer>
                <p class="aloud" aria-live="polite" data-testid="narration">{ &model.player().narration }</p>
                if model.is_blank { { self.blank() } }
                <Glossary />
            </div>
        }
    }

    /// The classes by which the style sheets choose the Laboratory's layout.
    fn page_classes(&self) -> Classes {
        let model = &self.model;
        let viewport = self.viewport();
        let fits_captions = if model.player().sheet.is_some() { !viewport.is_snug() } else { !viewport.is_narrow() };
        let states = [
            ("lecture", model.preferences.lecture),
            ("playing", model.player().playback.playing),
            ("at-stage", model.laboratory.current_stage().is_some()),
            ("projector", model.is_projector()),
            ("following", model.player().follows_stream()),
            ("paired", model.player().pair().is_some()),
            ("with-panel", model.player().sheet.is_some()),
            ("editing", model.laboratory.is_editing()),
            ("debugging", model.player().sheet == Some(Sheet::Events)),
            ("counterexample", model.shows_counterexample()),
            ("captions-beside", model.shows_counterexample() && fits_captions && !model.preferences.lecture),
        ];
        let mut classes = classes!("app", viewport.names());
        for (name, applies) in states {
            if applies {
                classes.push(name);
            }
        }
        classes
    }

    /// Covers the page until a key press or a click.
    fn blank(&self) -> Html {
        html! { <button class="blank" aria-label={regions::BLANK} data-testid="blank" onclick={emits(&self.on, Action::Blank(false))}></button> }
    }

    fn timeline(&self) -> Html {
        let player = self.model.player();
        let run = player.run();
        let stage_times = if self.model.is_laboratory() { self.model.laboratory.stage_times() } else { None };
        let following = if run.is_live() && !run.is_disconnected() { Some(player.playback.following) } else { None };
        html! {
            <TimelineBar second={self.second_lane()} marks={run.cursor.marks.clone()} hits={player.debugger.hits().or(stage_times)}
                protocol={run.cursor.view.protocol_name()} time={run.cursor.time} position={run.cursor.position} shown={player.timeline_window()} zoomable=true
                width={self.strip_width} playing={player.playback.playing} {following} speed={player.playback.speed}
                strip={self.strip.clone()} on={self.on.clone()} />
        }
    }

    fn inspector(&self) -> Html {
        part(self.inspector_props(), inspector::inspector)
    }

    fn inspector_props(&self) -> inspector::Props {
        let run = self.model.run();
        inspector::Props {
            view: run.cursor.view.clone(),
            insight: run.insight.clone(),
            selection: self.model.player().selection,
            offers: run.capabilities(),
            machine: run.scenario.machine(),
            subscribed: run.subscribed.clone(),
            switches: self.switches(),
            on: self.on.clone(),
        }
    }

    fn clients(&self) -> Html {
        let run = self.model.run();
        let props = ClientsProps {
            view: run.cursor.view.clone(),
            to: self.model.player().selection.and_then(Selection::node),
            machine: run.scenario.machine(),
            pending: run.unsent_operations(),
            offers: run.capabilities(),
            on: self.on.clone(),
        };
        part(props, clients)
    }

    fn checks(&self) -> Html {
        let run = self.model.run();
        let props = ChecksProps {
            view: run.cursor.view.clone(),
            expectations: run.expectations.clone(),
            verdicts: run.verdicts(),
            computing: self.model.player().is_computing(),
            offers: run.capabilities(),
        };
        part(props, checks)
    }
}
