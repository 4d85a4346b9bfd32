//! Consumes a run's records as they are produced, so that memory does not grow with their number.

use std::io::{self, BufWriter, Seek as _, Write as _};
use std::path::{Path, PathBuf};

use quorumscope_cli_system::FileType;
use quorumscope_cli_system::os::{self, File};
use quorumscope_core::record::Record;
use quorumscope_lab::scenario::Run;
use quorumscope_lab::trace::{Encoder, Header};
use quorumscope_view::run_summary::Summary;
use quorumscope_view::voters;

use crate::failure::Failure;
use crate::operator;

const BUFFER_BYTES: usize = 256 << 10;

/// Keeps the parts of the records that the report needs.
#[derive(Default)]
pub struct Collector {
    pub summary: Summary,
    /// The records about voters.
    pub voter_records: Vec<Record>,
    /// The responses to an operator.
    pub responses: Vec<Record>,
    pub trace: Option<TraceWriter>,
}

/// Streams records into an unnamed file, because the header that must precede them has their count and digest.
pub struct TraceWriter {
    path: PathBuf,
    /// Whether `path` is a symbolic link or a device, which a rename would replace.
    is_special: bool,
    encoder: Encoder,
    lines: BufWriter<File>,
}

impl Collector {
    /// Takes the run's new records.
    pub fn collect(&mut self, run: &mut Run) -> Result<(), Failure> {
        let records = run.take_records();
        for record in &records {
            self.summary.push(record, run.scenario().protocol);
            if voters::is_relevant(record) {
                self.voter_records.push(record.clone());
            }
            if operator::is_response(record, &records) {
                self.responses.push(record.clone());
            }
            if let Some(trace) = &mut self.trace {
                trace.push(record)?;
            }
        }
        Ok(())
    }
}

impl TraceWriter {
    /// Prepares a trace. `path` stays untouched until [`Self::finish`].
    pub fn new(path: &Path) -> Result<Self, Failure> {
        let is_special = os::entry_type(path).is_some_and(|found| found != FileType::File);
        // The system's temporary directory may be in memory.
        let dir = if is_special { os::temp_dir() } else { path.with_file_name(".") };
        let file = os::unnamed_file(&dir).map_err(|error| buffering_failure(path, is_special, &error))?;
        let lines = BufWriter::with_capacity(BUFFER_BYTES, file);
        Ok(Self { path: path.to_owned(), is_special, encoder: Encoder::default(), lines })
    }

    fn push(&mut self, record: &Record) -> Result<(), Failure> {
        let line = self.encoder.encode_line(record);
        self.lines.write_all(line.as_bytes()).map_err(|error| buffering_failure(&self.path, self.is_special, &error))
    }

    /// Writes a temporary file and renames it, so an interruption leaves no partial trace. Writes directly to a
    /// symbolic link or a device.
    pub fn finish(mut self, run: &Run) -> Result<(), Failure> {
        let path = self.path.clone();
        self.lines.flush().map_err(|error| buffering_failure(&path, self.is_special, &error))?;
        if self.is_special {
            return self.write_to(&path, run).map_err(|error| Failure::writing(&path, &error));
        }
        let written = quorumscope_cli_system::replace(&path, |partial_path| self.write_to(partial_path, run));
        written.map_err(|error| Failure::writing(&path, &error))
    }

    fn write_to(self, path: &Path, run: &Run) -> io::Result<()> {
        let scenario = run.scenario();
        let header = Header {
            scenario: Some(scenario.to_toml()),
            digest: Some(run.simulation().digest()),
            ..Header::recording(scenario.protocol.name(), &scenario.name)
        };
        let mut lines = self.lines.into_inner()?;
        lines.rewind()?;
        let mut file = File::create(path)?;
        file.write_all(self.encoder.finish(header).as_bytes())?;
        io::copy(&mut lines, &mut file)?;
        Ok(())
    }
}

/// Describes an error of the unnamed file. For a special `path`, that file is in the system's temporary directory.
fn buffering_failure(path: &Path, is_special: bool, error: &io::Error) -> Failure {
    if !is_special {
        return Failure::writing(path, error);
    }
    Failure::environment(format!(
        "cannot buffer the trace in {}: {error}; set TMPDIR to another directory, or write to a regular file",
        os::temp_dir().display()
    ))
}
