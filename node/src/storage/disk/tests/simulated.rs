//! An in-memory directory with a simulated page cache. Can record its state after each operation.
//!
//! A power loss keeps everything that was synced. Any subset of the blocks, lengths and names written since then
//! survives, and a block may contain garbage. A failed sync writes any subset of the dirty blocks and marks all of them
//! as clean.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::sync::{Arc, Mutex, MutexGuard};

use quorumscope_core::rng::Rng;

use crate::storage::disk::account::Space;
use crate::storage::disk::directory::{BLOCK_BYTES, Directory, File, Lock};
use crate::storage::disk::volume::Volume;

/// The byte that fills the rest of a torn block.
const GARBAGE: u8 = 0xA5;

/// The outcome of one unsynced change.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum WriteOutcome {
    Lost,
    Kept,
    /// A block is kept up to this byte, and garbage follows. A name or a length is kept.
    Torn(usize),
}

impl WriteOutcome {
    pub(super) fn generate(rng: &mut Rng) -> Self {
        let torn = Self::Torn(rng.below(BLOCK_BYTES as u64) as usize >> rng.below(12));
        match rng.below(4) {
            0 => Self::Lost,
            1 | 2 => Self::Kept,
            _ => torn,
        }
    }
}

/// Damage to synced data.
#[derive(Clone, Copy, Debug)]
pub(super) enum FileFault {
    /// The file keeps this many bytes.
    TruncatedTo(u64),
    /// This block reads as zeros.
    Zeroed(usize),
    /// This block and all later ones read as zeros.
    ZeroedFrom(usize),
    Deleted,
}

#[derive(Clone, Default)]
struct Content {
    /// Missing blocks read as zeros.
    blocks: BTreeMap<usize, Arc<[u8; BLOCK_BYTES]>>,
    length: u64,
}

#[derive(Clone, Default)]
struct Inode {
    cached: Content,
    durable: Content,
    dirty_blocks: BTreeSet<usize>,
}

impl Inode {
    fn write_back(&mut self, outcome: &mut dyn FnMut() -> WriteOutcome) {
        for block_number in std::mem::take(&mut self.dirty_blocks) {
            let mut block = self.cached.blocks[&block_number].clone();
            match outcome() {
                WriteOutcome::Lost => continue,
                WriteOutcome::Kept => {}
                WriteOutcome::Torn(offset) => {
                    Arc::make_mut(&mut block)[offset..].copy_from_slice(&[GARBAGE; BLOCK_BYTES][offset..])
                }
            }
            self.durable.blocks.insert(block_number, block);
        }
        if self.durable.length != self.cached.length && outcome() != WriteOutcome::Lost {
            self.durable.length = self.cached.length;
        }
    }
}

/// A change to the directory. A creation has no old name, and a removal no new one.
#[derive(Clone)]
struct Rename {
    old_name: Option<String>,
    new_name: Option<String>,
    inode: usize,
}

/// The disk and the page cache at one moment.
#[derive(Clone, Default)]
pub(super) struct SimDisk {
    inodes: Vec<Arc<Inode>>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    unsynced_renames: Vec<Rename>,
    /// A file and a block that cannot be read.
    pub(super) unreadable: Option<(String, usize)>,
    pub(super) capacity: u64,
    /// Bytes used by other programs.
    pub(super) foreign_bytes: u64,
}

impl SimDisk {
    pub(super) fn new() -> Self {
        Self { capacity: 1 << 30, ..Self::default() }
    }

    /// Simulates a power loss. `outcome` is called for each unsynced change.
    pub(super) fn power_loss(mut self, mut outcome: impl FnMut() -> WriteOutcome) -> Self {
        for Rename { old_name, new_name, inode } in std::mem::take(&mut self.unsynced_renames) {
            if outcome() == WriteOutcome::Lost {
                continue;
            }
            if let Some(old_name) = old_name {
                self.durable_names.remove(&old_name);
            }
            if let Some(new_name) = new_name {
                self.durable_names.insert(new_name, inode);
            }
        }
        self.names = self.durable_names.clone();
        for inode in self.names.values() {
            let inode = Arc::make_mut(&mut self.inodes[*inode]);
            inode.write_back(&mut outcome);
            let length = inode.durable.length;
            inode.durable.blocks.retain(|block_number, _| ((block_number * BLOCK_BYTES) as u64) < length);
            inode.cached = inode.durable.clone();
        }
        self
    }

    /// Simulates the kernel evicting all clean pages.
    pub(super) fn evict_clean_pages(mut self) -> Self {
        for inode in self.names.values() {
            let Inode { cached, durable, dirty_blocks } = Arc::make_mut(&mut self.inodes[*inode]);
            let unsynced: Vec<_> =
                dirty_blocks.iter().map(|block_number| (*block_number, cached.blocks[block_number].clone())).collect();
            cached.blocks = durable.blocks.clone();
            cached.blocks.extend(unsynced);
        }
        self
    }

