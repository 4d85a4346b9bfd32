//! Tests that single and batch verification accept the same signatures.

use curve25519_dalek::constants::EIGHT_TORSION;
use curve25519_dalek::{EdwardsPoint, Scalar};
use ed25519_zebra::VerificationKeyBytes;
use proptest::prelude::*;
use rand_core_06::RngCore as _;
use sha2::{Digest as _, Sha512};

use super::*;

/// The group order, little-endian. `s` and `s + ORDER` are the same scalar.
const ORDER: [u8; 32] = [
    0xed, 0xd3, 0xf5, 0x5c, 0x1a, 0x63, 0x12, 0x58, 0xd6, 0x9c, 0xf7, 0xa2, 0xde, 0xf9, 0xde, 0x14, 0, 0, 0, 0, 0, 0,
    0, 0, 0, 0, 0, 0, 0, 0, 0, 0x10,
];

/// The encoding of a curve point.
#[derive(Clone, Copy, Debug)]
enum Encoding {
    Canonical,
    /// One of three non-canonical encodings of the identity point, which use `y = p + 1`, a negative zero `x`, or both.
    NeutralAs(u8),
    /// The non-canonical `y = p + below` (`below` < 19) with a sign bit. This may or may not decode to a point.
    Above(u8, bool),
}

impl Encoding {
    fn bytes(self, point: EdwardsPoint) -> [u8; 32] {
        match self {
            Self::Canonical => point.compress().0,
            Self::NeutralAs(0) => above_the_prime(1, false),
            Self::NeutralAs(1) => above_the_prime(1, true),
            Self::NeutralAs(_) => {
                let mut bytes = [0; 32];
                (bytes[0], bytes[31]) = (1, 0x80);
                bytes
            }
            Self::Above(below, sign) => above_the_prime(below, sign),
        }
    }
}

fn above_the_prime(below: u8, sign: bool) -> [u8; 32] {
    let mut bytes = [0xff; 32];
    bytes[0] = 0xed + below;
    bytes[31] = if sign { 0xff } else { 0x7f };
    bytes
}

/// A mutation applied after signing.
#[derive(Clone, Copy, Debug)]
enum Mutation {
    Nothing,
    AddOrder,
    Flip(u16),
    OtherMessage,
}

/// Parameters for a possibly malformed signature, crafted by an adversary who knows the secret key.
#[derive(Clone, Copy, Debug)]
struct Recipe {
    /// The secret scalar. 0 gives a small-order key.
    secret: u64,
    key_torsion: usize,
    key_encoding: Encoding,
    /// The nonce. 0 gives a small-order `R`.
    nonce: u64,
    r_torsion: usize,
    r_encoding: Encoding,
    message: u8,
    change: Mutation,
}

#[derive(Debug)]
struct Crafted {
    key: VerificationKeyBytes,
    message: Vec<u8>,
    signature: Signature,
}

impl Crafted {
    fn signed<'a>(&'a self, key: &'a VerificationKey) -> SignedMessage<'a> {
        SignedMessage { key, message: &self.message, signature: &self.signature }
    }
}

impl Recipe {
    const HONEST: Self = Self {
        secret: 7,
        key_torsion: 0,
        key_encoding: Encoding::Canonical,
        nonce: 11,
        r_torsion: 0,
        r_encoding: Encoding::Canonical,
        message: 1,
        change: Mutation::Nothing,
    };

    fn make(self) -> Crafted {
        let (secret, nonce) = (Scalar::from(self.secret), Scalar::from(self.nonce));
        let key = self.key_encoding.bytes(EdwardsPoint::mul_base(&secret) + EIGHT_TORSION[self.key_torsion]);
        let r = self.r_encoding.bytes(EdwardsPoint::mul_base(&nonce) + EIGHT_TORSION[self.r_torsion]);
        let mut message = vec![self.message];
        let k = Sha512::new().chain_update(r).chain_update(key).chain_update(&message).finalize();
        let s = nonce + Scalar::from_bytes_mod_order_wide(&k.into()) * secret;
        let mut bytes = [0; 64];
        bytes[..32].copy_from_slice(&r);
        bytes[32..].copy_from_slice(s.as_bytes());
        match self.change {
            Mutation::Nothing => {}
            Mutation::AddOrder => add_order(&mut bytes),
            Mutation::Flip(bit) => bytes[usize::from(bit / 8)] ^= 1 << (bit % 8),
            Mutation::OtherMessage => message.push(0),
        }
        Crafted { key: key.into(), message, signature: Signature(bytes) }
    }
}

fn add_order(signature: &mut [u8; 64]) {
    let mut carry = 0;
    for (byte, order) in signature[32..].iter_mut().zip(ORDER) {
        let sum = u16::from(*byte) + u16::from(order) + carry;
        *byte = (sum & 0xff) as u8;
        carry = sum >> 8;
    }
}

fn valid_alone(made: &Crafted) -> bool {
    let Ok(key) = VerificationKey::try_from(made.key) else { return false };
    made.signed(&key).verify()
}

fn valid_in_batch(made: &[Crafted]) -> bool {
    let Some(keys) = made.iter().map(|made| VerificationKey::try_from(made.key).ok()).collect::<Option<Vec<_>>>()
    else {
        return false;
    };
    let batch: Vec<_> = made.iter().zip(&keys).map(|(made, key)| made.signed(key)).collect();
    verify_batch(&batch)
}

