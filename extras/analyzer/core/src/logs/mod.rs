//! Converts server logs into an analysis.
//!
//! While streaming, `frame` splits lines, `lines` repairs copy-and-paste damage, `record` parses each line, a
//! per-server pattern table (`etcd`, `hashicorp`) maps it to an `event`, and `gather` stores the events in bounded
//! memory.
//!
//! At the end of the input, `writers` and `mixed` attribute lines to members, `cluster` joins the files, `complete`
//! infers missing fields from neighbouring lines, and `clocks` corrects clock skew. Then `leaders` finds the
//! leaderships, `downtime` the stopped members, `cause` explains why each leadership ended and `outage` when,
//! `leaderless` explains a missing leader, and `roles` and `build` assemble the analysis. `servers` covers the servers
//! that use neither etcd's nor HashiCorp's Raft library.
//!
//! Below the tables, `warnings` keeps every other warning and error. `impairments` explains stuck members, and
//! `coverage` states what the logs cannot show.

mod advice;
mod announcements;
mod build;
mod cause;
mod clocks;
mod cluster;
mod complete;
mod coverage;
mod detail;
mod downtime;
mod etcd;
mod event;
mod excerpt;
mod fields;
mod frame;
mod gather;
mod graph;
mod hashicorp;
mod hints;
mod impairments;
mod incident;
mod leaderless;
mod leaders;
mod lines;
mod mixed;
mod outage;
mod paste;
mod persistence;
mod quorumscope;
mod record;
mod retime;
mod roles;
mod servers;
pub(crate) mod stamp;
mod system;
mod table;
mod votes;
mod warnings;
mod wrapper;
mod writers;

pub(crate) use self::build::{FOUND_LEADER, capitalize_placeholder};

use self::frame::{LineSplitter, SplitLine};
use self::lines::LineParser;
use self::table::LogFormat;
pub(crate) use self::warnings::summary::FORMAT_NAME as SUMMARY_FORMAT;
use crate::{Analysis, Axis, time};

/// A file up to this size (about 10,000 lines) is buffered completely so that its lines can be reordered.
const MAX_BUFFERED_BYTES: usize = 2 << 20;
/// Also limits the line count, because each buffered line has a fixed memory overhead.
const MAX_BUFFERED_LINES: usize = 40_000;
/// The maximum number of files deferred until another file supplies the year that their timestamps lack.
const MAX_DEFERRED: usize = 8;

/// The servers whose logs can be read.
const FORMATS: [&LogFormat; 9] = [
    &etcd::FORMAT,
    &hashicorp::FORMAT,
    &quorumscope::FORMAT,
    &servers::MONGODB,
    &servers::OVSDB,
    &servers::ZOOKEEPER,
    &servers::CEPH,
    &servers::NATS,
    &servers::RABBITMQ,
];

/// The name of the format of another server that uses etcd's Raft library.
const EMBEDDED_ETCD_RAFT: &str = "etcd-io/raft log";

/// Whether `name`, an entry of [`Analysis::formats`], is that of a server's log.
pub(crate) fn is_format_name(name: &str) -> bool {
    name == EMBEDDED_ETCD_RAFT || FORMATS.iter().any(|format| format.name == name)
}

/// Reads the logs of one cluster's members.
///
/// Call [`LogReader::begin_file`] for each file and [`LogReader::push`] for its bytes, then [`LogReader::finish`].
/// Invalid input never causes a failure: it is reported in [`Analysis::problems`].
#[derive(Default)]
pub struct LogReader {
    splitter: LineSplitter,
    /// The contents of the current file, as long as it is within `MAX_BUFFERED_BYTES`.
    buffer: Option<Vec<u8>>,
    /// The index and the contents of each file that waits for another file to supply a year.
    deferred: Vec<(usize, Vec<u8>)>,
    parser: LineParser,
    analysis: Analysis,
}

impl LogReader {
    /// Starts the next file.
    pub fn begin_file(&mut self, name: &str) {
        self.end_file();
        self.parser.begin_file(self.analysis.files.len());
        self.buffer = Some(Vec::new());
        self.analysis.files.push(name.to_owned());
    }

    /// Sets the message to show after the current file's name if the file contains no log record.
    pub(crate) fn set_format_guess(&mut self, guess: Option<String>) {
        if let Some(guess) = guess {
            let file = self.analysis.files.len().saturating_sub(1);
            self.parser.format_guesses.insert(file, guess);
        }
    }

