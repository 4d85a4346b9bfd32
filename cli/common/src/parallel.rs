//! Runs numbered jobs, such as seeds, on several threads.
//!
//! Threads take numbers in ascending order and start no higher one after a result that ends the sweep. So the lowest
//! failing number is found regardless of thread scheduling.

use std::ops::Range;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::thread;

use indicatif::{ProgressBar, ProgressStyle};

/// Returns the value of `--jobs`, or else the number of cores.
pub fn thread_count(jobs: Option<usize>) -> usize {
    jobs.unwrap_or_else(|| thread::available_parallelism().map_or(1, usize::from))
}

/// Calls `run` with a thread's index and each number, until `ends_sweep` holds for a result or `run` fails. Passes
/// each result to `collect` on the calling thread, in order of completion.
///
/// # Errors
/// Returns the first error that `run` reports.
pub fn sweep<T: Send, E: Send>(
    numbers: Range<u64>,
    threads: usize,
    run: impl Fn(usize, u64) -> Result<T, E> + Sync,
    ends_sweep: impl Fn(&T) -> bool + Sync,
    mut collect: impl FnMut(T),
) -> Result<(), E> {
    let next_number = AtomicU64::new(numbers.start);
    let end = AtomicU64::new(numbers.end);
    let run_thread = |index, results: mpsc::SyncSender<_>| {
        while let number = next_number.fetch_add(1, Ordering::Relaxed)
            && number < end.load(Ordering::Relaxed)
        {
            let result = run(index, number);
            let is_last = match &result {
                Ok(value) => ends_sweep(value),
                Err(_) => true,
            };
            if is_last {
                end.fetch_min(number, Ordering::Relaxed);
            }
            if results.send(result).is_err() {
                return;
            }
        }
    };
    thread::scope(|scope| {
        let (sender, results) = mpsc::sync_channel(threads);
        for (index, _) in (0..threads).zip(numbers) {
            let sender = sender.clone();
            scope.spawn(move || run_thread(index, sender));
        }
        drop(sender);
        for result in results {
            collect(result?);
        }
        Ok(())
    })
}

/// Creates a progress bar on standard error, hidden unless that is a terminal.
pub fn progress_bar(seeds: u64) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} seeds, {per_sec}, {eta} left {msg}");
    ProgressBar::new(seeds).with_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()))
}
