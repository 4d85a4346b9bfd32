//! Structured logging to standard error, one JSON object per line.
//!
//! Each line has `time` (RFC 3339, UTC), `level`, `target`, `message` and the event's fields, in this order.

use std::fmt;

use tracing::level_filters::LevelFilter;
use tracing::{Event, Subscriber};
use tracing_serde::fields::AsMap as _;
use tracing_subscriber::Registry;
use tracing_subscriber::fmt::format::{DefaultFields, Writer};
use tracing_subscriber::fmt::time::{FormatTime as _, SystemTime};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, MakeWriter};

const LEVEL_VARIABLE: &str = "QUORUMSCOPE_LOG";

/// Initializes logging to standard error. `QUORUMSCOPE_LOG` sets the log level: `off`, `error`, `warn`, `info` (the
/// default), `debug` or `trace`. Subsequent calls have no effect.
pub fn init_logs() {
    let level_name = std::env::var(LEVEL_VARIABLE).unwrap_or_default();
    let parsed_level = if level_name.is_empty() { Some(LevelFilter::INFO) } else { level_name.parse().ok() };
    let level = parsed_level.unwrap_or(LevelFilter::INFO);

    let is_first_call = tracing::subscriber::set_global_default(json_lines_subscriber(level, std::io::stderr)).is_ok();
    if is_first_call && parsed_level.is_none() {
        tracing::warn!("{LEVEL_VARIABLE} must be off, error, warn, info, debug or trace; using info");
    }
}

/// Returns a subscriber that writes events up to `level` as JSON lines. Write errors are ignored, so a closed standard
/// error does not stop the node.
fn json_lines_subscriber(
    level: LevelFilter,
    writer: impl for<'a> MakeWriter<'a> + Send + Sync + 'static,
) -> impl Subscriber {
    let builder = tracing_subscriber::fmt().log_internal_errors(false);
    builder.with_max_level(level).with_writer(writer).event_format(JsonLine).finish()
}

/// Formats events in the layout that `quorumscope analyze` parses. The JSON formatter of `tracing_subscriber` uses
/// different field names and order.
struct JsonLine;

impl FormatEvent<Registry, DefaultFields> for JsonLine {
    fn format_event(&self, _: &FmtContext<Registry, DefaultFields>, mut line: Writer, event: &Event) -> fmt::Result {
        let level = event.metadata().level().as_str().to_ascii_lowercase();
        let target = event.metadata().target();
        let fields = serde_json::to_string(&event.field_map()).map_err(|_| fmt::Error)?;
        write!(line, r#"{{"time":""#)?;
        SystemTime.format_time(&mut line)?;
        writeln!(line, r#"","level":"{level}","target":"{target}",{}"#, fields.trim_start_matches('{'))
    }
}

/// Returns a subscriber that writes to `file`.
#[cfg(test)]
pub(crate) fn file_subscriber(level: LevelFilter, file: &tempfile::NamedTempFile) -> impl Subscriber + use<> {
    json_lines_subscriber(level, file.reopen().unwrap())
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    /// An event becomes one JSON line with typed fields and a UTC timestamp.
    #[test]
    fn event_is_logged_as_one_json_line() {
        let file = tempfile::NamedTempFile::new().unwrap();
        tracing::subscriber::with_default(file_subscriber(LevelFilter::INFO, &file), || {
            tracing::debug!("below the level");
            tracing::warn!(target: "here", term = 3, peer = %"n\"2", "two\nlines");
        });
        let written = std::fs::read_to_string(&file).unwrap();
        let line: Value = serde_json::from_str(&written).unwrap();
        let time = line["time"].as_str().unwrap();
        assert_eq!(time.replace(|c: char| c.is_ascii_digit(), "0"), "0000-00-00T00:00:00.000000Z");
        let fields_after_time = r#""level":"warn","target":"here","message":"two\nlines","term":3,"peer":"n\"2""#;
        assert_eq!(written, format!("{{\"time\":\"{time}\",{fields_after_time}}}\n"));
    }
}
