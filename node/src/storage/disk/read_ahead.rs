//! A read-ahead cache for parts of a snapshot file.
//!
//! After a cache miss, a transfer retries one heartbeat later. The part must still be cached then, however many
//! transfers are running. Requested parts are therefore pinned for a while, whereas prefetched parts can be evicted.

use std::time::{Duration, Instant};

use bytes::Bytes;

/// The number of parts to prefetch after the requested one.
const PREFETCH_PARTS: usize = 3;
/// Maximum number of cached parts. Further transfers wait until one finishes.
const MAX_CACHED_PARTS: usize = 32;
/// How long a part stays cached after a transfer last needed it.
const CACHE_TTL: Duration = Duration::from_secs(5);

/// The cached and pending parts.
#[derive(Default)]
pub(super) struct ReadAhead {
    parts: Vec<Part>,
}

struct Part {
    number: usize,
    /// `None` until the part has been read from disk.
    bytes: Option<Bytes>,
    is_requested: bool,
    last_needed: Instant,
}

impl ReadAhead {
    /// Requests part `requested` of a file with `part_count` parts. Returns `None` if it has not been read yet.
    pub(super) fn request(&mut self, now: Instant, requested: usize, part_count: usize) -> Option<Bytes> {
        self.parts.retain(|part| {
            let is_consumed = part.number + 1 == requested;
            let is_expired = now >= part.last_needed + CACHE_TTL;
            !is_consumed && !is_expired
        });

        for number in (requested..part_count).take(PREFETCH_PARTS + 1) {
            let is_requested = number == requested;
            let new_part = Part { number, bytes: None, is_requested, last_needed: now };
            if let Some(part) = self.cached_part(number) {
                part.is_requested |= is_requested;
                part.last_needed = now;
            } else if self.parts.len() < MAX_CACHED_PARTS {
                self.parts.push(new_part);
            } else if is_requested && let Some(prefetched) = self.parts.iter_mut().rfind(|part| !part.is_requested) {
                *prefetched = new_part;
            }
        }
        self.cached_part(requested)?.bytes.clone()
    }

    /// The part to read next. Requested parts come before prefetched ones.
    pub(super) fn next_unread(&self) -> Option<usize> {
        let unread = self.parts.iter().filter(|part| part.bytes.is_none());
        unread.min_by_key(|part| !part.is_requested).map(|part| part.number)
    }

    /// Stores the result of reading a part. `bytes` is `None` if the read failed.
    pub(super) fn on_read(&mut self, number: usize, bytes: Option<Bytes>) {
        if bytes.is_none() {
            self.parts.retain(|part| part.number != number);
        } else if let Some(part) = self.cached_part(number) {
            part.bytes = bytes;
        }
    }

    fn cached_part(&mut self, number: usize) -> Option<&mut Part> {
        self.parts.iter_mut().find(|part| part.number == number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PART_COUNT: usize = 200;

    /// Runs the transfers to completion. In each heartbeat, every transfer makes one request and the disk then reads
    /// all pending parts. Returns the number of heartbeats and reads.
    fn run_transfers(cache: &mut ReadAhead, start: Instant, mut transfers: Vec<usize>) -> (u32, usize) {
        let mut heartbeats = 0;
        let mut reads = 0;
        while !transfers.is_empty() && heartbeats < 10_000 {
            let now = start + heartbeats * Duration::from_millis(100);
            for next_part in &mut transfers {
                if cache.request(now, *next_part, PART_COUNT).is_some() {
                    *next_part += 1;
                }
            }
            transfers.retain(|next_part| *next_part < PART_COUNT);
            while let Some(number) = cache.next_unread() {
                cache.on_read(number, Some(Bytes::new()));
                reads += 1;
            }
            assert!(cache.parts.len() <= MAX_CACHED_PARTS);
            heartbeats += 1;
        }
        (heartbeats, reads)
    }

    /// A single transfer has one cache miss, reads each part once and leaves one part cached.
    #[test]
    fn single_transfer_reads_each_part_once() {
        let mut cache = ReadAhead::default();
        assert_eq!(run_transfers(&mut cache, Instant::now(), vec![0]), (PART_COUNT as u32 + 1, PART_COUNT));
        assert_eq!(cache.parts.len(), 1);
    }

    #[test]
    fn concurrent_transfers_do_not_starve() {
        for count in [6, 20, 40] {
            let (heartbeats, _) = run_transfers(
                &mut ReadAhead::default(),
                Instant::now(),
                (0..count).map(|transfer| 5 * transfer).collect(),
            );
            assert!(heartbeats <= 600, "{count} transfers took {heartbeats} heartbeats");
        }
    }

    #[test]
    fn parts_of_abandoned_transfers_expire() {
        let mut cache = ReadAhead::default();
        let start = Instant::now();
        for transfer in 0..MAX_CACHED_PARTS {
            cache.request(start, 100 + 2 * transfer, PART_COUNT);
        }
        let (heartbeats, _) = run_transfers(&mut cache, start, vec![0]);
        let heartbeats_until_expiry = 50;
        assert_eq!(heartbeats, heartbeats_until_expiry + PART_COUNT as u32 + 1);
    }
}
