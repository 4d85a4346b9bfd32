//! Parses a figure's slider or switch, and rewrites its scenario for each value.
//!
//! The syntax consists of TOML comments, so the text as written is the scenario for the initial value:
//!
//! ```toml
//! #: slider Nodes: 3 | [5] | 7
//! nodes = 5                   #: 3 | 5 | 7
//! # network.drop = 0.1        #: if 7
//! ```
//!
//! Rewriting preserves line numbers, so errors point at the author's lines. Read next: `outcome`.

use quorumscope_lab::scenario::ScenarioError;

use crate::script::directives;

/// The widget of a [`Control`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ControlKind {
    /// A slider with 2 to 9 values.
    Slider,
    /// A switch with 2 or 3 values.
    Switch,
}

impl ControlKind {
    /// The word that declares it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Slider => "slider",
            Self::Switch => "switch",
        }
    }

    /// More labels do not fit on a phone.
    fn max_values(self) -> usize {
        match self {
            Self::Slider => 9,
            Self::Switch => 3,
        }
    }
}

/// A parameter of a scenario that the reader can change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Control {
    /// The widget.
    pub kind: ControlKind,
    /// The name of the parameter.
    pub label: String,
    /// The names of the values, in display order.
    pub values: Vec<String>,
    /// The index of the current value.
    selected: usize,
    /// The scenario's text for each value.
    scenarios: Vec<String>,
}

impl Control {
    /// Returns the control that `source` declares, if any, at its initial value.
    ///
    /// # Errors
    /// Fails with the line number if the declaration or a line that depends on it is invalid.
    pub fn parse(source: &str) -> Result<Option<Self>, ScenarioError> {
        let mut declaration = None;
        for (number, keyword, rest) in directives(source) {
            let kind = match keyword {
                "slider" => ControlKind::Slider,
                "switch" => ControlKind::Switch,
                _ => continue,
            };
            if declaration.replace((number, kind, rest)).is_some() {
                return Err(line_error(number, "a figure can have only one slider or switch".into()));
            }
        }
        let Some((declared_at, kind, rest)) = declaration else { return Ok(None) };
        let mut control = Self::declare(kind, rest).map_err(|message| line_error(declared_at, message))?;

        let mut scenarios = vec![String::new(); control.values.len()];
        for (number, line) in (1..).zip(source.lines()) {
            for (index, scenario) in scenarios.iter_mut().enumerate() {
                *scenario += &control.line_for_value(line, index).map_err(|message| line_error(number, message))?;
                scenario.push('\n');
            }
        }
        if scenarios.windows(2).all(|pair| pair[0] == pair[1]) {
            let example = control.values.join(" | ");
            let message =
                format!("no line depends on this {}. End a line with a comment such as #: {example}", kind.name());
            return Err(line_error(declared_at, message));
        }
        control.scenarios = scenarios;
        Ok(Some(control))
    }

    /// The name of the current value.
    #[must_use]
    pub fn selected(&self) -> &str {
        &self.values[self.selected]
    }

    /// The scenario's text for the current value.
    #[must_use]
    pub fn scenario(&self) -> &str {
        &self.scenarios[self.selected]
    }

    /// Changes the current value.
    ///
    /// # Errors
    /// Lists the values if `value` is not one of them.
    pub fn select(&mut self, value: &str) -> Result<(), String> {
        self.selected = self.index_of(value)?;
        Ok(())
    }

    fn index_of(&self, value: &str) -> Result<usize, String> {
        let index = self.values.iter().position(|known| known == value);
        index.ok_or_else(|| {
            format!("\"{value}\" is not a value of {}. Choose from {}.", self.label, self.values.join(", "))
        })
    }

    /// Parses `LABEL: a | [b] | c`.
    fn declare(kind: ControlKind, text: &str) -> Result<Self, String> {
        let name = kind.name();
        let (label, list) = text.split_once(':').unwrap_or_default();
        if label.trim().is_empty() {
            return Err(format!("a {name} needs a label and values, such as #: {name} Nodes: 3 | [5] | 7"));
        }

        let mut values: Vec<String> = Vec::new();
        let mut initial = Vec::new();
        let mut are_distinct = true;
        for written in alternatives(list) {
            let bracketed = written.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
            if bracketed.is_some() {
                initial.push(values.len());
            }
            let value = String::from(bracketed.unwrap_or(written).trim());
            are_distinct &= !value.is_empty() && !values.contains(&value);
            values.push(value);
        }
        if !are_distinct || !(2..=kind.max_values()).contains(&values.len()) {
            return Err(format!("a {name} needs 2 to {} different values, separated by |", kind.max_values()));
        }
        let [selected] = initial[..] else {
            return Err(format!("put exactly one value in brackets as the initial one, such as [{}]", values[0]));
        };
        Ok(Self { kind, label: label.trim().into(), values, selected, scenarios: Vec::new() })
    }

    /// Returns the text of `line` for the value with this `index`.
    fn line_for_value(&self, line: &str, index: usize) -> Result<String, String> {
        let Some((text, variation)) = split_variation(line) else { return Ok(line.into()) };
        if split_variation(variation).is_some() {
            return Err("a line can end with only one #: comment".into());
        }
        match variation.strip_prefix("if ") {
            Some(list) => self.include(text, list, index),
            None => self.substitute(text, &alternatives(variation), index),
        }
    }

