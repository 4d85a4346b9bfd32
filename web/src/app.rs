//! The root component, which connects the model, the source and the child components.
//!
//! `App` owns the model, passes actions to its reducer and executes the resulting effects. It requests animation frames
//! only during playback, and renders none in which the picture rests. `shell` connects the header and the tool bar, and `stage` the pictures of a run. Each feature
//! adds its own methods to `App` in its module `app`.

use quorumscope_core::types::{RecordId, Time};
use web_sys::Element;
use yew::prelude::*;

use crate::checks::view::{ChecksProps, checks};
use crate::clients::view::{ClientsProps, clients};
use crate::debugger::model::Tab;
use crate::editor::model::EditAction;
use crate::glossary::view::Glossary;
use crate::js::{self, FrameTimes, SizeWatch};
use crate::log_editor::model::LogEdit;
use crate::model::selection::{Selection, Sheet, Views};
use crate::model::{Action, Effect, Model, Notice, Screen};
use crate::parts::click_handler;
use crate::parts::part::memoized;
use crate::scene::layout::Size;
use crate::scene::motion::Pace;
use crate::scene::viewport::Viewport;
use crate::share::address::{self, Address, BrowserHistory};
use crate::share::link::Target;
use crate::shared::Shared;
use crate::source::{Response, Source, worker};
use crate::text::regions;
use crate::timeline::view::TimelineBar;
use crate::traces::model::Trace;
use crate::{challenge, compare, embed, inspector, lesson, live, log_editor, notice, paper_figures, traces};

mod shell;
mod stage;

/// The storage key of the learner's progress in each lesson.
const PROGRESS_KEY: &str = "quorumscope.lessons";

/// The media query for reduced motion.
const REDUCED_MOTION: &str = "(prefers-reduced-motion: reduce)";

/// The widths that apply until the elements have been measured, in pixels.
const INITIAL_TIMELINE_WIDTH: f64 = 800.0;
const INITIAL_STAGE_WIDTH: f64 = 860.0;

fn pace_for(reduces_motion: bool) -> Pace {
    if reduces_motion { Pace::Steps } else { Pace::Smooth }
}

/// The root component.
pub struct App {
    pub(crate) model: Model,
    source: Box<dyn Source>,
    pub(crate) on_action: Callback<Action>,
    /// The action callbacks of the two runs in a side-by-side comparison.
    pub(crate) side_callbacks: [Callback<Action>; 2],
    /// The action callback of the first screen's picture and timeline.
    pub(crate) on_home: Callback<Action>,
    pub(crate) on_reseed: Callback<Option<u64>>,
    pub(crate) on_file: Callback<Vec<web_sys::File>>,
    /// The number of trace files that the page has started to read.
    pub(crate) read_count: u32,
    /// The element that holds the picture of the cluster.
    pub(crate) picture_ref: NodeRef,
    pub(crate) timeline_ref: NodeRef,
    pub(crate) stage_ref: NodeRef,
    window_size: Size,
    pub(crate) picture_size: Size,
    pub(crate) timeline_width: f64,
    pub(crate) stage_width: f64,
    stage_height: f64,
    size_watches: Vec<SizeWatch>,
    pub(crate) picture_watch: Option<(Element, SizeWatch)>,
    /// The stage element that `size_watches` observes.
    watched_stage: Option<Element>,
    address: Address<BrowserHistory>,
    /// Set if the page runs inside a `<quorum-scope>` element.
    pub(crate) embedding: Option<embed::app::Embedding>,
    /// The selector of the element to focus after the next render.
    pub(crate) pending_focus: Option<&'static str>,
    /// The lesson layout at the last render.
    pub(crate) last_lesson_layout: Option<lesson::app::LessonLayout>,
    /// Whether to scroll to a question's answer after the next render.
    reveal_answer: bool,
    /// The scenario list's filter text and highlighted index at the last render.
    last_list_state: Option<(String, usize)>,
    /// The debugger's step, row and tab at the last render.
    pub(crate) revealed_rule: (Option<RecordId>, Option<usize>, Tab),
    /// The element of the help dialog into which the symbol legend is rendered.
    pub(crate) legend_container: Option<Element>,
    focus: js::focus::Focus,
    frame_times: Shared<FrameTimes>,
    is_frame_requested: bool,
    last_frame_ms: Option<f64>,
    /// Whether the first screen has moved to the time of the placeholder's film.
    pub(crate) has_caught_up: bool,
    /// The notice after the previous update.
    pub(crate) last_notice: Option<Notice>,
    /// Counts the changes of the notice, so that a timer dismisses only the notice for which it was started.
    pub(crate) notice_number: u32,
}

