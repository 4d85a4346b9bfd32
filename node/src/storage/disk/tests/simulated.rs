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
use crate::storage::disk::directory::{BLOCK, Directory, File, Lock};
use crate::storage::disk::volume::Volume;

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
        let torn = Self::Torn(rng.below(BLOCK as u64) as usize >> rng.below(12));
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
    blocks: BTreeMap<usize, Arc<[u8; BLOCK]>>,
    length: u64,
}

#[derive(Clone, Default)]
struct Inode {
    cached: Content,
    durable: Content,
    dirty: BTreeSet<usize>,
}

impl Inode {
    fn write_back(&mut self, outcome: &mut dyn FnMut() -> WriteOutcome) {
        for number in std::mem::take(&mut self.dirty) {
            let mut block = self.cached.blocks[&number].clone();
            match outcome() {
                WriteOutcome::Lost => continue,
                WriteOutcome::Kept => {}
                WriteOutcome::Torn(offset) => {
                    Arc::make_mut(&mut block)[offset..].copy_from_slice(&[0xA5; BLOCK][offset..])
                }
            }
            self.durable.blocks.insert(number, block);
        }
        if self.durable.length != self.cached.length && outcome() != WriteOutcome::Lost {
            self.durable.length = self.cached.length;
        }
    }
}

/// The disk and the page cache at one moment.
#[derive(Clone, Default)]
pub(super) struct SimDisk {
    inodes: Vec<Arc<Inode>>,
    names: BTreeMap<String, usize>,
    durable_names: BTreeMap<String, usize>,
    /// Unsynced directory changes: the removed name, the added name and the inode.
    renames: Vec<(Option<String>, Option<String>, usize)>,
    /// A file and a block that cannot be read.
    pub(super) unreadable: Option<(String, usize)>,
    pub(super) capacity: u64,
    /// Bytes used by other programs.
    pub(super) foreign: u64,
}

impl SimDisk {
    pub(super) fn new() -> Self {
        Self { capacity: 1 << 30, ..Self::default() }
    }

    /// Simulates a power loss. `outcome` is called for each unsynced change.
    pub(super) fn power_loss(mut self, mut outcome: impl FnMut() -> WriteOutcome) -> Self {
        for (old, new, inode) in std::mem::take(&mut self.renames) {
            if outcome() == WriteOutcome::Lost {
                continue;
            }
            if let Some(old) = old {
                self.durable_names.remove(&old);
            }
            if let Some(new) = new {
                self.durable_names.insert(new, inode);
            }
        }
        self.names = self.durable_names.clone();
        for inode in self.names.values() {
            let inode = Arc::make_mut(&mut self.inodes[*inode]);
            inode.write_back(&mut outcome);
            let length = inode.durable.length;
            inode.durable.blocks.retain(|number, _| ((number * BLOCK) as u64) < length);
            inode.cached = inode.durable.clone();
        }
        self
    }

    /// Simulates the kernel evicting all clean pages.
    pub(super) fn evict(mut self) -> Self {
        for inode in self.names.values() {
            let Inode { cached, durable, dirty } = Arc::make_mut(&mut self.inodes[*inode]);
            let unsynced: Vec<_> = dirty.iter().map(|number| (*number, cached.blocks[number].clone())).collect();
            cached.blocks = durable.blocks.clone();
            cached.blocks.extend(unsynced);
        }
        self
    }

    /// Flips one bit of a synced file.
    pub(super) fn flip(mut self, name: &str, bit: u64) -> Self {
        let inode = Arc::make_mut(&mut self.inodes[self.names[name]]);
        let byte = bit as usize / 8;
        let block = inode.durable.blocks.entry(byte / BLOCK).or_insert_with(|| Arc::new([0; BLOCK]));
        Arc::make_mut(block)[byte % BLOCK] ^= 1 << (bit % 8);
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
            for (block, start) in (0..length).step_by(BLOCK).enumerate() {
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
                inode.cached.blocks.retain(|number, _| ((number * BLOCK) as u64) < length);
            }
            FileFault::Zeroed(block) => drop(inode.cached.blocks.remove(&block)),
            FileFault::ZeroedFrom(block) => inode.cached.blocks.retain(|number, _| *number < block),
            FileFault::Deleted => {
                self.names.remove(name);
                self.durable_names.remove(name);
            }
        }
        inode.durable = inode.cached.clone();
        inode.dirty.clear();
        self
    }

    pub(super) fn files(&self) -> Vec<(String, u64)> {
        self.names.iter().map(|(name, inode)| (name.clone(), self.inodes[*inode].cached.length)).collect()
    }

    pub(super) fn used(&self) -> u64 {
        self.names.values().map(|inode| self.inodes[*inode].cached.length).sum()
    }

    pub(super) fn free(&self) -> u64 {
        self.capacity.saturating_sub(self.used() + self.foreign)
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
        self.renames.push((old.map(Into::into), new.map(Into::into), inode));
        Ok(())
    }

    /// Extends an inode to at least `length` bytes and returns it.
    fn grow(&mut self, inode: usize, length: u64) -> io::Result<&mut Inode> {
        let growth = length.saturating_sub(self.inodes[inode].cached.length);
        if growth > self.free() {
            return Err(ErrorKind::StorageFull.into());
        }
        let inode = Arc::make_mut(&mut self.inodes[inode]);
        inode.cached.length += growth;
        Ok(inode)
    }
}

