//! Turns servers' own logs into a story.
//!
//! While bytes come: `frame` cuts lines, `record` takes them apart, a server's table (`etcd`, `hashicorp`) gives them a
//! meaning (`event`), and `gather` keeps the events in bounded memory.
//!
//! At the end: `writers` and `mixed` find who wrote what, `cluster` joins the files, `complete` fills in what lines leave to their
//! neighbours, and `clocks` lines the clocks up. Then `leaders` finds the leaderships, `cause` explains their ends, and
//! `roles` and `draw` write the story.

mod advice;
mod cause;
mod clocks;
mod cluster;
mod complete;
mod draw;
mod etcd;
mod event;
mod fields;
mod frame;
mod gather;
mod hashicorp;
mod leaders;
mod mixed;
mod quorumscope;
mod record;
mod roles;
mod scene;
pub(crate) mod stamp;
mod table;
mod writers;

use self::frame::{End, Frame, Framed};
use self::gather::Gathered;
use self::table::{Reader, Table};
use crate::time::{self, count};
use crate::{At, Axis, Story};

/// The servers whose logs can be read.
const READERS: [&Reader; 3] = [&etcd::READER, &hashicorp::READER, &quorumscope::READER];

/// Reads the logs of one cluster's members.
///
/// Call [`Logs::begin_file`] for each file and [`Logs::push`] for its bytes, then [`Logs::finish`]. Bad input never
/// fails: it becomes a sentence in [`Story::problems`].
#[derive(Default)]
pub struct Logs {
    frame: Frame,
    lines: Lines,
    story: Story,
}

/// The state that outlasts a line.
struct Lines {
    tables: [Table; READERS.len()],
    gathered: Gathered,
    file: usize,
    /// The time of the latest record.
    near: Option<At>,
    tally: Tally,
}

/// The counts for the current file so far.
#[derive(Default)]
struct Tally {
    records: u64,
    /// The number of the first truncated line, and how many there are.
    truncated: Option<(u64, usize)>,
}

impl Default for Lines {
    fn default() -> Self {
        Self {
            tables: READERS.map(Table::new),
            gathered: Gathered::default(),
            file: 0,
            near: None,
            tally: Tally::default(),
        }
    }
}

impl Logs {
    /// Starts the next file.
    pub fn begin_file(&mut self, name: &str) {
        self.end_file();
        self.lines.file = self.story.files.len();
        self.lines.gathered.begin_file();
        self.story.files.push(name.to_owned());
    }

    /// Reads the next bytes of the current file. A chunk may end anywhere.
    pub fn push(&mut self, bytes: &[u8]) {
        if self.story.files.is_empty() {
            self.begin_file("-");
        }
        self.frame.push(bytes, &mut |line| self.lines.read(&line));
    }

    /// Tells the story of all files.
    pub fn finish(mut self) -> Story {
        self.end_file();
        let (mut story, gathered) = (self.story, self.lines.gathered);
        let dropped = ["slow requests and snapshots", "lost contacts and stalls", "all lines"];
        let mut horizons = gathered.horizons.iter().zip(dropped).rev();
        if let Some((at, what)) = horizons.find_map(|(&at, what)| Some((time::format(Axis::Wall, at?), what))) {
            story.problems.push(format!(
                "The logs tell more than one story can hold, so {what} up to {at} are left out; open a shorter period \
                 to see them."
            ));
        }
        if gathered.crowded {
            story.problems.push(
                "The input changes its writer or jumps back in time too often, so some lines are left out; give each \
                 member a file of its own."
                    .to_owned(),
            );
        }
        if let Some(mut cluster) = cluster::assemble(gathered, &mut story) {
            complete::complete(&mut cluster);
            clocks::align(&mut cluster, &mut story);
            draw::draw(&cluster, &mut story);
        }
        story
    }

    fn end_file(&mut self) {
        let Some(name) = self.story.files.last() else { return };
        let mut frame = std::mem::take(&mut self.frame);
        frame.finish(&mut |line| self.lines.read(&line));
        let tally = std::mem::take(&mut self.lines.tally);
        self.story.problems.push(match tally.truncated {
            _ if frame.lines == 0 => format!("{name} is empty; check the command that collected it."),
            _ if tally.records == 0 && frame.binary => {
                format!("{name} is binary and is left out; give logs as UTF-8 text.")
            }
            Some((number, 1)) => format!("{name}:{number} is truncated, so this line is left out."),
            Some((number, n)) => {
                format!("{name} has {}, the first at line {number}; they are left out.", count(n, "truncated line"))
            }
            None if tally.records == 0 => {
                let formats = READERS.map(|reader| reader.format).join(", ");
                format!("{name} has no line of a known format ({formats}) and is left out.")
            }
            None => return,
        });
    }
}

impl Lines {
    fn read(&mut self, line: &Framed) {
        let record = record::read(line.text, self.near);
        let closed = line.end == End::Cut || line.text.trim_ascii_end().ends_with('}');
        let truncated = match &record {
            Some(record) if record.text.starts_with('{') => !closed,
            // A number at the end of such a line may lack digits.
            Some(_) => line.end == End::File,
            None => (line.end == End::File && self.tally.records > 0) || (!closed && record::begins_as_json(line.text)),
        };
        if truncated {
            self.tally.truncated.get_or_insert((line.number, 0)).1 += 1;
        } else if let Some(record) = record
            && let Some(reader) = self.tables.iter().position(|table| table.reader.layouts.contains(&record.layout))
        {
            self.tally.records += 1;
            self.near = Some(record.stamp.at);
            self.gathered.add(self.file, line.number, reader, &record, self.tables[reader].read(&record));
        }
    }
}

/// Whether a file that begins with these bytes is a server's log. Some kilobytes are enough.
pub fn is_log(head: &[u8]) -> bool {
    let mut found = false;
    // etcd-io/raft writes its state trace with zap too.
    let mut look =
        |line: Framed| found |= record::read(line.text, None).is_some() && !line.text.contains("\"event\":{");
    let mut frame = Frame::default();
    frame.push(head, &mut look);
    frame.finish(&mut look);
    found
}
