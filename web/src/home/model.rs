//! The first screen.
//!
//! The run is an ordinary scenario, and the visitor's faults are its steps, so links, undo and the Laboratory need
//! nothing special. The first screen plays it step by step. It replaces the run at [`MAX_AGE`], so that
//! an unattended page needs bounded memory.

use core::ops::RangeInclusive;

use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_figure::draw::{FRAME_MS, OPENING_FRAMES};
use quorumscope_figure::first_screen;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Pattern, Scenario, Step, StepCommand};
use quorumscope_view::{View, view_model};

use super::text;
use crate::debugger::model::StepAccess;
use crate::document::Document;
use crate::model::cursor::{CursorLocation, Recent};
use crate::model::faults::{self, Fault};
use crate::model::{Action, Effect, Notice, Player, Run};
use crate::narration::steps::Mode;
use crate::notice;
use crate::scene::motion::{Micros, Pace};
use crate::share::link::LinkContent;
use crate::shared::Shared;
use crate::timeline::playback::SeekTarget;

/// The protocols on offer, with their scenarios.
pub const PROTOCOLS: [(ProtocolName, &str); 4] = [
    (ProtocolName::Raft, first_screen::scenario(ProtocolName::Raft)),
    (ProtocolName::Paxos, first_screen::scenario(ProtocolName::Paxos)),
    (ProtocolName::Pbft, first_screen::scenario(ProtocolName::Pbft)),
    (ProtocolName::HotStuff, first_screen::scenario(ProtocolName::HotStuff)),
];

/// The age at which the run is replaced. A healthy cluster takes about an hour on screen to reach it.
pub const MAX_AGE: Micros = Micros(20_000_000.0);

/// The run opens with this write, so that the logs already hold one of each client.
const OPENING_WRITE: usize = 3;

/// The timeline grows in steps of this duration, so that it is not redrawn on each frame.
const TIMELINE_STEP: Micros = Micros(250_000.0);

/// An input from the first screen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HomeAction {
    /// Start a new run, without faults, of one of [`PROTOCOLS`].
    Start(ProtocolName),
    /// Start a new run with this many servers.
    Resize(usize),
}

/// The numbers of servers on offer. A Byzantine protocol needs four to tolerate a fault.
pub fn server_counts(protocol: ProtocolName) -> RangeInclusive<usize> {
    if protocol.is_bft() { 4..=9 } else { 3..=9 }
}

/// The durations of the frames that bring a new run to `elapsed_ms` of the placeholder's film, in milliseconds.
pub fn film_frames(elapsed_ms: u32) -> impl Iterator<Item = f64> {
    let starts = (0..elapsed_ms).step_by(FRAME_MS as usize).take(OPENING_FRAMES);
    starts.map(move |start| f64::from(elapsed_ms - start).min(FRAME_MS))
}

/// The state of the first screen.
pub struct Home {
    /// The player of the run.
    pub player: Player,
    /// The protocol of the run, or of the run that is being computed.
    pub protocol: ProtocolName,
    /// The number of servers, if the visitor has chosen one.
    pub servers: Option<usize>,
    /// Whether the visitor has done more than watch. The headline then gives its space to the picture.
    pub has_acted: bool,
    /// The scenario that replaces those of [`PROTOCOLS`] in an embedded page.
    template: Option<Document>,
    /// The view at the cursor. It has no nodes until the first run has opened.
    pub view: Shared<View>,
    /// The recent lost messages and the latest committed write.
    pub recent: Shared<Recent>,
    /// The number of committed writes. A write that a retry has put into the log twice counts once.
    pub committed: u64,
    /// The latest time that the visitor has seen. The source computes further ahead.
    furthest_time: Micros,
    /// The faults of the replaced run, until the new one has opened.
    inherited_faults: Vec<Command>,
    /// The fault to inject once the run has opened without its later faults.
    pending_fault: Option<Fault>,
}

impl Home {
    /// The protocol that a URL without one shows.
    pub const FIRST_PROTOCOL: ProtocolName = ProtocolName::Raft;

