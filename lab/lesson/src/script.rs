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
    /// Returns the entries of `table`, apart from those whose key is in `except`.
    pub fn from_table(file: &str, table: &DeTable<'_>, except: &[&str]) -> Vec<Self> {
        let mut entries = Vec::new();
        for (key, value) in table.iter() {
            let name: &str = key.get_ref();
            if except.contains(&name) {
                continue;
            }
            entries.push(Self {
                key: name.into(),
                raw_key: file.get(key.span()).unwrap_or_default().into(),
                value: inline_toml(file, value),
                offset: value.span().start,
            });
        }
        entries
    }

    /// Returns the entry as a line of TOML, with the position of its value.
    pub fn to_line(&self) -> SpannedString {
        SpannedString { text: format!("{} = {}", self.raw_key, self.value), offset: self.offset }
    }
}

fn inline_toml(file: &str, value: &Spanned<DeValue<'_>>) -> String {
    if let Some(table) = value.get_ref().as_table() {
        let pairs =
            Entry::from_table(file, table, &[]).into_iter().map(|entry| format!("{} = {}", entry.raw_key, entry.value));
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
    pub fn from_table(file: &str, table: &DeTable<'_>, except: &[&str]) -> Self {
        let mut layer = Self::default();
        for entry in Entry::from_table(file, table, except) {
            let Some(value) = table.get(entry.key.as_str()) else { continue };
            let to_section = |header: String, value: &Spanned<DeValue<'_>>| {
                let entries = Entry::from_table(file, value.get_ref().as_table()?, &[]);
                Some(Section { header, entries, offset: value.span().start })
            };

            // The value becomes sections if it is a table or a non-empty list of tables.
            let sections: Option<Vec<Section>> = match value.get_ref().as_array() {
                Some(list) => list.iter().map(|item| to_section(format!("[[{}]]", entry.raw_key), item)).collect(),
                None => to_section(format!("[{}]", entry.raw_key), value).map(|table| vec![table]),
            };
            match sections {
                Some(sections) if !sections.is_empty() => layer.sections.extend(sections),
                Some(_) | None => layer.values.push(entry),
            }
        }
        layer
    }

    /// Returns the byte offset of the first key, or `None` if the layer is empty.
    pub fn first_offset(&self) -> Option<usize> {
        match self.values.first() {
            Some(entry) => Some(entry.offset),
            None => self.sections.first().map(|section| section.offset),
        }
    }

    fn merge(&mut self, overrides: &Self) {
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
    fn with_offset(mut self, offset: usize) -> Self {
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
    entries.retain(|entry| overrides.iter().all(|replacement| replacement.key != entry.key));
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
    pub fn source_offset(&self, line: usize) -> usize {
        self.offsets.get(line.saturating_sub(1)).or(self.offsets.last()).copied().unwrap_or_default()
    }

    /// Appends a claim's expectation as an `[[expect]]`.
    pub fn push_expectation(&mut self, claim: &Claim) {
        self.push_line("[[expect]]", claim.offset);
        self.push_entries(&claim.expectation);
    }

    pub(crate) fn push_layer(&mut self, layer: &Layer) {
        self.push_entries(&layer.values);
        for section in &layer.sections {
            self.push_line(&section.header, section.offset);
            self.push_entries(&section.entries);
        }
    }

    fn push_entries(&mut self, entries: &[Entry]) {
        for entry in entries {
            self.push_line(&format!("{} = {}", entry.raw_key, entry.value), entry.offset);
        }
    }

    pub(crate) fn push_line(&mut self, text: &str, offset: usize) {
        self.text.push_str(text);
        self.text.push('\n');
        self.offsets.extend(text.split('\n').map(|_| offset));
    }
}

impl Lesson {
    /// Builds the scenario of `page`. `read_built_in` returns the text of a named scenario, or an error that lists the
    /// valid names. The expectations of a built-in scenario are dropped, because they describe a different run.
    ///
    /// # Errors
    /// Fails if the lesson names a scenario that does not exist or is not valid TOML.
    pub fn script(&self, page: &Page, read_built_in: &dyn Fn(&str) -> Result<String, String>) -> Result<Script, Error> {
        let mut merged = Layer::default();
        if let Some(name) = &self.scenario {
            let text = read_built_in(&name.text).map_err(|message| self.error(name.offset, message))?;
            let table = read::parse_toml(&text).map_err(|error| self.error(name.offset, error.message))?;
            merged = Layer::from_table(&text, &table, &["expect", "about"]).with_offset(name.offset);
        }
        merged.merge(&self.layer);
        merged.merge(&page.overrides);
        let mut script = Script::default();
        script.push_layer(&merged);
        Ok(script)
    }
}
