//! Tests an implementation of [`DiskStateMachine`] by calling it as a node would, without a cluster.
//!
//! A reference database applies each command in its own batch, and is never interrupted. A second database must pass
//! through the same states, whatever happens to it. `torn_commits` examines the files within a commit.

mod torn_commits;

use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::io::{self, BufRead as _, BufReader, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::{fs, thread};

use quorumscope_core::machine::{Batch, Context, DiskResult, DiskStateMachine, Position, SnapshotError, encoding};
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{LogIndex, WallTime};

/// The log time of the first command, which is in December 2025.
const START_TIME: WallTime = WallTime(1_765_000_000_000_000);

const MAX_TIME_STEP_US: u64 = 1_000_000;

/// Log time jumps to the next expiry before one command in this many.
const COMMANDS_PER_JUMP: u64 = 16;

const MAX_BATCH_COMMANDS: u64 = 8;

/// The reference is pinned after this many commands, and exported after the same number again.
const COMMANDS_PER_EXPORT: usize = 25;

/// The keys of successive positions. A node uses all 256.
const POSITION_KEYS: [u8; 5] = [0, 1, 2, 128, u8::MAX];

const MAX_POSITION_BYTES: u64 = 10_000;

/// A position holds the outputs of a batch, so some are large. The first large one is the eighth of a run.
const LARGE_POSITION_BYTES: usize = (1 << 20) + 1;
const POSITIONS_PER_LARGE_ONE: usize = 128;
const FIRST_LARGE_POSITION: usize = 8;

/// The most bytes that one read returns to `install`.
const MAX_READ_BYTES: u64 = 12;

/// The length at which a value in a message is cut off.
const MAX_VALUE_CHARS: usize = 400;

const INTERRUPTION_ERROR: &str = "the test has interrupted this call";

/// Checks that a [`DiskStateMachine`] keeps its data under varying batches, rollbacks, restarts, crashes and snapshot
/// installations.
///
/// A crash is simulated by copying the open database's directory, and continuing with the copy. That is what a killed
/// process leaves behind. A power loss is not simulated, so a `sync` that omits its fsync may pass.
///
/// A crash within a commit is reconstructed from the files before and after it. That finds data and positions that are
/// committed separately to two files, or appended separately to one log. It cannot find two commits within `write_batch`
/// that overwrite the same file.
///
/// # Examples
///
/// ```
/// # use quorumscope_node::{DiskResult, DiskStateMachine, testing::DiskStateMachineTest};
/// # fn example<Archive: DiskStateMachine<Command = String, Output = i64>>(
/// #     open: fn(&std::path::Path) -> DiskResult<Archive>,
/// #     all_documents: fn(&Archive) -> DiskResult<Vec<String>>,
/// # ) {
/// DiskStateMachineTest::new(open, |rng| format!("document {}", rng.below(100)), all_documents).check();
/// # }
/// ```
pub struct DiskStateMachineTest<D: DiskStateMachine, T> {
    open: Box<OpenFn<D>>,
    generate: Box<GenerateFn<D::Command>>,
    read_contents: Box<ReadFn<D, T>>,
    seeds: Range<u64>,
    commands: usize,
    has_crashes: bool,
}

type OpenFn<D> = dyn Fn(&Path) -> DiskResult<D>;
type GenerateFn<C> = dyn Fn(&mut Rng) -> C;
type ReadFn<D, T> = dyn Fn(&D) -> DiskResult<T>;

/// The first mistake that a [`DiskStateMachineTest`] has found.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("with seed {seed}, {reason}")]
#[non_exhaustive]
pub struct DiskTestFailure {
    /// The seed of the run, for [`DiskStateMachineTest::seeds`].
    pub seed: u64,
    /// The situation, the difference and the rule that it breaks.
    pub reason: String,
}

/// One command, and the reference's results.
struct Step<D: DiskStateMachine> {
    context: Context,
    command: Vec<u8>,
    effects: Effects<D::Output>,
}

#[derive(Debug, PartialEq)]
struct Effects<O> {
    expired_before: Vec<O>,
    output: O,
    expired_after: Vec<O>,
    next_expiry: Option<WallTime>,
}

/// An export of the reference.
struct Export {
    applied: usize,
    bytes: Vec<u8>,
}

/// The state of a database after a commit.
#[derive(Clone, Default)]
struct Commit {
    /// The number of steps.
    applied: usize,
    positions: BTreeMap<u8, Vec<u8>>,
}

/// A database under test, and what it should contain.
struct Replica<D> {
    database: D,
    dir: PathBuf,
    current: Commit,
    /// The earlier commits to which a crash may return: the last synced one, and those after it.
    earlier_commits: Vec<Commit>,
}

#[derive(Clone, Copy)]
enum Event {
    Rollback,
    Restart,
    Sync,
    Crash,
}

/// A run takes these in turn, one after each batch.
const EVENTS: [Event; 6] = [Event::Rollback, Event::Sync, Event::Crash, Event::Rollback, Event::Restart, Event::Sync];

/// The run of one seed.
struct Run<'a, D: DiskStateMachine, T> {
    test: &'a DiskStateMachineTest<D, T>,
    rng: Rng,
    root: &'a Path,
    directory_count: u32,
    position_count: usize,
    steps: Vec<Step<D>>,
    /// The reference's contents before the first step, and after each.
    contents: Vec<T>,
    exports: Vec<Export>,
}

