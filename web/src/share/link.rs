//! Converts between the URL's fragment and the page's state.
//!
//! [`parse`] turns a fragment into a [`Route`], and [`make_fragment`] turns the model into a fragment. A fragment has
//! one target and any options, in any order and separated by `&`:
//!
//! | part | meaning |
//! | --- | --- |
//! | none, `protocol=NAME` | the first screen |
//! | `laboratory`, `scenario=NAME`, `without=RULE`, `v1.…` | the Laboratory, a built-in scenario, a share link |
//! | `learn`, `learn=…`, `challenges`, `challenge=…` | the lessons and the challenges |
//! | `live`, `live=ROOM` with `token=TOKEN` | a live cluster |
//! | `servers=N` | an option of the first screen |
//! | `lecture` | an option of every target |
//! | `rule=NAME` | an option of a run, which opens the debugger at the rule's first hit |
//!
//! The lab crate encodes and decodes share links (`scenario::share`). For a comparison, the link's scenario is the
//! inspected run, `layout` holds the other scenario after its first line, and `branch` is the inspected side.

use std::sync::Arc;

use quorumscope_figure::catalogue;
use quorumscope_figure::challenges::{self, Challenge};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::share::{self, ShareLink};
use quorumscope_lab::scenario::{Scenario, unknown};

use crate::compare::model::Side;
use crate::document::Document;
use crate::home::model::{Home, PROTOCOLS, is_home_run, server_counts};
use crate::lessons::{self, Lesson};
use crate::model::cursor::{CursorLocation, to_record_time};
use crate::model::selection::Views;
use crate::model::{Model, Player, Screen};
use crate::scenarios::{self, BuiltInScenario, papers};
use crate::scene::motion::Micros;
use crate::{compare, home, lesson, notice, rules};

/// The suffix of the views' name in a share link that opens in lecture mode.
const LECTURE_LAYOUT: &str = ", lecture";

/// The name of the views in a share link from the first screen.
const HOME_LAYOUT: &str = "first-screen";

/// The meaning of a URL fragment.
pub struct Route {
    /// The content to show.
    pub target: Target,
    /// Whether it opens in lecture mode.
    pub lecture: bool,
}

/// The content that a route leads to.
pub enum Target {
    /// The first screen.
    Home {
        /// The protocol, if the URL names one.
        protocol: Option<ProtocolName>,
        /// The number of servers, if the URL gives one.
        servers: Option<usize>,
        /// The cluster of an embedded page, which no URL can express.
        template: Option<Document>,
    },
    /// A moment that was shared from the first screen.
    HomeRun(LinkContent),
    /// The Laboratory. It continues the first screen's run, or its own, or opens the first scenario.
    Laboratory,
    /// The Laboratory as the user left it. Back and Forward lead here, when they reach the URL that it had then.
    Return,
    /// A run in the Laboratory.
    Run(LinkContent),
    /// The lesson at which the learner left off, or the list if a lesson is open.
    Lessons,
    /// A page of a lesson, from 0.
    Lesson(Arc<Lesson>, usize),
    /// The list of challenges.
    Challenges,
    /// A challenge after these moves.
    Challenge(Arc<Challenge>, String),
    /// A live cluster. Without credentials, it is the one that the tab remembers.
    Live(Option<Credentials>),
    /// An unknown fragment or an invalid link to a run, with the reason.
    InvalidRun(String),
    /// An invalid link to a lesson, with the reason.
    InvalidLesson(String),
    /// An invalid link to a challenge, with the reason.
    InvalidChallenge(String),
}

/// The room and the token of a live cluster.
#[derive(Default)]
pub struct Credentials {
    /// The name of the relay room.
    pub room: String,
    /// The token that authenticates the page as a controller. Empty if the URL has none.
    pub token: String,
}