/// Messages of the root component.
pub enum Message {
    /// An action for the reducer.
    Action(Action),
    /// An animation frame, with its timestamp in milliseconds.
    Frame(f64),
    /// A command name and value from a keyboard shortcut or a shell button.
    Command(String, String),
    /// The picture was resized.
    PictureSize(Size),
    /// The timeline was resized.
    TimelineSize(Size),
    /// The stage was resized.
    StageSize(Size),
    /// The window was resized.
    WindowSize(Size),
    /// The notice with this number has timed out.
    DismissNotice(u32),
    /// The URL fragment has changed.
    UrlChanged,
    /// The timer for the delayed URL update has fired.
    WriteUrl,
    /// The user has supplied a file.
    Files(Vec<web_sys::File>),
    /// The file has been read.
    FileRead(traces::app::ReadId, Result<Trace, String>),
    /// Reruns the scenario with this seed, or with the next seed if `None`.
    Reseed(Option<u64>),
    /// The preference for reduced motion has changed.
    ReducedMotion(bool),
}

impl Component for App {
    type Message = Message;
    type Properties = worker::Props;

    fn create(context: &Context<Self>) -> Self {
        let pace = pace_for(js::matches_media(REDUCED_MOTION));
        let link = context.link().clone();
        js::watch_media(REDUCED_MOTION, move |reduces_motion| {
            link.send_message(Message::ReducedMotion(reduces_motion))
        });
        let host = context.props().host.as_ref();
        if host.is_none() {
            let link = context.link().clone();
            js::watch_fragment(move || link.send_message(Message::UrlChanged));
            let link = context.link().clone();
            js::files::watch_drops(move |files| link.send_message(Message::Files(files)));
        }
        let link = context.link().clone();
        js::shell::watch_commands(move |name, value| link.send_message(Message::Command(name, value)));

        let on_action = context.link().callback(Message::Action);
        let respond: Callback<Response> = on_action.reform(Action::Response);
        // Any site may frame an embedded page, so it must never reach live nodes.
        let attachment = if host.is_some() { None } else { live::source::Attachment::from_url() };
        let source: Box<dyn Source> = match attachment {
            Some(attachment) => Box::new(live::source::LiveSource::open(attachment, respond)),
            None => worker::open(context.props(), respond),
        };

        let mut app = Self {
            model: Model::new(source.capabilities(), pace),
            source,
            on_reseed: context.link().callback(Message::Reseed),
            on_file: context.link().callback(Message::Files),
            read_count: 0,
            side_callbacks: compare::app::side_callbacks(context.link()),
            on_home: crate::home::view::picture_callback(on_action.clone()),
            on_action,
            picture_ref: NodeRef::default(),
            timeline_ref: NodeRef::default(),
            stage_ref: NodeRef::default(),
            window_size: window_size(),
            picture_size: Size::default(),
            timeline_width: INITIAL_TIMELINE_WIDTH,
            stage_width: INITIAL_STAGE_WIDTH,
            stage_height: 0.0,
            size_watches: Vec::new(),
            picture_watch: None,
            watched_stage: None,
            address: Address::default(),
            embedding: host.cloned().map(embed::app::Embedding::new),
            pending_focus: None,
            last_lesson_layout: None,
            reveal_answer: false,
            last_list_state: None,
            revealed_rule: (None, None, Tab::Rules),
            legend_container: None,
            focus: js::focus::Focus::watch(),
            frame_times: Shared::default(),
            is_frame_requested: false,
            last_frame_ms: None,
            has_caught_up: false,
            last_notice: None,
            notice_number: 0,
        };
        app.model.preferences.progress = js::load_local(PROGRESS_KEY).unwrap_or_default();
        app.model.preferences.solved = js::load_local(challenge::app::SOLVED_KEY).unwrap_or_default();
        app.frame_times.publish();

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
        let mut has_changed = true;
        match message {
            Message::Action(action) => self.dispatch(context, action),
            Message::Frame(now) => {
                self.is_frame_requested = false;
                let elapsed = self.last_frame_ms.map_or(0.0, |last| now - last);
                self.last_frame_ms = Some(now);
                let before = self.model.player().shown_moment();
                self.dispatch(context, Action::Frame(elapsed));
                has_changed = before.is_none() || before != self.model.player().shown_moment();
            }
            Message::Command(name, value) => self.run_command(context, &name, &value),
            Message::DismissNotice(number) => self.dismiss_notice(context, number),
            Message::UrlChanged => self.on_url_change(context),
            Message::WriteUrl => self.address.on_timer(&self.model),
            Message::Files(files) => self.read_files(context, files),
            Message::FileRead(id, trace) => self.open_file(context, id, trace),
            Message::PictureSize(size) => self.picture_size = size,
            Message::TimelineSize(size) => self.timeline_width = size.width,
            Message::StageSize(size) => {
                self.stage_width = size.width;
                self.stage_height = size.height;
            }
            Message::WindowSize(size) => self.window_size = size,
            Message::ReducedMotion(reduces_motion) => self.model.preferences.pace = pace_for(reduces_motion),
            Message::Reseed(seed) => {
                if let Some(scenario) = self.model.run().scenario.reseeded(seed) {
                    // At its start, a run by hand would look empty, and the next decision would replace all its steps.
                    let at = scenario.parsed().and_then(|scenario| scenario.end_by_hand()).map(Into::into);
                    self.dispatch(context, Action::Open { scenario, at });
                }
            }
        }

        self.model.preferences.fits_two_views = self.viewport().fits_two_views();
        self.model.preferences.is_wide = !self.viewport().is_narrow();
        self.start_notice_timer(context);
        if self.embedding.is_some() {
            self.report_to_host();
        } else if self.address.sync(&self.model) {
            let link = context.link().clone();
            js::set_timeout(address::WRITE_DELAY_MS, move || link.send_message(Message::WriteUrl));
        }
        self.request_next_frame(context);
        has_changed
    }

