//! Restores sessions and their state machine from a snapshot that is not in memory.

use quorumscope_base::snapshot::SnapshotReader;

use super::Sessions;
use crate::machine::{InvalidSnapshot, RawStateMachine, decode_state};

impl<S: RawStateMachine> Sessions<S> {
    /// Like [`Sessions::restore`], but the state is unspecified after an error. The caller must compare the digest with
    /// the snapshot's, which also validates the sessions.
    pub(crate) fn restore_from(&mut self, mut reader: SnapshotReader) -> Result<(), InvalidSnapshot> {
        self.sessions = reader.take()?;
        self.machine.restore_from(&mut reader)?;
        let trailer = reader.take_bytes(reader.remaining())?;
        (self.subscription, self.convicted, self.owners, self.format) = decode_state(&trailer)?;
        self.rebuild_last_uses();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use quorumscope_base::membership::Membership;
    use quorumscope_base::snapshot::{Blob, Snapshot, SnapshotMeta, Source};
    use quorumscope_base::types::{ClientId, LogIndex, RequestNumber, Term, TimeDelta, WallTime};

    use super::*;
    use crate::executor::LogApplier;
    use crate::machine::cluster::ClusterMachine;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::machine::session::Payload;

    /// A file that is read in parts of `part_bytes`.
    struct TestFile {
        bytes: Bytes,
        part_bytes: usize,
    }

    /// A blob that claims to have `length` bytes, and reads them from a [`TestFile`].
    fn file_blob(length: usize, bytes: Bytes, part_bytes: usize) -> Blob {
        Blob::from_source(length, Arc::new(TestFile { bytes, part_bytes }))
    }

    impl Source for TestFile {
        fn read(&self, offset: usize) -> Option<Bytes> {
            if offset >= self.bytes.len() {
                return None;
            }
            let end = self.bytes.len().min(offset + self.part_bytes);
            Some(self.bytes.slice(offset..end))
        }

        fn try_read(self: Arc<Self>, _: usize) -> Option<Bytes> {
            None
        }
    }

    /// A state with a session, cached results and, for a key-value store, keys that expire and a history.
    fn sample_state<S: RawStateMachine>(machine: S) -> Sessions<S> {
        let mut state = Sessions::new(machine);
        state.apply(LogIndex(1), WallTime(5), ClientId(1), RequestNumber(1), &Payload::Open.encode());
        for number in 2..8 {
            let key = format!("k{}", number % 4);
            let value = "v".repeat(5 * number as usize);
            let command = Operation::SetFor { key, value, ttl: TimeDelta(900) }.encode();
            let payload = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(1), command };
            state.apply(LogIndex(number), WallTime(5), ClientId(1), RequestNumber(number), &payload.encode());
        }
        state
    }

    fn install_snapshot<S: RawStateMachine + Default>(
        original: &Sessions<S>,
        data: Blob,
    ) -> Result<Sessions<S>, InvalidSnapshot> {
        let meta = SnapshotMeta {
            index: LogIndex::ZERO,
            term: Term(0),
            log_time: WallTime(0),
            membership: Membership::default(),
            digest: original.digest(),
            subscription: None,
        };
        let mut state = Sessions::new(S::default());
        state.install(&Snapshot { meta, data }).map(|()| state)
    }

    fn assert_file_restores_like_memory<S: RawStateMachine + Default>() {
        let state = sample_state(S::default());
        let bytes = state.snapshot();
        let expected = install_snapshot(&state, bytes.clone().into()).unwrap();
        for part_bytes in [1, 2, 7, 64, bytes.len()] {
            let restored = install_snapshot(&state, file_blob(bytes.len(), bytes.clone(), part_bytes)).unwrap();
            assert_eq!(restored.snapshot(), bytes);
            assert_eq!(restored.next_expiry(), expected.next_expiry());
        }
    }

    #[test]
    fn stored_snapshot_restores_same_state() {
        assert_file_restores_like_memory::<KeyValue>();
        assert_file_restores_like_memory::<ClusterMachine>();
    }

    /// The file ends early, a read fails, or bytes follow the state.
    #[test]
    fn stored_snapshot_of_wrong_length_is_rejected() {
        const PART_BYTES: usize = 7;
        let state = sample_state(KeyValue::default());
        let bytes = state.snapshot();
        for cut_length in 0..bytes.len() {
            for length in [cut_length, bytes.len()] {
                assert!(install_snapshot(&state, file_blob(length, bytes.slice(..cut_length), PART_BYTES)).is_err());
            }
        }

        let with_trailing_byte = Bytes::from([&bytes[..], &[0]].concat());
        assert!(install_snapshot(&state, file_blob(with_trailing_byte.len(), with_trailing_byte, PART_BYTES)).is_err());
    }
}