impl<D: DiskStateMachine<Output: Debug + PartialEq>, T: Debug + PartialEq> DiskStateMachineTest<D, T> {
    /// `open` is as for [`OnDisk::new`](crate::OnDisk::new), and must keep all files in the directory that it receives.
    /// `generate` returns a random command. `read_contents` returns all committed data except the positions, in a form
    /// that is equal for equal data. It should not use `export`.
    pub fn new(
        open: impl Fn(&Path) -> DiskResult<D> + 'static,
        generate: impl Fn(&mut Rng) -> D::Command + 'static,
        read_contents: impl Fn(&D) -> DiskResult<T> + 'static,
    ) -> Self {
        Self {
            open: Box::new(open),
            generate: Box::new(generate),
            read_contents: Box::new(read_contents),
            seeds: 0..5,
            commands: 100,
            has_crashes: true,
        }
    }

    /// Sets the runs. The default is `0..5`.
    #[must_use]
    pub fn seeds(self, seeds: Range<u64>) -> Self {
        Self { seeds, ..self }
    }

    /// Sets the number of commands in each run. The default is 100. The contents after each stay in memory.
    #[must_use]
    pub fn commands(self, commands: usize) -> Self {
        Self { commands, ..self }
    }

    /// Replaces crashes with clean restarts. Use it for a store whose background threads change its files, because a copy
    /// of those may be inconsistent. Also use it for one that commits two files atomically through a temporary journal.
    #[must_use]
    pub fn without_crashes(self) -> Self {
        Self { has_crashes: false, ..self }
    }

    /// Runs all seeds.
    ///
    /// # Errors
    /// Returns the first mistake, or the first error of the database.
    pub fn run(&self) -> Result<(), DiskTestFailure> {
        if self.seeds.is_empty() {
            return Err(DiskTestFailure { seed: self.seeds.start, reason: "the range of seeds is empty".into() });
        }
        for seed in self.seeds.clone() {
            self.run_seed(seed).map_err(|error| DiskTestFailure { seed, reason: error.to_string() })?;
        }
        Ok(())
    }

    /// Like [`Self::run`].
    ///
    /// # Panics
    /// Panics at the first mistake.
    #[track_caller]
    pub fn check(&self) {
        if let Err(failure) = self.run() {
            panic!("{} failed the test {failure}", D::name());
        }
    }

    fn run_seed(&self, seed: u64) -> DiskResult {
        let root = tempfile::TempDir::with_prefix("quorumscope-")?;
        let mut run = Run {
            test: self,
            rng: Rng::new(seed, 0),
            root: root.path(),
            directory_count: 0,
            position_count: 0,
            steps: Vec::new(),
            contents: Vec::new(),
            exports: Vec::new(),
        };
        run.run_reference().map_err(during("with one command in each batch"))?;
        run.replay_with_events()?;
        if self.has_crashes {
            run.tear_commits()?;
        }
        run.install_exports()
    }
}

impl<D: DiskStateMachine, T> Debug for DiskStateMachineTest<D, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DiskStateMachineTest").field("seeds", &self.seeds).finish_non_exhaustive()
    }
}