    /// Reads the next bytes of the current file. A chunk may end anywhere.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.analysis.files.is_empty() {
            self.begin_file("-");
        }
        if let Some(buffer) = &mut self.buffer
            && buffer.len() + bytes.len() <= MAX_BUFFERED_BYTES
        {
            return buffer.extend_from_slice(bytes);
        }

        // The file is too long to buffer, so stream it.
        let buffered = self.buffer.take().unwrap_or_default();
        self.splitter.push(&buffered, &mut |line| self.parser.read_line(&line));
        self.splitter.push(bytes, &mut |line| self.parser.read_line(&line));
    }

    /// Returns the analysis of all files.
    pub fn finish(mut self) -> Analysis {
        self.end_file();
        for (file, bytes) in std::mem::take(&mut self.deferred) {
            self.parser.begin_file(file);
            let splitter = self.parser.read_short_file(&bytes, true).unwrap_or_default();
            self.parser.end_file(&splitter, &mut self.analysis);
        }

        let mut analysis = self.analysis;
        let mut collector = self.parser.collector;
        let mut state = self.parser.state;
        if self.parser.is_year_assumed {
            analysis.missing.push("The lines have no year; the year 2000 is assumed.".to_owned());
        }

        state.attach_exceptions(&mut collector);
        servers::identity::infer_writers_and_addresses(&mut collector, &analysis.files);
        report_dropped_lines(&collector, &mut analysis);

        let mut is_untimed = self.parser.is_untimed;
        let has_consensus_events = collector.events.iter().any(|event| event.kind != event::EventKind::ClockJump);
        if !has_consensus_events {
            is_untimed |= warnings::summary::summarize_warnings(collector, self.parser.system_guess, &mut analysis);
        } else if let Some(mut cluster) = cluster::assemble_cluster(collector, &mut analysis) {
            cluster.is_untimed = is_untimed;
            servers::identity::name_rejoined_members(&mut cluster);
            if cluster.format.server.is_some_and(|server| server.has_groups) {
                analysis = servers::groups::analyze_groups(cluster, &state, analysis);
            } else {
                complete::infer_missing_fields(&mut cluster);
                servers::infer_missing_fields(&mut cluster);
                if !is_untimed {
                    clocks::correct_clock_skew(&mut cluster, &mut analysis);
                }
                build::build_analysis(&cluster, &mut analysis);
            }
        }

        if is_untimed {
            retime::convert_times_to_line_numbers(&mut analysis);
        }
        analysis
    }

    fn end_file(&mut self) {
        let Some(file) = self.analysis.files.len().checked_sub(1) else { return };
        let mut splitter = std::mem::take(&mut self.splitter);
        match self.buffer.take() {
            Some(bytes) if memchr::memchr_iter(b'\n', &bytes).count() > MAX_BUFFERED_LINES => {
                splitter.push(&bytes, &mut |line| self.parser.read_line(&line));
                splitter.finish(&mut |line| self.parser.read_line(&line));
            }
            Some(bytes) => match self.parser.read_short_file(&bytes, self.deferred.len() == MAX_DEFERRED) {
                Some(used_splitter) => splitter = used_splitter,
                None => return self.deferred.push((file, bytes)),
            },
            None => splitter.finish(&mut |line| self.parser.read_line(&line)),
        }
        self.parser.end_file(&splitter, &mut self.analysis);
    }
}

/// Adds a problem for each limit that made the collector drop lines.
fn report_dropped_lines(collector: &gather::Collector, analysis: &mut Analysis) {
    const LINES_BY_PRIORITY: [&str; 3] = ["slow requests and snapshots", "connection losses and stalls", "all lines"];

    // The highest priority that has lost lines implies the lower ones.
    let mut evicted_until = collector.evicted_until.iter().zip(LINES_BY_PRIORITY);
    if let Some((&Some(horizon), kind)) = evicted_until.rfind(|(horizon, _)| horizon.is_some()) {
        let at = time::format(Axis::Wall, horizon);
        analysis.problems.push(format!(
            "The logs are too large for one analysis, so {kind} up to {at} were skipped; open a shorter \
             period to see them."
        ));
    }

    if collector.has_overflowed {
        analysis.problems.push(
            "The input switches between members or jumps back in time too often, so some lines were skipped; \
             provide a separate log file for each member."
                .to_owned(),
        );
    }
}

/// Whether a file that begins with these bytes is a server's log. Some kilobytes are enough.
pub fn is_log(head: &[u8]) -> bool {
    let mut parser = LineParser::default();
    let mut has_record = false;
    let mut inspect = |line: SplitLine| {
        // etcd-io/raft writes its state trace with zap too.
        if !has_record && parser.is_record(line.text) && !line.text.contains("\"event\":{") {
            has_record = true;
        }
    };

    let mut splitter = LineSplitter::default();
    splitter.push(head, &mut inspect);
    splitter.finish(&mut inspect);
    has_record
}
