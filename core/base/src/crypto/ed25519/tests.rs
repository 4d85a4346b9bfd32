//! Tests of Ed25519 signing, key registration and verification.

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::edwards::EdwardsPoint;
use curve25519_dalek::scalar::Scalar;
use proptest::prelude::*;

use super::*;
use crate::crypto::{Domain, Family, Hash256};
use crate::types::{ClientId, NodeId};

const DOMAIN: Domain = Domain { cluster: 1, configuration: 2, instance: 3, family: Family::Pbft };

fn node(number: u32) -> Identity {
    Identity::Node(NodeId(number))
}

fn signer(identity: Identity) -> Ed25519Signer {
    Ed25519Signer::new(identity, Hash256::of(&identity.bytes()).0)
}

fn ring_of_nodes(nodes: u32) -> Ed25519Ring {
    let mut ring = Ed25519Ring::default();
    for number in 1..=nodes {
        ring.register(node(number), signer(node(number)).public_key()).unwrap();
    }
    ring
}

fn from_hex<const N: usize>(text: &str) -> [u8; N] {
    assert_eq!(text.len(), 2 * N);
    core::array::from_fn(|index| u8::from_str_radix(&text[2 * index..2 * index + 2], 16).unwrap())
}

/// RFC 8032, §7.1, TEST 1 to 3.
#[test]
fn signatures_match_rfc_8032_vectors() {
    for (secret, public, message, signature) in [
        (
            "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
            "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a",
            &[][..],
            "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b",
        ),
        (
            "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb",
            "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c",
            &[0x72],
            "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00",
        ),
        (
            "c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7",
            "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025",
            &[0xaf, 0x82],
            "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a",
        ),
    ] {
        let signer = Ed25519Signer::new(node(1), from_hex(secret));
        assert_eq!(signer.public_key(), PublicKey(from_hex(public)));
        let actual_signature = signer.sign_bytes(message);
        assert_eq!(actual_signature, Signature(from_hex(signature)));

        let key = VerificationKey::try_from(signer.public_key().0).unwrap();
        let signed = SignedMessage { key: &key, message, signature: &actual_signature };
        assert!(signed.verify() && verify_batch(&[signed, signed]));
    }
}

#[test]
fn signature_is_bound_to_domain_and_kind() {
    let ring = ring_of_nodes(1);
    let statement_in = |domain: &Domain, kind| Statement::new(domain, kind).number(7);
    let claim = SignatureCheck::new(&signer(node(1)), statement_in(&DOMAIN, 1));
    assert_eq!(ring.verify(core::slice::from_ref(&claim)), Ok(()));

    let other_statements = [
        statement_in(&Domain { cluster: 9, ..DOMAIN }, 1),
        statement_in(&Domain { configuration: 9, ..DOMAIN }, 1),
        statement_in(&Domain { instance: 9, ..DOMAIN }, 1),
        statement_in(&Domain { family: Family::HotStuff, ..DOMAIN }, 1),
        statement_in(&Domain { family: Family::Hybrid, ..DOMAIN }, 1),
        statement_in(&Domain { family: Family::Session, ..DOMAIN }, 1),
        statement_in(&DOMAIN, 2),
        Statement::new(&DOMAIN, 1).number(8),
        Statement::new(&DOMAIN, 1),
    ];
    for statement in other_statements {
        let replayed = SignatureCheck { statement, ..claim.clone() };
        let forged = Err(InvalidSignature { by: node(1) });
        assert_eq!(ring.verify(core::slice::from_ref(&replayed)), forged, "{replayed:?}");
        assert_eq!(ring.verify(&vec![replayed; MIN_BATCH_SIZE]), forged);
    }
}

#[test]
fn register_rejects_small_order_keys() {
    for point in EIGHT_TORSION {
        let result = Ed25519Ring::default().register(node(1), PublicKey(point.compress().0));
        assert_eq!(result, Err(KeyError::SmallOrder(node(1))));
    }
}

#[test]
fn register_rejects_malformed_keys() {
    let off_curve = (0..=255).map(|low| [low; 32]).find(|bytes| VerificationKey::try_from(*bytes).is_err());
    let mut non_canonical_zero = [0xff; 32];
    // y = p
    non_canonical_zero[0] = 0xed;
    non_canonical_zero[31] = 0x7f;
    for key in [off_curve.expect("half of all encodings are not curve points"), non_canonical_zero] {
        let result = Ed25519Ring::default().register(node(1), PublicKey(key));
        assert_eq!(result, Err(KeyError::Malformed(node(1))));
    }
}