    /// Flips one bit of a synced file.
    pub(super) fn flip_bit(mut self, name: &str, bit: u64) -> Self {
        let inode = Arc::make_mut(&mut self.inodes[self.names[name]]);
        let byte = bit as usize / 8;
        let block = inode.durable.blocks.entry(byte / BLOCK_BYTES).or_insert_with(|| Arc::new([0; BLOCK_BYTES]));
        Arc::make_mut(block)[byte % BLOCK_BYTES] ^= 1 << (bit % 8);
        inode.cached = inode.durable.clone();
        self
    }

    /// Decides the outcome of one file's unsynced blocks and length, if the file exists.
    pub(super) fn write_back(mut self, name: &str, outcome: WriteOutcome) -> Self {
        if let Some(inode) = self.names.get(name) {
            let inode = Arc::make_mut(&mut self.inodes[*inode]);
            inode.write_back(&mut || outcome);
            inode.cached = inode.durable.clone();
        }
        self
    }

    /// Lists the faults of each file: truncation at and within each block, zeros in and from each block, and deletion.
    pub(super) fn faults(&self) -> Vec<(String, FileFault)> {
        let mut faults = Vec::new();
        for (name, length) in self.files() {
            let mut add = |fault| faults.push((name.clone(), fault));
            add(FileFault::Deleted);
            for (block, start) in (0..length).step_by(BLOCK_BYTES).enumerate() {
                add(FileFault::TruncatedTo(start));
                add(FileFault::TruncatedTo((start + 20).min(length - 1)));
                add(FileFault::Zeroed(block));
                add(FileFault::ZeroedFrom(block));
            }
        }
        faults
    }

    /// Damages a file, both on the disk and in the page cache.
    pub(super) fn damage(mut self, name: &str, fault: FileFault) -> Self {
        let inode = Arc::make_mut(&mut self.inodes[self.names[name]]);
        match fault {
            FileFault::TruncatedTo(length) => {
                inode.cached.length = length;
                inode.cached.blocks.retain(|block_number, _| ((block_number * BLOCK_BYTES) as u64) < length);
            }
            FileFault::Zeroed(block) => drop(inode.cached.blocks.remove(&block)),
            FileFault::ZeroedFrom(block) => inode.cached.blocks.retain(|block_number, _| *block_number < block),
            FileFault::Deleted => {
                self.names.remove(name);
                self.durable_names.remove(name);
            }
        }
        inode.durable = inode.cached.clone();
        inode.dirty_blocks.clear();
        self
    }

    pub(super) fn files(&self) -> Vec<(String, u64)> {
        self.names.iter().map(|(name, inode)| (name.clone(), self.inodes[*inode].cached.length)).collect()
    }

    pub(super) fn used_bytes(&self) -> u64 {
        self.names.values().map(|inode| self.inodes[*inode].cached.length).sum()
    }

    pub(super) fn free_bytes(&self) -> u64 {
        self.capacity.saturating_sub(self.used_bytes() + self.foreign_bytes)
    }

    fn rename(&mut self, old: Option<&str>, new: Option<&str>) -> io::Result<()> {
        let inode = match old {
            Some(old) => self.names.remove(old).ok_or(ErrorKind::NotFound)?,
            None => {
                self.inodes.push(Arc::default());
                self.inodes.len() - 1
            }
        };
        if let Some(new) = new {
            self.names.insert(new.into(), inode);
        }
        self.unsynced_renames.push(Rename { old_name: old.map(Into::into), new_name: new.map(Into::into), inode });
        Ok(())
    }

    /// Extends an inode to at least `length` bytes and returns it.
    fn grow(&mut self, inode: usize, length: u64) -> io::Result<&mut Inode> {
        let growth = length.saturating_sub(self.inodes[inode].cached.length);
        if growth > self.free_bytes() {
            return Err(ErrorKind::StorageFull.into());
        }
        let inode = Arc::make_mut(&mut self.inodes[inode]);
        inode.cached.length += growth;
        Ok(inode)
    }
}

/// A disk with a running process.
pub(super) struct SimProcess {
    pub(super) sim_disk: SimDisk,
    /// The disk after each operation, if a test records it.
    pub(super) trace: Option<Vec<SimDisk>>,
    /// The process is killed after this many operations.
    pub(super) operations_until_kill: u64,
    /// A sync of a file fails after this many syncs.
    pub(super) syncs_until_failure: u64,
    /// Whether the failing sync reports a full disk.
    pub(super) sync_lacks_space: bool,
    /// The number of waits for disk space. Each wait frees a few blocks of other programs, or kills
    /// the process if none remain.
    pub(super) pauses: u64,
    volume: Arc<Volume>,
    /// Whether one of these faults has happened.
    pub(super) has_failed: bool,
    rng: Rng,
}

#[derive(Clone)]
pub(super) struct SimDirectory(Arc<Mutex<SimProcess>>);

impl SimDirectory {
    pub(super) fn new(sim_disk: SimDisk, seed: u64) -> Self {
        let process = SimProcess {
            sim_disk,
            trace: None,
            operations_until_kill: u64::MAX,
            syncs_until_failure: u64::MAX,
            sync_lacks_space: false,
            pauses: 0,
            volume: Arc::default(),
            has_failed: false,
            rng: Rng::new(seed, 1),
        };
        Self(Arc::new(Mutex::new(process)))
    }

