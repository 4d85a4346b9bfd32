//! The canonical bytes that a signature covers.
//!
//! A statement consists of a fixed prefix with the version, the [`Domain`], the kind, and the fields, each after a type
//! tag. All parts have a fixed width, so different statements never have the same bytes. A signature for one cluster,
//! configuration, instance, protocol or kind is invalid in any other (domain separation). Data of variable length is
//! signed by its hash.

use core::fmt;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::hash::Hash256;

/// The domain separation prefix. Nothing else that the cluster's keys sign starts with it. The last byte is the
/// encoding version.
const PREFIX: &[u8; 12] = b"quorumscope\x01";

/// The type tag of a number.
const NUMBER_TAG: u8 = 1;

/// The type tag of a hash.
const HASH_TAG: u8 = 2;

/// The protocol that a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[repr(u8)]
pub enum Family {
    /// Practical Byzantine Fault Tolerance.
    Pbft = 1,
    /// `HotStuff`, with its timeout certificates.
    HotStuff = 2,
    /// The hybrid protocol: its two-round protocol, and its switch to PBFT.
    Hybrid = 3,
    /// Client requests and their replies, in any protocol.
    Session = 4,
}

/// The scope of a statement. Its signature is invalid in any other domain.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Domain {
    /// The cluster's unique id.
    pub cluster: u64,
    /// The configuration number. It increases with each membership change.
    pub configuration: u64,
    /// The protocol instance number. It increases with each protocol switch or epoch.
    pub instance: u64,
    /// The protocol.
    pub family: Family,
}

/// The canonical bytes of one statement.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Statement(SmallVec<u8, 160>); // fits four numbers and two hashes inline

impl Statement {
    /// Starts a statement without fields. Each protocol numbers its kinds and defines their fields.
    #[must_use]
    pub fn new(domain: &Domain, kind: u8) -> Self {
        let mut bytes = SmallVec::from(PREFIX);
        for number in [domain.cluster, domain.configuration, domain.instance] {
            bytes.extend(&number.to_le_bytes());
        }
        bytes.extend(&[domain.family as u8, kind]);
        Self(bytes)
    }

    /// Appends a number.
    #[must_use]
    pub fn number(mut self, number: u64) -> Self {
        self.0.push(NUMBER_TAG);
        self.0.extend(&number.to_le_bytes());
        self
    }

    /// Appends a hash.
    #[must_use]
    pub fn hash(mut self, hash: &Hash256) -> Self {
        self.0.push(HASH_TAG);
        self.0.extend(&hash.0);
        self
    }

    /// The bytes to sign.
    #[must_use]
    pub fn bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Statement({} bytes, {})", self.0.len(), Hash256::of(&self.0))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[derive(Clone, Debug, PartialEq)]
    enum Field {
        Number(u64),
        Hash(Hash256),
    }

    fn any_domain() -> impl Strategy<Value = Domain> {
        let family =
            prop_oneof![Just(Family::Pbft), Just(Family::HotStuff), Just(Family::Hybrid), Just(Family::Session)];
        (0..3u64, 0..3u64, 0..3u64, family).prop_map(|(cluster, configuration, instance, family)| Domain {
            cluster,
            configuration,
            instance,
            family,
        })
    }

    fn any_fields() -> impl Strategy<Value = Vec<Field>> {
        // Uses few values with small bytes, so that field bytes collide with type tags.
        let byte = prop_oneof![Just(0u8), Just(NUMBER_TAG), Just(HASH_TAG)];
        let number = proptest::collection::vec(byte.clone(), 8)
            .prop_map(|bytes| Field::Number(bytes.iter().fold(0, |number, byte| number << 8 | u64::from(*byte))));
        let hash = byte.prop_map(|byte| Field::Hash(Hash256([byte; 32])));
        proptest::collection::vec(prop_oneof![number, hash], 0..6)
    }

    fn build_statement(domain: &Domain, kind: u8, fields: &[Field]) -> Statement {
        fields.iter().fold(Statement::new(domain, kind), |statement, field| match field {
            Field::Number(number) => statement.number(*number),
            Field::Hash(hash) => statement.hash(hash),
        })
    }

    /// Parses a statement into its header and fields.
    fn parse(bytes: &[u8]) -> Option<(Vec<u8>, Vec<Field>)> {
        // The prefix, the domain's three numbers, the family and the kind.
        let (header, mut remaining) = bytes.split_at_checked(PREFIX.len() + 3 * size_of::<u64>() + 2)?;
        let mut fields = Vec::new();
        while let Some((tag, tail)) = remaining.split_first() {
            remaining = if *tag == NUMBER_TAG {
                let (number, tail) = tail.split_first_chunk()?;
                fields.push(Field::Number(u64::from_le_bytes(*number)));
                tail
            } else {
                let (hash, tail) = tail.split_first_chunk()?;
                fields.push(Field::Hash(Hash256(*hash)));
                tail
            };
        }
        Some((header.to_vec(), fields))
    }

    proptest! {
        #![proptest_config(crate::property_config!(256))]

        #[test]
        fn statement_encoding_is_injective(
            first in (any_domain(), 0..3u8, any_fields()), second in (any_domain(), 0..3u8, any_fields()),
        ) {
            // Independent statements nearly always differ in their first bytes, so also vary one part at a time.
            let (domain, kind, fields) = first.clone();
            let (other_domain, other_kind, other_fields) = second.clone();
            let encoded = build_statement(&domain, kind, &fields);
            let variations =
                [(other_domain, kind, fields.clone()), (domain, other_kind, fields), (domain, kind, other_fields), second];
            for variation in variations {
                let (domain, kind, fields) = &variation;
                prop_assert_eq!(first == variation, encoded.bytes() == build_statement(domain, *kind, fields).bytes());
            }
        }

        #[test]
        fn statement_parses_unambiguously(domain in any_domain(), kind in any::<u8>(), fields in any_fields()) {
            let statement = build_statement(&domain, kind, &fields);
            let (header, parsed_fields) = parse(statement.bytes()).expect("the statement decodes");
            prop_assert_eq!(header, build_statement(&domain, kind, &[]).bytes().to_vec());
            prop_assert_eq!(parsed_fields, fields);
        }
    }

    #[test]
    fn four_numbers_encode_differently_from_hash() {
        let domain = Domain { cluster: 1, configuration: 1, instance: 1, family: Family::Pbft };
        let numbers = [0; 4].into_iter().fold(Statement::new(&domain, 0), Statement::number);
        assert_ne!(numbers.bytes(), Statement::new(&domain, 0).hash(&Hash256::ZERO).bytes());
    }

    /// Signatures in stores and traces depend on these bytes. A change needs a new version in the prefix.
    #[test]
    fn statement_encoding_is_stable() {
        let domain = Domain { cluster: 1, configuration: 2, instance: 3, family: Family::HotStuff };
        let statement = Statement::new(&domain, 9).number(0x0102).hash(&Hash256([7; 32]));
        let mut expected = b"quorumscope\x01".to_vec();
        for number in [1, 2, 3] {
            expected.extend([number, 0, 0, 0, 0, 0, 0, 0]);
        }
        expected.extend([2, 9, 1, 2, 1, 0, 0, 0, 0, 0, 0, 2]);
        expected.extend([7; 32]);
        assert_eq!(statement.bytes(), expected);
    }
}
