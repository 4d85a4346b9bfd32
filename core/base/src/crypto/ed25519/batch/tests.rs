//! Tests that single and batch verification accept the same signatures.

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_zebra::VerificationKeyBytes;
use proptest::prelude::*;
use sha2::{Digest as _, Sha512};

use super::*;

/// The group order, little-endian. `s` and `s + GROUP_ORDER` are the same scalar.
const GROUP_ORDER: [u8; 32] = [
    0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
];

/// The encoding of a curve point.
#[derive(Clone, Copy, Debug)]
enum Encoding {
    Canonical,
    /// One of three non-canonical encodings of the identity point, which use `y = p + 1`, a negative zero `x`, or both.
    Identity(u8),
    /// The non-canonical `y = p + excess` (`excess` < 19) with a sign bit. This may or may not decode to a point.
    AbovePrime(u8, bool),
}

impl Encoding {
    fn encode(self, point: EdwardsPoint) -> [u8; 32] {
        match self {
            Self::Canonical => point.compress().0,
            Self::Identity(0) => encode_above_prime(1, false),
            Self::Identity(1) => encode_above_prime(1, true),
            Self::Identity(_) => {
                let mut bytes = [0; 32];
                bytes[0] = 1;
                bytes[31] = 0x80;
                bytes
            }
            Self::AbovePrime(excess, sign) => encode_above_prime(excess, sign),
        }
    }
}

fn encode_above_prime(excess: u8, sign: bool) -> [u8; 32] {
    let mut bytes = [0xff; 32];
    bytes[0] = 0xed + excess;
    bytes[31] = if sign { 0xff } else { 0x7f };
    bytes
}

/// A mutation applied after signing.
#[derive(Clone, Copy, Debug)]
enum Mutation {
    Unchanged,
    AddOrder,
    FlipBit(u16),
    OtherMessage,
}

/// Parameters for a possibly malformed signature, crafted by an adversary who knows the secret key.
#[derive(Clone, Copy, Debug)]
struct SignatureParams {
    /// The secret scalar. 0 gives a small-order key.
    secret: u64,
    key_torsion: usize,
    key_encoding: Encoding,
    /// The nonce. 0 gives a small-order `R`.
    nonce: u64,
    r_torsion: usize,
    r_encoding: Encoding,
    message: u8,
    mutation: Mutation,
}

#[derive(Debug)]
struct CraftedSignature {
    key: VerificationKeyBytes,
    message: Vec<u8>,
    signature: Signature,
}

impl CraftedSignature {
    fn to_signed_message<'a>(&'a self, key: &'a VerificationKey) -> SignedMessage<'a> {
        SignedMessage { key, message: &self.message, signature: &self.signature }
    }
}

impl SignatureParams {
    const HONEST: Self = Self {
        secret: 7,
        key_torsion: 0,
        key_encoding: Encoding::Canonical,
        nonce: 11,
        r_torsion: 0,
        r_encoding: Encoding::Canonical,
        message: 1,
        mutation: Mutation::Unchanged,
    };

    fn craft(self) -> CraftedSignature {
        let secret = Scalar::from(self.secret);
        let nonce = Scalar::from(self.nonce);
        let key = self.key_encoding.encode(EdwardsPoint::mul_base(&secret) + EIGHT_TORSION[self.key_torsion]);

        // Sign as in RFC 8032, §5.1.6. The names `r`, `k` and `s` follow the RFC.
        let r = self.r_encoding.encode(EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[self.r_torsion]);
        let mut message = vec![self.message];
        let k = Sha512::new().chain_update(r).chain_update(key).chain_update(&message).finalize();
        let s = nonce + Scalar::from_bytes_mod_order_wide(&k.into()) * secret;

        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(&r);
        bytes[32..].copy_from_slice(s.as_bytes());

        match self.mutation {
            Mutation::Unchanged => {}
            Mutation::AddOrder => add_order(&mut bytes),
            Mutation::FlipBit(bit) => bytes[usize::from(bit / 8)] ^= 1 << (bit % 8),
            Mutation::OtherMessage => message.push(0),
        }
        CraftedSignature { key: key.into(), message, signature: Signature(bytes) }
    }
}

fn add_order(signature: &mut [u8; 64]) {
    let mut carry = 0;
    for (byte, order) in signature[32..].iter_mut().zip(GROUP_ORDER) {
        let sum = u16::from(*byte) + u16::from(order) + carry;
        *byte = (sum & 0xff) as u8;
        carry = sum >> 8;
    }
}

fn is_valid_alone(sample: &CraftedSignature) -> bool {
    let Ok(key) = VerificationKey::try_from(sample.key) else { return false };
    sample.to_signed_message(&key).verify()
}

fn is_valid_in_batch(samples: &[CraftedSignature]) -> bool {
    let keys: Result<Vec<_>, _> = samples.iter().map(|sample| VerificationKey::try_from(sample.key)).collect();
    let Ok(keys) = keys else { return false };
    let batch: Vec<_> = samples.iter().zip(&keys).map(|(sample, key)| sample.to_signed_message(key)).collect();
    verify_batch(&batch)
}

