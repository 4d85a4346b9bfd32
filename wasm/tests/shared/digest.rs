//! Checks that the digest is the same in wasm as in a native build.

use quorumscope_core::digest::DigestChain;
use std::hash::{Hash as _, Hasher as _};
use wasm_bindgen_test::wasm_bindgen_test;

/// The value that the native unit test in `core/base/src/digest.rs` expects.
const NATIVE_DIGEST: u64 = 1_064_122_250_598_105_011;

#[wasm_bindgen_test]
fn digest_matches_native_build() {
    let mut chain = DigestChain::new();
    (1u64, "raft", Some(3u32), vec![1u8, 2, 3]).hash(&mut chain);
    assert_eq!(chain.finish(), NATIVE_DIGEST);
}