/// The content of an opened link.
#[cfg_attr(test, derive(Debug))]
pub struct LinkContent {
    /// The scenario.
    pub scenario: Document,
    /// The cursor's position.
    pub cursor: Option<CursorLocation>,
    /// The views to show.
    pub views: Views,
    /// The note attached to the link.
    pub note: String,
    /// The other run of a pair, and the side of `scenario`.
    pub pair: Option<(Document, Side)>,
    /// The state of the debugger, as written by `Player::debugger_link`.
    pub debugger: String,
    /// The rule at whose first hit the debugger opens.
    pub breakpoint: Option<String>,
    /// Whether a different engine version created the link.
    pub other_engine: bool,
}

impl LinkContent {
    /// A built-in scenario, as it opens at the start of a visit.
    #[must_use]
    pub fn from_built_in(built_in: &BuiltInScenario) -> Self {
        Self {
            scenario: Document::from(built_in.toml).prolonged(),
            cursor: None,
            views: papers::by_id(built_in.id).map_or(Views::Both, |run| Views::from_name(run.view)),
            note: String::new(),
            pair: None,
            debugger: String::new(),
            breakpoint: None,
            other_engine: false,
        }
    }

    /// The run that has this name in the catalogue. A lesson page opens at its start.
    ///
    /// # Errors
    /// One line with advice, if the name is unknown.
    pub fn from_name(name: &str) -> Result<Self, String> {
        let run = catalogue::find(name).map_err(|error| error.message)?;
        let Some(page) = run.page else {
            return scenarios::by_id(run.id)
                .map(Self::from_built_in)
                .ok_or_else(|| notice::text::UNKNOWN_ADDRESS.into());
        };
        let mut scenario = Scenario::from_toml(run.toml).map_err(|error| error.message)?;
        // A lesson can have the title of a scenario, whose description would not fit this run.
        scenario.name = lesson::text::run_name(&scenario.name, page);
        let [start, _] = run.time_range();
        Ok(Self {
            scenario: Document::from(scenario).prolonged(),
            cursor: start.map(|time| CursorLocation { time: Micros::from(time), position: None }),
            ..Self::from_built_in(scenarios::first())
        })
    }
}

/// The fragment that opens a built-in scenario in the debugger, at the first hit of a rule.
#[must_use]
pub fn rule_fragment(id: &str, rule: &str) -> String {
    format!("{}&rule={rule}", scenario_fragment(id))
}

/// Parses a URL fragment, with or without its `#`.
#[must_use]
pub fn parse(fragment: &str) -> Route {
    let mut lecture = false;
    let mut rule = None;
    let mut token = None;
    let mut server_count = None;
    let mut target = None;
    let mut has_unknown_option = false;
    for part in fragment.strip_prefix('#').unwrap_or(fragment).split('&') {
        match part.split_once('=') {
            None if part.is_empty() => {}
            None if part == "lecture" => lecture = true,
            Some(("rule", name)) => rule = Some(name),
            Some(("servers", count)) => server_count = Some(count),
            Some(("token", value)) => token = Some(value),
            Some(_) | None if target.is_some() => has_unknown_option = true,
            Some(_) | None => target = Some(part),
        }
    }

    let mut route = parse_target(target.unwrap_or_default());
    route.lecture |= lecture;
    if let Target::Live(Some(credentials)) = &mut route.target {
        credentials.token = token.take().unwrap_or_default().into();
    }
    if let Target::Home { protocol, servers, .. } = &mut route.target
        && let Some(count) = server_count.take()
    {
        let counts = server_counts(protocol.unwrap_or(Home::FIRST_PROTOCOL));
        *servers = count.parse().ok().filter(|count| counts.contains(count));
        if servers.is_none() {
            route.target = Target::InvalidRun(home::text::invalid_server_count(&counts));
        }
    }
    if rule.is_some() && matches!(route.target, Target::Laboratory) {
        route.target = Target::Run(LinkContent::from_built_in(scenarios::first()));
    }
    if let Target::Run(content) = &mut route.target {
        content.breakpoint = rule.take().map(String::from);
    }
    // If the target is invalid too, its reason is the more useful one.
    let is_invalid =
        matches!(route.target, Target::InvalidRun(_) | Target::InvalidLesson(_) | Target::InvalidChallenge(_));
    if !is_invalid && (has_unknown_option || rule.is_some() || token.is_some() || server_count.is_some()) {
        route.target = Target::InvalidRun(notice::text::UNKNOWN_OPTION.into());
    }
    route
}