    /// Creates the screen without a run. It plays unless the visitor prefers reduced motion.
    pub(crate) fn new(mut player: Player, template: Option<Document>, pace: Pace) -> Self {
        player.playback.playing = pace == Pace::Smooth;
        player.playback.mode = Mode::Autoplay;
        player.step_access = StepAccess::None;
        Self {
            player,
            protocol: Self::FIRST_PROTOCOL,
            servers: None,
            has_acted: false,
            template,
            view: Shared::default(),
            recent: Shared::default(),
            committed: 0,
            furthest_time: Micros::ZERO,
            inherited_faults: Vec::new(),
            pending_fault: None,
        }
    }

    /// The start and end of the timeline.
    pub fn timeline_window(&self) -> (Micros, Micros) {
        let steps = (self.furthest_time / TIMELINE_STEP).floor() + 1.0;
        (Micros::ZERO, TIMELINE_STEP * steps)
    }

    /// Whether the run has more steps than it began with.
    pub fn has_visitor_faults(&self) -> bool {
        self.player.run().scenario.parsed().is_some_and(has_visitor_faults)
    }

    /// Whether the Laboratory continues this screen's run instead of `laboratory_run`. A run that the visitor has only
    /// watched must not replace one that they have worked on.
    pub(crate) fn should_replace(&self, laboratory_run: &Run) -> bool {
        if laboratory_run.is_empty() {
            return true;
        }
        !self.player.is_computing()
            && (self.has_visitor_faults() || self.player.run().scenario == laboratory_run.scenario)
    }

    /// Plays a copy of the run that the suspended `laboratory` holds, if that came from here and fits `protocol`.
    /// Otherwise starts a new run. If the copy is the run of `bookmark`, it plays from that moment.
    pub(crate) fn open(
        &mut self,
        protocol: Option<ProtocolName>,
        servers: Option<usize>,
        laboratory: &Player,
        bookmark: Option<(Document, CursorLocation)>,
    ) -> Vec<Effect> {
        let run = laboratory.run();
        if let Some(SeekTarget::Location(location)) = run.seek_target
            && let Some(scenario) = run.scenario.parsed()
            && laboratory.pair().is_none()
            && protocol.is_none_or(|protocol| protocol == scenario.protocol)
            && servers.is_none_or(|count| count == scenario.nodes.len())
            && is_home_run(scenario)
        {
            self.adopt_cluster(scenario);
            let location = match bookmark {
                Some((marked_run, marked_location)) if marked_run == run.scenario => marked_location,
                Some(_) | None => location,
            };
            let effects = self.load(run.scenario.clone(), Some(location));
            // A speed that was chosen for the run stays.
            if laboratory.playback.speed != self.player.playback.speed {
                self.player.reduce(Action::Speed(laboratory.playback.speed));
            }
            return effects;
        }
        self.servers = servers;
        self.start(protocol.unwrap_or(Self::FIRST_PROTOCOL), Vec::new())
    }

    /// Pauses at the moment of a share link, whose run must be one that [`is_home_run`].
    pub(crate) fn open_link(&mut self, link: LinkContent) -> Vec<Effect> {
        if let Some(scenario) = link.scenario.parsed() {
            self.adopt_cluster(scenario);
        }
        self.has_acted = true;
        let effects = self.player.start(link.scenario, link.cursor);
        self.player.playback.mode = Mode::Autoplay;
        self.player.note = link.note;
        if link.other_engine {
            self.player.report_error(notice::text::OTHER_VERSION.into());
        }
        effects
    }

    fn adopt_cluster(&mut self, scenario: &Scenario) {
        self.protocol = scenario.protocol;
        self.choose_servers(scenario.nodes.len());
        self.has_acted = self.servers.is_some() || has_visitor_faults(scenario);
    }

    /// Chooses the number of servers. The protocol's usual number is no choice, so it does not bind another protocol.
    fn choose_servers(&mut self, count: usize) {
        let usual_count = scenario_of(self.protocol, None).parsed().map(|scenario| scenario.nodes.len());
        self.servers = Some(count).filter(|count| Some(*count) != usual_count);
    }