fn any_encoding() -> impl Strategy<Value = Encoding> {
    prop_oneof![
        8 => Just(Encoding::Canonical),
        2 => (0..3u8).prop_map(Encoding::Identity),
        1 => (0..19u8, any::<bool>()).prop_map(|(excess, sign)| Encoding::AbovePrime(excess, sign)),
    ]
}

fn any_params() -> impl Strategy<Value = SignatureParams> {
    let scalar = || prop_oneof![1 => Just(0), 4 => 1..9u64];
    let torsion = || prop_oneof![2 => Just(0), 1 => 0..8usize];
    let mutation = prop_oneof![
        20 => Just(Mutation::Unchanged),
        1 => Just(Mutation::AddOrder),
        1 => (0..512u16).prop_map(Mutation::FlipBit),
        1 => Just(Mutation::OtherMessage),
    ];
    // `Identity` always encodes the identity point, so the scalar and torsion must be zero for a valid signature.
    let point = || {
        (scalar(), torsion(), any_encoding()).prop_map(|(scalar, torsion, encoding)| match encoding {
            Encoding::Identity(_) => (0, 0, encoding),
            Encoding::Canonical | Encoding::AbovePrime(..) => (scalar, torsion, encoding),
        })
    };
    (point(), point(), 0..3u8, mutation).prop_map(|(key_point, r_point, message, mutation)| {
        let (secret, key_torsion, key_encoding) = key_point;
        let (nonce, r_torsion, r_encoding) = r_point;
        SignatureParams { secret, key_torsion, key_encoding, nonce, r_torsion, r_encoding, message, mutation }
    })
}

proptest! {
    #![proptest_config(crate::property_config!(crate::testing::sweep::cases(400)))]

    #[test]
    fn batch_and_single_verification_agree(
        all_params in proptest::collection::vec(any_params(), 1..12),
    ) {
        let samples: Vec<_> = all_params.iter().map(|params| params.craft()).collect();
        for sample in &samples {
            prop_assert_eq!(is_valid_in_batch(core::slice::from_ref(sample)), is_valid_alone(sample));
        }
        prop_assert_eq!(is_valid_in_batch(&samples), samples.iter().all(is_valid_alone));
    }
}

#[test]
fn cofactored_signatures_verify_alone_and_in_batch() {
    for torsion in 0..8 {
        for encoding in [Encoding::Canonical, Encoding::Identity(0), Encoding::Identity(1), Encoding::Identity(2)] {
            let samples = [
                SignatureParams { key_torsion: torsion, ..SignatureParams::HONEST }.craft(),
                SignatureParams { r_torsion: torsion, ..SignatureParams::HONEST }.craft(),
                SignatureParams { nonce: 0, r_encoding: encoding, ..SignatureParams::HONEST }.craft(),
                SignatureParams { secret: 0, key_encoding: encoding, ..SignatureParams::HONEST }.craft(),
                SignatureParams {
                    secret: 0,
                    key_torsion: torsion,
                    nonce: 0,
                    r_torsion: torsion,
                    ..SignatureParams::HONEST
                }
                .craft(),
            ];
            assert!(samples.iter().all(is_valid_alone) && is_valid_in_batch(&samples), "{samples:?}");
        }
    }
}

#[test]
fn non_canonical_scalar_is_rejected() {
    let malleated = SignatureParams { mutation: Mutation::AddOrder, ..SignatureParams::HONEST }.craft();
    assert!(!is_valid_alone(&malleated) && !is_valid_in_batch(&[SignatureParams::HONEST.craft(), malleated]));
}

#[test]
fn batch_rejects_cancelling_forgeries() {
    let mut samples =
        [SignatureParams::HONEST.craft(), SignatureParams { nonce: 12, ..SignatureParams::HONEST }.craft()];
    assert!(is_valid_in_batch(&samples));
    for (sample, shift) in samples.iter_mut().zip([Scalar::ONE, -Scalar::ONE]) {
        let s: [u8; 32] = sample.signature.0[32..].try_into().unwrap();
        sample.signature.0[32..].copy_from_slice((Scalar::from_bytes_mod_order(s) + shift).as_bytes());
    }
    assert!(!samples.iter().any(is_valid_alone) && !is_valid_in_batch(&samples));
}

#[test]
fn batch_coefficients_depend_on_exactly_the_batch() {
    let key = VerificationKey::try_from(SignatureParams::HONEST.craft().key).unwrap();
    let coefficient = |samples: &[CraftedSignature]| {
        let batch: Vec<_> = samples.iter().map(|sample| sample.to_signed_message(&key)).collect();
        CoefficientRng::new(&batch).next_u64()
    };
    let honest = || [SignatureParams::HONEST.craft(), SignatureParams { nonce: 12, ..SignatureParams::HONEST }.craft()];
    assert_eq!(coefficient(&honest()), coefficient(&honest()));

    let [first, second] = honest();
    assert_ne!(coefficient(&[second, first]), coefficient(&honest()));

    let mut other_message = honest();
    other_message[1].message.push(1);
    assert_ne!(coefficient(&other_message), coefficient(&honest()));

    let mut other_signature = honest();
    other_signature[0].signature.0[32] ^= 1;
    assert_ne!(coefficient(&other_signature), coefficient(&honest()));

    let mut rng = CoefficientRng::new(&[]);
    assert_ne!(rng.next_u64(), rng.next_u64());
}