/// A machine with a running process.
pub(super) struct SimProcess {
    pub(super) machine: SimDisk,
    /// The machine after each operation, if a test records it.
    pub(super) trace: Option<Vec<SimDisk>>,
    /// The process is killed after this many operations.
    pub(super) killed_after: u64,
    /// A sync of a file fails after this many syncs.
    pub(super) sync_fails_after: u64,
    /// Whether the failing sync reports a full disk.
    pub(super) sync_lacks_space: bool,
    /// The number of waits for disk space. Each wait frees a few blocks of other programs, or kills
    /// the process if none remain.
    pub(super) pauses: u64,
    volume: Arc<Volume>,
    /// Whether one of these faults has happened.
    pub(super) failed: bool,
    rng: Rng,
}

#[derive(Clone)]
pub(super) struct SimDirectory(Arc<Mutex<SimProcess>>);

impl SimDirectory {
    pub(super) fn new(machine: SimDisk, seed: u64) -> Self {
        let process = SimProcess {
            machine,
            trace: None,
            killed_after: u64::MAX,
            sync_fails_after: u64::MAX,
            sync_lacks_space: false,
            pauses: 0,
            volume: Arc::default(),
            failed: false,
            rng: Rng::new(seed, 1),
        };
        Self(Arc::new(Mutex::new(process)))
    }

    pub(super) fn get(&self) -> MutexGuard<'_, SimProcess> {
        self.0.lock().unwrap()
    }

    fn operate(&self, operation: impl FnOnce(&mut SimProcess) -> io::Result<()>) -> io::Result<()> {
        let process = &mut *self.get();
        process.failed |= process.killed_after == 0;
        process.killed_after = process.killed_after.checked_sub(1).ok_or_else(|| io::Error::other("killed"))?;
        let result = operation(process);
        if let Some(trace) = &mut process.trace {
            trace.push(process.machine.clone());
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
        Ok(self.get().machine.files())
    }

    fn open(&self, name: &str, create: bool) -> io::Result<Box<dyn File>> {
        if create && !self.get().machine.names.contains_key(name) {
            self.operate(|process| process.machine.rename(None, Some(name)))?;
        }
        let inode = *self.get().machine.names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(Box::new(SimFile { dir: self.clone(), name: name.into(), inode }))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.operate(|process| process.machine.rename(Some(from), Some(to)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.operate(|process| process.machine.rename(Some(name), None))
    }

    fn sync(&self) -> io::Result<()> {
        self.operate(|SimProcess { machine, .. }| {
            machine.durable_names = machine.names.clone();
            machine.renames = Vec::new();
            Ok(())
        })
    }

    fn space(&self) -> io::Result<Space> {
        let machine = &self.get().machine;
        Ok(Space { size: machine.capacity, free: machine.free() })
    }

    fn volume(&self) -> io::Result<Arc<Volume>> {
        Ok(self.get().volume.clone())
    }

    fn pause(&self) -> io::Result<()> {
        let process = &mut *self.get();
        process.pauses += 1;
        if process.machine.foreign == 0 {
            process.killed_after = 0;
        }
        process.machine.foreign = process.machine.foreign.saturating_sub(2 * BLOCK as u64);
        process.failed |= process.killed_after == 0;
        if process.killed_after == 0 { Err(io::Error::other("killed")) } else { Ok(()) }
    }
}

struct SimFile {
    dir: SimDirectory,
    name: String,
    inode: usize,
}

impl File for SimFile {
    fn read(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        let machine = &self.dir.get().machine;
        let content = &machine.inodes[self.inode].cached;
        if offset + buffer.len() as u64 > content.length {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        for (part, number) in buffer.chunks_mut(BLOCK).zip(offset as usize / BLOCK..) {
            if machine.unreadable.as_ref().is_some_and(|(name, block)| (name, *block) == (&self.name, number)) {
                return Err(io::Error::other("input/output error"));
            }
            part.copy_from_slice(&content.blocks.get(&number).map_or(&[0; BLOCK], |block| block)[..part.len()]);
        }
        Ok(())
    }

    fn write(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        assert_eq!(offset % BLOCK as u64, 0, "a write starts on a block");
        for (part, number) in bytes.chunks(BLOCK).zip(offset as usize / BLOCK..) {
            self.dir.operate(|process| {
                let inode = process.machine.grow(self.inode, (number * BLOCK + part.len()) as u64)?;
                let mut block = [0; BLOCK];
                block[..part.len()].copy_from_slice(part);
                inode.cached.blocks.insert(number, Arc::new(block));
                inode.dirty.insert(number);
                Ok(())
            })?;
        }
        Ok(())
    }

    fn allocate(&self, length: u64) -> io::Result<()> {
        self.dir.operate(|process| process.machine.grow(self.inode, length).map(drop))
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.dir.operate(|process| {
            let Inode { cached, .. } = Arc::make_mut(&mut process.machine.inodes[self.inode]);
            assert!(cached.blocks.is_empty(), "only the reserve is shortened");
            cached.length = length;
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.dir.operate(|process| {
            let fails = process.sync_fails_after == 0;
            process.sync_fails_after = process.sync_fails_after.wrapping_sub(1);
            process.failed |= fails;
            let mut outcome = || if fails { WriteOutcome::generate(&mut process.rng) } else { WriteOutcome::Kept };
            Arc::make_mut(&mut process.machine.inodes[self.inode]).write_back(&mut outcome);
            let kind = if process.sync_lacks_space { ErrorKind::StorageFull } else { ErrorKind::Other };
            if fails { Err(io::Error::new(kind, "input/output error")) } else { Ok(()) }
        })
    }
}