impl<D: DiskStateMachine<Output: Debug + PartialEq>, T: Debug + PartialEq> Run<'_, D, T> {
    /// Generates the steps, and records the reference's results, contents and exports.
    fn run_reference(&mut self) -> DiskResult {
        let mut reference = self.create_replica()?;
        self.contents.push((self.test.read_contents)(&reference.database)?);
        let mut pinned = (0, reference.database.snapshot()?);
        let mut time = START_TIME;
        for applied in 1..=self.test.commands {
            time = WallTime(time.0 + self.rng.below(MAX_TIME_STEP_US));
            if let Some(expiry) = self.steps.last().and_then(|step| step.effects.next_expiry)
                && self.rng.below(COMMANDS_PER_JUMP) == 0
            {
                time = time.max(expiry);
            }
            let context = Context::new(LogIndex(applied as u64), time).with_version(D::VERSION);
            let command = encoding::encode_checked(&(self.test.generate)(&mut self.rng))?;
            let position = self.next_position();
            let effects =
                reference.commit(1, position, |transaction| take_step::<D>(transaction, &command, &context))?;
            self.steps.push(Step { context, command, effects });
            self.contents.push((self.test.read_contents)(&reference.database)?);

            if applied % COMMANDS_PER_EXPORT == 0 {
                let earlier = std::mem::replace(&mut pinned, (applied, reference.database.snapshot()?));
                self.export(earlier)?;
            }
        }
        self.export(pinned)?;
        self.export((self.steps.len(), reference.database.snapshot()?))?;

        if self.contents.iter().all(|contents| *contents == self.contents[0]) {
            return Err(
                "the contents never changed, so the run would test nothing; check the generator of commands".into()
            );
        }
        Ok(())
    }

    fn export(&mut self, (applied, snapshot): (usize, D::Snapshot)) -> DiskResult {
        let exporter = thread::spawn(move || -> DiskResult<Vec<u8>> {
            let mut bytes = Vec::new();
            D::export(snapshot, D::VERSION, &mut bytes)?;
            Ok(bytes)
        });
        let bytes = exporter.join().map_err(|_| "`export` panicked")??;
        self.exports.push(Export { applied, bytes });
        Ok(())
    }

    /// Applies all steps to a second database, in random batches.
    fn replay_with_events(&mut self) -> DiskResult {
        let mut replica = self.create_replica()?;
        let first_event = self.rng.below(EVENTS.len() as u64) as usize;
        for event in EVENTS.into_iter().cycle().skip(first_event) {
            if replica.current.applied == self.steps.len() {
                break;
            }
            self.apply_batch(&mut replica)?;
            match event {
                Event::Rollback => self.roll_back_batch(&mut replica)?,
                Event::Restart => replica = self.restart(replica)?,
                Event::Sync => replica.sync()?,
                Event::Crash => replica = self.crash(replica)?,
            }
        }
        Ok(())
    }

    /// Installs the last export into a new database, and then the others over whatever data it has.
    fn install_exports(&mut self) -> DiskResult {
        let mut replica = self.create_replica()?;
        let mut exports = std::mem::take(&mut self.exports);
        let mut is_interrupted = false;
        while let Some(export) = exports.pop() {
            if is_interrupted {
                let half = &export.bytes[..export.bytes.len() / 2];
                let mut input = BufReader::new(self.short_reads(half).chain(FailingReader));
                if replica.database.install(D::VERSION, &mut input).is_ok() && !export.bytes.is_empty() {
                    return Err("`install` has succeeded although its input failed; it must read the input to its \
                        end, and return the error of a read"
                        .into());
                }
                replica = self.reopen_after_crash(replica).map_err(during("after an interrupted installation"))?;
            }
            self.install(&mut replica, &export)?;
            // A node continues without opening the database again.
            let situation = "directly after an installation, which must also refresh any cached data";
            self.apply_batch(&mut replica).map_err(during(situation))?;
            replica = self.crash(replica).map_err(during("after an installation"))?;
            self.apply_batch(&mut replica).map_err(during("after an installation"))?;

            is_interrupted = !is_interrupted;
            if let Some(last) = exports.len().checked_sub(1) {
                exports.swap(self.rng.below(last as u64 + 1) as usize, last);
            }
        }
        Ok(())
    }

    fn install(&mut self, replica: &mut Replica<D>, export: &Export) -> DiskResult {
        let situation = format!("after installing the snapshot of command {}", export.applied);
        let mut input = BufReader::new(self.short_reads(&export.bytes));
        let result = replica.database.install(D::VERSION, &mut input);
        result.map_err(during("in an installation, whose reads may return fewer bytes than requested"))?;
        let rule = "`snapshot` must pin the data, `export` must write all of it, and `install` must replace all data with \
            it, also if a read returns fewer bytes than requested";
        self.compare_contents(&replica.database, export.applied, rule).map_err(during(&situation))?;
        if !input.fill_buf()?.is_empty() {
            return Err(format!("{situation}: `install` must read its input to the end").into());
        }

        // The database may now have its own old positions, the exporter's, or none.
        let values = read_positions(&mut replica.database)?;
        let positions = values.into_iter().map(|value| (value.first().copied().unwrap_or(0), value)).collect();
        replica.current = Commit { applied: export.applied, positions };
        replica.commit(0, self.next_position(), |_| Ok(()))?;
        replica.sync()
    }

    fn short_reads<'b>(&mut self, bytes: &'b [u8]) -> ShortReader<'b> {
        ShortReader { bytes, rng: Rng::new(self.rng.below(u64::MAX), 0) }
    }

    fn apply_batch(&mut self, replica: &mut Replica<D>) -> DiskResult {
        let position = self.next_position();
        let range = self.next_batch(replica);
        let situation = format!("in a batch of the commands {} to {}", range.start + 1, range.end);
        let steps = &self.steps[range];
        let result = replica.commit(steps.len(), position, |transaction| repeat_steps(transaction, steps));
        result.and_then(|()| self.compare(replica, BATCH_RULE)).map_err(during(&situation))
    }

    /// Runs a batch and stores its position, and then fails, as a rehearsal or a crash before the commit would.
    fn roll_back_batch(&mut self, replica: &mut Replica<D>) -> DiskResult {
        let position = self.next_position();
        let range = self.next_batch(replica);
        let steps = &self.steps[range];
        let result = roll_back(&mut replica.database, |transaction| {
            repeat_steps(transaction, steps)?;
            D::store_position(transaction, position)
        });
        let rule = "a failed batch must leave no trace, so the data and the position must be in one transaction";
        result.and_then(|()| self.compare(replica, rule)).map_err(during("after a batch that was rolled back"))
    }

    fn restart(&mut self, replica: Replica<D>) -> DiskResult<Replica<D>> {
        let result = self.reopen(replica.dir.clone(), replica).and_then(|replica| self.resume(replica));
        result.map_err(during("after a restart"))
    }

    fn crash(&mut self, replica: Replica<D>) -> DiskResult<Replica<D>> {
        let result = self.reopen_after_crash(replica).and_then(|replica| self.resume(replica));
        result.map_err(during(if self.test.has_crashes { "after a crash" } else { "after a restart" }))
    }

    fn reopen_after_crash(&mut self, replica: Replica<D>) -> DiskResult<Replica<D>> {
        if !self.test.has_crashes {
            return self.reopen(replica.dir.clone(), replica);
        }
        let old_dir = replica.dir.clone();
        let new_dir = self.create_directory()?;
        copy_directory(&old_dir, &new_dir)?;
        let replica = self.reopen(new_dir, replica)?;
        fs::remove_dir_all(old_dir)?;
        Ok(replica)
    }

    fn reopen(&self, dir: PathBuf, replica: Replica<D>) -> DiskResult<Replica<D>> {
        let Replica { database, current, earlier_commits, .. } = replica;
        drop(database);
        Ok(Replica { database: (self.test.open)(&dir)?, dir, current, earlier_commits })
    }

    /// Continues from the commit that the positions of a reopened database describe.
    fn resume(&self, mut replica: Replica<D>) -> DiskResult<Replica<D>> {
        let stored_positions = read_positions(&mut replica.database)?;
        while replica.current.position_values() != stored_positions {
            replica.current = replica.earlier_commits.pop().ok_or(
                "the positions are not those of a commit since the last `sync`; `sync` must make all commits durable",
            )?;
        }
        self.compare(&mut replica, "the data and the position must be committed together")?;
        Ok(replica)
    }

    fn compare(&self, replica: &mut Replica<D>, rule: &str) -> DiskResult {
        self.compare_contents(&replica.database, replica.current.applied, rule)?;
        if read_positions(&mut replica.database)? != replica.current.position_values() {
            return Err(format!("the positions are not those of the last commit; {rule}").into());
        }
        Ok(())
    }

    fn compare_contents(&self, database: &D, applied: usize, rule: &str) -> DiskResult {
        let actual = (self.test.read_contents)(database)?;
        let expected = &self.contents[applied];
        if actual != *expected {
            return Err(format!(
                "the contents differ from those after command {applied}; {rule}{}",
                show_both(expected, &actual)
            )
            .into());
        }
        if actual != self.contents[0] && database.is_empty()? {
            return Err("`is_empty` returns true, although the database has data".into());
        }
        Ok(())
    }

    fn create_replica(&mut self) -> DiskResult<Replica<D>> {
        let dir = self.create_directory()?;
        let mut database = (self.test.open)(&dir)?;
        if !database.is_empty()? || !read_positions(&mut database)?.is_empty() {
            return Err("a new database is not empty; keep all files in the directory that `open` receives, and load \
                initial data through commands"
                .into());
        }
        Ok(Replica { database, dir, current: Commit::default(), earlier_commits: Vec::new() })
    }

    fn create_directory(&mut self) -> io::Result<PathBuf> {
        self.directory_count += 1;
        let dir = self.root.join(self.directory_count.to_string());
        fs::create_dir(&dir)?;
        Ok(dir)
    }

    /// The range of the next steps, which is empty after the last.
    fn next_batch(&mut self, replica: &Replica<D>) -> Range<usize> {
        let start = replica.current.applied;
        let length = 1 + self.rng.below(MAX_BATCH_COMMANDS) as usize;
        start..self.steps.len().min(start + length)
    }

    /// Returns a unique position, whose value starts with its key.
    fn next_position(&mut self) -> Position {
        let key = POSITION_KEYS[self.position_count % POSITION_KEYS.len()];
        self.position_count += 1;
        let mut value = vec![key];
        value.extend(self.position_count.to_le_bytes());
        let is_large = self.position_count % POSITIONS_PER_LARGE_ONE == FIRST_LARGE_POSITION;
        let padding_bytes = if is_large { LARGE_POSITION_BYTES } else { self.rng.below(MAX_POSITION_BYTES) as usize };
        value.extend((0..=u8::MAX).cycle().take(padding_bytes));
        Position { key, value }
    }
}

