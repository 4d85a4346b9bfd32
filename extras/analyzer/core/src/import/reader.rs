//! Consumes files in chunks and produces one analysis.
//!
//! Gzip is decompressed incrementally, and server logs are streamed to their readers. All other formats are buffered
//! until the end, because their parts refer to each other.

use std::io::Write as _;

use crate::{Analysis, LogReader, Timestamp};
use flate2::write::MultiGzDecoder;

use super::format::Format;
use super::guess::guess_file_type;
use super::{behaviour, ccf_trace, etcd_trace, itf, jepsen, journal, merge, otlp, porcupine, saved, shiviz, tlc};

/// The total buffer limit for traces, histories and saved analyses. An analysis needs several times as much memory as
/// its text, and a browser tab has about 2 GiB. Server logs are streamed and have no limit.
pub const MAX_BUFFERED_BYTES: usize = 128 << 20;

/// The length of the prefix used for format detection. A trace may be preceded by other log lines.
const HEAD_BYTES: usize = 64 << 10;

/// The first byte of gzip's magic number.
const GZIP_FIRST_BYTE: u8 = 0x1f;

/// The number of compressed bytes inflated at a time. They expand by a factor of at most 1,032.
const GZIP_CHUNK_BYTES: usize = 4 << 10;

/// A file with a higher compression ratio is treated as a gzip bomb. Real logs compress by a factor of 10 to 100.
const MAX_GZIP_RATIO: u64 = 500;

/// `MAX_GZIP_RATIO` applies only beyond this many inflated bytes, because a small file is harmless.
const GZIP_RATIO_THRESHOLD_BYTES: u64 = 16 << 20;

/// Reads files of any known format into one analysis.
///
/// Call [`begin_file`](Self::begin_file) and then [`push`](Self::push) for each file. Invalid input never causes a
/// failure: it is reported in [`Analysis::problems`], and the rest is still read.
#[derive(Default)]
pub struct Reader {
    name: String,
    compression: Compression,
    content: Content,
    logs: Option<LogReader>,
    documents: Vec<Document>,
    buffered_bytes: usize,
    history_start: Option<Timestamp>,
    problems: Vec<String>,
}

/// A file that is buffered in memory.
pub(crate) struct Document {
    pub(crate) name: String,
    pub(crate) format: Format,
    pub(crate) text: String,
}

/// The compression of the current file.
#[derive(Default)]
enum Compression {
    /// No bytes have been read yet. Gzip is detected by its first byte, which never starts a text file.
    #[default]
    Unknown,
    Plain,
    Gzip {
        decoder: Box<MultiGzDecoder<Vec<u8>>>,
        compressed_bytes: u64,
        inflated_bytes: u64,
    },
}

/// The destination of the current file's text.
#[derive(Default)]
enum Content {
    /// No file is open.
    #[default]
    Closed,
    Head(Vec<u8>),
    Log,
    Buffered(Format, Vec<u8>),
    Rejected,
}

impl Reader {
    /// Ends the current file and starts a new one. `name` appears in the analysis but does not determine the format.
    pub fn begin_file(&mut self, name: &str) {
        self.end_file();
        name.clone_into(&mut self.name);
        self.content = Content::Head(Vec::new());
    }

    /// Consumes the next bytes of the current file, plain or gzip, in chunks of any size.
    pub fn push(&mut self, bytes: &[u8]) {
        if matches!(self.content, Content::Closed) {
            self.begin_file("input");
        }
        if let (Compression::Unknown, Some(first)) = (&self.compression, bytes.first()) {
            self.compression = match *first {
                GZIP_FIRST_BYTE => Compression::Gzip {
                    decoder: Box::new(MultiGzDecoder::new(Vec::new())),
                    compressed_bytes: 0,
                    inflated_bytes: 0,
                },
                _ => Compression::Plain,
            };
        }

        match self.compression {
            Compression::Unknown | Compression::Plain => self.consume_text(bytes),
            Compression::Gzip { .. } => {
                for chunk in bytes.chunks(GZIP_CHUNK_BYTES) {
                    self.inflate(chunk);
                }
            }
        }
    }

    /// Sets the wall-clock time of a history's time 0, in microseconds since the Unix epoch, to align it with server
    /// logs.
    pub fn start_history_at(&mut self, at: Timestamp) {
        self.history_start = Some(at);
    }

    /// Ends the last file and merges all files into one analysis.
    #[must_use]
    pub fn finish(mut self) -> Analysis {
        self.end_file();
        let mut analyses: Vec<Analysis> = self.logs.map(LogReader::finish).into_iter().collect();
        // Saved analyses sort last, because other files take precedence over them.
        self.documents.sort_by_key(|document| (document.format == Format::Analysis, document.format));
        for documents in self.documents.chunk_by(|left, right| left.format == right.format) {
            for (index, mut result) in read_documents(documents, self.history_start).into_iter().enumerate() {
                if documents[0].format == Format::Analysis {
                    result =
                        result.and_then(|analysis| saved::check_disjoint(&documents[index].name, analysis, &analyses));
                }
                match result {
                    Ok(analysis) => analyses.push(analysis),
                    Err(problem) => self.problems.push(problem),
                }
            }
        }

        let mut analysis = merge::merge(analyses, self.history_start);
        analysis.problems.append(&mut self.problems);
        analysis
    }

    /// Returns the document if the input consists of exactly one.
    pub(crate) fn only_document(&mut self) -> Option<&Document> {
        self.end_file();
        match &self.documents[..] {
            [document] if self.logs.is_none() => Some(document),
            _ => None,
        }
    }

    /// Returns the format-independent errors found in the files, such as corrupt gzip.
    pub(crate) fn problems(&self) -> &[String] {
        &self.problems
    }