    fn view(&self, _context: &Context<Self>) -> Html {
        match &self.model.screen {
            Screen::Home(home) => self.home_page(home),
            Screen::Lesson(lesson) => self.lesson_screen(lesson),
            Screen::Challenge(challenge) => self.challenge_screen(Some(challenge)),
            Screen::ChallengeList(_) => self.challenge_screen(None),
            Screen::Laboratory if self.model.run().has_failed_to_connect() => self.connect_page(),
            Screen::Laboratory => self.laboratory_page(),
        }
    }

    fn rendered(&mut self, context: &Context<Self>, _first: bool) {
        // The laboratory and the lesson stage have different elements.
        let stage = self.stage_ref.cast::<Element>();
        let has_new_stage = stage != self.watched_stage;
        self.watched_stage = stage;
        if self.sync_lesson_layout() || has_new_stage {
            self.picture_watch = None;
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
        let picture = self.picture_ref.cast::<Element>();
        if self.picture_watch.as_ref().map(|(watched, _)| watched) != picture.as_ref() {
            let link = context.link().clone();
            let size_watch = watch_size(&self.picture_ref, move |size| link.send_message(Message::PictureSize(size)));
            self.picture_watch = picture.zip(size_watch);
        }
    }
}

/// The size of the window. The first render needs it, because it may already scroll to a result.
fn window_size() -> Size {
    let size = |body: Element| Size { width: f64::from(body.client_width()), height: f64::from(body.client_height()) };
    js::body().map(size).unwrap_or_default()
}

fn watch_size(node: &NodeRef, callback: impl Fn(Size) + 'static) -> Option<SizeWatch> {
    node.cast::<Element>().and_then(|element| SizeWatch::new(element, callback))
}

impl App {
    /// Observes the sizes of the timeline, the stage and the window.
    fn watch_sizes(&mut self, context: &Context<Self>) {
        let link = context.link().clone();
        let timeline = watch_size(&self.timeline_ref, move |size| link.send_message(Message::TimelineSize(size)));
        let link = context.link().clone();
        let stage = watch_size(&self.stage_ref, move |size| link.send_message(Message::StageSize(size)));
        let link = context.link().clone();
        let window =
            js::body().and_then(|body| SizeWatch::new(body, move |size| link.send_message(Message::WindowSize(size))));
        self.size_watches = [timeline, stage, window].into_iter().flatten().collect();
    }

