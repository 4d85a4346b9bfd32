//! Decides what a figure shows, checks it, and draws its poster.
//!
//! The element makes the same decision in `wasm/package/element/content.js`.

use std::sync::Arc;

use quorumscope_core::types::Time;
use quorumscope_figure::challenges::{self, Challenge};
use quorumscope_figure::lessons::{self, Lesson};
use quorumscope_figure::{Error, Figure, MAX_RECORDS, Overrides, Script, is_blank, rich_text};
use quorumscope_lab::scenario::{ExpectationResult, Run, Scenario};
use quorumscope_view::ProtocolExt as _;

use super::options::{Kind, Options, parse_time};
use super::poster::{self, Exercise, Poster};
use crate::report;
use crate::run::{MAX_EVENTS, run_with_event_limit};

/// A figure, with the text or the built-in name that it refers to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Content {
    pub options: Options,
    pub source: String,
    /// The times and texts of the captions that a code block adds to a scenario from elsewhere.
    pub captions: Vec<(String, String)>,
}

/// The result of checking a [`Content`] that can run.
pub struct Checked {
    pub poster: Poster,
    /// The statements of the author that the run does not support.
    pub problems: Vec<String>,
    /// The expectations that the run neither confirms nor refutes.
    pub undecided: Vec<String>,
}

/// The findings of one run of a figure, with the meanings that they have in [`Checked`].
#[derive(Default)]
struct Findings {
    problems: Vec<String>,
    undecided: Vec<String>,
}

impl Content {
    pub fn kind(&self) -> Kind {
        let options = &self.options;
        let defines = |key: &str| {
            self.source.lines().map(str::trim).any(|line| {
                line == format!("[[{key}]]") || line.split_once('=').is_some_and(|(name, _)| name.trim_end() == key)
            })
        };
        let needs_figure = options.foreign_to(Kind::Cluster).is_some() || options.get("protocol") == Some("hybrid");
        if options.get("lesson").is_some() {
            Kind::Lesson
        } else if options.get("challenge").is_some() {
            Kind::Challenge
        } else if options.get("debugger").is_some() {
            Kind::Debugger
        } else if defines("goals") || defines("moves") {
            Kind::Challenge
        } else if defines("page") {
            Kind::Lesson
        } else if is_blank(&self.source) && !needs_figure && self.captions.is_empty() {
            Kind::Cluster
        } else {
            Kind::Figure
        }
    }

    /// Runs the content, and draws its poster. If `allows_film` is set, a figure with `autoplay` also gets a film.
    ///
    /// # Errors
    /// Returns the reason why the content cannot run.
    pub fn check(&self, allows_film: bool) -> Result<Checked, String> {
        let kind = self.kind();
        if let Some(name) = self.options.foreign_to(kind) {
            return Err(format!(
                "the option {name} does not apply to a {}; remove it",
                format!("{kind:?}").to_lowercase()
            ));
        }
        match kind {
            Kind::Figure => self.check_figure(allows_film),
            // The app takes over from this poster, with another picture.
            Kind::Cluster => self.check_figure(false),
            Kind::Debugger => self.check_debugger(),
            Kind::Lesson => self.check_lesson(),
            Kind::Challenge => self.check_challenge(),
        }
    }

    /// Whether the source is the text of a file. Otherwise it is a name.
    fn is_file(&self) -> bool {
        !is_blank(&self.source) && self.source.trim().contains(['=', '\n'])
    }

    fn open(&self, overrides: &Overrides) -> Result<Figure, String> {
        let describe = |error: Error| error.to_string();
        let mut script = Script::read_embedded(&self.source, overrides).map_err(describe)?;
        for (at, text) in &self.captions {
            script.add_caption(parse_time(at)?, text);
        }
        Figure::new(script).map_err(describe)
    }

    fn check_figure(&self, allows_film: bool) -> Result<Checked, String> {
        let overrides = self.options.overrides()?;
        let mut figure = self.open(&overrides)?;
        let poster = poster::of_figure(&mut figure, &self.options, allows_film)?;
        let mut findings = Findings::default();
        if let Some(control) = figure.script().control.clone() {
            for value in &control.values {
                let mut variant = self.open(&Overrides { selected: Some(value.clone()), ..overrides.clone() })?;
                let found = self.play(&mut variant, &overrides)?;
                let with_value = |finding: &String| format!("{} = {value}: {finding}", control.label);
                findings.problems.extend(found.problems.iter().map(with_value));
                findings.undecided.extend(found.undecided.iter().map(with_value));
            }
        } else if self.is_file() || !self.captions.is_empty() {
            findings = self.play(&mut figure, &overrides)?;
        }
        Ok(Checked { poster, problems: findings.problems, undecided: findings.undecided })
    }