#[test]
fn register_rejects_changed_or_shared_key() {
    let mut ring = ring_of_nodes(2);
    let key = |number| signer(node(number)).public_key();
    assert_eq!(ring.register(node(1), key(1)), Ok(()));
    assert_eq!(ring.register(node(1), key(3)), Err(KeyError::Changed(node(1))));
    assert_eq!(ring.register(node(1), key(2)), Err(KeyError::Shared(node(1), node(2))));
    let client = Identity::Client(ClientId(1));
    assert_eq!(ring.register(client, key(1)), Err(KeyError::Shared(client, node(1))));
    let claim = SignatureCheck::new(&signer(node(1)), Statement::new(&DOMAIN, 1));
    assert_eq!(ring.verify(&[claim]), Ok(()));
}

#[test]
fn verify_rejects_wrong_or_unknown_signer() {
    let ring = ring_of_nodes(2);
    let claim = SignatureCheck::new(&signer(node(1)), Statement::new(&DOMAIN, 1));
    for by in [node(2), node(3), Identity::Client(ClientId(1))] {
        let misattributed = SignatureCheck { by, ..claim.clone() };
        assert_eq!(ring.verify(core::slice::from_ref(&misattributed)), Err(InvalidSignature { by }));
        assert_eq!(ring.verify(&[claim.clone(), misattributed, claim.clone()]), Err(InvalidSignature { by }));
    }
    let forged = InvalidSignature { by: node(3) };
    assert_eq!(forged.to_string(), "invalid signature for n3");
}

#[test]
fn mixed_order_key_registers_and_forgery_fails() {
    let secret = Scalar::from(5u64);
    let key = EdwardsPoint::mul_base(&secret) + EIGHT_TORSION[1];
    let mut ring = ring_of_nodes(1);
    assert_eq!(ring.register(node(2), PublicKey(key.compress().0)), Ok(()));
    let claim = SignatureCheck::new(&signer(node(1)), Statement::new(&DOMAIN, 1));
    let misattributed = SignatureCheck { by: node(2), ..claim.clone() };
    assert_eq!(ring.verify(&[claim, misattributed]), Err(InvalidSignature { by: node(2) }));
}

#[test]
fn debug_output_omits_secret_key() {
    let secret = [0xAB; 32];
    let output = format!("{:?}", Ed25519Signer::new(node(1), secret));
    let key = Ed25519Signer::new(node(1), secret).public_key();
    assert_eq!(output, format!("Ed25519Signer(n1, {key})"));
}

/// A mutation of a valid claim.
#[derive(Clone, Copy, Debug)]
enum Mutation {
    Unchanged,
    FlipBit(u16),
    SignedBy(u32),
    Content(u64),
}

fn any_mutation() -> impl Strategy<Value = Mutation> {
    prop_oneof![
        12 => Just(Mutation::Unchanged),
        1 => (0..512u16).prop_map(Mutation::FlipBit),
        1 => (1..7u32).prop_map(Mutation::SignedBy),
        1 => (0..3u64).prop_map(Mutation::Content),
    ]
}

proptest! {
    #![proptest_config(crate::property_config!(crate::testing::sweep::cases(200)))]

    #[test]
    fn batch_verify_reports_first_forged_signature(
        cases in proptest::collection::vec((1..6u32, 0..3u64, any_mutation()), 0..20),
    ) {
        let ring = ring_of_nodes(5);
        let statement = |number| Statement::new(&DOMAIN, 1).number(number);
        let claims: Vec<_> = cases.iter().map(|(number, content, mutation)| {
            let mut claim = SignatureCheck::new(&signer(node(*number)), statement(*content));
            match mutation {
                Mutation::Unchanged => {}
                Mutation::FlipBit(bit) => claim.signature.0[usize::from(bit / 8)] ^= 1 << (bit % 8),
                Mutation::SignedBy(other_node) => claim.by = node(*other_node),
                Mutation::Content(other_content) => claim.statement = statement(*other_content),
            }
            claim
        }).collect();

        let first_error = claims.iter().find_map(|claim| ring.verify(core::slice::from_ref(claim)).err());
        prop_assert_eq!(ring.verify(&claims).err(), first_error);
    }
}