    /// `TEXT #: if a | b` keeps the line only for the listed values.
    fn include(&self, text: &str, list: &str, index: usize) -> Result<String, String> {
        let mut listed = Vec::new();
        for value in alternatives(list) {
            listed.push(self.index_of(value)?);
        }
        let content = text.trim_start();
        let is_caption = content.starts_with("#:");
        let uncommented = if is_caption { None } else { content.strip_prefix('#') };
        let is_used_initially = listed.contains(&self.selected);
        if !is_caption && uncommented.is_some() == is_used_initially {
            let remedy = if is_used_initially {
                "uses this line, so remove its leading #"
            } else {
                "does not use this line, so start it with #"
            };
            return Err(format!("the initial value \"{}\" {remedy}", self.selected()));
        }
        Ok(if listed.contains(&index) { uncommented.unwrap_or(text).into() } else { String::new() })
    }

    /// `TEXT #: a | b | c` replaces the initial value's alternative in the line with that of another value.
    fn substitute(&self, text: &str, replacements: &[&str], index: usize) -> Result<String, String> {
        let count = self.values.len();
        if replacements.len() != count {
            return Err(format!("write {count} alternatives separated by |, one for each value of {}", self.label));
        }
        let initial = replacements[self.selected];
        match text.split_once(initial) {
            Some((before, after)) if !after.contains(initial) => Ok([before, replacements[index], after].concat()),
            Some(_) | None => Err(format!(
                "the alternative for the initial value, \"{initial}\", must occur exactly once in this line"
            )),
        }
    }
}

/// Separates a line from the `#:` comment at its end. A line that begins with `#:` needs a second one.
fn split_variation(line: &str) -> Option<(&str, &str)> {
    for (position, marker) in line.match_indices("#: ") {
        let before = &line[..position];
        let text = before.trim_end();
        if !text.is_empty() && text.len() < before.len() {
            return Some((text, &line[position + marker.len()..]));
        }
    }
    None
}

fn alternatives(list: &str) -> Vec<&str> {
    list.split('|').map(str::trim).collect()
}

pub(crate) fn line_error(number: u32, message: String) -> ScenarioError {
    ScenarioError { line: Some(number), ..message.into() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_substitute_add_and_remove_lines() {
        let lines = [
            "#: slider Size: S | [M] | L",
            "a = 2  #: 1 | 2 | $&",
            "b = 1  #: if S | M",
            "  # c = 1  #: if L",
            "#: 5ms Hi  #: if L",
        ];
        let mut control = Control::parse(&lines.join("\r\n")).unwrap().unwrap();
        assert_eq!((control.label.as_str(), control.selected()), ("Size", "M"));
        assert_eq!(control.values, ["S", "M", "L"]);
        for (value, expected) in [("S", ["a = 1", "b = 1", "", ""]), ("L", ["a = $&", "", "c = 1", "#: 5ms Hi"])] {
            control.select(value).unwrap();
            assert_eq!(control.scenario().lines().skip(1).map(str::trim).collect::<Vec<_>>(), expected);
        }
        assert_eq!(Control::parse("nodes = 3  #: a comment"), Ok(None));
    }

    #[test]
    fn invalid_control_reports_line_and_remedy() {
        let after_valid = |line: &str| format!("#: switch Size: [3] | 5\n{line}");
        for (source, line, message) in [
            ("#: slider 3 | 5".into(), 1, "a slider needs a label and values"),
            ("#: slider Size: [3]".into(), 1, "a slider needs 2 to 9 different values"),
            ("#: slider Size: [3] | 3".into(), 1, "different values"),
            ("#: switch Size: [1] | 2 | 3 | 4".into(), 1, "a switch needs 2 to 3"),
            ("#: switch Size: 3 | 5".into(), 1, "put exactly one value in brackets"),
            (after_valid("#: slider Size: [3] | 5"), 2, "only one slider or switch"),
            (after_valid("nodes = 3"), 1, "no line depends on this switch"),
            (after_valid("nodes = 3 #: 3 | 5 | 7"), 2, "write 2 alternatives"),
            (after_valid("nodes = 4 #: 3 | 5"), 2, "\"3\", must occur exactly once"),
            (after_valid("seed = 33 #: 3 | 5"), 2, "\"3\", must occur exactly once"),
            (after_valid("seed = 3 #: | 5"), 2, "\"\", must occur exactly once"),
            (after_valid("nodes = 3 #: 3 | 5 #: if 3"), 2, "a line can end with only one"),
            (after_valid("nodes = 3 #: if 4"), 2, "\"4\" is not a value of Size. Choose from 3, 5"),
            (after_valid("nodes = 5 #: if 5"), 2, "start it with #"),
            (after_valid("# nodes = 3 #: if 3"), 2, "remove its leading #"),
        ] {
            let error = Control::parse(&source).unwrap_err();
            assert!(error.line == Some(line) && error.message.contains(message), "{source}: {error}");
        }
    }
}
