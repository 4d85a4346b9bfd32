//! Parses and validates lesson files. Every key of a page is checked, and every error has a line number.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::script::{Entry, Layer};
use crate::{Claim, Error, Lesson, MAX_BYTES, Page, SpannedString};

const PAGE_KEYS: [&str; 11] =
    ["at", "until", "holds_until", "show", "with", "text", "ask", "choices", "events", "why", "source"];
/// More choices would not fit on a slide.
const MAX_CHOICES: usize = 6;
/// Bounds the host's work, because it parses one scenario per page.
const MAX_PAGES: usize = 40;

pub(crate) type ParseResult<T> = Result<T, Error>;

/// A value in the file, with its key.
#[derive(Clone, Copy)]
pub(crate) struct Value<'a> {
    pub file: &'a str,
    pub key: &'a str,
    pub toml: &'a Spanned<DeValue<'a>>,
}

impl<'a> Value<'a> {
    pub fn offset(self) -> usize {
        self.toml.span().start
    }

    pub fn error(self, message: impl Into<String>) -> Error {
        Error::at_offset(self.file, self.offset(), message)
    }

    pub fn table(self, example: &str) -> ParseResult<&'a DeTable<'a>> {
        self.toml
            .get_ref()
            .as_table()
            .ok_or_else(|| self.error(format!("{}: expected a table, such as {example}", self.key)))
    }

    pub fn get(self, key: &'a str) -> Option<Self> {
        Some(Self { key, toml: self.toml.get_ref().as_table()?.get(key)?, ..self })
    }

    pub fn require(self, owner: &str, key: &'a str, meaning: &str) -> ParseResult<Self> {
        self.get(key).ok_or_else(|| self.error(format!("{owner} needs \"{key}\", {meaning}")))
    }

    pub fn string(self) -> ParseResult<SpannedString> {
        match self.toml.get_ref().as_str().map(str::trim) {
            Some("") => Err(self.error(format!("\"{}\" is empty", self.key))),
            Some(text) => Ok(SpannedString { text: text.into(), offset: self.offset() }),
            None => Err(self.error(format!("{}: expected a quoted string", self.key))),
        }
    }

    pub fn optional_string(self, key: &'a str) -> ParseResult<Option<SpannedString>> {
        self.get(key).map(Self::string).transpose()
    }

    /// The elements of a list. Any other value counts as a list of one.
    pub fn items(self) -> Vec<Self> {
        match self.toml.get_ref().as_array() {
            Some(list) => list.iter().map(|toml| Self { toml, ..self }).collect(),
            None => vec![self],
        }
    }

    pub fn strings(self) -> ParseResult<Vec<SpannedString>> {
        self.items().into_iter().map(Self::string).collect()
    }
}

pub(crate) fn parse_toml(text: &str) -> ParseResult<DeTable<'_>> {
    let to_lesson_error = |error: toml::de::Error| {
        Error::at_offset(text, error.span().map_or(0, |span| span.start), error.message().replace('\n', "; "))
    };
    DeTable::parse(text).map(Spanned::into_inner).map_err(to_lesson_error)
}

impl Lesson {
    /// Parses a lesson file. Validating the scenario and the expectations is left to the host.
    ///
    /// # Errors
    /// Returns the first error in the file.
    pub fn read(text: &str) -> Result<Self, Error> {
        if text.len() > MAX_BYTES {
            return Err(Error::at_offset(text, 0, format!("a lesson must not exceed {MAX_BYTES} bytes")));
        }

        let toml = Spanned::new(0..0, DeValue::Table(parse_toml(text)?));
        let file = Value { file: text, key: "a lesson", toml: &toml };
        let tables = file.get("page").map(Value::items).unwrap_or_default();
        if tables.is_empty() {
            return Err(file.error("a lesson needs at least one [[page]]"));
        }
        if let Some(surplus) = tables.get(MAX_PAGES) {
            return Err(surplus.error(format!("a lesson can have at most {MAX_PAGES} pages")));
        }

        reject_expectations(file)?;
        let mut pages: Vec<Page> = Vec::new();
        for table in tables {
            pages.push(read_page(table, pages.last())?);
        }
        Ok(Self {
            name: file.require("a lesson", "name", "its title")?.string()?.text,
            about: file.optional_string("about")?.unwrap_or_default().text,
            scenario: file.optional_string("scenario")?,
            pages,
            text: text.into(),
            layer: Layer::from_table(text, file.table("")?, &["page", "scenario"]),
        })
    }
}

