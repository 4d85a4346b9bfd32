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
    let encode = |message: &M| postcard::to_allocvec(message).expect("bytes");
    let enveloped = M::in_later_epoch(2, inner.clone());
    for message in [&inner, &enveloped] {
        assert_eq!(postcard::from_bytes::<M>(&encode(message)).as_ref(), Ok(message));
    }
    let nested = M::in_later_epoch(3, enveloped);
    assert!(postcard::from_bytes::<M>(&encode(&nested)).is_err());
}

#[test]
fn epoch_envelope_round_trips_and_rejects_nesting() {
    assert_round_trips_and_rejects_nesting(pbft::Message::FetchValues(Vec::new()));
    assert_round_trips_and_rejects_nesting(hotstuff::Message::Blocks(Vec::new()));
}
