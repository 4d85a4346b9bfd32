//! Text templates and value formatting.
//!
//! A sentence is a template with named placeholders (`{node}`) and is written where it is used. Templates pass through
//! `fill`, so the English text can serve as a translation key. This module does not depend on the rest of the crate.
//!
//! A node or a client becomes text at the moment when it fills a placeholder, so no code searches a finished sentence
//! for IDs. [`text!`] accepts only a [`PlainValue`]. A value that mentions a node needs [`named_text!`] or `bind!`, so
//! the compiler finds a sentence that would show an ID instead of a name.

use std::sync::Arc;

use quorumscope_core::crypto::Hash256;
use quorumscope_core::membership::{InvalidMembershipChange, Membership};
use quorumscope_core::record::{ClientOperation, Endpoint, Names, OperationResult};
use quorumscope_core::types::{ClientId, Digest, LogIndex, NodeId, Sequence, Term, TimeDelta, WallTime};
use quorumscope_lab::text::{format_error_about, format_membership, format_nodes};

/// A value that can fill a placeholder of a template.
pub(crate) trait TemplateValue {
    /// Formats the value for use in a sentence.
    fn format(&self, names: &Names) -> String;
}

/// A value that mentions no node and no client.
pub(crate) trait PlainValue: TemplateValue {
    /// Formats the value for use in a sentence.
    fn text(&self) -> String {
        self.format(Names::NONE)
    }
}

/// Values by placeholder name.
pub(crate) type Values<'a> = &'a [(&'static str, &'a dyn TemplateValue)];

/// Like [`Values`], but none needs names.
pub(crate) type PlainValues<'a> = &'a [(&'static str, &'a dyn PlainValue)];

/// Builds a list of placeholders, with each value as a `&dyn $kind`.
macro_rules! placeholders {
    (@one $name:ident) => { &$name };
    (@one $name:ident $value:expr) => { &$value };
    ($kind:ident; $($name:ident $(= $value:expr)?),* $(,)?) => {
        &[$((stringify!($name), $crate::text::placeholders!(@one $name $($value)?) as &dyn $crate::text::$kind)),*]
    };
}

/// Builds [`PlainValues`]: `values![term, index = entry.index]`.
macro_rules! values {
    ($($values:tt)*) => { $crate::text::placeholders![PlainValue; $($values)*] };
}

/// Fills a template: `text!("entry {index} of term {term}", term, index = entry.index)`.
macro_rules! text {
    ($template:expr, $($values:tt)*) => { $crate::text::fill($template, $crate::text::values![$($values)*]) };
}

/// Fills a template that mentions nodes or clients: `named_text!(&view.names, "{node} holds {index}", node, index)`.
macro_rules! named_text {
    ($names:expr, $template:expr, $($values:tt)*) => {
        $crate::text::fill_named($names, $template, $crate::text::placeholders![TemplateValue; $($values)*])
    };
}

/// Implements [`PlainValue`]: `plain_value!(Term, |term| term.0.text())`.
macro_rules! plain_value {
    ($type:ty, |$value:ident| $text:expr) => {
        impl $crate::text::TemplateValue for $type {
            fn format(&self, _: &quorumscope_core::record::Names) -> String {
                let $value = self;
                $text
            }
        }
        impl $crate::text::PlainValue for $type {}
    };
}
pub(crate) use {named_text, placeholders, plain_value, text, values};

macro_rules! impl_with_display {
    ($($type:ty),+) => { $(plain_value!($type, |value| value.to_string());)+ };
}
impl_with_display!(str, String, bool, u32, u64, usize, LogIndex, Hash256, Digest, WallTime);

macro_rules! impl_for_pointers {
    ($($pointer:ty),+) => {
        $(impl<T: TemplateValue + ?Sized> TemplateValue for $pointer {
            fn format(&self, names: &Names) -> String {
                T::format(self, names)
            }
        }
        impl<T: PlainValue + ?Sized> PlainValue for $pointer {})+
    };
}
impl_for_pointers!(&T, Box<T>, Arc<T>);

impl<T: TemplateValue> TemplateValue for Option<T> {
    fn format(&self, names: &Names) -> String {
        self.as_ref().map_or_else(|| "none".into(), |value| value.format(names))
    }
}

impl<T: PlainValue> PlainValue for Option<T> {}

plain_value!(ClientOperation, |operation| printable(&operation.to_string()));
plain_value!(OperationResult, |result| printable(&result.to_string()));
plain_value!(Term, |term| term.0.text());
plain_value!(Sequence, |sequence| sequence.0.text());
plain_value!(TimeDelta, |duration| format_duration(*duration));
plain_value!(Count, |count| count.with_noun());

fn format_duration(duration: TimeDelta) -> String {
    let millis = duration.0 / 1_000;
    let tenths = duration.0 % 1_000 / 100;
    match (millis, tenths) {
        (0, _) => format!("{} µs", duration.0),
        (millis, 0) => format!("{millis} ms"),
        (millis, tenths) => format!("{millis}.{tenths} ms"),
    }
}

impl TemplateValue for NodeId {
    fn format(&self, names: &Names) -> String {
        names.node(*self)
    }
}