    pub(crate) fn dispatch(&mut self, context: &Context<Self>, action: Action) {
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

    pub(crate) fn perform(&mut self, context: &Context<Self>, effects: Vec<Effect>) {
        for effect in effects {
            match effect {
                Effect::Send(request) => self.source.request(request),
                Effect::ShowAnswer => {
                    self.reveal_answer = true;
                    self.report_answer();
                }
                Effect::SaveProgress(progress) => js::store_local(PROGRESS_KEY, &progress),
                Effect::SaveSolved(solved) => js::store_local(challenge::app::SOLVED_KEY, &solved),
                Effect::Focus(selector) => self.pending_focus = Some(selector),
                Effect::Search(number, task) => self.run_search_task(number, task),
                Effect::Save => self.save_trace(),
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
        js::copy_to_clipboard(js::current_url(), move |is_copied| {
            let text = if is_copied { notice::text::COPIED } else { notice::text::NOT_COPIED };
            let notice = Notice { text: text.into(), is_error: false, offers_undo: false };
            link.send_message(Message::Action(Action::Notice(Some(notice))));
        });
    }

    pub(crate) fn notify(&mut self, text: String, is_error: bool) {
        self.model.player_mut().notice = Some(Notice { text, is_error, offers_undo: false });
    }

    /// Requests the next frame during playback, one at a time.
    fn request_next_frame(&mut self, context: &Context<Self>) {
        let is_hidden = self.embedding.as_ref().is_some_and(|embedding| embedding.host.is_hidden());
        if !self.model.player().playback.playing || is_hidden {
            self.last_frame_ms = None;
            return;
        }
        if self.is_frame_requested {
            return;
        }
        self.is_frame_requested = true;
        let link = context.link().clone();
        let frame_times = self.frame_times.clone();
        js::request_animation_frame(move |now| frame_times.measure(|| link.send_message(Message::Frame(now))));
    }

    pub(crate) fn viewport(&self) -> Viewport {
        Viewport::new(self.window_size, self.model.preferences.lecture)
    }

    fn laboratory_page(&self) -> Html {
        let model = &self.model;
        let shown_views = model.shown_views();
        // The cluster's picture includes its table.
        let shows_two_views = match shown_views {
            Views::Both => model.laboratory.editor.logs.is_some(),
            Views::Lanes => model.preferences.fits_two_views && model.player().pair().is_none(),
            Views::Ring | Views::Round | Views::Log | Views::Board => false,
        };
        let has_table = shows_two_views || !shown_views.has_picture();
        let views_class = match shown_views {
            Views::Both | Views::Lanes if shows_two_views => "both",
            Views::Both | Views::Ring | Views::Lanes | Views::Round => "ring-only",
            Views::Log => "log-only",
            Views::Board => "board-only",
        };
        // While the screen is blanked, the content behind the overlay must not receive keys or focus.
        let inert = model.is_blank;
        html! {
            <div class={self.page_classes()} style={self.lecture_zoom_style()}>
                { self.page_header(true) }
                <main ref={self.stage_ref.clone()} class={classes!("stage", views_class, model.player().computing().map(|_| "computing"))} {inert} aria-busy={(!model.run().has_reached_seek_target()).to_string()} aria-label={regions::STAGE}>
                    if let Some(pair) = model.player().pair() { { self.comparison_stage(pair) } } else {
                        if shown_views.has_picture() {
                            <div class="ring-box">
                                if model.shows_cluster() && !self.has_faults_in_bar() { { self.fault_buttons() } }
                                <div class="picture" ref={self.picture_ref.clone()}>{ self.render_picture(model.run(), &self.on_action) }</div>
                                { self.live_status() }
                                { self.caption() }
                                { self.tab_activity() }
                            </div>
                        }
                        if let Some(draft) = &model.laboratory.editor.logs {
                            { log_editor::view::editor(draft, model.player().can_undo(), &self.on_action) }
                        } else {
                            if has_table { { self.render_table(model.run(), &self.on_action) } }
                            if model.laboratory.has_editable_logs() && (has_table || shown_views == Views::Both) { { log_editor::view::open_button(&self.on_action) } }
                        }
                        if !shown_views.has_picture() { { self.docked_menu() }{ self.live_status() }{ self.notice() } }
                    }
                </main>
                <div class="status" {inert}>{ paper_figures::view::stage_bar(model, self.narrates_in_stage_bar(), &self.on_action) }{ self.rules_status_bar() }</div>
                { self.side_panel() }
                <footer class="time" {inert} aria-label={regions::TIMELINE}>
                    { self.timeline() }
                    if model.laboratory.is_editing() { { self.step_lane() } }
                </footer>
                { self.live_region() }
                if model.is_blank { { self.blank_overlay() } }
                <Glossary />
            </div>
        }
    }

    /// The inline style that scales the page up in lecture mode.
    pub(crate) fn lecture_zoom_style(&self) -> Option<String> {
        if !self.model.preferences.lecture {
            return None;
        }
        Some(format!("zoom:{0:.3};--scale:{0:.3}", self.viewport().scale))
    }

    /// The classes by which the style sheets choose the Laboratory's layout.
    fn page_classes(&self) -> Classes {
        let model = &self.model;
        let viewport = self.viewport();
        let fits_captions =
            if model.player().sheet.is_some() { !viewport.needs_tool_menu() } else { !viewport.is_narrow() };
        let states = [
            ("lecture", model.preferences.lecture),
            ("playing", model.player().playback.playing),
            ("at-stage", model.laboratory.current_stage().is_some()),
            ("narrated-in-bar", self.narrates_in_stage_bar()),
            ("projector", model.is_projector()),
            ("following", model.player().follows_stream()),
            ("paired", model.player().pair().is_some()),
            ("with-panel", model.player().sheet.is_some()),
            ("editing", model.laboratory.is_editing()),
            ("debugging", model.player().sheet == Some(Sheet::Events)),
            ("counterexample", model.shows_counterexample()),
            ("captions-beside", model.shows_counterexample() && fits_captions && !model.preferences.lecture),
        ];
        let mut classes = classes!("app", viewport.class_names());
        for (name, applies) in states {
            if applies {
                classes.push(name);
            }
        }
        classes
    }

    /// Covers the page until a key press or a click.
    pub(crate) fn blank_overlay(&self) -> Html {
        html! { <button class="blank" aria-label={regions::BLANK} data-testid="blank" onclick={click_handler(&self.on_action, Action::Blank(false))}></button> }
    }

    pub(crate) fn timeline(&self) -> Html {
        let player = self.model.player();
        let run = player.run();
        let stage_times = if self.model.is_laboratory() { self.model.laboratory.stage_times() } else { None };
        let following = if run.is_live() && !run.is_disconnected() { Some(player.playback.following) } else { None };
        let by_steps =
            (self.model.is_laboratory() && player.has_steps() && !run.is_live()).then(|| player.plays_by_steps());
        // The run's time already has the milliseconds.
        let time_of_day = run.cursor.view.time_of_day(Time(run.cursor.time.whole_micros()));
        let time_of_day = time_of_day.and_then(|text| Some(text.split_once('.')?.0.to_owned()));
        html! {
            <TimelineBar {time_of_day} second_run={self.second_lane()} marks={run.cursor.marks.clone()} hits={player.events.hits().or(stage_times)}
                protocol={run.cursor.view.protocol_name()} time={run.cursor.time} position={run.cursor.position} time_window={player.timeline_window()} zoomable=true
                width={self.timeline_width} playing={player.playback.playing} {following} speed={player.playback.speed} {by_steps}
                strip={self.timeline_ref.clone()} on_action={self.on_action.clone()} />
        }
    }

    pub(crate) fn inspector(&self) -> Html {
        memoized(self.inspector_props(), inspector::view::inspector)
    }

    pub(crate) fn inspector_props(&self) -> inspector::view::Props {
        let run = self.model.run();
        inspector::view::Props {
            view: run.cursor.view.clone(),
            insight: run.insight.clone(),
            selection: self.model.player().selection,
            capabilities: run.capabilities(),
            machine: run.scenario.machine(),
            subscribed: run.subscribed.clone(),
            switches: self.switches(),
            on_action: self.on_action.clone(),
        }
    }

    pub(crate) fn clients_section(&self) -> Html {
        let run = self.model.run();
        let props = ClientsProps {
            view: run.cursor.view.clone(),
            to: self.model.player().selection.and_then(Selection::node),
            machine: run.scenario.machine(),
            pending: run.unsent_operations(),
            has_timed_requests: !run.cursor.marks.latencies.is_empty(),
            capabilities: run.capabilities(),
            on_action: self.on_action.clone(),
        };
        memoized(props, clients)
    }

    pub(crate) fn checks_section(&self) -> Html {
        let run = self.model.run();
        let props = ChecksProps {
            view: run.cursor.view.clone(),
            expectations: run.expectations.clone(),
            verdicts: run.verdicts(),
            computing: self.model.player().is_computing(),
            capabilities: run.capabilities(),
        };
        memoized(props, checks)
    }
}
