//! Tracks which data in a node's directory has been synced, and discards the rest in a power loss.
//!
//! The program uses real files. Each sync takes a copy of the file, and a power loss writes the copies back. Following
//! the writes instead would miss memory-mapped files. Copies are kept by inode, because stores rename and replace files.
//!
//! Creating, renaming and removing a file are durable at once. POSIX does not promise that, but SQLite, bbolt, LMDB and
//! LevelDB all rely on it in their default configurations.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs::{self, File, Permissions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use quorumscope_maelstrom::{CrashMode, PowerLoss};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use walkdir::WalkDir;
use walkdir::os::unix::MetadataExt as _;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;

/// The unit in which files are copied.
const CHUNK_BYTES: usize = 16 << 10;

const ZEROS: &[u8] = &[0; CHUNK_BYTES];

/// The limit for the copies of one node. Holes and chunks of zeros do not count.
const MAX_COPIED_BYTES: usize = 128 << 20;

/// The storage of one node. It outlives the node's processes.
pub struct Disk {
    /// The canonical path of the node's directory.
    pub dir: PathBuf,
    pub mode: CrashMode,
    /// The files that have been synced, by inode.
    files: BTreeMap<u64, TrackedFile>,
}

struct TrackedFile {
    /// Keeps the inode number from being reused. The node does not share this descriptor, so it holds no locks.
    file: File,
    durable: Image,
    /// The content at the start of each sync in progress, with the time at which the sync completes.
    syncing: VecDeque<(u64, Image)>,
}

/// The content of a file.
#[derive(Default, PartialEq, Eq)]
struct Image {
    length: u64,
    /// Chunks of `CHUNK_BYTES` by offset. A missing chunk consists of zeros.
    chunks: BTreeMap<u64, Vec<u8>>,
}

impl Disk {
    pub fn new(dir: PathBuf, mode: CrashMode) -> Self {
        Self { dir, mode, files: BTreeMap::new() }
    }

    /// Copies a file. The copy becomes durable when `complete_syncs` reaches `done_ns`.
    pub fn begin_sync(&mut self, path: &Path, done_ns: u64) -> io::Result<()> {
        let tracked = self.track(path)?;
        tracked.syncing.push_back((done_ns, Image::read(&tracked.file)?));
        Ok(())
    }

    pub fn complete_syncs(&mut self, now_ns: u64) {
        for tracked in self.files.values_mut() {
            while let Some((_, image)) = tracked.syncing.pop_front_if(|(done_ns, _)| *done_ns <= now_ns) {
                tracked.durable = image;
            }
        }
    }

    /// Makes a range of a file durable at once, after a synchronous write.
    pub fn sync_range(&mut self, path: &Path, range: Range<u64>) -> io::Result<()> {
        let TrackedFile { file, durable, syncing } = self.track(path)?;
        let range = range.start..range.end.min(file.metadata()?.len());
        for image in syncing.iter_mut().map(|(_, image)| image).chain([durable]) {
            image.copy_range(file, range.clone())?;
        }
        Ok(())
    }

    /// Returns one path for each regular file in the directory. Omits symbolic links, and files with a hard link
    /// outside the directory.
    pub fn regular_files(&self) -> io::Result<Vec<PathBuf>> {
        let mut link_counts = BTreeMap::<u64, u64>::new();
        let mut paths = Vec::new();
        for entry in WalkDir::new(&self.dir).follow_root_links(false).same_file_system(true).sort_by_file_name() {
            let entry = entry?;
            let metadata = entry.metadata()?;
            let link_count = link_counts.entry(metadata.ino()).or_default();
            *link_count += 1;
            if metadata.is_file() && *link_count == metadata.nlink() {
                paths.push(entry.into_path());
            }
        }
        Ok(paths)
    }

    /// Implements `Hosts::lose_power`. No process of the node may be running.
    pub fn lose_power(&mut self, mut loss: PowerLoss) -> io::Result<Vec<(String, u64)>> {
        let mut losses = Vec::new();
        for path in self.regular_files()? {
            let TrackedFile { file, durable, syncing } = self.track(&path)?;
            syncing.clear();
            let current = Image::read(file)?;
            if current == *durable {
                continue;
            }
            let lost_bytes = revert(&open_for_writing(&path)?, &current, durable, &mut loss)?;
            // Whatever has survived is on the disk.
            *durable = Image::read(file)?;
            if lost_bytes > 0 {
                losses.push((path.strip_prefix(&self.dir).unwrap_or(&path).display().to_string(), lost_bytes));
            }
        }
        Ok(losses)
    }