impl TemplateValue for ClientId {
    fn format(&self, names: &Names) -> String {
        names.given_or_id(Endpoint::Client(*self))
    }
}

impl TemplateValue for Endpoint {
    fn format(&self, names: &Names) -> String {
        names.given_or_id(*self)
    }
}

impl TemplateValue for Vec<NodeId> {
    fn format(&self, names: &Names) -> String {
        format_nodes(self, names)
    }
}

impl TemplateValue for Membership {
    fn format(&self, names: &Names) -> String {
        format_membership(self, names)
    }
}

impl TemplateValue for InvalidMembershipChange {
    fn format(&self, names: &Names) -> String {
        match *self {
            Self::IsMember(node)
            | Self::IsNoLearner(node)
            | Self::IsObserver(node)
            | Self::NoSubscription(node)
            | Self::IsNoMember(node)
            | Self::IsNoVoter(node) => format_error_about(node, self, names),
            Self::NobodyVotes | Self::TooMany | Self::Nothing => self.to_string(),
        }
    }
}

/// Fills the placeholders of a template. Placeholders without a value are left unchanged.
pub(crate) fn fill(template: &str, values: PlainValues<'_>) -> String {
    substitute(template, &|name| values.iter().find(|(key, _)| *key == name).map(|(_, value)| value.text()))
}

/// Like [`fill`], for values that may mention nodes and clients.
pub(crate) fn fill_named(names: &Names, template: &str, values: Values<'_>) -> String {
    substitute(template, &|name| values.iter().find(|(key, _)| *key == name).map(|(_, value)| value.format(names)))
}

/// Like [`fill`], for values that are already strings.
pub(crate) fn fill_texts(template: &str, values: &[(&'static str, String)]) -> String {
    substitute(template, &|name| values.iter().find(|(key, _)| *key == name).map(|(_, value)| value.clone()))
}

/// Like [`fill`], with a function that looks up the values.
pub(crate) fn substitute(template: &str, lookup_value: &dyn Fn(&str) -> Option<String>) -> String {
    let mut parts = template.split('{');
    let mut text = String::from(parts.next().unwrap_or_default());
    for part in parts {
        if let Some((name, literal_text)) = part.split_once('}')
            && let Some(replacement) = lookup_value(name)
        {
            text.push_str(&replacement);
            text.push_str(literal_text);
        } else {
            text.push('{');
            text.push_str(part);
        }
    }
    text
}

/// A number with its noun: `1 entry`, `3 entries`.
pub(crate) enum Count {
    Blocks(u64),
    Bytes(u64),
    Entries(u64),
    Reads(u32),
    Requests(u64),
    Votes(usize),
}

impl Count {
    fn with_noun(&self) -> String {
        let (count, singular, plural) = match *self {
            Self::Blocks(count) => (count, "1 block", "{count} blocks"),
            Self::Bytes(count) => (count, "1 byte", "{count} bytes"),
            Self::Entries(count) => (count, "1 entry", "{count} entries"),
            Self::Reads(count) => (count.into(), "1 read", "{count} reads"),
            Self::Requests(count) => (count, "1 request", "{count} requests"),
            Self::Votes(count) => (count as u64, "1 vote", "{count} votes"),
        };
        text!(if count == 1 { singular } else { plural }, count)
    }
}

/// Formats an entry's index and term as a pair: `(7, t1)`.
pub(crate) fn format_index_and_term(index: LogIndex, term: Term) -> String {
    format!("({index}, {term})")
}

/// Formats an entry's index and term for a sentence: `7 of term 1`.
pub(crate) fn format_entry_of_term(index: LogIndex, term: Term) -> String {
    format!("{index} of term {}", term.within_instance().0)
}

/// Formats an inclusive index range: `entry 6`, `entries 6–8`.
pub(crate) fn format_entry_range(first: LogIndex, last: LogIndex) -> String {
    if first == last { format!("entry {first}") } else { format!("entries {first}–{last}") }
}

/// Formats a client's key or value for one line. Control characters are escaped, and an empty text gets quotes.
pub(crate) fn printable(text: &str) -> String {
    if text.is_empty() {
        return "“”".into();
    }
    let mut escaped = String::new();
    for character in text.chars() {
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fill_does_not_expand_placeholders_in_values() {
        assert_eq!(fill("{a} and {b}", &[("a", &"{b}"), ("b", &2_u32)]), "{b} and 2");
    }

    #[test]
    fn fill_keeps_unknown_placeholders_and_unmatched_braces() {
        assert_eq!(fill("{a} {", &[]), "{a} {");
    }

    #[test]
    fn printable_text_is_one_visible_line() {
        assert_eq!(["", "a\nb", "Zoë \"Z\""].map(printable), ["“”", "a\\nb", "Zoë \"Z\""]);
    }

    #[test]
    fn time_delta_formats_as_millis_or_micros() {
        assert_eq!(TimeDelta(212_000).text(), "212 ms");
        assert_eq!(TimeDelta(1_560).text(), "1.5 ms");
        assert_eq!(TimeDelta(300).text(), "300 µs");
    }
}
