//! A read-ahead cache for parts of a snapshot file.
//!
//! After a cache miss, a transfer retries one heartbeat later. The part must still be cached then, however many
//! transfers are running. Requested parts are therefore pinned for a while, whereas prefetched parts can be evicted.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// The number of parts to prefetch after the requested one.
const PREFETCH_PARTS: usize = 3;
/// Maximum number of cached parts. Further transfers wait until one finishes.
const MAX_CACHED: usize = 32;
/// How long a part stays cached after a transfer last needed it.
const CACHE_TTL: Duration = Duration::from_secs(5);

/// The cached and pending parts.
#[derive(Default)]
pub(super) struct ReadAhead(Vec<Part>);

struct Part {
    number: usize,
    /// `None` until the part has been read from disk.
    bytes: Option<Bytes>,
    is_requested: bool,
    last_needed: Instant,
}

impl ReadAhead {
    /// Requests part `requested` of a file with `parts` parts. Returns `None` if it has not been read yet.
    pub(super) fn request(&mut self, now: Instant, requested: usize, parts: usize) -> Option<Bytes> {
        self.0.retain(|part| part.number + 1 != requested && now < part.last_needed + CACHE_TTL);
        for number in (requested..parts).take(PREFETCH_PARTS + 1) {
            let is_asked = number == requested;
            let new = Part { number, bytes: None, is_requested: is_asked, last_needed: now };
            if let Some(part) = self.find(number) {
                (part.is_requested, part.last_needed) = (part.is_requested || is_asked, now);
            } else if self.0.len() < MAX_CACHED {
                self.0.push(new);
            } else if let Some(spare) = self.0.iter_mut().rfind(|part| is_asked && !part.is_requested) {
                *spare = new;
            }
        }
        self.find(requested)?.bytes.clone()
    }

    /// The part to read next.
    pub(super) fn next_unread(&self) -> Option<usize> {
        self.0.iter().filter(|part| part.bytes.is_none()).min_by_key(|part| !part.is_requested).map(|part| part.number)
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
    fn finish(ahead: &mut ReadAhead, start: Instant, mut transfers: Vec<usize>) -> (u32, usize) {
        let (mut beats, mut reads) = (0, 0);
        while !transfers.is_empty() && beats < 10_000 {
            let now = start + beats * Duration::from_millis(100);
            transfers.iter_mut().for_each(|next| *next += usize::from(ahead.request(now, *next, PARTS).is_some()));
            transfers.retain(|next| *next < PARTS);
            while let Some(number) = ahead.next_unread() {
                ahead.on_read(number, Some(Bytes::new()));
                reads += 1;
            }
            assert!(ahead.0.len() <= MAX_CACHED);
            beats += 1;
        }
        (beats, reads)
    }

    /// A single transfer has one cache miss, reads each part once and leaves one part cached.
    #[test]
    fn single_transfer_reads_each_part_once() {
        let mut ahead = ReadAhead::default();
        assert_eq!((finish(&mut ahead, Instant::now(), vec![0]), ahead.0.len()), ((201, PARTS), 1));
    }

    #[test]
    fn concurrent_transfers_do_not_starve() {
        for count in [6, 20, 40] {
            let (beats, _) = finish(&mut ReadAhead::default(), Instant::now(), (0..count).map(|it| 5 * it).collect());
            assert!(beats <= 600, "{count} transfers took {beats} heartbeats");
        }
    }

    #[test]
    fn parts_of_abandoned_transfers_expire() {
        let (mut ahead, start) = (ReadAhead::default(), Instant::now());
        (0..MAX_CACHED).for_each(|it| drop(ahead.request(start, 100 + 2 * it, PARTS)));
        assert_eq!(finish(&mut ahead, start, vec![0]).0, 50 + 201);
    }
}
