//! What does a link hold, and what does it open?
//!
//! The lab encodes and decodes it (`scenario::share`); here it is made from the
//! model and opened into a scenario, a moment and the views.

use quorumscope_lab::scenario::share::{self, Link};

use crate::document::Document;
use crate::model::Model;
use crate::model::cursor::{Place, instant};
use crate::model::selection::Views;
use crate::scenarios::Built;
use crate::words::notice;

/// What the name of the views ends with where the run is shown to a hall.
const LECTURE: &str = ", lecture";

/// What an address asks for.
#[derive(Clone, Debug, PartialEq)]
pub struct Opened {
    /// The scenario.
    pub scenario: Document,
    /// Where the cursor goes.
    pub place: Option<Place>,
    /// Which views.
    pub views: Views,
    /// Whether it is shown to a hall.
    pub lecture: bool,
    /// What who shared it says.
    pub note: String,
    /// Whether another version made the link.
    pub other_engine: bool,
}

impl Opened {
    /// A scenario that comes with the page, as a visit begins with it.
    #[must_use]
    pub fn of(built: &Built) -> Self {
        Self {
            scenario: Document::from(built.toml).prolonged(),
            place: None,
            views: Views::Both,
            lecture: false,
            note: String::new(),
            other_engine: false,
        }
    }
}

/// What a fragment asks for; `None` where there is none, an error in one sentence where it is broken.
#[must_use]
pub fn open(fragment: &str) -> Option<Result<Opened, String>> {
    if fragment.len() < 2 {
        return None;
    }
    if !fragment.starts_with("#v") {
        return Some(Err(notice::UNKNOWN_ADDRESS.into()));
    }
    let opened = share::decode(fragment).map(|link| Opened {
        other_engine: link.is_of_another_engine(),
        scenario: link.scenario.into(),
        place: Some(Place { time: link.cursor.0 as f64, position: link.position }),
        views: Views::named(link.layout.trim_end_matches(LECTURE)),
        lecture: link.layout.ends_with(LECTURE),
        note: link.note,
    });
    Some(opened.map_err(|error| error.to_string()))
}

/// The link for this moment, perhaps for a hall.
#[must_use]
pub fn make(model: &Model, lecture: bool) -> Option<String> {
    let scenario = model.scenario.parsed()?.clone();
    let link = Link {
        scenario,
        engine: share::ENGINE.into(),
        cursor: instant(model.cursor.time),
        position: Some(model.cursor.position),
        note: model.note.clone(),
        layout: format!("{}{}", model.views.name(), if lecture { LECTURE } else { "" }),
        branch: 0,
        digest: None,
    };
    Some(share::encode(&link))
}
