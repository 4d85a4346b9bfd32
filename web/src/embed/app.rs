//! Runs the page inside a `<quorum-scope>` element: opens the element's content, and reports the reader's results.
//!
//! An embedded page neither reads nor writes its URL, and its source is always the simulation. That is why other sites
//! may frame it. `wasm/package/element/app/frame.css` hides the controls that lead away from the content.

use std::sync::Arc;

use quorumscope_figure::challenges::{self, Challenge, Status};
use quorumscope_figure::{catalogue, cluster_json, read_time};
use quorumscope_lab::scenario::{Scenario, unknown};
use quorumscope_view::ProtocolExt as _;
use yew::prelude::*;

use crate::app::App;
use crate::document::Document;
use crate::js::embed::{self, Host};
use crate::lesson::model::{LessonState, Phase};
use crate::lessons::{self, Lesson};
use crate::model::cursor::CursorLocation;
use crate::model::selection::Sheet;
use crate::model::{Action, Screen};
use crate::scene::motion::Micros;
use crate::share::link::{self, LinkContent, Route, Target};
use crate::{debugger, scenarios};

/// The host of an embedded page, and the reports that it has received.
pub(crate) struct Embedding {
    pub host: Host,
    has_reported_ready: bool,
    has_reported_solution: bool,
}

impl Embedding {
    pub fn new(host: Host) -> Self {
        Self { host, has_reported_ready: false, has_reported_solution: false }
    }
}

/// Whether `source` is the text of a file. Otherwise it is a name, as in a link.
fn is_file_content(source: &str) -> bool {
    source.contains(['=', '\n'])
}

/// Opens a built-in lesson as a custom one, which has no neighbours in the course and stores no progress.
fn lesson_target(source: &str) -> Result<Target, String> {
    let (text, page) = if is_file_content(source) {
        (source.to_owned(), 0)
    } else {
        let (built_in, page) = lessons::link::parse(source)?;
        (built_in.file.text.clone(), page)
    };
    let lesson = Lesson::read(&text).map_err(|error| error.to_string())?;
    Ok(Target::Lesson(Arc::new(lesson), page))
}

/// Reads a challenge file, or looks up a built-in challenge.
fn challenge_target(source: &str) -> Result<Target, String> {
    let challenge = if is_file_content(source) {
        Arc::new(Challenge::read(source).map_err(|error| error.to_string())?)
    } else {
        let link = format!("{}{source}", challenges::link::PREFIX);
        let (challenge, _) = challenges::link::parse(&link)?;
        challenge
    };
    Ok(Target::Challenge(challenge, String::new()))
}

/// Returns the first screen's scenario with the host's `protocol`, `nodes` and `seed`.
fn cluster_scenario(host: &Host) -> Result<Scenario, String> {
    let (_, template) = link::home_protocol(&host.option("protocol"))?;
    let mut text = template.to_owned();
    for key in ["nodes", "seed"] {
        let value = host.option(key);
        if !value.is_empty() {
            // The template's own value becomes a comment.
            text = text.replace(&format!("\n{key} = "), &format!("\n{key} = {value} # "));
        }
    }
    Scenario::from_toml(&text).map_err(|error| error.message)
}

/// Returns the run to debug. The option `debugger` is empty, a rule, or the debugger's part of a share link.
fn debugged_run(source: &str, host: &Host) -> Result<LinkContent, String> {
    let mut content = LinkContent::from_built_in(scenarios::first());
    if let Some(name) = catalogue::as_name(source) {
        content = LinkContent::from_name(name)?;
    } else if !source.trim().is_empty() {
        let scenario = Scenario::from_toml(source).map_err(|error| error.to_string())?;
        content.scenario = Document::from(scenario).prolonged();
    }

    let paper = content
        .scenario
        .parsed()
        .and_then(|scenario| scenario.protocol.paper())
        .ok_or(debugger::text::UNSUPPORTED_PROTOCOL)?;
    let start = host.option("start");
    if !start.is_empty() {
        let time = read_time(&start).map_err(|error| error.to_string())?;
        content.cursor = Some(CursorLocation { time: Micros::from(time), position: None });
    }

    let debugger = host.option("debugger");
    if debugger.is_empty() || debugger.contains(';') {
        content.debugger = debugger;
    } else if paper.rule(&debugger).is_some() {
        content.breakpoint = Some(debugger);
    } else {
        return Err(unknown("rule", &debugger, paper.rules().map(|rule| rule.name.as_str()).collect::<Vec<_>>()));
    }
    Ok(content)
}

