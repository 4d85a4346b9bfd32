//! Takes the bytes of files in chunks and gives one story.
//!
//! Gzip is inflated as a stream, and server logs are streamed to their readers. Every other format is held whole until
//! the end, because its parts refer to each other.

use std::io::Write as _;

use crate::{At, Logs, Story};
use flate2::write::MultiGzDecoder;

use super::format::Format;
use super::guess::guess;
use super::{behaviour, ccf_trace, etcd_trace, itf, jepsen, journal, merge, otlp, porcupine, saved, shiviz, tlc};

/// How much text of traces, histories and saved stories is held, over all files. A story takes a few times the memory
/// of its text, and a page in a browser has about 2 GiB. Server logs are streamed and have no bound.
pub const MAX_HELD_BYTES: usize = 128 << 20;

/// How much of a file decides its format. A trace may begin after other lines of a log.
const HEAD_BYTES: usize = 64 << 10;

/// How much gzip is inflated at once. It grows to at most 1,032 times this size.
const GZIP_STEP_BYTES: usize = 4 << 10;

/// A file that inflates to more than this many times its size is a gzip bomb. Real logs shrink to a tenth or a
/// hundredth.
const MAX_GZIP_RATIO: u64 = 500;

/// The ratio counts only after this many bytes, because a small file does no harm.
const HARMLESS_BYTES: u64 = 16 << 20;

/// Reads files of any known format into one story.
///
/// Call [`begin_file`](Self::begin_file) and then [`push`](Self::push) for each file. Bad input is never an error: it
/// becomes a sentence in [`Story::problems`], and the rest is read.
#[derive(Default)]
pub struct Reader {
    name: String,
    packing: Packing,
    content: Content,
    logs: Option<Logs>,
    documents: Vec<Document>,
    held_bytes: usize,
    history_start: Option<At>,
    problems: Vec<String>,
}

/// A file that is held whole.
pub(crate) struct Document {
    pub(crate) name: String,
    pub(crate) format: Format,
    pub(crate) text: String,
}

/// How the present file is packed.
#[derive(Default)]
enum Packing {
    /// No byte has come. A gzip file is told by its first byte: no text begins with it.
    #[default]
    Unknown,
    Plain,
    Gzip {
        decoder: Box<MultiGzDecoder<Vec<u8>>>,
        packed: u64,
        inflated: u64,
    },
}

/// The destination of the current file's text.
#[derive(Default)]
enum Content {
    /// No file has begun.
    #[default]
    Closed,
    Head(Vec<u8>),
    Log,
    Held(Format, Vec<u8>),
    Refused,
}

impl Reader {
    /// Ends the present file and begins another one. The name appears in the story; it does not decide the format.
    pub fn begin_file(&mut self, name: &str) {
        self.end_file();
        name.clone_into(&mut self.name);
        self.content = Content::Head(Vec::new());
    }

    /// Takes the next bytes of the present file, plain or gzip, in chunks of any size.
    pub fn push(&mut self, bytes: &[u8]) {
        if matches!(self.content, Content::Closed) {
            self.begin_file("input");
        }
        if let (Packing::Unknown, Some(first)) = (&self.packing, bytes.first()) {
            self.packing = match first {
                0x1f => Packing::Gzip { decoder: Box::new(MultiGzDecoder::new(Vec::new())), packed: 0, inflated: 0 },
                _ => Packing::Plain,
            };
        }
        match self.packing {
            Packing::Unknown | Packing::Plain => self.take(bytes),
            Packing::Gzip { .. } => bytes.chunks(GZIP_STEP_BYTES).for_each(|step| self.inflate(step)),
        }
    }

    /// Says when a history's time 0 was, in microseconds since 1970. This places it on the time line of server logs.
    pub fn start_history_at(&mut self, at: At) {
        self.history_start = Some(at);
    }

    /// Ends the last file and merges all files into one story.
    #[must_use]
    pub fn finish(mut self) -> Story {
        self.end_file();
        let mut stories: Vec<Story> = self.logs.map(Logs::finish).into_iter().collect();
        // Saved stories come last, because they yield to the other files.
        self.documents.sort_by_key(|document| (document.format == Format::Story, document.format));
        for alike in self.documents.chunk_by(|one, other| one.format == other.format) {
            for (place, mut result) in read(alike, self.history_start).into_iter().enumerate() {
                if alike[0].format == Format::Story {
                    result = result.and_then(|story| saved::apart(&alike[place].name, story, &stories));
                }
                match result {
                    Ok(story) => stories.push(story),
                    Err(problem) => self.problems.push(problem),
                }
            }
        }
        let mut story = merge::merge(stories, self.history_start);
        story.problems.append(&mut self.problems);
        story
    }

    /// The document, if the input is exactly one.
    pub(crate) fn only_document(&mut self) -> Option<&Document> {
        self.end_file();
        self.documents.first().filter(|_| self.documents.len() == 1 && self.logs.is_none())
    }

    /// The errors in the files' bytes, whatever their format.
    pub(crate) fn problems(&self) -> &[String] {
        &self.problems
    }

