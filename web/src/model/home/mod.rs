//! The first screen's way of playing the model's run.
//!
//! The run is an ordinary scenario, and the visitor's faults are its steps, so links, undo and the Laboratory need
//! nothing special. The first screen adds its own pacing and `narration`. It replaces the run at [`MAX_AGE`], so that
//! an unattended page needs bounded memory.

mod faults;
mod narration;

use quorumscope_core::record::{Command, Endpoint};
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::{Scenario, Step, StepCommand};
use quorumscope_lab::view::{Liveness, MessageView, View};

use super::cursor::Recent;
use super::playing::SeekTarget;
use super::selection::Views;
use super::speed::Speed;
use super::{Effect, Model, Notice};
use crate::document::Document;
use crate::scene::motion::{Micros, Pace};
use crate::shared::Shared;
use crate::words::home as words;
pub use faults::Fault;
use narration::Announcements;

/// The protocols on offer, with their scenarios.
pub const PROTOCOLS: [(ProtocolName, &str); 4] = [
    (ProtocolName::Raft, include_str!("raft.toml")),
    (ProtocolName::Paxos, include_str!("paxos.toml")),
    (ProtocolName::Pbft, include_str!("pbft.toml")),
    (ProtocolName::HotStuff, include_str!("hotstuff.toml")),
];

/// The age at which the run is replaced. A healthy cluster takes about half an hour on screen to reach it.
pub const MAX_AGE: Micros = 20_000_000.0;

/// The run opens with this write, so that the logs already hold one of each client.
const OPENING_WRITE: usize = 3;

/// Playback is this much faster while no message is worth following, up to real time.
const IDLE_SPEEDUP: f64 = 10.0;

/// The timeline grows in steps of this duration, so that it is not redrawn on each frame.
const TIMELINE_STEP: Micros = 250_000.0;

/// An input from the first screen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HomeAction {
    /// Show the first screen, with the open run if that came from there.
    Enter,
    /// Start a new run of one of [`PROTOCOLS`].
    Start(ProtocolName),
    /// Inject or repair a fault at the cursor.
    Inject(Fault),
}

/// The state of the first screen.
#[derive(Default)]
pub struct Home {
    /// The view at the cursor. It has no nodes until the first run has opened.
    pub view: Shared<View>,
    /// The recent lost messages and the latest committed write.
    pub recent: Shared<Recent>,
    /// The number of committed writes. A write that a retry has put into the log twice counts once.
    pub committed: u64,
    /// The latest time that the visitor has seen. The source computes further ahead.
    reached: Micros,
    /// The cursor's time after the last action.
    time: Micros,
    announcements: Announcements,
    /// Whether a message that is worth following is in flight or waits for a disk.
    is_busy: bool,
    /// The faults of the replaced run, until the new one has opened.
    inherited: Vec<Command>,
}

impl Home {
    /// Describes what the cluster is doing at the cursor.
    pub fn narration(&self) -> String {
        narration::describe(&self.view, &self.announcements)
    }

    /// The start and end of the timeline.
    pub fn span(&self) -> (Micros, Micros) {
        (0.0, ((self.reached / TIMELINE_STEP).floor() + 1.0) * TIMELINE_STEP)
    }

    /// Limits a seek to the part of the run that the visitor has seen. Otherwise the timeline would keep growing under
    /// a pointer at its end.
    pub(super) fn limit(&self, time: Micros) -> Micros {
        time.min(self.reached)
    }
}

impl Model {
    pub(super) fn on_home_action(&mut self, action: HomeAction) -> Vec<Effect> {
        match action {
            HomeAction::Enter => {
                self.home = Some(Home::default());
                self.playing = self.pace == Pace::Smooth;
                self.selection = None;
                self.views = Views::Both;
                if self.has_home_run() { Vec::new() } else { self.start_home_run(ProtocolName::Raft, Vec::new()) }
            }
            HomeAction::Start(protocol) => self.start_home_run(protocol, Vec::new()),
            HomeAction::Inject(fault) => self.inject(fault.commands(&self.cursor.view)),
        }
    }

    /// Leaves the first screen, and returns whether it was shown. Its run stays open.
    pub fn leave_home(&mut self) -> bool {
        self.home.take().is_some()
    }

    /// Whether the first screen's run has more steps than it began with.
    pub fn has_visitor_faults(&self) -> bool {
        self.scenario.parsed().is_some_and(|run| run.steps.len() > scenario_of(run.protocol).steps().len())
    }

    /// Whether the open run is one of [`PROTOCOLS`] with only such faults as the narration can describe.
    fn has_home_run(&self) -> bool {
        let Some(scenario) = self.scenario.parsed() else { return false };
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
        let setup = |scenario: &Scenario| Scenario { steps: Vec::new(), ..scenario.clone() }.to_toml();
        self.is_editable()
            && self.has_arrived()
            && self.challenges.screen.is_none()
            && scenario.steps.iter().all(is_fault)
            && scenario_of(scenario.protocol).parsed().map(setup) == Some(setup(scenario))
    }

