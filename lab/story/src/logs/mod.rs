//! Converts server logs into a story.
//!
//! While streaming, `frame` splits lines, `lines` repairs copy-and-paste damage, `record` parses each line, a
//! per-server pattern table (`etcd`, `hashicorp`) maps it to an `event`, and `gather` stores the events in bounded
//! memory.
//!
//! At the end of the input, `writers` and `mixed` attribute lines to members, `cluster` joins the files, `complete`
//! infers missing fields from neighbouring lines, and `clocks` corrects clock skew. Then `leaders` finds the
//! leaderships, `cause` explains why each ended, `leaderless` explains a missing leader, and `roles` and `draw` build
//! the story. `servers` covers the servers that use neither etcd's nor HashiCorp's Raft library.

mod advice;
mod cause;
mod clocks;
mod cluster;
mod complete;
mod detail;
mod draw;
mod etcd;
mod event;
mod excerpt;
mod fields;
mod frame;
mod gather;
mod hashicorp;
mod hearsay;
mod hints;
mod leaderless;
mod leaders;
mod lines;
mod mixed;
mod paste;
mod quorumscope;
mod record;
mod roles;
mod scene;
mod servers;
pub(crate) mod stamp;
mod system;
mod table;
mod votes;
mod wrapper;
mod writers;

pub(crate) use self::draw::capitalize;
use self::frame::{Frame, Framed};
use self::lines::Lines;
use self::table::Reader;
use crate::{Axis, Story, time};

/// A file up to this size (about 10,000 lines) is buffered completely so that its lines can be reordered.
const MAX_HELD_BYTES: usize = 2 << 20;
/// Also limits the line count, because each buffered line has a fixed memory overhead.
const MAX_HELD_LINES: usize = 40_000;
/// The maximum number of files deferred until another file supplies the year that their timestamps lack.
const MAX_WAITING: usize = 8;

/// The servers whose logs can be read.
const READERS: [&Reader; 9] = [
    &etcd::READER,
    &hashicorp::READER,
    &quorumscope::READER,
    &servers::MONGODB,
    &servers::OVSDB,
    &servers::ZOOKEEPER,
    &servers::CEPH,
    &servers::NATS,
    &servers::RABBITMQ,
];

/// Reads the logs of one cluster's members.
///
/// Call [`Logs::begin_file`] for each file and [`Logs::push`] for its bytes, then [`Logs::finish`]. Invalid input never
/// causes a failure: it is reported in [`Story::problems`].
#[derive(Default)]
pub struct Logs {
    frame: Frame,
    /// The contents of the current file, as long as it is within `MAX_HELD_BYTES`.
    held: Option<Vec<u8>>,
    waiting: Vec<(usize, Vec<u8>)>,
    lines: Lines,
    story: Story,
}

impl Logs {
    /// Starts the next file.
    pub fn begin_file(&mut self, name: &str) {
        self.end_file();
        self.lines.begin_file(self.story.files.len());
        self.held = Some(Vec::new());
        self.story.files.push(name.to_owned());
    }

    /// Sets the message to show after the current file's name if the file contains no log record.
    pub(crate) fn if_no_log(&mut self, guess: Option<String>) {
        self.lines.guesses.extend(guess.map(|guess| (self.story.files.len().saturating_sub(1), guess)));
    }

    /// Reads the next bytes of the current file. A chunk may end anywhere.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.story.files.is_empty() {
            self.begin_file("-");
        }
        if let Some(held) = self.held.as_mut().filter(|held| held.len() + bytes.len() <= MAX_HELD_BYTES) {
            return held.extend_from_slice(bytes);
        }
        for bytes in [&self.held.take().unwrap_or_default(), bytes] {
            self.frame.push(bytes, &mut |line| self.lines.read(&line));
        }
    }

    /// Analyzes all files and returns the story.
    pub fn finish(mut self) -> Story {
        self.end_file();
        for (file, bytes) in std::mem::take(&mut self.waiting) {
            self.lines.begin_file(file);
            let frame = self.lines.read_whole(&bytes, true).unwrap_or_default();
            self.lines.end_file(&frame, &mut self.story);
        }
        if self.lines.assumed {
            self.story.missing.push("The lines have no year; the year 2000 is assumed.".to_owned());
        }
        let (mut story, mut gathered, mut memory) = (self.story, self.lines.gathered, self.lines.memory);
        memory.give_reasons(&mut gathered);
        servers::identity::identify(&mut gathered, &story.files);
        let dropped = ["slow requests and snapshots", "connection losses and stalls", "all lines"];
        let mut horizons = gathered.horizons.iter().zip(dropped).rev();
        if let Some((at, what)) = horizons.find_map(|(&at, what)| Some((time::format(Axis::Wall, at?), what))) {
            story.problems.push(format!(
                "The logs are too large for one analysis, so {what} up to {at} were skipped; open a shorter \
                 period to see them."
            ));
        }
        if gathered.crowded {
            story.problems.push(
                "The input switches between members or jumps back in time too often, so some lines were skipped; \
                 provide a separate log file for each member."
                    .to_owned(),
            );
        }
        if let Some(mut cluster) = cluster::assemble(gathered, &mut story) {
            servers::identity::name(&mut cluster);
            if cluster.reader.server.is_some_and(|server| server.has_groups) {
                return servers::groups::tell(cluster, &memory, story);
            }
            complete::complete(&mut cluster);
            servers::complete(&mut cluster);
            clocks::align(&mut cluster, &mut story);
            draw::draw(&cluster, &mut story);
        }
        story
    }

    fn end_file(&mut self) {
        let Some(file) = self.story.files.len().checked_sub(1) else { return };
        let mut frame = std::mem::take(&mut self.frame);
        match self.held.take() {
            Some(bytes) if memchr::memchr_iter(b'\n', &bytes).count() > MAX_HELD_LINES => {
                frame.push(&bytes, &mut |line| self.lines.read(&line));
                frame.finish(&mut |line| self.lines.read(&line));
            }
            Some(bytes) => match self.lines.read_whole(&bytes, self.waiting.len() == MAX_WAITING) {
                Some(whole) => frame = whole,
                None => return self.waiting.push((file, bytes)),
            },
            None => frame.finish(&mut |line| self.lines.read(&line)),
        }
        self.lines.end_file(&frame, &mut self.story);
    }
}

/// Whether a file that begins with these bytes is a server's log. Some kilobytes are enough.
pub fn is_log(head: &[u8]) -> bool {
    let (mut found, mut lines) = (false, Lines::default());
    // etcd-io/raft writes its state trace with zap too.
    let mut look = |line: Framed| found = found || (lines.is_record(line.text) && !line.text.contains("\"event\":{"));
    let mut frame = Frame::default();
    frame.push(head, &mut look);
    frame.finish(&mut look);
    found
}
