//! Shows the state of each stage in the terminal, and publishes it for `web/run/status.js`.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Result;
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use serde_json::{Value, json};

use super::progress::Progress;
use super::web_root::WebRoot;
use crate::paths;

/// The redraw interval of the elapsed time.
const TICK: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Laboratory,
    Server,
    Optimised,
    Docs,
}

impl Stage {
    /// All stages, in the order in which they start. The last two run side by side.
    pub const ALL: [Self; 4] = [Self::Laboratory, Self::Server, Self::Optimised, Self::Docs];

    fn name(self) -> &'static str {
        match self {
            Self::Laboratory => "Laboratory",
            Self::Server => "Native server",
            Self::Optimised => "Optimised pages",
            Self::Docs => "Documentation",
        }
    }
}

enum State {
    Waiting,
    Running { started_at: Instant, bar: ProgressBar, progress: Progress },
    Done,
    Failed(String),
    Skipped(&'static str),
}

pub struct Status {
    stages: Vec<(Stage, RefCell<State>)>,
    is_live: Cell<bool>,
    bars: MultiProgress,
    web_root: WebRoot,
    log: PathBuf,
}

impl Status {
    /// Starts with all planned stages waiting, and with an empty log.
    pub fn new(planned: Vec<Stage>, web_root: WebRoot, log: PathBuf) -> Result<Self> {
        File::create(&log)?;
        let stages = planned.into_iter().map(|stage| (stage, RefCell::new(State::Waiting))).collect();
        let status = Self { stages, is_live: Cell::new(false), bars: MultiProgress::new(), web_root, log };
        status.publish()?;
        Ok(status)
    }

    /// Opens the build log for appending.
    pub fn open_log(&self) -> io::Result<File> {
        File::options().append(true).create(true).open(&self.log)
    }

    /// Marks a stage as running. Returns false if it is not planned.
    pub fn start(&self, stage: Stage) -> bool {
        let Some((label, state)) = self.find(stage) else { return false };
        let style = ProgressStyle::with_template("{prefix} {elapsed_precise}  {wide_msg}").expect("a valid template");
        let bar = self.bars.add(ProgressBar::new_spinner().with_style(style).with_prefix(label.clone()));
        bar.enable_steady_tick(TICK);
        if self.bars.is_hidden() {
            self.print(&format!("{label} building"));
        }
        state.replace(State::Running { started_at: Instant::now(), bar, progress: Progress::default() });
        self.publish_or_warn();
        true
    }

    pub fn update(&self, stage: Stage, new: Progress) {
        let Some((_, state)) = self.find(stage) else { return };
        match &mut *state.borrow_mut() {
            State::Running { bar, progress, .. } if *progress != new => {
                let counts = if new.total > 0 { format!("{}/{}  ", new.done, new.total) } else { String::new() };
                bar.set_message(counts + &new.activity);
                *progress = new;
            }
            _ => return,
        }
        // The next update or the end of the stage writes the file again, and the latter reports errors.
        let _ = self.publish();
    }

    pub fn finish(&self, stage: Stage, outcome: &Result<()>) {
        let Some((label, state)) = self.find(stage) else { return };
        let final_state = match outcome {
            Ok(()) => State::Done,
            Err(error) => State::Failed(format!("{error:#}")),
        };
        let State::Running { started_at, bar, .. } = state.replace(final_state) else { return };
        bar.finish_and_clear();
        self.publish_or_warn();
        self.print(&match outcome {
            Ok(()) => format!("{label} done in {} s", started_at.elapsed().as_secs()),
            Err(error) => format!(
                "{label} FAILED\n\n{error:#}\n\nThe full output is in {}. Fix the error and restart ./run.",
                self.log_name()
            ),
        });
    }

    pub fn skip(&self, stage: Stage, reason: &'static str) {
        let Some((label, state)) = self.find(stage) else { return };
        state.replace(State::Skipped(reason));
        self.publish_or_warn();
        self.print(&format!("{label} skipped: {reason}"));
    }

    pub fn native_server_started(&self) -> Result<()> {
        self.is_live.set(true);
        self.publish()
    }

    /// Prints a line above the progress bars. A closed standard output does not stop the server.
    pub fn print(&self, line: &str) {
        let _ = self.bars.suspend(|| writeln!(io::stdout(), "{line}"));
    }

    pub fn clear_terminal(&self) {
        for (_, state) in &self.stages {
            if let State::Running { bar, .. } = &*state.borrow() {
                bar.finish_and_clear();
            }
        }
    }

    /// The label and the state of a planned stage.
    fn find(&self, stage: Stage) -> Option<(String, &RefCell<State>)> {
        let index = self.stages.iter().position(|(planned, _)| *planned == stage)?;
        Some((format!("[{}/{}] {:<18}", index + 1, self.stages.len(), stage.name()), &self.stages[index].1))
    }

    fn log_name(&self) -> String {
        self.log.strip_prefix(paths::root()).unwrap_or(&self.log).display().to_string()
    }

    fn publish_or_warn(&self) {
        if let Err(error) = self.publish() {
            self.print(&format!("warning: the page cannot show the build's progress: {error:#}"));
        }
    }

    fn publish(&self) -> Result<()> {
        if self.stages.iter().all(|(_, state)| matches!(*state.borrow(), State::Done)) && self.is_live.get() {
            self.web_root.mark_finished()?;
        }
        let stages: Vec<_> = self.stages.iter().map(|(stage, state)| describe(*stage, &state.borrow())).collect();
        let build = self.web_root.current().map(|id| id.to_string());
        let status = json!({ "stages": stages, "build": build, "live": self.is_live.get(), "log": self.log_name() });
        self.web_root.write_status(&status.to_string())
    }
}

fn describe(stage: Stage, state: &State) -> Value {
    let name = stage.name();
    match state {
        State::Waiting => json!({ "name": name, "state": "waiting" }),
        State::Running { progress: Progress { done, total, activity }, .. } => {
            json!({ "name": name, "state": "running", "done": done, "total": total, "detail": activity })
        }
        State::Done => json!({ "name": name, "state": "done" }),
        State::Failed(error) => json!({ "name": name, "state": "failed", "error": error }),
        State::Skipped(reason) => json!({ "name": name, "state": "skipped", "detail": reason }),
    }
}
