//! The file in the data directory that keeps a node's symptoms.
//!
//! A thread appends each report, so that a slow or full disk never delays the node. It rewrites the file from memory when
//! that has grown to twice the retained symptoms, and after a failed write. Nothing is synced, so a power loss can cut the
//! last lines off, and readers skip those.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::Duration;

use quorumscope_core::record::{MAX_SYMPTOMS, Symptom, SymptomFileHeader, SymptomLog};
use serde::Serialize;
use tokio::sync::oneshot;

const MAX_LINES: usize = 2 * MAX_SYMPTOMS;

/// Far above the size of [`MAX_LINES`] lines.
const MAX_READ_BYTES: u64 = 4 << 20;

const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Sends reports to the thread, which ends when this is dropped.
pub(super) struct SymptomFile {
    reports: SyncSender<Symptom>,
}

struct FileWriter {
    path: PathBuf,
    header: SymptomFileHeader,
    log: SymptomLog,
    /// The open file and its number of symptoms. `None` if it must be rewritten.
    file: Option<(File, usize)>,
    has_warned: bool,
}

impl SymptomFile {
    /// Reads the symptoms that the node has written before. The receiver closes when the thread has ended.
    ///
    /// # Errors
    /// The thread cannot be started.
    pub(super) fn open(dir: &Path, header: SymptomFileHeader) -> io::Result<(Self, SymptomLog, oneshot::Receiver<()>)> {
        let path = dir.join(format!("{}.{}", header.node, SymptomFileHeader::EXTENSION));
        let log = read(&path, &header).unwrap_or_default();
        let mut writer = FileWriter { path, header, log: log.clone(), file: None, has_warned: false };
        // Whoever lists or copies the directory of a started node finds no temporary file.
        writer.write(None);
        let (reports, queue) = sync_channel(MAX_SYMPTOMS);
        let (running, exited) = oneshot::channel();
        std::thread::Builder::new().name("symptoms".into()).spawn(move || {
            writer.run(&queue);
            drop(running);
        })?;
        Ok((Self { reports }, log, exited))
    }

    /// Drops the report if the disk has hung for so long that the queue is full.
    pub(super) fn append(&self, symptom: Symptom) {
        drop(self.reports.try_send(symptom));
    }
}

fn read(path: &Path, header: &SymptomFileHeader) -> Option<SymptomLog> {
    let mut bytes = Vec::new();
    File::open(path).ok()?.take(MAX_READ_BYTES).read_to_end(&mut bytes).ok()?;
    let mut lines = bytes.split(|byte| *byte == b'\n');
    let stored: SymptomFileHeader = serde_json::from_slice(lines.next()?).ok()?;
    if (stored.quorumscope_symptoms, stored.cluster) != (header.quorumscope_symptoms, header.cluster) {
        return None;
    }
    let mut log = SymptomLog::default();
    for symptom in lines.filter_map(|line| serde_json::from_slice::<Symptom>(line).ok()) {
        if symptom.node == header.node {
            log.insert(symptom);
        }
    }
    Some(log)
}

fn to_line(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always encode") + "\n"
}

impl FileWriter {
    fn run(&mut self, queue: &Receiver<Symptom>) {
        loop {
            match queue.recv_timeout(RETRY_INTERVAL) {
                Ok(symptom) => {
                    self.log.insert(symptom.clone());
                    self.write(Some(&symptom));
                }
                Err(RecvTimeoutError::Timeout) => self.write(None),
                Err(RecvTimeoutError::Disconnected) => return,
            }
        }
    }

    /// Brings the file up to date with `log`, of which it lacks at most `latest` if it is open.
    fn write(&mut self, latest: Option<&Symptom>) {
        let result = match (self.file.take(), latest) {
            (Some(open), None) => Ok(open),
            (Some((mut file, lines)), Some(latest)) if lines < MAX_LINES => {
                file.write_all(to_line(latest).as_bytes()).map(|()| (file, lines + 1))
            }
            (Some(_) | None, _) => self.rewrite(),
        };
        if let Err(error) = &result
            && !self.has_warned
        {
            tracing::warn!(file = %self.path.display(), %error, "cannot write the symptoms; retrying");
        }
        self.has_warned = result.is_err();
        self.file = result.ok();
    }

    fn rewrite(&self) -> io::Result<(File, usize)> {
        let text = to_line(&self.header) + &String::from_iter(self.log.list().iter().map(to_line));
        let temporary = self.path.with_extension("new");
        let mut file = File::options().write(true).create(true).truncate(true).mode(0o600).open(&temporary)?;
        if let Err(error) = file.write_all(text.as_bytes()).and_then(|()| fs::rename(&temporary, &self.path)) {
            drop(fs::remove_file(&temporary));
            return Err(error);
        }
        Ok((file, self.log.list().len()))
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_core::record::SymptomKind;
    use quorumscope_core::types::{NodeId, TimeDelta};

    use super::*;

    fn writer(dir: &Path) -> FileWriter {
        let header = SymptomFileHeader {
            quorumscope_symptoms: SymptomFileHeader::VERSION,
            cluster: 7,
            name: "bank".into(),
            protocol: "raft".into(),
            node: NodeId(1),
            voters: vec![NodeId(1)],
        };
        FileWriter {
            path: dir.join("n1.qs-symptoms"),
            header,
            log: SymptomLog::default(),
            file: None,
            has_warned: false,
        }
    }

    fn report(writer: &mut FileWriter, unix_us: u64) {
        let pause =
            Symptom { node: NodeId(1), unix_us, duration: TimeDelta(1), is_ongoing: false, kind: SymptomKind::Paused };
        writer.log.insert(pause.clone());
        writer.write(Some(&pause));
    }

    #[test]
    fn file_stays_bounded_and_keeps_the_newest() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path());
        for unix_us in 0..5_000 {
            report(&mut writer, unix_us);
        }
        assert!(fs::read_to_string(&writer.path).unwrap().lines().count() <= MAX_LINES + 1);
        assert_eq!(read(&writer.path, &writer.header).as_ref(), Some(&writer.log));
    }

    #[test]
    fn truncated_file_loses_only_its_last_line() {
        let dir = tempfile::tempdir().unwrap();
        let mut writer = writer(dir.path());
        for unix_us in 0..3 {
            report(&mut writer, unix_us);
        }
        let bytes = fs::read(&writer.path).unwrap();
        for length in 0..bytes.len() {
            fs::write(&writer.path, &bytes[..length]).unwrap();
            let whole_lines = bytes[..=length].split(|byte| *byte == b'\n').count() - 1;
            let log = read(&writer.path, &writer.header).unwrap_or_default();
            assert_eq!(log.list(), &writer.log.list()[..whole_lines.saturating_sub(1)], "{length}");
        }
    }

    #[test]
    fn symptoms_of_a_failed_write_are_written_later() {
        let dir = tempfile::tempdir().unwrap();
        let missing_dir = dir.path().join("data");
        let mut writer = writer(&missing_dir);
        report(&mut writer, 1);
        fs::create_dir(&missing_dir).unwrap();
        writer.write(None);
        assert_eq!(read(&writer.path, &writer.header).unwrap().list().len(), 1);
    }
}