/// Parses the part of a fragment that is not an option.
fn parse_target(part: &str) -> Route {
    let fragment = format!("#{part}");
    let mut lecture = false;
    let target = match part.split_once('=') {
        Some(("protocol", name)) => match home_protocol(name) {
            Ok((protocol, _)) => Target::Home { protocol: Some(protocol), servers: None, template: None },
            Err(reason) => Target::InvalidRun(reason),
        },
        Some(("scenario", name)) => match LinkContent::from_name(name) {
            Ok(content) => Target::Run(content),
            Err(reason) => Target::InvalidRun(reason),
        },
        Some(("without", rule)) => match first_scenario_without(rule) {
            Some(content) => Target::Run(content),
            None => Target::InvalidRun(rules::text::unknown_rule(rule)),
        },
        Some(("learn", lesson)) => match lessons::link::parse(lesson) {
            Ok((lesson, page)) => Target::Lesson(lesson, page),
            Err(reason) => Target::InvalidLesson(reason),
        },
        Some(("challenge", _)) => match challenges::link::parse(&fragment) {
            Ok((challenge, moves)) => Target::Challenge(challenge, moves.into()),
            Err(reason) => Target::InvalidChallenge(reason),
        },
        Some(("live", room)) => Target::Live(Some(Credentials { room: room.into(), token: String::new() })),
        None if part.is_empty() => Target::Home { protocol: None, servers: None, template: None },
        None if part == "laboratory" => Target::Laboratory,
        None if part == "learn" => Target::Lessons,
        None if part == "challenges" => Target::Challenges,
        None if part == "live" => Target::Live(None),
        Some(_) | None if part.starts_with('v') => match read_share_link(&fragment) {
            Ok((target, is_lecture)) => {
                lecture = is_lecture;
                target
            }
            Err(reason) => Target::InvalidRun(reason),
        },
        Some(_) | None => Target::InvalidRun(notice::text::UNKNOWN_ADDRESS.into()),
    };
    Route { target, lecture }
}

/// Returns the first screen's protocol with this name, and its scenario.
///
/// # Errors
/// One line that lists the valid names.
pub fn home_protocol(name: &str) -> Result<(ProtocolName, &'static str), String> {
    let entry = PROTOCOLS.iter().find(|(protocol, _)| protocol.name() == name);
    let names = || PROTOCOLS.iter().map(|(protocol, _)| protocol.name()).collect::<Vec<_>>();
    entry.copied().ok_or_else(|| unknown("protocol", name, names()))
}

/// Returns the run of a share link, and whether it opens in lecture mode.
fn read_share_link(fragment: &str) -> Result<(Target, bool), String> {
    let link = share::decode(fragment).map_err(|error| error.to_string())?;
    let mut layout = link.layout.as_str();
    let mut pair = None;
    if let Some((own_layout, other_scenario)) = layout.split_once('\n') {
        let other_scenario =
            Scenario::from_toml(other_scenario).map_err(|error| compare::text::bad_link(&error.message))?;
        pair = Some((other_scenario.into(), if link.branch == 0 { Side::A } else { Side::B }));
        layout = own_layout;
    }
    let (views, debugger) = layout.split_once(';').unwrap_or((layout, ""));
    let lecture = views.ends_with(LECTURE_LAYOUT);
    let views = views.trim_end_matches(LECTURE_LAYOUT);
    let opens_home = views == HOME_LAYOUT && is_home_run(&link.scenario);
    let content = LinkContent {
        debugger: debugger.into(),
        breakpoint: None,
        other_engine: link.is_from_other_engine(),
        cursor: Some(CursorLocation { time: Micros::from(link.cursor), position: link.position }),
        views: Views::from_name(views),
        pair,
        scenario: link.scenario.into(),
        note: link.note,
    };
    Ok((if opens_home { Target::HomeRun(content) } else { Target::Run(content) }, lecture))
}

