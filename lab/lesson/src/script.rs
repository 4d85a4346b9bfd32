//! Builds the scenario of a lesson page for the host.
//!
//! A page's scenario has three layers: the built-in scenario that the lesson names, the lesson's own keys, and the
//! page's `with`. A later layer replaces values, merges tables key by key, and appends to arrays of tables such as the
//! steps. The result is TOML text, with a map from each line to its position in the lesson.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::{Claim, Error, Lesson, Page, SpannedString, read};

/// A key with its value as inline TOML.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub key: String,
    /// The key as the file spells it, perhaps in quotes.
    raw_key: String,
    pub value: String,
    offset: usize,
}

impl Entry {
    pub fn all(file: &str, table: &DeTable<'_>, except: &[&str]) -> Vec<Self> {
        let entries = table.iter().filter(|(key, _)| !except.contains(&&**key.get_ref()));
        entries
            .map(|(key, value)| Self {
                key: key.get_ref().to_string(),
                raw_key: file.get(key.span()).unwrap_or_default().into(),
                value: inline_toml(file, value),
                offset: value.span().start,
            })
            .collect()
    }

    /// Returns the entry as a line of TOML, with the position of its value.
    pub fn line(&self) -> SpannedString {
        SpannedString { text: format!("{} = {}", self.raw_key, self.value), offset: self.offset }
    }
}

fn inline_toml(file: &str, value: &Spanned<DeValue<'_>>) -> String {
    if let Some(table) = value.get_ref().as_table() {
        let pairs =
            Entry::all(file, table, &[]).into_iter().map(|entry| format!("{} = {}", entry.raw_key, entry.value));
        return format!("{{ {} }}", pairs.collect::<Vec<_>>().join(", "));
    }
    match value.get_ref().as_array() {
        Some(list) => format!("[{}]", list.iter().map(|item| inline_toml(file, item)).collect::<Vec<_>>().join(", ")),
        None => file.get(value.span()).unwrap_or_default().into(),
    }
}

/// A `[table]`, or one `[[element]]` of a list.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Section {
    header: String,
    entries: Vec<Entry>,
    offset: usize,
}

/// One layer of scenario keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Layer {
    values: Vec<Entry>,
    sections: Vec<Section>,
}

impl Layer {
    pub fn of(file: &str, table: &DeTable<'_>, except: &[&str]) -> Self {
        let mut layer = Self::default();
        for entry in Entry::all(file, table, except) {
            let Some(value) = table.get(entry.key.as_str()) else { continue };
            let section = |header: String, value: &Spanned<DeValue<'_>>| {
                let entries = Entry::all(file, value.get_ref().as_table()?, &[]);
                Some(Section { header, entries, offset: value.span().start })
            };
            let sections = match value.get_ref().as_array() {
                Some(list) => list.iter().map(|item| section(format!("[[{}]]", entry.raw_key), item)).collect(),
                None => section(format!("[{}]", entry.raw_key), value).map(|table| vec![table]),
            };
            match sections.filter(|sections: &Vec<Section>| !sections.is_empty()) {
                Some(sections) => layer.sections.extend(sections),
                None => layer.values.push(entry),
            }
        }
        layer
    }

    pub fn offset(&self) -> Option<usize> {
        self.values.first().map(|entry| entry.offset).or(self.sections.first().map(|section| section.offset))
    }

    fn add(&mut self, overrides: &Self) {
        override_entries(&mut self.values, &overrides.values);
        for section in &overrides.sections {
            let is_same_table =
                |existing: &&mut Section| existing.header == section.header && !existing.header.starts_with("[[");
            match self.sections.iter_mut().find(is_same_table) {
                Some(existing) => override_entries(&mut existing.entries, &section.entries),
                None => self.sections.push(section.clone()),
            }
        }
    }

    /// Sets the position of all keys to `offset`. Used for keys that come from another file.
    fn at_offset(mut self, offset: usize) -> Self {
        for entry in &mut self.values {
            entry.offset = offset;
        }
        for section in &mut self.sections {
            section.offset = offset;
            for entry in &mut section.entries {
                entry.offset = offset;
            }
        }
        self
    }
}

fn override_entries(entries: &mut Vec<Entry>, overrides: &[Entry]) {
    entries.retain(|entry| overrides.iter().all(|other| other.key != entry.key));
    entries.extend_from_slice(overrides);
}

/// A generated scenario for the host to parse, with a source map.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Script {
    /// The scenario as TOML.
    pub text: String,
    /// For each line of `text`, its byte offset in the lesson.
    offsets: Vec<usize>,
}

impl Script {
    /// Returns the byte offset in the lesson that `line` of the text was generated from. Lines start at 1.
    #[must_use]
    pub fn offset(&self, line: usize) -> usize {
        self.offsets.get(line.saturating_sub(1)).or(self.offsets.last()).copied().unwrap_or_default()
    }

    /// Appends a claim's expectation as an `[[expect]]`.
    pub fn expect(&mut self, claim: &Claim) {
        self.line("[[expect]]", claim.offset);
        self.entries(&claim.expectation);
    }

    pub(crate) fn layer(&mut self, layer: &Layer) {
        self.entries(&layer.values);
        for section in &layer.sections {
            self.line(&section.header, section.offset);
            self.entries(&section.entries);
        }
    }

    fn entries(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.line(&format!("{} = {}", entry.raw_key, entry.value), entry.offset);
        }
    }

    pub(crate) fn line(&mut self, text: &str, offset: usize) {
        self.text.push_str(text);
        self.text.push('\n');
        self.offsets.extend(text.split('\n').map(|_| offset));
    }
}

impl Lesson {
    /// Builds the scenario of `page`. `built_in` returns the text of a named scenario, or an error that lists the valid
    /// names. The expectations of a built-in scenario are dropped, because they describe a different run.
    ///
    /// # Errors
    /// Fails if the lesson names a scenario that does not exist or is not valid TOML.
    pub fn script(&self, page: &Page, built_in: &dyn Fn(&str) -> Result<String, String>) -> Result<Script, Error> {
        let mut merged = Layer::default();
        if let Some(name) = &self.scenario {
            let text = built_in(&name.text).map_err(|message| self.error(name.offset, message))?;
            let table = read::parse(&text).map_err(|error| self.error(name.offset, error.message))?;
            merged = Layer::of(&text, &table, &["expect", "about"]).at_offset(name.offset);
        }
        merged.add(&self.layer);
        merged.add(&page.with);
        let mut script = Script::default();
        script.layer(&merged);
        Ok(script)
    }
}