impl App {
    /// Opens the host's content at its start, or reports why it cannot open.
    pub(crate) fn open_embedded(&mut self, context: &Context<Self>, host: &Host) {
        self.model.preferences.is_embedded = true;
        embed::set_link_base(host.option("base"));
        match self.open_content(context, host) {
            Ok(()) => self.report_to_host(),
            Err(message) => host.fail(&message),
        }
    }

    fn open_content(&mut self, context: &Context<Self>, host: &Host) -> Result<(), String> {
        let source = host.option("source");
        let kind = host.option("kind");
        let target = match kind.as_str() {
            "lesson" => lesson_target(&source)?,
            "challenge" => challenge_target(&source)?,
            "debugger" => Target::Run(debugged_run(&source, host)?),
            _ => Target::Home { protocol: None, servers: None, template: Some(cluster_scenario(host)?.into()) },
        };
        let effects = self.model.navigate(Route { target, lecture: false });
        self.perform(context, effects);
        if kind == "debugger" {
            self.model.player_mut().sheet = Some(Sheet::Debugger);
        }
        Ok(())
    }

    /// Responds to a method of the element with the cluster's state. The element executes `reset` by a reload.
    pub(crate) fn call_from_host(&mut self, context: &Context<Self>, method: &str) {
        let Some(host) = &context.props().host else { return };
        let is_playing = self.model.player().playback.playing;
        let changes_playback = if is_playing { method == "pause" } else { method == "play" };
        if changes_playback {
            self.dispatch(context, Action::TogglePlay);
        }
        self.report_to_host();
        host.respond(&cluster_json(&self.model.run().cursor.view));
    }

    /// Reports the answer that a lesson has just revealed, unless the reader only watched.
    pub(crate) fn report_answer(&self) {
        if let Some(Embedding { host, .. }) = &self.embedding
            && let Some(LessonState { lesson, page, chosen: Some(choice), phase, .. }) = self.model.lesson()
        {
            let is_correct = *phase == Phase::Answered(Some(*choice));
            host.answered(&lesson.file.name, page + 1, lesson.slides.len(), choice + 1, is_correct);
        }
    }

    /// Reports playback, the opening of the first run, and a solution once the reader sees its result.
    pub(crate) fn report_to_host(&mut self) {
        let Some(embedding) = &mut self.embedding else { return };
        let model = &self.model;
        let host = &embedding.host;
        host.playback(model.player().playback.playing, model.run().cursor.time.0 / 1_000.0);

        if !embedding.has_reported_ready {
            let has_opened = model.player().computing().is_none() && !model.run().cursor.view.nodes.is_empty();
            if has_opened {
                embedding.has_reported_ready = true;
                host.ready(&model.run_name(), &cluster_json(&model.run().cursor.view));
            } else if let Some(notice) = &model.player().notice
                && notice.is_error
            {
                host.fail(&notice.text);
            }
        }

        let Screen::Challenge(screen) = &model.screen else { return };
        let game = &screen.game;
        // While `own` is set, the reader watches the file's solution.
        if game.user_attempt.is_some() {
            return;
        }
        let moves = &game.attempt.moves;
        if game.attempt.last_turn().status != Status::Solved {
            embedding.has_reported_solution = false;
        } else if !embedding.has_reported_solution && screen.finished_turns() == moves.len() {
            embedding.has_reported_solution = true;
            host.solved(&game.challenge.file.name, game.challenge.score(moves), &game.link);
        }
    }
}