    fn inflate(&mut self, step: &[u8]) {
        let Packing::Gzip { decoder, packed, inflated } = &mut self.packing else { return };
        if matches!(self.content, Content::Refused) {
            return;
        }
        let result = decoder.write_all(step);
        let text = std::mem::take(decoder.get_mut());
        *packed += step.len() as u64;
        *inflated += text.len() as u64;
        let is_bomb = *inflated > HARMLESS_BYTES.max(*packed * MAX_GZIP_RATIO);
        self.take(&text);
        if is_bomb {
            self.stop(&format!("inflates to over {MAX_GZIP_RATIO} times its size; unpack it first if that is right"));
        } else if result.is_err() {
            self.stop("is damaged gzip; only the part before the damage is read");
        }
    }

    /// Keeps what was read of the present file and ignores its rest.
    fn stop(&mut self, why: &str) {
        self.problems.push(format!("{} {why}.", self.name));
        self.packing = Packing::Plain;
        self.end_content();
        self.content = Content::Refused;
    }

    fn take(&mut self, text: &[u8]) {
        match &mut self.content {
            Content::Head(head) => {
                let (first, rest) = text.split_at(text.len().min(HEAD_BYTES - head.len()));
                head.extend_from_slice(first);
                if head.len() == HEAD_BYTES {
                    self.choose();
                    self.take(rest);
                }
            }
            Content::Log => self.logs.get_or_insert_default().push(text),
            Content::Held(format, held) if self.held_bytes + held.len() + text.len() > MAX_HELD_BYTES => {
                let (name, format, mib) = (&self.name, format.name(), MAX_HELD_BYTES >> 20);
                self.problems.push(format!(
                    "{name} ({format}) is left out: such files may have {mib} MiB together. Open a part of it."
                ));
                self.content = Content::Refused;
            }
            Content::Held(_, held) => held.extend_from_slice(text),
            Content::Closed | Content::Refused => {}
        }
    }

    /// Decides the format from the head.
    fn choose(&mut self) {
        let Content::Head(head) = &mut self.content else { return };
        let head = std::mem::take(head);
        if let Some(format) = Format::of(&String::from_utf8_lossy(&head)) {
            self.content = Content::Held(format, Vec::new());
        } else {
            let logs = self.logs.get_or_insert_default();
            logs.begin_file(&self.name);
            logs.if_no_log(guess(&head));
            self.content = Content::Log;
        }
        self.take(&head);
    }

    fn end_file(&mut self) {
        if let Packing::Gzip { mut decoder, .. } = std::mem::take(&mut self.packing) {
            let result = decoder.try_finish();
            let text = decoder.get_ref();
            // The half line before a cut would get a sentence of its own.
            let last_line_end = text.iter().rposition(|byte| *byte == b'\n').filter(|_| result.is_err());
            self.take(last_line_end.map_or(&text[..], |end| &text[..=end]));
            if result.is_err() && !matches!(self.content, Content::Refused) {
                self.stop("is gzip that is cut off or damaged; only its first part is read");
                self.packing = Packing::Unknown;
            }
        }
        self.end_content();
    }

    fn end_content(&mut self) {
        if matches!(&self.content, Content::Head(head) if head.is_empty()) && matches!(self.packing, Packing::Plain) {
            // Damaged gzip gave no text, and that has been said.
            self.content = Content::Closed;
        }
        self.choose();
        if let Content::Held(format, held) = std::mem::take(&mut self.content) {
            let text = String::from_utf8_lossy(&held).trim_start_matches('\u{feff}').replace("\r\n", "\n");
            if let Some(first) = self.documents.iter().find(|document| document.text == text) {
                self.problems.push(format!("{} has the same content as {} and is left out.", self.name, first.name));
                return;
            }
            self.held_bytes += held.len();
            self.documents.push(Document { name: self.name.clone(), format, text });
        }
    }
}

/// Reads documents of one format. An error is a sentence for people.
fn read(documents: &[Document], history_start: Option<At>) -> Vec<Result<Story, String>> {
    let each = |read: fn(&Document) -> Result<Story, String>| documents.iter().map(read).collect();
    let elsewhere = |command: &str| {
        let sentence = |it: &Document| Err(format!("{} is a {}; use `{command}`.", it.name, it.format.name()));
        documents.iter().map(sentence).collect()
    };
    match documents[0].format {
        Format::Story => each(saved::read),
        Format::EtcdTrace => vec![etcd_trace::read(documents)],
        Format::CcfTrace => vec![ccf_trace::read(documents)],
        Format::Otlp => vec![otlp::read(documents)],
        Format::ShiViz => vec![shiviz::read(documents)],
        Format::Jepsen => jepsen::read(documents, history_start),
        Format::Porcupine => each(porcupine::read),
        Format::Itf => each(|document| behaviour::draw(document, &itf::read(document))),
        Format::Tlc => each(|document| behaviour::draw(document, &tlc::read(&document.text))),
        Format::Journal => each(journal::open),
        Format::CcfScenario => elsewhere("quorumscope trace convert --to scenario` and then `quorumscope run"),
        Format::OwnTrace => elsewhere("quorumscope trace show"),
        Format::OwnScenario => elsewhere("quorumscope run"),
    }
}