fn encoding() -> impl Strategy<Value = Encoding> {
    prop_oneof![
        8 => Just(Encoding::Canonical),
        2 => (0..3u8).prop_map(Encoding::NeutralAs),
        1 => (0..19u8, any::<bool>()).prop_map(|(below, sign)| Encoding::Above(below, sign)),
    ]
}

fn recipe() -> impl Strategy<Value = Recipe> {
    let scalar = || prop_oneof![1 => Just(0), 4 => 1..9u64];
    let torsion = || prop_oneof![2 => Just(0), 1 => 0..8usize];
    let change = prop_oneof![
        20 => Just(Mutation::Nothing),
        1 => Just(Mutation::AddOrder),
        1 => (0..512u16).prop_map(Mutation::Flip),
        1 => Just(Mutation::OtherMessage),
    ];
    (scalar(), torsion(), encoding(), scalar(), torsion(), encoding(), 0..3u8, change).prop_map(
        |(secret, key_torsion, key_encoding, nonce, r_torsion, r_encoding, message, change)| Recipe {
            // `NeutralAs` always encodes the identity point, so the scalar and torsion must be zero for a valid
            // signature.
            secret: if matches!(key_encoding, Encoding::NeutralAs(_)) { 0 } else { secret },
            key_torsion: if matches!(key_encoding, Encoding::NeutralAs(_)) { 0 } else { key_torsion },
            key_encoding,
            nonce: if matches!(r_encoding, Encoding::NeutralAs(_)) { 0 } else { nonce },
            r_torsion: if matches!(r_encoding, Encoding::NeutralAs(_)) { 0 } else { r_torsion },
            r_encoding,
            message,
            change,
        },
    )
}

proptest! {
    #![proptest_config(crate::property_config!(crate::testing::sweep::cases(400)))]

    #[test]
    fn batch_and_single_verification_agree(
        recipes in proptest::collection::vec(recipe(), 1..12),
    ) {
        let made: Vec<_> = recipes.iter().map(|recipe| recipe.make()).collect();
        for made in &made {
            prop_assert_eq!(valid_in_batch(core::slice::from_ref(made)), valid_alone(made));
        }
        prop_assert_eq!(valid_in_batch(&made), made.iter().all(valid_alone));
    }
}

#[test]
fn cofactored_signatures_verify_alone_and_in_batch() {
    for torsion in 0..8 {
        for encoding in [Encoding::Canonical, Encoding::NeutralAs(0), Encoding::NeutralAs(1), Encoding::NeutralAs(2)] {
            let made = [
                Recipe { key_torsion: torsion, ..Recipe::HONEST }.make(),
                Recipe { r_torsion: torsion, ..Recipe::HONEST }.make(),
                Recipe { nonce: 0, r_encoding: encoding, ..Recipe::HONEST }.make(),
                Recipe { secret: 0, key_encoding: encoding, ..Recipe::HONEST }.make(),
                Recipe { secret: 0, key_torsion: torsion, nonce: 0, r_torsion: torsion, ..Recipe::HONEST }.make(),
            ];
            assert!(made.iter().all(valid_alone) && valid_in_batch(&made), "{made:?}");
        }
    }
}

#[test]
fn non_canonical_scalar_is_rejected() {
    let twin = Recipe { change: Mutation::AddOrder, ..Recipe::HONEST }.make();
    assert!(!valid_alone(&twin) && !valid_in_batch(&[Recipe::HONEST.make(), twin]));
}

#[test]
fn batch_rejects_cancelling_forgeries() {
    let mut made = [Recipe::HONEST.make(), Recipe { nonce: 12, ..Recipe::HONEST }.make()];
    assert!(valid_in_batch(&made));
    for (made, shift) in made.iter_mut().zip([Scalar::ONE, -Scalar::ONE]) {
        let s: [u8; 32] = made.signature.0[32..].try_into().unwrap();
        made.signature.0[32..].copy_from_slice((Scalar::from_bytes_mod_order(s) + shift).as_bytes());
    }
    assert!(!made.iter().any(valid_alone) && !valid_in_batch(&made));
}

#[test]
fn batch_coefficients_depend_on_exactly_the_batch() {
    let key = VerificationKey::try_from(Recipe::HONEST.make().key).unwrap();
    let coefficient = |made: &[Crafted]| {
        let batch: Vec<_> = made.iter().map(|made| made.signed(&key)).collect();
        CoefficientRng::new(&batch).next_u64()
    };
    let honest = || [Recipe::HONEST.make(), Recipe { nonce: 12, ..Recipe::HONEST }.make()];
    assert_eq!(coefficient(&honest()), coefficient(&honest()));
    let [first, second] = honest();
    assert_ne!(coefficient(&[second, first]), coefficient(&honest()));
    let mut said = honest();
    said[1].message.push(1);
    assert_ne!(coefficient(&said), coefficient(&honest()));
    let mut signed = honest();
    signed[0].signature.0[32] ^= 1;
    assert_ne!(coefficient(&signed), coefficient(&honest()));
    let mut rng = CoefficientRng::new(&[]);
    assert_ne!(rng.next_u64(), rng.next_u64());
}