    fn start_home_run(&mut self, protocol: ProtocolName, inherited: Vec<Command>) -> Vec<Effect> {
        let Some(home) = self.home.take() else { return Vec::new() };
        let was_playing = self.playing;
        let speed = self.speed;
        let scenario = self.home_scenario.clone().unwrap_or_else(|| scenario_of(protocol));
        let effects = self.open(scenario, None);
        self.goal = Some(SeekTarget::Operation(OPENING_WRITE));
        self.playing = was_playing;
        if !home.view.nodes.is_empty() {
            self.speed = speed;
        }
        // The old picture stays until the new run has opened.
        self.home = Some(Home { view: home.view, committed: home.committed, inherited, ..Home::default() });
        effects
    }

    fn inject(&mut self, commands: Vec<Command>) -> Vec<Effect> {
        let Some(home) = &mut self.home else { return Vec::new() };
        if commands.is_empty() || self.opening.is_some() {
            return Vec::new();
        }
        home.announcements = Announcements::of(&commands);
        home.reached = self.cursor.time;
        self.playing = true;
        let mut effects = Vec::new();
        for command in commands {
            effects.extend(self.act(command));
        }
        effects
    }

    /// Plays `elapsed_ms` milliseconds of real time.
    pub(super) fn home_frame(&mut self, elapsed_ms: f64) -> Vec<Effect> {
        let linger = self.linger();
        let Some(home) = &mut self.home else { return Vec::new() };
        // The records after a command's time are about to be replaced.
        if self.acting.is_some() || self.goal.is_some() {
            return Vec::new();
        }
        if self.cursor.time >= MAX_AGE {
            let effects = self.start_home_run(self.cursor.view.protocol_name(), faults::reproduce(&self.cursor.view));
            self.notice = Some(Notice { text: words::RENEWED.into(), bad: false, undo: false });
            return effects;
        }
        let slow = self.speed.span(elapsed_ms);
        let fast = (slow * IDLE_SPEEDUP).min(Speed::REAL.span(elapsed_ms)).max(slow);
        self.cursor.advance(self.cursor.time + if home.is_busy { slow } else { fast }, linger);
        home.time = self.cursor.time;
        home.announcements.advance(elapsed_ms);
        if home.view != self.cursor.view {
            home.announcements.observe(&home.view, &self.cursor.view);
        }
        self.prefetch()
    }

    /// Brings the first screen up to date with the cursor after an action.
    pub(super) fn follow_home(&mut self) -> Vec<Effect> {
        let linger = self.linger();
        let Some(home) = &mut self.home else { return Vec::new() };
        if self.opening.is_some() || self.goal.is_some() || self.awaited > 0 {
            return Vec::new();
        }
        // A command rounds the time down to a whole microsecond, which is not a seek.
        let has_jumped = (home.time - self.cursor.time).abs() >= 1.0;
        if has_jumped {
            home.announcements = Announcements::default();
        }
        home.time = self.cursor.time;
        home.reached = home.reached.max(home.time);
        if home.view != self.cursor.view {
            let writes = self.cursor.committed_requests();
            home.view = self.cursor.view.clone();
            home.is_busy = has_news(&home.view);
            home.committed = writes.len() as u64;
            home.recent = Shared::new(self.cursor.recent_where(linger, &|index| writes.last() == Some(&index)));
        }
        let inherited = core::mem::take(&mut home.inherited);
        self.inject(inherited)
    }
}

/// The scenario of `protocol`, which is empty if the first screen does not offer it.
fn scenario_of(protocol: ProtocolName) -> Document {
    PROTOCOLS.iter().find(|(name, _)| *name == protocol).map(|(_, toml)| Document::from(*toml)).unwrap_or_default()
}

fn has_news(view: &View) -> bool {
    let has_leader = view.leader().is_some();
    let is_news = |message: &MessageView| {
        let MessageView { from, to, content, .. } = message;
        let is_up = |node: &NodeId| view.nodes.get(node).is_some_and(|node| node.liveness == Liveness::Up);
        // Without a leader, a client's retries lead nowhere and must not delay the election.
        let matters = match (from, to) {
            (Endpoint::Node(_), Endpoint::Node(to)) => is_up(to),
            (Endpoint::Client(_), _) | (_, Endpoint::Client(_)) => has_leader,
        };
        matters && !view_model::message_label(view, message, &view_model::message(content)).name.is_empty()
    };
    let shows_response = narration::latest_write(view).is_some_and(|(_, write)| write.completion.is_some());
    shows_response || view.messages.values().any(is_news) || view.nodes.values().any(|node| !node.waiting.is_empty())
}
