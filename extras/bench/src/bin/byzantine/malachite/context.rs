//! The types that Malachite requires from an application, built on our bundles, statements and signatures.
//!
//! All validators have the same voting power. There are no proposal parts and no vote extensions.

use std::array::TryFromSliceError;
use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use malachite_types::{LinearTimeouts, NilOrVal, Round, SignedExtension, VoteType, VotingPower};
use quorumscope_core::crypto::{Domain, Family, Hash256, Identity, Signature, Statement};
use quorumscope_core::replica::Bundle;
use quorumscope_core::types::NodeId;

use crate::cluster::CLUSTER_ID;

/// Tendermint has no [`Family`]. It borrows PBFT's, because the two never run in the same cluster.
const DOMAIN: Domain = Domain { cluster: CLUSTER_ID, configuration: 0, instance: 0, family: Family::Pbft };

/// The kinds of statements.
const PROPOSAL_TAG: u8 = 1;
const PREVOTE_TAG: u8 = 2;
const PRECOMMIT_TAG: u8 = 3;

#[derive(Clone, Debug)]
pub struct BenchContext;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address(pub NodeId);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Height(pub u64);

/// A client's bundle. It is shared, as in PBFT's messages, and compared by its hash.
#[derive(Clone, Debug)]
pub struct Value(pub Arc<Bundle>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    pub height: Height,
    pub round: Round,
    pub value: Value,
    pub pol_round: Round,
    pub proposer: Address,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoProposalPart {}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Vote {
    pub kind: VoteType,
    pub height: Height,
    pub round: Round,
    pub value: NilOrVal<Hash256>,
    pub voter: Address,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Validator {
    address: Address,
    identity: Identity,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatorSet(Arc<[Validator]>);

/// Our Ed25519 signatures. The verifier holds the keys, so an [`Identity`] stands for a public key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ed25519;

impl Address {
    pub fn identity(self) -> Identity {
        Identity::Node(self.0)
    }
}

impl Proposal {
    pub fn statement(&self) -> Statement {
        Statement::new(&DOMAIN, PROPOSAL_TAG)
            .number(self.height.0)
            .number(self.round.as_i64().cast_unsigned())
            .number(self.pol_round.as_i64().cast_unsigned())
            .hash(&self.value.0.hash())
    }
}

impl Vote {
    pub fn statement(&self) -> Statement {
        let tag = match self.kind {
            VoteType::Prevote => PREVOTE_TAG,
            VoteType::Precommit => PRECOMMIT_TAG,
        };
        let hash = match self.value {
            NilOrVal::Nil => Hash256::ZERO,
            NilOrVal::Val(hash) => hash,
        };
        Statement::new(&DOMAIN, tag).number(self.height.0).number(self.round.as_i64().cast_unsigned()).hash(&hash)
    }
}

impl ValidatorSet {
    pub fn new(nodes: u32) -> Self {
        let addresses = (1..=nodes).map(|node| Address(NodeId(node)));
        Self(addresses.map(|address| Validator { address, identity: address.identity() }).collect())
    }
}

impl malachite_types::Context for BenchContext {
    type Address = Address;
    type Height = Height;
    type ProposalPart = NoProposalPart;
    type Proposal = Proposal;
    type Validator = Validator;
    type ValidatorSet = ValidatorSet;
    type Timeouts = LinearTimeouts;
    type Value = Value;
    type Vote = Vote;
    type Extension = ();
    type SigningScheme = Ed25519;

    fn select_proposer<'a>(&self, validators: &'a ValidatorSet, height: Height, round: Round) -> &'a Validator {
        let turn = height.0 + u64::from(round.as_u32().unwrap_or(0));
        &validators.0[turn as usize % validators.0.len()]
    }

    fn new_proposal(
        &self,
        height: Height,
        round: Round,
        value: Value,
        pol_round: Round,
        proposer: Address,
    ) -> Proposal {
        Proposal { height, round, value, pol_round, proposer }
    }

    fn new_prevote(&self, height: Height, round: Round, value: NilOrVal<Hash256>, voter: Address) -> Vote {
        Vote { kind: VoteType::Prevote, height, round, value, voter }
    }

    fn new_precommit(&self, height: Height, round: Round, value: NilOrVal<Hash256>, voter: Address) -> Vote {
        Vote { kind: VoteType::Precommit, height, round, value, voter }
    }
}

impl malachite_types::Address for Address {}

impl fmt::Display for Address {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl malachite_types::Height for Height {
    const ZERO: Self = Self(0);
    const INITIAL: Self = Self(1);

    fn increment_by(&self, count: u64) -> Self {
        Self(self.0 + count)
    }

    fn decrement_by(&self, count: u64) -> Option<Self> {
        self.0.checked_sub(count).map(Self)
    }

    fn as_u64(&self) -> u64 {
        self.0
    }
}

impl fmt::Display for Height {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}

impl malachite_types::Value for Value {
    type Id = Hash256;

    fn id(&self) -> Hash256 {
        self.0.hash()
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        self.0.hash() == other.0.hash()
    }
}

impl Eq for Value {}

impl PartialOrd for Value {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Value {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.hash().cmp(&other.0.hash())
    }
}

impl malachite_types::Proposal<BenchContext> for Proposal {
    fn height(&self) -> Height {
        self.height
    }

    fn round(&self) -> Round {
        self.round
    }

    fn value(&self) -> &Value {
        &self.value
    }

    fn take_value(self) -> Value {
        self.value
    }

    fn pol_round(&self) -> Round {
        self.pol_round
    }

    fn validator_address(&self) -> &Address {
        &self.proposer
    }
}

impl malachite_types::ProposalPart<BenchContext> for NoProposalPart {
    fn is_first(&self) -> bool {
        match *self {}
    }

    fn is_last(&self) -> bool {
        match *self {}
    }
}

impl malachite_types::Vote<BenchContext> for Vote {
    fn height(&self) -> Height {
        self.height
    }

    fn round(&self) -> Round {
        self.round
    }

    fn value(&self) -> &NilOrVal<Hash256> {
        &self.value
    }

    fn take_value(self) -> NilOrVal<Hash256> {
        self.value
    }

    fn vote_type(&self) -> VoteType {
        self.kind
    }

    fn validator_address(&self) -> &Address {
        &self.voter
    }

    fn extension(&self) -> Option<&SignedExtension<BenchContext>> {
        None
    }

    fn take_extension(&mut self) -> Option<SignedExtension<BenchContext>> {
        None
    }

    fn extend(self, _: SignedExtension<BenchContext>) -> Self {
        unreachable!("vote extensions are disabled")
    }
}

impl malachite_types::Validator<BenchContext> for Validator {
    fn address(&self) -> &Address {
        &self.address
    }

    fn public_key(&self) -> &Identity {
        &self.identity
    }

    fn voting_power(&self) -> VotingPower {
        1
    }
}

impl malachite_types::ValidatorSet<BenchContext> for ValidatorSet {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn total_voting_power(&self) -> VotingPower {
        self.0.len() as u64
    }

    fn get_by_address(&self, address: &Address) -> Option<&Validator> {
        self.0.iter().find(|validator| validator.address == *address)
    }

    fn get_by_index(&self, index: usize) -> Option<&Validator> {
        self.0.get(index)
    }
}

impl malachite_types::SigningScheme for Ed25519 {
    type DecodingError = TryFromSliceError;
    type Signature = Signature;
    type PublicKey = Identity;
    type PrivateKey = ();

    fn decode_signature(bytes: &[u8]) -> Result<Signature, TryFromSliceError> {
        bytes.try_into().map(Signature)
    }

    fn encode_signature(signature: &Signature) -> Vec<u8> {
        signature.0.to_vec()
    }

    fn decode_public_key(_: &[u8]) -> Result<Identity, TryFromSliceError> {
        unreachable!("the benchmark decodes no keys")
    }

    fn encode_public_key(identity: &Identity) -> Vec<u8> {
        identity.bytes().to_vec()
    }
}
