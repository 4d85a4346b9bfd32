#!/bin/sh
# arc-malachitebft-core-consensus 0.8.2: `process!` discards the error of a failed write to the write-ahead log.
#
# Expected: the effect handler of `process!` returns a `Result`. If it returns `Err` for `WalAppend`, say because the
# disk is full, then `process!` stops and returns an error. A vote that is not in the log must not be published,
# because the validator could cast a different one after a restart.
#
# Seen: the error only goes to `tracing`. The validator publishes its proposal, its prevote and its precommit, none of
# which is in the log, and `process!` returns `Ok`. The macro's documentation does not mention this. The handler itself
# must remember the failure and withhold the messages. Only the core crate is tested, not Malachite's engine.
#
# Runs one validator without a network. The build takes about a minute. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
mkdir "$dir/src"
cat >"$dir/Cargo.toml" <<'EOF'
[package]
name = "finding"
version = "0.0.0"
edition = "2021"

[dependencies]
consensus = { package = "arc-malachitebft-core-consensus", version = "=0.8.2", default-features = false, features = ["std"] }
types = { package = "arc-malachitebft-core-types", version = "=0.8.2" }

[profile.dev]
debug = false
EOF
cat >"$dir/src/main.rs" <<'EOF'
use consensus::{process, Effect, Error, Input, LocallyProposedValue, Params, Resume, State};
use types::*;

fn main() {
    let params = Params {
        address: N(1),
        threshold_params: ThresholdParams::default(),
        value_payload: ValuePayload::ProposalOnly,
        enabled: true,
    };
    let mut state = State::new(Ctx, N(1), N(1), params, 4, 64);
    let start = Input::StartHeight(N(1), N(1), false, None, VoteExtensionPolicy::Disabled);
    let propose = Input::Propose(LocallyProposedValue::new(N(1), Round::new(0), N(7)));
    let mut failed_writes = 0;
    let mut published = 0;
    let mut handle = |effect: Effect<Ctx>| match effect {
        Effect::WalAppend(..) => {
            failed_writes += 1;
            Err("no space left on device")
        }
        Effect::PublishConsensusMsg(..) => {
            published += 1;
            Ok(Resume::Continue)
        }
        Effect::SignProposal(proposal, _) => Ok(Resume::SignedProposal(SignedMessage::new(proposal, ()))),
        Effect::SignVote(vote, _) => Ok(Resume::SignedVote(SignedMessage::new(vote, ()))),
        Effect::VerifySignature(..) => Ok(Resume::SignatureValidity(true)),
        Effect::VerifyCommitCertificate(..) => Ok(Resume::CertificateValidity(Ok(()))),
        _ => Ok(Resume::Continue),
    };
    for input in [start, propose] {
        let result: Result<(), Error<Ctx>> =
            process!(input: input, state: &mut state, metrics: &(), with: effect => handle(effect));
        println!("process! returned {result:?}");
        assert!(result.is_ok());
    }
    println!("all {failed_writes} writes to the log failed; {published} messages were published");
    assert!(failed_writes > 0 && published == 3);
}

// The rest is the smallest context that Malachite accepts.

#[derive(Clone, Debug, PartialEq, Eq)]
struct Ctx;

/// An address, a height, a value, a validator, or a set of one validator.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct N(u64);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Proposed { height: N, round: Round, value: N, pol_round: Round, by: N }

#[derive(Clone, Debug, PartialEq, Eq)]
struct Voted { kind: VoteType, height: N, round: Round, value: NilOrVal<N>, by: N }

impl Context for Ctx {
    type Address = N;
    type Height = N;
    type ProposalPart = N;
    type Proposal = Proposed;
    type Validator = N;
    type ValidatorSet = N;
    type Timeouts = LinearTimeouts;
    type Value = N;
    type Vote = Voted;
    type Extension = ();
    type SigningScheme = Ctx;
    fn select_proposer<'a>(&self, validators: &'a N, _: N, _: Round) -> &'a N { validators }
    fn new_proposal(&self, height: N, round: Round, value: N, pol_round: Round, by: N) -> Proposed {
        Proposed { height, round, value, pol_round, by }
    }
    fn new_prevote(&self, height: N, round: Round, value: NilOrVal<N>, by: N) -> Voted {
        Voted { kind: VoteType::Prevote, height, round, value, by }
    }
    fn new_precommit(&self, height: N, round: Round, value: NilOrVal<N>, by: N) -> Voted {
        Voted { kind: VoteType::Precommit, height, round, value, by }
    }
}
impl SigningScheme for Ctx {
    type DecodingError = String;
    type Signature = ();
    type PublicKey = ();
    type PrivateKey = ();
    fn decode_signature(_: &[u8]) -> Result<(), String> { Ok(()) }
    fn encode_signature(_: &()) -> Vec<u8> { Vec::new() }
    fn decode_public_key(_: &[u8]) -> Result<(), String> { Ok(()) }
    fn encode_public_key(_: &()) -> Vec<u8> { Vec::new() }
}
impl std::fmt::Display for N {
    fn fmt(&self, f: &mut std::fmt::Formatter) -> std::fmt::Result { self.0.fmt(f) }
}
impl Address for N {}
impl Height for N {
    const ZERO: N = N(0);
    const INITIAL: N = N(1);
    fn increment_by(&self, n: u64) -> N { N(self.0 + n) }
    fn decrement_by(&self, n: u64) -> Option<N> { self.0.checked_sub(n).map(N) }
    fn as_u64(&self) -> u64 { self.0 }
}
impl Value for N {
    type Id = N;
    fn id(&self) -> N { *self }
}
impl ProposalPart<Ctx> for N {
    fn is_first(&self) -> bool { true }
    fn is_last(&self) -> bool { true }
}
impl Validator<Ctx> for N {
    fn address(&self) -> &N { self }
    fn public_key(&self) -> &() { &() }
    fn voting_power(&self) -> u64 { 1 }
}
impl ValidatorSet<Ctx> for N {
    fn count(&self) -> usize { 1 }
    fn total_voting_power(&self) -> u64 { 1 }
    fn get_by_address(&self, address: &N) -> Option<&N> { (address == self).then_some(self) }
    fn get_by_index(&self, index: usize) -> Option<&N> { (index == 0).then_some(self) }
}
impl Proposal<Ctx> for Proposed {
    fn height(&self) -> N { self.height }
    fn round(&self) -> Round { self.round }
    fn value(&self) -> &N { &self.value }
    fn take_value(self) -> N { self.value }
    fn pol_round(&self) -> Round { self.pol_round }
    fn validator_address(&self) -> &N { &self.by }
}
impl Vote<Ctx> for Voted {
    fn height(&self) -> N { self.height }
    fn round(&self) -> Round { self.round }
    fn value(&self) -> &NilOrVal<N> { &self.value }
    fn take_value(self) -> NilOrVal<N> { self.value }
    fn vote_type(&self) -> VoteType { self.kind }
    fn validator_address(&self) -> &N { &self.by }
    fn extension(&self) -> Option<&SignedExtension<Ctx>> { None }
    fn take_extension(&mut self) -> Option<SignedExtension<Ctx>> { None }
    fn extend(self, _: SignedExtension<Ctx>) -> Self { self }
}
EOF
cargo run --quiet --manifest-path "$dir/Cargo.toml"
