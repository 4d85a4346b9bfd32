//! Tests of the encoding of epoch envelopes.

use std::fmt::Debug;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::protocols::{hotstuff, pbft};
use crate::replica::epoch::Envelope;

/// Checks that envelopes round-trip and that nested ones fail to decode, which bounds the decoder's recursion
/// depth.
fn assert_round_trips_and_rejects_nesting<M: Envelope + Clone + Debug + PartialEq + Serialize + DeserializeOwned>(
    inner: M,
) {
    let bytes = |message: &M| postcard::to_allocvec(message).expect("bytes");
    let later = M::in_later_epoch(2, inner.clone());
    for message in [&inner, &later] {
        assert_eq!(postcard::from_bytes::<M>(&bytes(message)).as_ref(), Ok(message));
    }
    let nested = M::in_later_epoch(3, later);
    assert!(postcard::from_bytes::<M>(&bytes(&nested)).is_err());
}

#[test]
fn epoch_envelope_round_trips_and_rejects_nesting() {
    assert_round_trips_and_rejects_nesting(pbft::Message::FetchValues(Vec::new()));
    assert_round_trips_and_rejects_nesting(hotstuff::Message::Blocks(Vec::new()));
}
