//! Finds a `write_batch` that commits the data and the position one after the other, once `Batch::run` has returned.
//!
//! The test cannot interrupt that code. It takes the files from before a commit instead, and applies one file's change,
//! or a prefix of what was appended to it. The order of the store's writes is unknown, so no crash may be able to leave
//! such a mixture. One that fails to open therefore proves nothing. Only these results count:
//!
//! - One file carries just the data, and another just the position. Either order of writing them is then unsafe.
//! - One log carries the whole commit, and a prefix of it carries half.

use std::fmt::Debug;
use std::os::unix::fs::MetadataExt as _;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::{fs, io};

use quorumscope_core::machine::{DiskResult, DiskStateMachine};

use super::{Commit, Run, copy_directory, read_positions};

/// The number of commits in each run. They are the first of a database, before it reuses the space in its log.
const EXAMINED_COMMITS: u32 = 2;

/// The number of points at which the appended bytes are cut off.
const CUTS: usize = 16;

const SEPARATE_COMMITS_RULE: &str = "`write_batch` must commit the data and the position in one atomic step";

/// The part of a commit that a database has after a crash.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Recovered {
    All,
    OnlyData,
    OnlyPosition,
    /// The database has none of the commit, has other data, or fails.
    Inconclusive,
}

/// A commit, and a copy of the files before it.
struct Transition {
    old_dir: PathBuf,
    old: Commit,
    new: Commit,
}

impl<D: DiskStateMachine<Output: Debug + PartialEq>, T: Debug + PartialEq> Run<'_, D, T> {
    pub(super) fn tear_commits(&mut self) -> DiskResult {
        let mut replica = self.create_replica()?;
        let mut examined_commits = 0;
        while examined_commits < EXAMINED_COMMITS && replica.current.applied < self.steps.len() {
            replica.sync()?;
            let old_dir = self.create_directory()?;
            copy_directory(&replica.dir, &old_dir)?;
            let old_files = list_files(&replica.dir)?;
            let old = replica.current.clone();
            self.apply_batch(&mut replica)?;
            replica.sync()?;

            let transition = Transition { old_dir, old, new: replica.current.clone() };
            if self.contents[transition.old.applied] != self.contents[transition.new.applied] {
                self.examine_files(&transition, &replica.dir, &old_files)?;
                examined_commits += 1;
            }
            fs::remove_dir_all(transition.old_dir)?;
        }
        Ok(())
    }

    fn examine_files(&mut self, transition: &Transition, new_dir: &Path, old_files: &[FileId]) -> DiskResult {
        let mut data_file = None;
        let mut position_file = None;
        for file in list_files(new_dir)? {
            let name = file.path.strip_prefix(new_dir)?;
            let new_bytes = fs::read(&file.path)?;
            let old_bytes = fs::read(transition.old_dir.join(name)).unwrap_or_default();
            if new_bytes == old_bytes {
                continue;
            }
            // A file that was replaced by a rename is never partly written.
            let is_appended = old_files.contains(&file) && new_bytes.starts_with(&old_bytes);
            match self.recover_with(transition, name, &new_bytes)? {
                Recovered::All if is_appended => self.examine_log(transition, name, &new_bytes, old_bytes.len())?,
                Recovered::OnlyData => data_file = Some(name.display().to_string()),
                Recovered::OnlyPosition => position_file = Some(name.display().to_string()),
                Recovered::All | Recovered::Inconclusive => {}
            }
        }

        let (Some(data_file), Some(position_file)) = (data_file, position_file) else { return Ok(()) };
        Err(format!(
            "a crash between the writes to `{data_file}` and `{position_file}` would separate the data from its \
             position; {SEPARATE_COMMITS_RULE}"
        )
        .into())
    }

    fn examine_log(&mut self, transition: &Transition, name: &Path, log: &[u8], old_length: usize) -> DiskResult {
        let step = (log.len() - old_length).div_ceil(CUTS);
        for length in (old_length..log.len()).rev().step_by(step) {
            let recovered = self.recover_with(transition, name, &log[..length])?;
            if matches!(recovered, Recovered::OnlyData | Recovered::OnlyPosition) {
                return Err(format!(
                    "a crash after byte {length} of `{}` would separate the data from its position; \
                     {SEPARATE_COMMITS_RULE}",
                    name.display()
                )
                .into());
            }
        }
        Ok(())
    }

    /// Opens the files from before the commit, with `bytes` in the file `name`.
    fn recover_with(&mut self, transition: &Transition, name: &Path, bytes: &[u8]) -> io::Result<Recovered> {
        let Transition { old_dir, old, new } = transition;
        let dir = self.create_directory()?;
        copy_directory(old_dir, &dir)?;
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap_or(&dir))?;
        fs::write(path, bytes)?;

        let result = catch_unwind(AssertUnwindSafe(|| -> DiskResult<_> {
            let mut database = (self.test.open)(&dir)?;
            Ok(((self.test.read_contents)(&database)?, read_positions(&mut database)?))
        }));
        fs::remove_dir_all(dir)?;
        let Ok(Ok((contents, positions))) = result else { return Ok(Recovered::Inconclusive) };

        let is_recovered = |data: &Commit, position: &Commit| {
            contents == self.contents[data.applied] && positions == position.position_values()
        };
        Ok(if is_recovered(new, new) {
            Recovered::All
        } else if is_recovered(new, old) {
            Recovered::OnlyData
        } else if is_recovered(old, new) {
            Recovered::OnlyPosition
        } else {
            Recovered::Inconclusive
        })
    }
}

#[derive(PartialEq, Eq)]
struct FileId {
    path: PathBuf,
    inode: u64,
}

fn list_files(dir: &Path) -> io::Result<Vec<FileId>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            files.extend(list_files(&entry.path())?);
        } else {
            files.push(FileId { path: entry.path(), inode: entry.metadata()?.ino() });
        }
    }
    Ok(files)
}