    /// Plays an author's figure to its end, and checks its expectations.
    fn play(&self, figure: &mut Figure, overrides: &Overrides) -> Result<Findings, String> {
        let mut findings = Findings { problems: find_problems(figure, overrides), undecided: Vec::new() };
        let is_changed = overrides.protocol.is_some() || overrides.nodes.is_some() || overrides.seed.is_some();
        let is_template = is_changed && !self.is_file();
        let written = figure.script().as_written();
        let has_expectations = !written.expect.is_empty() || written.steps.iter().any(|step| !step.expect.is_empty());
        if !findings.problems.is_empty() || is_template || !has_expectations {
            return Ok(findings);
        }

        for ExpectationResult { text, held, detail, .. } in evaluate_expectations(&written)? {
            match held {
                Some(true) => {}
                // The expectation may still hold for the run as it is written.
                Some(false) if is_changed => findings.undecided.push(format!(
                    "the expectation {text} does not hold with this figure's protocol, nodes or seed: {detail}; \
                     remove the option or the expectation"
                )),
                Some(false) => findings.problems.push(format!("the expectation {text} fails: {detail}")),
                None if detail.is_empty() => findings.undecided.push(format!("the expectation {text} was not checked")),
                None => findings.undecided.push(format!("the expectation {text} was not checked: {detail}")),
            }
        }
        Ok(findings)
    }

    fn check_debugger(&self) -> Result<Checked, String> {
        let mut figure = self.open(&self.options.overrides()?)?;
        let Some(paper) = figure.script().scenario.protocol.paper() else {
            return Err("the debugger covers Raft and PBFT; remove the option debugger".into());
        };
        let rule = self.options.get("debugger").unwrap_or_default();
        if !["", "true"].contains(&rule) && !rule.contains(';') && paper.rule(rule).is_none() {
            let names = paper.rules().map(|rule| rule.name.as_str());
            return Err(quorumscope_lab::scenario::unknown("rule", rule, names.collect::<Vec<_>>()));
        }
        Ok(Checked {
            poster: poster::of_debugger(&mut figure, &self.options)?,
            problems: Vec::new(),
            undecided: Vec::new(),
        })
    }

    fn check_lesson(&self) -> Result<Checked, String> {
        let mut problems = Vec::new();
        let (lesson, index) = if self.is_file() {
            let lesson = Lesson::read(&self.source).map_err(|error| error.to_string())?;
            problems.extend(lesson.check().flat_map(|page| page.problems).map(|problem| problem.to_string()));
            (Arc::new(lesson), 0)
        } else {
            lessons::link::parse(&self.source)?
        };
        let page = &lesson.file.pages[index];
        let slide = &lesson.slides[index];
        let exercise = Exercise {
            script: Script::still(slide.scenario.clone(), slide.show.details, slide.start),
            panels: &slide.show.panels,
            name: &lesson.file.name,
            text: &page.text.text,
            question: &page.question.text,
            choices: page.choices.iter().map(|choice| choice.statement.as_str()).collect(),
        };
        Ok(Checked { poster: poster::of_exercise(exercise, &self.options)?, problems, undecided: Vec::new() })
    }

    fn check_challenge(&self) -> Result<Checked, String> {
        let mut problems = Vec::new();
        let challenge = if self.is_file() {
            let challenge = Challenge::read(&self.source).map_err(|error| error.to_string())?;
            problems.extend(challenge.check().iter().map(ToString::to_string));
            Arc::new(challenge)
        } else {
            let (challenge, _) = challenges::link::parse(&format!("{}{}", challenges::link::PREFIX, self.source))?;
            challenge
        };
        let start = parse_time(&challenge.file.start.text)?;
        let exercise = Exercise {
            script: Script::still(challenge.scenario.clone(), challenge.show.details, start),
            panels: &challenge.show.panels,
            name: &challenge.file.name,
            text: "",
            question: &challenge.file.task.text,
            choices: Vec::new(),
        };
        Ok(Checked { poster: poster::of_exercise(exercise, &self.options)?, problems, undecided: Vec::new() })
    }
}

/// Plays a figure to its end, and checks its steps and captions.
fn find_problems(figure: &mut Figure, overrides: &Overrides) -> Vec<String> {
    let end = figure.script().end;
    while !figure.prepare(end) {}
    let mut problems: Vec<String> = figure.skipped().iter().map(|error| format!("skipped {error}")).collect();
    let script = figure.script();
    if script.end < end {
        let reached_ms = report::millis(script.end);
        problems.push(format!(
            "the figure reaches its limit of {MAX_RECORDS} records at {reached_ms} ms; use longer timers, fewer \
             operations or an earlier end"
        ));
    }
    for text in script.captions.iter().map(|(_, text)| text).chain([&script.scenario.about]) {
        problems.extend(rich_text::link_problems(text));
    }
    if let Some((at, _)) = script.captions.iter().find(|(at, _)| *at > end && overrides.end.is_none()) {
        problems.push(format!("the caption at {} ms comes after the end of the run", report::millis(*at)));
    }
    problems
}

fn evaluate_expectations(scenario: &Scenario) -> Result<Vec<ExpectationResult>, String> {
    let mut run = Run::new(scenario).map_err(|error| error.to_string())?;
    let discard_records = |run: &mut Run| {
        run.take_records();
        Ok(())
    };
    run_with_event_limit(MAX_EVENTS, &mut run, scenario.until, "the scenario", discard_records)
        .map_err(|failure| failure.to_string())?;
    // A run evaluates an instant only when it advances past it.
    run.run_until(Time(scenario.until.0 + 1));
    Ok(run.expectations().to_vec())
}