    /// Starts a run of `protocol` with that many `servers`, unless the screen already shows one.
    pub(crate) fn switch_to(&mut self, protocol: ProtocolName, servers: Option<usize>) -> Vec<Effect> {
        if (protocol, servers) == (self.protocol, self.servers) {
            return Vec::new();
        }
        self.servers = servers;
        self.start(protocol, Vec::new())
    }

    /// Whether the visitor can change the number of servers. The host of an embedded page has chosen it.
    pub fn is_resizable(&self) -> bool {
        self.template.is_none()
    }

    pub(crate) fn reduce(&mut self, action: Action) -> Vec<Effect> {
        self.has_acted |= matches!(action, Action::Home(_) | Action::Fault(_) | Action::Next | Action::Back);
        match action {
            Action::Home(action) => {
                // The visitor has not chosen the pause at a violation.
                self.player.playback.playing |= has_diverged(&self.view);
                match action {
                    HomeAction::Start(protocol) => self.start(protocol, Vec::new()),
                    HomeAction::Resize(count) if server_counts(self.protocol).contains(&count) => {
                        self.choose_servers(count);
                        self.start(self.protocol, Vec::new())
                    }
                    HomeAction::Resize(_) => Vec::new(),
                }
            }
            Action::Fault(fault) => self.inject_fault(fault),
            Action::Frame(elapsed_ms) => self.play_frame(elapsed_ms),
            // Without this limit, the timeline would keep growing under a pointer at its end.
            Action::Seek(time) => self.player.seek(time.min(self.furthest_time)),
            action => self.player.reduce(action),
        }
    }

    /// Injects `fault` at the cursor. It replaces the faults that the visitor has gone back from.
    fn inject_fault(&mut self, fault: Fault) -> Vec<Effect> {
        let run = self.player.run();
        let location = run.cursor.location();
        if self.player.is_computing() || fault.commands(&run.cursor.view).is_none() {
            return Vec::new();
        }
        self.furthest_time = location.time;
        let is_past = |step: &Step| Micros::from(step.at) <= location.time;
        // The steps of an embedded page's own scenario stay.
        let Some(scenario) =
            run.scenario.parsed().filter(|scenario| self.template.is_none() && !scenario.steps.iter().all(is_past))
        else {
            return self.player.inject_fault(fault);
        };
        let mut scenario = scenario.clone();
        scenario.steps.retain(is_past);
        self.pending_fault = Some(fault);
        self.player.replace_scenario(scenario, location)
    }

    /// Starts a new run, which receives the faults in `inherited_faults` once it has opened.
    fn start(&mut self, protocol: ProtocolName, inherited_faults: Vec<Command>) -> Vec<Effect> {
        let speed = self.player.playback.speed;
        self.servers = self.servers.map(|count| count.max(*server_counts(protocol).start()));
        let scenario = self.template.clone().unwrap_or_else(|| scenario_of(protocol, self.servers));
        let effects = self.load(scenario, None);
        self.player.run_mut().seek_target = Some(SeekTarget::Operation(OPENING_WRITE));
        if !self.view.nodes.is_empty() {
            self.player.playback.speed = speed;
        }

        // The old picture and its score stay until the new run has opened.
        self.protocol = protocol;
        self.recent = Shared::default();
        self.furthest_time = Micros::ZERO;
        self.inherited_faults = inherited_faults;
        self.pending_fault = None;
        effects
    }

    /// Requests a run without pausing.
    fn load(&mut self, scenario: Document, location: Option<CursorLocation>) -> Vec<Effect> {
        let was_playing = self.player.playback.playing;
        let effects = self.player.start(scenario, location);
        self.player.playback.playing = was_playing;
        effects
    }