const BATCH_RULE: &str = "`write_batch` must commit, and the result must depend neither on where a batch ends, nor on a \
    clock or random numbers";

impl<D: DiskStateMachine> Replica<D> {
    /// Commits a batch that calls `work`, which takes `step_count` steps, and then stores `position`.
    fn commit<R>(
        &mut self,
        step_count: usize,
        position: Position,
        work: impl FnOnce(&mut D::Transaction<'_>) -> DiskResult<R>,
    ) -> DiskResult<R> {
        let mut commit = Commit { applied: self.current.applied + step_count, ..self.current.clone() };
        commit.positions.insert(position.key, position.value.clone());
        let (result, written) = run_batch(&mut self.database, true, |transaction| {
            let result = work(transaction)?;
            D::store_position(transaction, position)?;
            if sorted(D::positions(transaction)?) != commit.position_values() {
                return Err("the transaction does not have the stored positions; `store_position` must write to the \
                    transaction that has the data, store values of any size, and keep the positions with other keys, and \
                    `write_batch` must commit"
                    .into());
            }
            Ok(result)
        })?;
        written?;
        self.earlier_commits.push(std::mem::replace(&mut self.current, commit));
        Ok(result)
    }

    fn sync(&mut self) -> DiskResult {
        self.earlier_commits.clear();
        self.database.sync().map_err(during("in `sync`"))
    }
}

impl Commit {
    /// The values in ascending order, because each starts with its key.
    fn position_values(&self) -> Vec<Vec<u8>> {
        self.positions.values().cloned().collect()
    }
}

/// Returns the value of `work`, and the result of `write_batch`. The batch fails after `work`, unless it `commits`.
fn run_batch<D: DiskStateMachine, R>(
    database: &mut D,
    commits: bool,
    work: impl FnOnce(&mut D::Transaction<'_>) -> DiskResult<R>,
) -> DiskResult<(R, DiskResult)> {
    let mut work = Some(work);
    let mut outcome = None;
    let written = database.write_batch(Batch::<D>::new(&mut |transaction| {
        outcome = work.take().map(|work| work(transaction));
        if commits && matches!(outcome, Some(Ok(_))) { Ok(()) } else { Err(INTERRUPTION_ERROR.into()) }
    }));
    match outcome {
        Some(outcome) => Ok((outcome?, written)),
        None => Err(written.err().unwrap_or_else(|| "`write_batch` must call `Batch::run`".into())),
    }
}

fn roll_back<D: DiskStateMachine, R>(
    database: &mut D,
    work: impl FnOnce(&mut D::Transaction<'_>) -> DiskResult<R>,
) -> DiskResult<R> {
    match run_batch(database, false, work)? {
        (result, Err(_)) => Ok(result),
        (_, Ok(())) => Err("`write_batch` must return the error of `Batch::run`".into()),
    }
}

fn read_positions<D: DiskStateMachine>(database: &mut D) -> DiskResult<Vec<Vec<u8>>> {
    roll_back(database, |transaction| D::positions(transaction)).map(sorted)
}

fn take_step<D: DiskStateMachine>(
    transaction: &mut D::Transaction<'_>,
    command: &[u8],
    context: &Context,
) -> DiskResult<Effects<D::Output>> {
    Ok(Effects {
        expired_before: expire_if_due::<D>(transaction, context)?,
        output: D::apply(transaction, encoding::decode(command)?, context)?,
        expired_after: expire_if_due::<D>(transaction, context)?,
        next_expiry: D::next_expiry(transaction)?,
    })
}

fn expire_if_due<D: DiskStateMachine>(
    transaction: &mut D::Transaction<'_>,
    context: &Context,
) -> DiskResult<Vec<D::Output>> {
    let is_due = D::next_expiry(transaction)?.is_some_and(|expiry| expiry <= context.time);
    if is_due { D::on_expiry(transaction, context) } else { Ok(Vec::new()) }
}

fn repeat_steps<D>(transaction: &mut D::Transaction<'_>, steps: &[Step<D>]) -> DiskResult
where
    D: DiskStateMachine<Output: Debug + PartialEq>,
{
    for Step { context, command, effects } in steps {
        let actual = take_step::<D>(transaction, command, context)?;
        if actual != *effects {
            return Err(format!(
                "command {} has other results than in its own batch; `apply` and `next_expiry` must be deterministic, and \
                 must see the transaction's earlier changes{}",
                context.index,
                show_both(effects, &actual)
            )
            .into());
        }
    }
    Ok(())
}

fn sorted(mut values: Vec<Vec<u8>>) -> Vec<Vec<u8>> {
    values.sort();
    values
}

/// Prepends the situation to an error.
fn during(situation: &str) -> impl Fn(SnapshotError) -> SnapshotError {
    move |error| format!("{situation}: {error}").into()
}

/// Shows two values on separate lines, from shortly before their first difference.
fn show_both(expected: &impl Debug, actual: &impl Debug) -> String {
    let expected = format!("{expected:?}");
    let actual = format!("{actual:?}");
    let common_chars = expected.chars().zip(actual.chars()).take_while(|(left, right)| left == right).count();
    let skipped_chars = common_chars.saturating_sub(MAX_VALUE_CHARS / 2);
    let ellipsis = if skipped_chars > 0 { "…" } else { "" };
    let excerpt = |text: &str| text.chars().skip(skipped_chars).take(MAX_VALUE_CHARS).collect::<String>();
    format!("\nexpected: {ellipsis}{}\nactual:   {ellipsis}{}", excerpt(&expected), excerpt(&actual))
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            fs::create_dir(&target)?;
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Returns a few bytes at a time, as a file or a decompressor may at any point.
struct ShortReader<'a> {
    bytes: &'a [u8],
    rng: Rng,
}

impl Read for ShortReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = buffer.len().min(1 + self.rng.below(MAX_READ_BYTES) as usize);
        self.bytes.read(&mut buffer[..length])
    }
}

struct FailingReader;

impl Read for FailingReader {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        Err(io::Error::other(INTERRUPTION_ERROR))
    }
}