    fn inflate(&mut self, chunk: &[u8]) {
        let Compression::Gzip { decoder, compressed_bytes, inflated_bytes } = &mut self.compression else { return };
        if matches!(self.content, Content::Rejected) {
            return;
        }
        let result = decoder.write_all(chunk);
        let text = std::mem::take(decoder.get_mut());
        *compressed_bytes += chunk.len() as u64;
        *inflated_bytes += text.len() as u64;
        let is_bomb = *inflated_bytes > GZIP_RATIO_THRESHOLD_BYTES.max(*compressed_bytes * MAX_GZIP_RATIO);
        self.consume_text(&text);
        if is_bomb {
            self.abandon_file(&format!(
                "expands to over {MAX_GZIP_RATIO} times its size; if that is expected, decompress it first"
            ));
        } else if result.is_err() {
            self.abandon_file("is a corrupt gzip file; only the part before the corruption was read");
        }
    }

    /// Keeps what has been read of the current file and ignores the rest.
    fn abandon_file(&mut self, reason: &str) {
        self.problems.push(format!("{} {reason}.", self.name));
        self.compression = Compression::Plain;
        self.end_content();
        self.content = Content::Rejected;
    }

    fn consume_text(&mut self, text: &[u8]) {
        match &mut self.content {
            Content::Head(head) => {
                let (head_part, after_head) = text.split_at(text.len().min(HEAD_BYTES - head.len()));
                head.extend_from_slice(head_part);
                if head.len() == HEAD_BYTES {
                    self.detect_format();
                    self.consume_text(after_head);
                }
            }
            Content::Log => self.logs.get_or_insert_default().push(text),
            Content::Buffered(format, buffer)
                if self.buffered_bytes + buffer.len() + text.len() > MAX_BUFFERED_BYTES =>
            {
                let name = &self.name;
                let format = format.name();
                let mib = MAX_BUFFERED_BYTES >> 20;
                self.problems.push(format!(
                    "Skipped {name} ({format}): such files are limited to {mib} MiB in total. Open a smaller part."
                ));
                self.content = Content::Rejected;
            }
            Content::Buffered(_, buffer) => buffer.extend_from_slice(text),
            Content::Closed | Content::Rejected => {}
        }
    }

    /// Detects the format from the buffered head of the file.
    fn detect_format(&mut self) {
        let Content::Head(head) = &mut self.content else { return };
        let head = std::mem::take(head);
        if let Some(format) = Format::detect(&String::from_utf8_lossy(&head)) {
            self.content = Content::Buffered(format, Vec::new());
        } else {
            let logs = self.logs.get_or_insert_default();
            logs.begin_file(&self.name);
            logs.set_format_guess(guess_file_type(&head));
            self.content = Content::Log;
        }
        self.consume_text(&head);
    }

    fn end_file(&mut self) {
        if let Compression::Gzip { mut decoder, .. } = std::mem::take(&mut self.compression) {
            let result = decoder.try_finish();
            let text = decoder.get_ref();
            // Drop the partial line before the truncation, which would otherwise be reported as a separate problem.
            match text.iter().rposition(|byte| *byte == b'\n') {
                Some(last_line_end) if result.is_err() => self.consume_text(&text[..=last_line_end]),
                _ => self.consume_text(text),
            }
            if result.is_err() && !matches!(self.content, Content::Rejected) {
                self.abandon_file("is a truncated or corrupt gzip file; only its first part was read");
                self.compression = Compression::Unknown;
            }
        }
        self.end_content();
    }

    fn end_content(&mut self) {
        if matches!(&self.content, Content::Head(head) if head.is_empty())
            && matches!(self.compression, Compression::Plain)
        {
            // Corrupt gzip produced no text, and the error has already been reported.
            self.content = Content::Closed;
        }

        self.detect_format();
        if let Content::Buffered(format, buffer) = std::mem::take(&mut self.content) {
            let text = String::from_utf8_lossy(&buffer).trim_start_matches('\u{feff}').replace("\r\n", "\n");
            if let Some(first) = self.documents.iter().find(|document| document.text == text) {
                self.problems.push(format!("{} has the same content as {} and was skipped.", self.name, first.name));
                return;
            }
            self.buffered_bytes += buffer.len();
            self.documents.push(Document { name: self.name.clone(), format, text });
        }
    }
}

/// Reads documents of one format. Errors are user-facing messages.
fn read_documents(documents: &[Document], history_start: Option<Timestamp>) -> Vec<Result<Analysis, String>> {
    let read_each = |read: fn(&Document) -> Result<Analysis, String>| documents.iter().map(read).collect();
    let suggest_command = |command: &str| {
        let sentence =
            |document: &Document| Err(format!("{} is a {}; use `{command}`.", document.name, document.format.name()));
        documents.iter().map(sentence).collect()
    };
    match documents[0].format {
        Format::Analysis => read_each(saved::read),
        Format::EtcdTrace => vec![etcd_trace::read(documents)],
        Format::CcfTrace => vec![ccf_trace::read(documents)],
        Format::Otlp => vec![otlp::read(documents)],
        Format::ShiViz => vec![shiviz::read(documents)],
        Format::Jepsen => jepsen::read(documents, history_start),
        Format::Porcupine => read_each(porcupine::read),
        Format::Itf => read_each(|document| behaviour::to_analysis(document, &itf::read(document))),
        Format::Tlc => read_each(|document| behaviour::to_analysis(document, &tlc::read(&document.text))),
        Format::Journal => read_each(journal::read_journal),
        Format::CcfScenario => {
            suggest_command("quorumscope trace convert --format scenario` and then `quorumscope run")
        }
        Format::OwnTrace => suggest_command("quorumscope trace show"),
        Format::OwnScenario => suggest_command("quorumscope run"),
    }
}
