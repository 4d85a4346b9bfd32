//! A read-ahead cache for parts of a snapshot file.
//!
//! After a cache miss, a transfer retries one heartbeat later. The part must still be cached then, however many
//! transfers are running. Requested parts are therefore pinned for a while, whereas prefetched parts can be evicted.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// The number of parts to prefetch after the requested one.
const AHEAD: usize = 3;
/// Maximum number of cached parts. Further transfers wait until one finishes.
const KEPT: usize = 32;
/// How long a part stays cached after a transfer last needed it.
const LEASE: Duration = Duration::from_secs(5);

/// The cached and pending parts.
#[derive(Default)]
pub(super) struct Ahead(Vec<Part>);

struct Part {
    number: usize,
    /// `None` until the part has been read from disk.
    bytes: Option<Bytes>,
    is_asked: bool,
    needed: Instant,
}

impl Ahead {
    /// Requests part `asked` of a file with `parts` parts. Returns `None` if it has not been read yet.
    pub(super) fn ask(&mut self, now: Instant, asked: usize, parts: usize) -> Option<Bytes> {
        self.0.retain(|part| part.number + 1 != asked && now < part.needed + LEASE);
        for number in (asked..parts).take(AHEAD + 1) {
            let is_asked = number == asked;
            let new = Part { number, bytes: None, is_asked, needed: now };
            if let Some(part) = self.find(number) {
                (part.is_asked, part.needed) = (part.is_asked || is_asked, now);
            } else if self.0.len() < KEPT {
                self.0.push(new);
            } else if let Some(spare) = self.0.iter_mut().rfind(|part| is_asked && !part.is_asked) {
                *spare = new;
            }
        }
        self.find(asked)?.bytes.clone()
    }

    /// The part to read next.
    pub(super) fn unread(&self) -> Option<usize> {
        self.0.iter().filter(|part| part.bytes.is_none()).min_by_key(|part| !part.is_asked).map(|part| part.number)
    }

    /// Stores the result of reading a part. `bytes` is `None` if the read failed.
    pub(super) fn on_read(&mut self, number: usize, bytes: Option<Bytes>) {
        self.0.retain(|part| part.number != number || bytes.is_some());
        if let Some(part) = self.find(number) {
            part.bytes = bytes;
        }
    }

    fn find(&mut self, number: usize) -> Option<&mut Part> {
        self.0.iter_mut().find(|part| part.number == number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARTS: usize = 200;

    /// Runs the transfers to completion. In each heartbeat, every transfer makes one request and the disk then reads
    /// all pending parts. Returns the number of heartbeats and reads.
    fn finish(ahead: &mut Ahead, start: Instant, mut transfers: Vec<usize>) -> (u32, usize) {
        let (mut beats, mut reads) = (0, 0);
        while !transfers.is_empty() && beats < 10_000 {
            let now = start + beats * Duration::from_millis(100);
            transfers.iter_mut().for_each(|next| *next += usize::from(ahead.ask(now, *next, PARTS).is_some()));
            transfers.retain(|next| *next < PARTS);
            while let Some(number) = ahead.unread() {
                ahead.on_read(number, Some(Bytes::new()));
                reads += 1;
            }
            assert!(ahead.0.len() <= KEPT);
            beats += 1;
        }
        (beats, reads)
    }

    /// A single transfer has one cache miss, reads each part once and leaves one part cached.
    #[test]
    fn single_transfer_reads_each_part_once() {
        let mut ahead = Ahead::default();
        assert_eq!((finish(&mut ahead, Instant::now(), vec![0]), ahead.0.len()), ((201, PARTS), 1));
    }

    #[test]
    fn concurrent_transfers_do_not_starve() {
        for count in [6, 20, 40] {
            let (beats, _) = finish(&mut Ahead::default(), Instant::now(), (0..count).map(|it| 5 * it).collect());
            assert!(beats <= 600, "{count} transfers took {beats} heartbeats");
        }
    }

    #[test]
    fn parts_of_abandoned_transfers_expire() {
        let (mut ahead, start) = (Ahead::default(), Instant::now());
        (0..KEPT).for_each(|it| drop(ahead.ask(start, 100 + 2 * it, PARTS)));
        assert_eq!(finish(&mut ahead, start, vec![0]).0, 50 + 201);
    }
}