/// The first built-in scenario of a rule's protocol, with that rule off.
fn first_scenario_without(name: &str) -> Option<LinkContent> {
    let rule = quorumscope_core::rules::Rule::named(name)?;
    let mut candidates =
        scenarios::all().map(LinkContent::from_built_in).filter(|content| content.scenario.disabled_rules().is_empty());
    candidates.find_map(|content| Some(LinkContent { scenario: content.scenario.with_rule(rule, false)?, ..content }))
}

/// The short link to the built-in scenario with this id.
#[must_use]
pub fn scenario_fragment(id: &str) -> String {
    format!("#scenario={id}")
}

/// Appends the lecture option to `fragment` if `lecture` is set.
#[must_use]
pub fn with_lecture(fragment: &str, lecture: bool) -> String {
    format!("{fragment}{}", if lecture { "&lecture" } else { "" })
}

/// Returns the fragment that opens the shown screen, optionally in lecture mode. `None` for a run without a scenario.
#[must_use]
pub fn make_fragment(model: &Model, lecture: bool) -> Option<String> {
    let fragment = match &model.screen {
        Screen::Home(Home { protocol, servers: Some(count), .. }) => {
            format!("#protocol={}&servers={count}", protocol.name())
        }
        Screen::Home(home) if home.protocol == Home::FIRST_PROTOCOL => "#".to_owned(),
        Screen::Home(home) => format!("#protocol={}", home.protocol.name()),
        Screen::Lesson(lesson) => lessons::link::fragment(&lesson.state.lesson, lesson.state.page),
        Screen::Challenge(challenge) => String::clone(&challenge.game.link),
        Screen::ChallengeList(_) => challenges::link::LIST.to_owned(),
        Screen::Laboratory => match model.laboratory.short_link_id() {
            Some(id) if !lecture => scenario_fragment(id),
            Some(_) | None => {
                return moment_fragment(&model.laboratory.player, model.laboratory.player.views.name(), lecture);
            }
        },
    };
    Some(with_lecture(&fragment, lecture))
}

/// Like [`make_fragment`], but the first screen's link has its current moment and the visitor's faults.
#[must_use]
pub fn make_share_fragment(model: &Model, lecture: bool) -> Option<String> {
    match model.home() {
        Some(home) => moment_fragment(&home.player, HOME_LAYOUT, lecture),
        None => make_fragment(model, lecture),
    }
}

/// Builds a share link to the current moment of `player`, which opens with the named `views`.
fn moment_fragment(player: &Player, views: &str, lecture: bool) -> Option<String> {
    let run = player.run();
    let mut layout = views.to_owned();
    if lecture {
        layout.push_str(LECTURE_LAYOUT);
    }
    let debugger = player.debugger_link();
    if !debugger.is_empty() {
        layout.push(';');
        layout.push_str(&debugger);
    }
    if let Some(pair) = player.pair() {
        layout.push('\n');
        layout.push_str(pair.other.scenario.text());
    }
    let link = ShareLink {
        scenario: run.scenario.parsed()?.clone(),
        engine: share::ENGINE.into(),
        cursor: to_record_time(run.cursor.time),
        position: Some(run.cursor.position),
        note: player.note.clone(),
        layout,
        branch: player.pair().map_or(0, |pair| pair.inspected as u32),
        digest: None,
    };
    Some(share::encode(&link))
}

/// Returns the run that a fragment opens, or the reason why it is invalid. Panics if it leads to another screen.
#[cfg(test)]
pub fn linked_run(fragment: &str) -> Result<LinkContent, String> {
    match parse(fragment).target {
        Target::Run(content) | Target::HomeRun(content) => Ok(content),
        Target::InvalidRun(reason) => Err(reason),
        _ => panic!("{fragment} is not a link to a run"),
    }
}
