//! Structured logs: one JSON object a line, on standard error.
//!
//! Each line has `time` (RFC 3339, UTC), `level`, `target`, `message` and the event's fields. The node logs events only,
//! so this subscriber ignores `tracing`'s spans.

use std::fmt::{Debug, Write as _};
use std::io::Write as _;

use serde_json::Value;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::{Event, Metadata, Subscriber, span};

use crate::clock::unix_now_us;

const VARIABLE: &str = "QUORUMSCOPE_LOG";

/// Sends this process's logs to standard error. `QUORUMSCOPE_LOG` sets the level: `off`, `error`, `warn`, `info` (the
/// default), `debug` or `trace`. A second call changes nothing.
pub fn init_logs() {
    let asked = std::env::var(VARIABLE).ok().filter(|level| !level.is_empty()).map(|level| level.parse());
    let level = if let Some(Ok(level)) = asked { level } else { LevelFilter::INFO };
    // A closed standard error must not stop the node.
    let write = |line: &str| drop(std::io::stderr().write_all(line.as_bytes()));
    if tracing::subscriber::set_global_default(JsonLines { level, write }).is_ok() && matches!(asked, Some(Err(_))) {
        tracing::warn!("{VARIABLE} must be off, error, warn, info, debug or trace; using info");
    }
}

/// Formats each event up to `level` and gives the line to `write`.
pub(crate) struct JsonLines<W> {
    pub(crate) level: LevelFilter,
    pub(crate) write: W,
}

impl<W: Fn(&str) + 'static> Subscriber for JsonLines<W> {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.is_event() && *metadata.level() <= self.level
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(self.level)
    }

    fn event(&self, event: &Event<'_>) {
        let mut line = Line(format!(r#"{{"time":"{}""#, rfc3339(unix_now_us())));
        line.push("level", event.metadata().level().as_str().to_ascii_lowercase());
        line.push("target", event.metadata().target());
        event.record(&mut line);
        line.0.push_str("}\n");
        (self.write)(&line.0);
    }

    fn new_span(&self, _: &span::Attributes<'_>) -> span::Id {
        span::Id::from_u64(1)
    }

    fn record(&self, _: &span::Id, _: &span::Record<'_>) {}

    fn record_follows_from(&self, _: &span::Id, _: &span::Id) {}

    fn enter(&self, _: &span::Id) {}

    fn exit(&self, _: &span::Id) {}
}

struct Line(String);

impl Line {
    fn push(&mut self, name: &str, value: impl Into<Value>) {
        write!(self.0, ",{}:{}", Value::from(name), value.into()).expect("a string takes all that is written");
    }
}

impl Visit for Line {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.push(field.name(), format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.push(field.name(), value);
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.push(field.name(), value);
    }

    fn record_i64(&mut self, field: &Field, value: i64) {
        self.push(field.name(), value);
    }

    fn record_f64(&mut self, field: &Field, value: f64) {
        self.push(field.name(), value);
    }

    fn record_bool(&mut self, field: &Field, value: bool) {
        self.push(field.name(), value);
    }
}

fn rfc3339(unix_us: u64) -> String {
    let at =
        time::UtcDateTime::from_unix_timestamp_nanos(i128::from(unix_us) * 1_000).unwrap_or(time::UtcDateTime::MAX);
    let ((year, month, day), (hour, minute, second, micro)) = (at.to_calendar_date(), at.as_hms_micro());
    format!("{year:04}-{:02}-{day:02}T{hour:02}:{minute:02}:{second:02}.{micro:06}Z", u8::from(month))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_is_rfc_3339_in_utc() {
        assert_eq!(rfc3339(1_709_251_199_000_042), "2024-02-29T23:59:59.000042Z");
    }

    #[test]
    fn an_event_is_one_line_of_json_with_typed_fields() {
        let (lines, written) = std::sync::mpsc::channel();
        let write = move |line: &str| lines.send(line.to_owned()).unwrap();
        tracing::subscriber::with_default(JsonLines { level: LevelFilter::INFO, write }, || {
            tracing::debug!("below the level");
            tracing::warn!(term = 3, peer = %"n\"2", "two\nlines");
        });
        let written: String = written.try_iter().collect();
        assert_eq!(written.lines().count(), 1);
        let line: Value = serde_json::from_str(&written).unwrap();
        assert_eq!([&line["level"], &line["message"], &line["peer"]], ["warn", "two\nlines", "n\"2"]);
        assert_eq!(line["term"], 3);
    }
}