    fn track(&mut self, path: &Path) -> io::Result<&mut TrackedFile> {
        self.files.retain(|_, tracked| tracked.file.metadata().is_ok_and(|metadata| metadata.nlink() > 0));
        let images = self
            .files
            .values()
            .flat_map(|tracked| tracked.syncing.iter().map(|(_, image)| image).chain([&tracked.durable]));
        check_size(images.map(|image| image.chunks.len()).sum())?;

        let file = File::open(path)?;
        let entry = self.files.entry(file.metadata()?.ino());
        Ok(entry.or_insert(TrackedFile { file, durable: Image::default(), syncing: VecDeque::new() }))
    }
}

impl Image {
    /// Skips holes, because stores preallocate large files.
    fn read(file: &File) -> io::Result<Self> {
        let mut image = Self { length: file.metadata()?.len(), chunks: BTreeMap::new() };
        let mut end = 0;
        loop {
            let start = match seek(file, SeekFrom::Data(end)) {
                Err(Errno::NXIO) => return Ok(image),
                start => start?,
            };
            end = seek(file, SeekFrom::Hole(start))?;
            image.copy_range(file, start..end)?;
        }
    }

    fn copy_range(&mut self, file: &File, mut range: Range<u64>) -> io::Result<()> {
        while !range.is_empty() {
            let start = range.start as usize % CHUNK_BYTES;
            let offset = range.start - start as u64;
            let end = CHUNK_BYTES.min((range.end - offset) as usize);
            let mut chunk = self.chunks.remove(&offset).unwrap_or_else(|| ZEROS.to_vec());
            file.read_exact_at(&mut chunk[start..end], range.start)?;
            if chunk != ZEROS {
                self.chunks.insert(offset, chunk);
                check_size(self.chunks.len())?;
            }
            range.start = offset + end as u64;
            self.length = self.length.max(range.start);
        }
        Ok(())
    }

    fn sectors(&self, offset: u64) -> impl Iterator<Item = &[u8]> {
        self.chunks.get(&offset).map_or(ZEROS, Vec::as_slice).chunks(SECTOR_BYTES)
    }
}

/// Reverts `file` from `current` towards `durable`. Returns the number of bytes that no longer match `current`.
fn revert(file: &File, current: &Image, durable: &Image, loss: &mut PowerLoss) -> io::Result<u64> {
    let mut is_lost = || match loss {
        PowerLoss::Total => true,
        PowerLoss::Torn(rng) => rng.below(2) == 0,
    };
    let length = if is_lost() { durable.length } else { current.length };
    let common_length = length.min(current.length);
    let mut lost_bytes = length.abs_diff(current.length);

    let chunk_offsets: BTreeSet<u64> = current.chunks.keys().chain(durable.chunks.keys()).copied().collect();
    for chunk_offset in chunk_offsets {
        let sectors = current.sectors(chunk_offset).zip(durable.sectors(chunk_offset));
        for (offset, (new, old)) in (chunk_offset..length).step_by(SECTOR_BYTES).zip(sectors) {
            // If a truncation is lost, the data after it returns.
            if new != old && (offset >= current.length || is_lost()) {
                file.write_all_at(old, offset)?;
                let compared_bytes = common_length.saturating_sub(offset) as usize;
                let byte_pairs = new.iter().zip(old).take(compared_bytes);
                lost_bytes += byte_pairs.filter(|(new, old)| new != old).count() as u64;
            }
        }
    }
    file.set_len(length)?;
    Ok(lost_bytes)
}

/// Opens a file even if the node has made it read-only.
fn open_for_writing(path: &Path) -> io::Result<File> {
    let permissions = fs::metadata(path)?.permissions();
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    let file = File::options().write(true).open(path);
    fs::set_permissions(path, permissions)?;
    file
}

fn check_size(chunks: usize) -> io::Result<()> {
    if chunks * CHUNK_BYTES <= MAX_COPIED_BYTES {
        return Ok(());
    }
    Err(io::Error::other(format!("the files exceed the limit of {} MiB", MAX_COPIED_BYTES >> 20)))
}