    /// Plays `elapsed_ms` milliseconds of real time.
    fn play_frame(&mut self, elapsed_ms: f64) -> Vec<Effect> {
        let Some(frame_ms) = self.player.begin_frame(elapsed_ms) else { return Vec::new() };
        let run = self.player.run();
        // The records after a command's time are about to be replaced.
        if self.player.history.unconfirmed.is_some() || !run.has_reached_seek_target() {
            return Vec::new();
        }
        let is_too_old = run.cursor.time >= MAX_AGE && !self.player.faults.is_leaving_server_behind();
        let had_diverged = has_diverged(&run.cursor.view);

        if is_too_old {
            // Only the visitor may interrupt a sentence.
            let playback = &mut self.player.playback;
            if playback.mode == Mode::Autoplay && !playback.reading.read_for(frame_ms) {
                return Vec::new();
            }
            let effects = self.start(self.protocol, faults::commands_to_reproduce(&self.view));
            self.player.notice = Some(Notice { text: text::RUN_REPLACED.into(), is_error: false, offers_undo: false });
            return effects;
        }

        let effects = if let Some(effects) = self.player.play_fault_frame(frame_ms) {
            effects
        } else if self.player.plays_by_steps() {
            let Some(destination) = self.player.step_destination(frame_ms) else { return Vec::new() };
            self.player.end_step_frame(destination)
        } else {
            let time = self.player.time_after(frame_ms, true);
            self.player.end_frame(time)
        };
        // Further writes would push the different values out of the picture.
        if !had_diverged && has_diverged(&self.player.run().cursor.view) {
            self.player.playback.playing = false;
        }
        effects
    }

    /// Brings the picture and the score up to date with the cursor after an action.
    pub(crate) fn sync_with_cursor(&mut self) -> Vec<Effect> {
        let run = self.player.run();
        if self.player.is_computing() || !run.has_reached_seek_target() || run.pending_opens > 0 {
            return Vec::new();
        }

        let cursor = &run.cursor;
        self.furthest_time = self.furthest_time.max(cursor.time);

        if self.view != cursor.view {
            let writes = cursor.committed_requests();
            self.view = cursor.view.clone();
            self.committed = writes.len() as u64;
            self.recent =
                Shared::new(cursor.recent_events(self.player.linger(), &|index| writes.last() == Some(&index)));
        }

        if let Some(fault) = self.pending_fault.take() {
            return self.player.inject_fault(fault);
        }
        let inherited_faults = core::mem::take(&mut self.inherited_faults);
        self.player.execute_all(inherited_faults)
    }
}

fn has_visitor_faults(scenario: &Scenario) -> bool {
    scenario.steps.len() > scenario_of(scenario.protocol, None).steps().len()
}

/// Whether `scenario` is one of [`PROTOCOLS`] with only such faults as the first screen can inject.
pub(crate) fn is_home_run(scenario: &Scenario) -> bool {
    let is_fault = |step: &Step| {
        matches!(
            step.command,
            Some(
                StepCommand::Crash(_)
                    | StepCommand::Restart(_)
                    | StepCommand::Timeout(_)
                    | StepCommand::Partition(_)
                    | StepCommand::Heal
                    | StepCommand::Drop(Pattern { lasting: Some(_), .. })
                    | StepCommand::Byzantine { .. }
            )
        )
    };
    if !scenario.steps.iter().all(is_fault) || !server_counts(scenario.protocol).contains(&scenario.nodes.len()) {
        return false;
    }
    let toml_without_steps = |scenario: &Scenario| Scenario { steps: Vec::new(), ..scenario.clone() }.to_toml();
    let built_in = scenario_of(scenario.protocol, Some(scenario.nodes.len()));
    built_in.parsed().is_some_and(|built_in| toml_without_steps(built_in) == toml_without_steps(scenario))
}

/// The scenario of `protocol` with that many `servers`. It is empty if the first screen does not offer the protocol.
fn scenario_of(protocol: ProtocolName, servers: Option<usize>) -> Document {
    let toml = PROTOCOLS.iter().find(|(name, _)| *name == protocol).map(|(_, toml)| *toml);
    let Some(mut scenario) = toml.and_then(|toml| Scenario::from_toml(toml).ok()) else { return Document::default() };
    if let Some(count) = servers {
        scenario.nodes = (1..).map(NodeId).take(count).collect();
        scenario.voters.clone_from(&scenario.nodes);
    }
    scenario.into()
}

/// Whether honest nodes have committed different values.
fn has_diverged(view: &View) -> bool {
    !view.violations.is_empty() && view_model::first_conflict(view).is_some()
}
