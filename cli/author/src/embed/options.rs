//! Validates the options of a figure as the element does (`wasm/package/element/options.js`).

use quorumscope_core::types::Time;
use quorumscope_figure::{Overrides, Panel, read_time};
use quorumscope_lab::scenario::unknown;

use super::html::Attributes;

/// The options that apply to every kind of content.
const COMMON: [&str; 5] = ["theme", "height", "poster", "label", "page"];

/// The other options.
const SPECIFIC: [&str; 16] = [
    "scenario",
    "src",
    "lesson",
    "challenge",
    "debugger",
    "protocol",
    "nodes",
    "seed",
    "start",
    "end",
    "autoplay",
    "loop",
    "speed",
    "pause-at",
    "panels",
    "narrow-panels",
];

/// The attributes of HTML and of Markdown extensions whose names have only letters.
const GLOBAL_ATTRIBUTES: &str = "accesskey autofocus class contenteditable dir draggable exportparts hidden id inert is lang markdown \
    part popover role slot style tabindex title translate";

/// The prefixes of the other attributes of HTML, and of those that frameworks add.
const ATTRIBUTE_PREFIXES: [&str; 9] = ["on", "item", "_", "data-", "aria-", "x-", "v-", "ng-", "hx-"];

/// The content of an element. All but a figure run in a frame of the app.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Figure,
    Cluster,
    Lesson,
    Challenge,
    Debugger,
}

impl Kind {
    /// The options that apply in addition to the common ones.
    fn options(self) -> &'static [&'static str] {
        match self {
            Self::Figure => &SPECIFIC,
            Self::Cluster => &["scenario", "protocol", "nodes", "seed", "autoplay"],
            Self::Lesson => &["lesson", "scenario", "src"],
            Self::Challenge => &["challenge", "scenario", "src"],
            Self::Debugger => &["debugger", "scenario", "src", "start"],
        }
    }
}

/// The attributes of a `<quorum-scope>` element.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Options(pub Attributes);

impl Options {
    /// Checks the names and the values that need no scenario. Only an element may have other attributes.
    pub fn new(attributes: Attributes, is_element: bool) -> Result<Self, String> {
        for name in attributes.keys() {
            let is_option = COMMON.contains(&name.as_str()) || SPECIFIC.contains(&name.as_str());
            let is_html = GLOBAL_ATTRIBUTES.split(' ').any(|global| global == name)
                || ATTRIBUTE_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
                || name.contains([':', '@', '.']);
            if !(is_option || is_element && is_html) {
                return Err(unknown("option", name, SPECIFIC.into_iter().chain(COMMON)));
            }
        }
        let options = Self(attributes);
        options.check_choices("theme", &["auto", "light", "dark"])?;
        options.check_choices("pause-at", &["caption", "election", "commit", "fault", "violation", "none"])?;
        options.speed()?;
        options.height()?;
        Ok(options)
    }

    /// The value of an option, unless it is absent or `false`.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| *value != "false")
    }

    /// An option that is set and does not apply to `kind`.
    pub fn foreign_to(&self, kind: Kind) -> Option<&'static str> {
        SPECIFIC.into_iter().find(|name| self.get(name).is_some() && !kind.options().contains(name))
    }

    /// The height of the whole element in CSS pixels, if it is set.
    pub fn height(&self) -> Result<Option<f64>, String> {
        self.number("height", 300.0, 4_000.0)
    }

    /// The factor of continuous playback, if it is set.
    pub fn speed(&self) -> Result<Option<f64>, String> {
        self.number("speed", 0.01, 1_000.0)
    }

    /// The kinds of event at which playback pauses.
    pub fn stops(&self) -> Vec<&str> {
        if self.0.contains_key("pause-at") { self.list("pause-at").collect() } else { vec!["caption"] }
    }

    /// The panels that the option `name` lists, if it lists any.
    pub fn panels(&self, name: &str) -> Result<Option<Vec<Panel>>, String> {
        let panels: Result<Vec<Panel>, _> = self.list(name).map(Panel::named).collect();
        let panels = panels.map_err(|error| error.to_string())?;
        Ok(if panels.is_empty() { None } else { Some(panels) })
    }

    pub fn overrides(&self) -> Result<Overrides, String> {
        let whole_number = |name| {
            let parsed = self.get(name).map(str::parse).transpose();
            parsed.map_err(|_| format!("{name} must be a whole number"))
        };
        Ok(Overrides {
            protocol: self.get("protocol").map(String::from),
            nodes: whole_number("nodes")?,
            seed: whole_number("seed")?,
            start: self.get("start").map(parse_time).transpose()?,
            end: self.get("end").map(parse_time).transpose()?,
            selected: None,
        })
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &str> {
        self.get(name).unwrap_or_default().split([' ', ',', '\n', '\t']).filter(|word| !word.is_empty())
    }

    fn check_choices(&self, name: &str, choices: &[&'static str]) -> Result<(), String> {
        match self.list(name).find(|word| !choices.contains(word)) {
            Some(word) => Err(format!("{name} cannot be \"{word}\"; choose from {}", choices.join(", "))),
            None => Ok(()),
        }
    }

    fn number(&self, name: &str, min: f64, max: f64) -> Result<Option<f64>, String> {
        match self.0.get(name).map(|value| value.parse()) {
            None => Ok(None),
            Some(Ok(number)) if (min..=max).contains(&number) => Ok(Some(number)),
            Some(_) => Err(format!("{name} must be a number from {min} to {max}")),
        }
    }
}

/// Parses `600ms`, `1.5s` or a number of milliseconds.
pub fn parse_time(text: &str) -> Result<Time, String> {
    let unit = if text.ends_with('s') { "" } else { "ms" };
    let zero = if text.starts_with('.') { "0" } else { "" };
    read_time(&format!("{zero}{text}{unit}")).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_match_the_elements_types() {
        let types = include_str!("../../../../wasm/package/element/api.d.ts");
        let (_, declaration) = types.split_once("export interface Options {").unwrap();
        let fields =
            declaration.lines().take_while(|line| *line != "}").filter_map(|line| line.trim().split_once("?:"));
        let mut declared: Vec<String> = fields.map(|(name, _)| name.to_lowercase()).collect();
        let mut known: Vec<String> =
            SPECIFIC.iter().chain(&COMMON).chain(&["captions"]).map(|name| name.replace('-', "")).collect();
        declared.sort();
        known.sort();
        assert_eq!(declared, known);
    }
}