/// Rejects the expectations among a lesson's scenario keys and in its steps, because nothing would check them.
fn reject_expectations(scenario: Value<'_>) -> ParseResult<()> {
    match find_expectation(scenario) {
        Some(value) => Err(value.error("a lesson cannot have \"expect\"; use the \"events\" of a page")),
        None => Ok(()),
    }
}

/// Returns the first `expect` of a scenario or of its steps.
pub(crate) fn find_expectation(scenario: Value<'_>) -> Option<Value<'_>> {
    let steps = scenario.get("step").map(Value::items).unwrap_or_default();
    scenario.get("expect").or_else(|| steps.into_iter().find_map(|step| step.get("expect")))
}

fn read_page(table: Value<'_>, previous_page: Option<&Page>) -> ParseResult<Page> {
    if let Some(key) = table.table("[[page]]")?.keys().find(|key| !PAGE_KEYS.contains(&&**key.get_ref())) {
        let valid_keys = PAGE_KEYS.join(", ");
        let message = format!("unknown page key \"{}\"; valid keys: {valid_keys}", key.get_ref());
        return Err(Error::at_offset(table.file, key.span().start, message));
    }

    let require = |key, meaning| table.require("a page", key, meaning);
    let at = require("at", "the time of its question")?.string()?;
    let text = require("text", "its introductory text")?.string()?;
    let question = require("ask", "its question")?.string()?;
    let choice_list = require("choices", "the possible answers")?;
    let choices: Vec<Claim> = choice_list.items().into_iter().map(read_choice).collect::<ParseResult<_>>()?;
    if !(2..=MAX_CHOICES).contains(&choices.len()) {
        return Err(choice_list.error(format!("a question needs 2 to {MAX_CHOICES} choices")));
    }

    let overrides = match table.get("with") {
        Some(value) => {
            reject_expectations(value)?;
            Layer::from_table(table.file, value.table("with.nodes = 3")?, &[])
        }
        None => Layer::default(),
    };
    let show = match (table.get("show"), previous_page) {
        (Some(show), _) => show.strings()?,
        (None, Some(previous_page)) => previous_page.show.clone(),
        (None, None) => Vec::new(),
    };
    let events = table.get("events").map(Value::items).unwrap_or_default();
    Ok(Page {
        at,
        until: table.optional_string("until")?,
        holds_until: table.optional_string("holds_until")?,
        show,
        text,
        question,
        choices,
        events: events.into_iter().map(read_event).collect::<ParseResult<_>>()?,
        explanation: require("why", "the explanation of the answer")?.string()?,
        source: table.optional_string("source")?.unwrap_or_default(),
        overrides,
    })
}

fn read_claim(value: Value<'_>) -> ParseResult<Claim> {
    let table = value.table("{ say = \"n1 leads\", at = \"1s\", leader = \"n1\" }")?;
    let lines = value.get("line").map(Value::strings).transpose()?.unwrap_or_default();
    Ok(Claim {
        statement: value.optional_string("say")?.unwrap_or_default().text,
        at: value.optional_string("at")?,
        lines: lines.into_iter().map(|line| line.text).collect(),
        offset: value.offset(),
        expectation: Entry::from_table(value.file, table, &["say", "line"]),
    })
}

fn read_choice(value: Value<'_>) -> ParseResult<Claim> {
    let choice = read_claim(value)?;
    value.require("a choice", "say", "its text")?;
    match value.get("line") {
        Some(line) => Err(line.error("a choice is checked by facts; \"line\" is only valid in events")),
        None => Ok(choice),
    }
}

fn read_event(value: Value<'_>) -> ParseResult<Claim> {
    let event = read_claim(value)?;
    if !event.statement.is_empty() || !event.lines.is_empty() {
        value.require("an event with \"say\" or \"line\"", "at", "its time")?;
    }
    if !event.has_facts() && event.lines.is_empty() {
        return Err(value.error("an event needs a fact or a \"line\" to check it against"));
    }
    Ok(event)
}
