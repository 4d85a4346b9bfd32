//! The first screen.
//!
//! The run is an ordinary scenario, and the visitor's faults are its steps, so links, undo and the Laboratory need
//! nothing special. The first screen plays it step by step. It replaces the run at [`MAX_AGE`], so that
//! an unattended page needs bounded memory.

mod leave_behind;

use quorumscope_core::record::Command;
use quorumscope_figure::first_screen;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Scenario, Step, StepCommand};
use quorumscope_view::{View, view_model};

use super::text;
use crate::debugger::model::StepAccess;
use crate::document::Document;
use crate::model::cursor::{CursorLocation, Recent};
use crate::model::faults::{self, Fault, Outage};
use crate::model::{Action, Effect, Notice, Player, Run};
use crate::narration::model::HeldSubject;
use crate::narration::steps::Mode;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::timeline::playback::SeekTarget;
use leave_behind::LeaveBehind;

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
    /// Inject or repair a fault at the cursor.
    Inject(Fault),
}

/// The state of the first screen.
pub struct Home {
    /// The player of the run.
    pub player: Player,
    /// The protocol of the run, or of the run that is being computed.
    pub protocol: ProtocolName,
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
    /// The progress of *Leave a server behind*, until the server restarts.
    leave_behind: Option<LeaveBehind>,
    /// Whether [`Fault::AddByzantine`] waits for the cluster to recover. A leader that is being replaced cannot lie.
    is_lie_pending: bool,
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
            template,
            view: Shared::default(),
            recent: Shared::default(),
            committed: 0,
            furthest_time: Micros::ZERO,
            inherited_faults: Vec::new(),
            leave_behind: None,
            is_lie_pending: false,
        }
    }

    /// The start and end of the timeline.
    pub fn timeline_window(&self) -> (Micros, Micros) {
        let steps = (self.furthest_time / TIMELINE_STEP).floor() + 1.0;
        (Micros::ZERO, TIMELINE_STEP * steps)
    }

    /// Whether the run has more steps than it began with.
    pub fn has_visitor_faults(&self) -> bool {
        let scenario = self.player.run().scenario.parsed();
        scenario.is_some_and(|run| run.steps.len() > scenario_of(run.protocol).steps().len())
    }

    /// The subject on which the caption stays while *Leave a server behind* plays.
    pub(crate) fn held_subject(&self) -> Option<HeldSubject> {
        self.leave_behind.as_ref()?.held_subject(self.player.playback.playing)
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
        laboratory: &Player,
        bookmark: Option<(Document, CursorLocation)>,
    ) -> Vec<Effect> {
        let run = laboratory.run();
        if let Some(SeekTarget::Location(location)) = run.seek_target
            && let Some(scenario) = run.scenario.parsed()
            && laboratory.pair().is_none()
            && protocol.is_none_or(|protocol| protocol == scenario.protocol)
            && is_home_run(scenario)
        {
            self.protocol = scenario.protocol;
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
        self.start(protocol.unwrap_or(Self::FIRST_PROTOCOL), Vec::new())
    }

    /// Starts a run of `protocol`, unless the screen already shows one.
    pub(crate) fn switch_to(&mut self, protocol: ProtocolName) -> Vec<Effect> {
        if protocol == self.protocol { Vec::new() } else { self.start(protocol, Vec::new()) }
    }

    pub(crate) fn reduce(&mut self, action: Action) -> Vec<Effect> {
        match action {
            Action::Home(HomeAction::Start(protocol)) => {
                // The visitor has not chosen the pause at a violation.
                self.player.playback.playing |= has_diverged(&self.view);
                self.start(protocol, Vec::new())
            }
            Action::Home(HomeAction::Inject(fault)) => self.inject_fault(fault),
            Action::Frame(elapsed_ms) => self.play_frame(elapsed_ms),
            // The outage has steps of its own.
            Action::Next if self.leave_behind.is_some() => {
                self.player.begin_manual_step();
                Vec::new()
            }
            // Without this limit, the timeline would keep growing under a pointer at its end.
            Action::Seek(time) => self.player.seek(time.min(self.furthest_time)),
            action => self.player.reduce(action),
        }
    }

    /// Starts a new run, which receives the faults in `inherited_faults` once it has opened.
    fn start(&mut self, protocol: ProtocolName, inherited_faults: Vec<Command>) -> Vec<Effect> {
        let speed = self.player.playback.speed;
        let scenario = self.template.clone().unwrap_or_else(|| scenario_of(protocol));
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
        self.leave_behind = None;
        self.is_lie_pending = false;
        effects
    }

    /// Requests a run without pausing.
    fn load(&mut self, scenario: Document, location: Option<CursorLocation>) -> Vec<Effect> {
        let was_playing = self.player.playback.playing;
        let effects = self.player.start(scenario, location);
        self.player.playback.playing = was_playing;
        effects
    }

    fn inject_fault(&mut self, fault: Fault) -> Vec<Effect> {
        let Some(commands) = fault.commands(&self.player.run().cursor.view) else { return Vec::new() };
        self.leave_behind = None;
        self.stop_waiting_for_lie();
        self.is_lie_pending =
            fault == Fault::AddByzantine && !self.player.is_computing() && !faults::is_settled(&self.view);
        if self.is_lie_pending {
            self.player.notice = Some(Notice { text: text::LIE_PENDING.into(), is_error: false, offers_undo: false });
            self.play_consequences();
            return self.inject(faults::repairs(&self.view));
        }

        if fault == Fault::LeaveBehind && !self.player.is_computing() {
            let cursor = &self.player.run().cursor;
            let outage = Outage::new(&cursor.view, cursor.timeline.marks());
            self.leave_behind = outage.map(|outage| LeaveBehind::new(outage, cursor.time));
            self.play_consequences();
        }
        self.inject(commands)
    }

    /// Plays on after a fault, unless the visitor goes from step to step by hand.
    fn play_consequences(&mut self) {
        self.player.playback.playing = self.player.playback.mode != Mode::Manual;
    }

    fn stop_waiting_for_lie(&mut self) {
        if core::mem::take(&mut self.is_lie_pending) {
            self.player.notice = None;
        }
    }

    fn inject(&mut self, commands: Vec<Command>) -> Vec<Effect> {
        if commands.is_empty() || self.player.is_computing() {
            return Vec::new();
        }
        self.furthest_time = self.player.run().cursor.time;
        self.play_consequences();
        let mut effects = Vec::new();
        for command in commands {
            effects.extend(self.player.execute(command));
        }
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
        let is_lie_due = self.is_lie_pending && faults::is_settled(&self.view);
        let is_too_old = run.cursor.time >= MAX_AGE && self.leave_behind.is_none();
        let had_diverged = has_diverged(&run.cursor.view);

        // Only the visitor may interrupt a sentence.
        let playback = &mut self.player.playback;
        if (is_lie_due || is_too_old) && playback.mode == Mode::Autoplay && !playback.reading.read_for(frame_ms) {
            return Vec::new();
        }
        if is_lie_due {
            self.stop_waiting_for_lie();
            return self.inject(Fault::AddByzantine.commands(&self.view).unwrap_or_default());
        }
        if is_too_old {
            let effects = self.start(self.protocol, faults::commands_to_reproduce(&self.view));
            self.player.notice = Some(Notice { text: text::RUN_REPLACED.into(), is_error: false, offers_undo: false });
            return effects;
        }

        let effects = if let Some(leave_behind) = &mut self.leave_behind {
            if let Some(restart) = leave_behind.play_frame(&mut self.player, frame_ms) {
                self.leave_behind = None;
                return self.inject(vec![restart]);
            }
            self.player.prefetch()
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
        self.leave_behind.take_if(|leave_behind| leave_behind.is_abandoned(cursor.time));

        if self.view != cursor.view {
            let writes = cursor.committed_requests();
            self.view = cursor.view.clone();
            self.committed = writes.len() as u64;
            self.recent =
                Shared::new(cursor.recent_events(self.player.linger(), &|index| writes.last() == Some(&index)));
        }

        let inherited_faults = core::mem::take(&mut self.inherited_faults);
        self.inject(inherited_faults)
    }
}

/// Whether `scenario` is one of [`PROTOCOLS`] with only such faults as the first screen can inject.
fn is_home_run(scenario: &Scenario) -> bool {
    let is_fault = |step: &Step| {
        matches!(
            step.command,
            Some(
                StepCommand::Crash(_)
                    | StepCommand::Restart(_)
                    | StepCommand::Timeout(_)
                    | StepCommand::Partition(_)
                    | StepCommand::Heal
                    | StepCommand::Byzantine { .. }
            )
        )
    };
    if !scenario.steps.iter().all(is_fault) {
        return false;
    }
    let toml_without_steps = |scenario: &Scenario| Scenario { steps: Vec::new(), ..scenario.clone() }.to_toml();
    let built_in = scenario_of(scenario.protocol);
    built_in.parsed().is_some_and(|built_in| toml_without_steps(built_in) == toml_without_steps(scenario))
}

/// The scenario of `protocol`, which is empty if the first screen does not offer it.
fn scenario_of(protocol: ProtocolName) -> Document {
    PROTOCOLS.iter().find(|(name, _)| *name == protocol).map(|(_, toml)| Document::from(*toml)).unwrap_or_default()
}

/// Whether honest nodes have committed different values.
fn has_diverged(view: &View) -> bool {
    !view.violations.is_empty() && view_model::first_conflict(view).is_some()
}
