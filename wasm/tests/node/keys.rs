//! Checks that signing and verification give the same results in wasm as in a native build.
//!
//! These tests run only in Node, because the browser uses the same engine.

use quorumscope_core::crypto::{Domain, Family, Identity, InvalidSignature, SignatureCheck, Statement};
use quorumscope_core::types::NodeId;
use quorumscope_lab::keys::{Keys, Scheme};
use wasm_bindgen_test::wasm_bindgen_test;

/// The tests in `lab/sim/src/keys.rs` compare this file with native signatures.
const NATIVE_SIGNATURES: &str = include_str!("../../../tests/golden/signatures.txt");

/// The seed from which all keys are derived.
const KEY_SEED: u64 = 7;

const DOMAIN: Domain = Domain { cluster: 1, configuration: 1, instance: 1, family: Family::Hybrid };

fn signature_check(keys: &Keys, node: u32) -> SignatureCheck {
    SignatureCheck::new(&*keys.signer(Identity::Node(NodeId(node))), Statement::new(&DOMAIN, 1).number(5))
}

fn golden_signatures() -> impl Iterator<Item = (Scheme, &'static str)> {
    NATIVE_SIGNATURES.lines().filter(|line| !line.starts_with('#')).map(|line| {
        let (scheme, signature) = line.split_once(' ').expect("a scheme and a signature");
        let parsed_scheme =
            [Scheme::Real, Scheme::Cheap].into_iter().find(|candidate| format!("{candidate:?}") == scheme);
        (parsed_scheme.expect("a scheme"), signature)
    })
}

#[wasm_bindgen_test]
fn signatures_match_native_build() {
    assert_eq!(golden_signatures().count(), 2);
    for (scheme, signature) in golden_signatures() {
        let actual_signature = signature_check(&Keys::new(KEY_SEED, scheme), 1).signature;
        assert_eq!(serde_json::to_string(&actual_signature).expect("text"), format!("\"{signature}\""));
    }
}

/// Valid signatures verify singly and in a batch, and a forged one is attributed to its signer.
#[wasm_bindgen_test]
fn batch_verification_identifies_forged_signature() {
    for (scheme, _) in golden_signatures() {
        let keys = Keys::new(KEY_SEED, scheme);
        let verifier = keys.verifier((1..=40).map(NodeId), []);
        let mut checks: Vec<_> = (1..=40).map(|node| signature_check(&keys, node)).collect();
        assert_eq!(verifier.verify(&checks[..1]), Ok(()));
        assert_eq!(verifier.verify(&checks), Ok(()));

        // Corrupt the signature of n31.
        checks[30].signature.0[3] ^= 1;
        assert_eq!(verifier.verify(&checks), Err(InvalidSignature { by: Identity::Node(NodeId(31)) }));
        assert_eq!(verifier.verify(&checks[30..31]), Err(InvalidSignature { by: Identity::Node(NodeId(31)) }));
    }
}