    pub(super) fn process(&self) -> MutexGuard<'_, SimProcess> {
        self.0.lock().unwrap()
    }

    fn run_operation(&self, operation: impl FnOnce(&mut SimProcess) -> io::Result<()>) -> io::Result<()> {
        let process = &mut *self.process();
        process.has_failed |= process.operations_until_kill == 0;
        process.operations_until_kill =
            process.operations_until_kill.checked_sub(1).ok_or_else(|| io::Error::other("killed"))?;
        let result = operation(process);
        if let Some(trace) = &mut process.trace {
            trace.push(process.sim_disk.clone());
        }
        result
    }
}

impl Directory for SimDirectory {
    fn create(&self) -> io::Result<()> {
        Ok(())
    }

    fn lock(&self) -> io::Result<Option<Lock>> {
        Ok(Some(Box::new(())))
    }

    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        Ok(self.process().sim_disk.files())
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>> {
        if create && !self.process().sim_disk.names.contains_key(name) {
            self.run_operation(|process| process.sim_disk.rename(None, Some(name)))?;
        }
        let inode = *self.process().sim_disk.names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(Box::new(SimFile { dir: self.clone(), name: name.into(), inode }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.run_operation(|process| process.sim_disk.rename(Some(from), Some(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.run_operation(|process| process.sim_disk.rename(Some(name), None))
    }

    fn sync(&self) -> io::Result<()> {
        self.run_operation(|SimProcess { sim_disk, .. }| {
            sim_disk.durable_names = sim_disk.names.clone();
            sim_disk.unsynced_renames = Vec::new();
            Ok(())
        })
    }

    fn space(&self) -> io::Result<Space> {
        let sim_disk = &self.process().sim_disk;
        Ok(Space { size: sim_disk.capacity, free: sim_disk.free_bytes() })
    }

    fn volume(&self) -> io::Result<Arc<Volume>> {
        Ok(self.process().volume.clone())
    }

    fn wait_for_space(&self) -> io::Result<()> {
        let process = &mut *self.process();
        process.pauses += 1;
        if process.sim_disk.foreign_bytes == 0 {
            process.operations_until_kill = 0;
        }
        process.sim_disk.foreign_bytes = process.sim_disk.foreign_bytes.saturating_sub(2 * BLOCK_BYTES as u64);
        process.has_failed |= process.operations_until_kill == 0;
        if process.operations_until_kill == 0 { Err(io::Error::other("killed")) } else { Ok(()) }
    }
}

struct SimFile {
    dir: SimDirectory,
    name: String,
    inode: usize,
}

impl File for SimFile {
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let sim_disk = &self.dir.process().sim_disk;
        let content = &sim_disk.inodes[self.inode].cached;
        if offset + buffer.len() as u64 > content.length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        for (part, block_number) in buffer.chunks_mut(BLOCK_BYTES).zip(offset as usize / BLOCK_BYTES..) {
            if sim_disk.unreadable.as_ref().is_some_and(|(name, block)| (name, *block) == (&self.name, block_number)) {
                return Err(io::Error::other("input/output error"));
            }
            match content.blocks.get(&block_number) {
                Some(block) => part.copy_from_slice(&block[..part.len()]),
                None => part.fill(0),
            }
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        assert_eq!(offset % BLOCK_BYTES as u64, 0, "a write starts on a block");
        for (part, block_number) in bytes.chunks(BLOCK_BYTES).zip(offset as usize / BLOCK_BYTES..) {
            self.dir.run_operation(|process| {
                let inode = process.sim_disk.grow(self.inode, (block_number * BLOCK_BYTES + part.len()) as u64)?;
                let mut block = [0; BLOCK_BYTES];
                block[..part.len()].copy_from_slice(part);
                inode.cached.blocks.insert(block_number, Arc::new(block));
                inode.dirty_blocks.insert(block_number);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.dir.run_operation(|process| process.sim_disk.grow(self.inode, length).map(drop))
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.dir.run_operation(|process| {
            let Inode { cached, .. } = Arc::make_mut(&mut process.sim_disk.inodes[self.inode]);
            assert!(cached.blocks.is_empty(), "only the reserve is shortened");
            cached.length = length;
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.dir.run_operation(|process| {
            let fails = process.syncs_until_failure == 0;
            process.syncs_until_failure = process.syncs_until_failure.wrapping_sub(1);
            process.has_failed |= fails;
            let mut outcome = || if fails { WriteOutcome::generate(&mut process.rng) } else { WriteOutcome::Kept };
            Arc::make_mut(&mut process.sim_disk.inodes[self.inode]).write_back(&mut outcome);
            let kind = if process.sync_lacks_space { ErrorKind::StorageFull } else { ErrorKind::Other };
            if fails { Err(io::Error::new(kind, "input/output error")) } else { Ok(()) }
        })
    }
}
