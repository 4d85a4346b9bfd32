//! Restores sessions and their state machine from a snapshot that is not in memory.

use quorumscope_base::snapshot::SnapshotReader;

use super::Sessions;
use crate::machine::{InvalidSnapshot, RawStateMachine, read_state};

impl<S: RawStateMachine> Sessions<S> {
    /// Like [`Sessions::restore`], but the state is unspecified after an error. The caller must compare the digest with
    /// the snapshot's, which also validates the sessions.
    pub(crate) fn restore_from(&mut self, mut reader: SnapshotReader) -> Result<(), InvalidSnapshot> {
        self.sessions = reader.take()?;
        self.machine.restore_from(&mut reader)?;
        let rest = reader.take_bytes(reader.remaining())?;
        (self.subscription, self.convicted, self.owners, self.format) = read_state(&rest)?;
        self.index_last_uses();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use bytes::Bytes;
    use quorumscope_base::membership::Membership;
    use quorumscope_base::snapshot::{Blob, Snapshot, SnapshotMeta, Source};
    use quorumscope_base::types::{ClientId, LogIndex, RequestNumber, TimeDelta, WallTime};

    use super::*;
    use crate::executor::LogApplier;
    use crate::machine::cluster::ClusterMachine;
    use crate::machine::kv::{KeyValue, Operation};
    use crate::machine::session::Payload;

    /// A file that is read in parts of the given size.
    struct Parts(Bytes, usize);

    impl Source for Parts {
        fn read(&self, offset: usize) -> Option<Bytes> {
            (offset < self.0.len()).then(|| self.0.slice(offset..self.0.len().min(offset + self.1)))
        }

        fn try_read(self: Arc<Self>, _: usize) -> Option<Bytes> {
            None
        }
    }

    /// A state with a session, cached results and, for a key-value store, keys that expire and a history.
    fn state<S: RawStateMachine>(machine: S) -> Sessions<S> {
        let mut state = Sessions::of(machine);
        state.apply(LogIndex(1), WallTime(5), ClientId(1), RequestNumber(1), &Payload::Open.encode());
        for number in 2..8 {
            let (key, value) = (format!("k{}", number % 4), "v".repeat(5 * number as usize));
            let command = Operation::SetFor { key, value, ttl: TimeDelta(900) }.encode();
            let payload = Payload::Command { session: LogIndex(1), acknowledged: RequestNumber(1), command };
            state.apply(LogIndex(number), WallTime(5), ClientId(1), RequestNumber(number), &payload.encode());
        }
        state
    }

    fn install<S: RawStateMachine + Default>(of: &Sessions<S>, data: Blob) -> Result<Sessions<S>, InvalidSnapshot> {
        let (index, term, log_time, subscription) = Default::default();
        let meta = SnapshotMeta {
            index,
            term,
            log_time,
            membership: Membership::default(),
            digest: of.digest(),
            subscription,
        };
        let mut state = Sessions::of(S::default());
        state.install(&Snapshot { meta, data }).map(|()| state)
    }

    fn stored_matches_memory<S: RawStateMachine + Default>() {
        let state = state(S::default());
        let bytes = state.snapshot();
        let expected = install(&state, bytes.clone().into()).unwrap();
        for size in [1, 2, 7, 64, bytes.len()] {
            let found = install(&state, Blob::of(bytes.len(), Arc::new(Parts(bytes.clone(), size)))).unwrap();
            assert_eq!((found.snapshot(), found.next_expiry()), (bytes.clone(), expected.next_expiry()));
        }
    }

    #[test]
    fn stored_snapshot_restores_same_state() {
        stored_matches_memory::<KeyValue>();
        stored_matches_memory::<ClusterMachine>();
    }

    /// The file ends early, a read fails, or bytes follow the state.
    #[test]
    fn stored_snapshot_of_wrong_length_is_rejected() {
        let state = state(KeyValue::default());
        let bytes = state.snapshot();
        for cut in 0..bytes.len() {
            for length in [cut, bytes.len()] {
                assert!(install(&state, Blob::of(length, Arc::new(Parts(bytes.slice(..cut), 7)))).is_err());
            }
        }
        let longer = Bytes::from([&bytes[..], &[0]].concat());
        assert!(install(&state, Blob::of(longer.len(), Arc::new(Parts(longer, 7)))).is_err());
    }
}
