//! Runs a cluster of Malachite's consensus core in one thread.
//!
//! The core yields an effect for each signature, message and decision, and [`Host`] handles it. The bundle travels
//! inside the proposal, which is Malachite's cheapest mode. No timer fires, so every height decides in round 0.
//!
//! Read next: `context` for the types that Malachite requires. `peers` compares the results with PBFT's.

mod context;

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;

use malachite_consensus::{
    ConsensusMsg, Effect, Error, Input, LocallyProposedValue, Params, Resumable as _, Resume, SignedConsensusMsg,
    State, process,
};
use malachite_types::{
    CommitCertificate, Height as _, NilOrVal, Round, SignedMessage, ThresholdParams, ValidatorSet as _, ValuePayload,
    VoteExtensionPolicy, VoteType,
};
use quorumscope_bench::Tally;
use quorumscope_core::crypto::{Identity, SignatureCheck, Signer, Verifier as _};
use quorumscope_core::replica::Bundle;
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::keys::Scheme;

use crate::cluster::{BATCHES_IN_FLIGHT, CLUSTER_ID, proposal};
use crate::count::CountingKeys;
use context::{Address, BenchContext, Height, ValidatorSet, Value, Vote};

/// As many clients as PBFT has.
const CLIENTS: u64 = BATCHES_IN_FLIGHT;

/// The limits of a replica's buffer for messages of later heights. With FIFO delivery, it lags by one height at most.
const BUFFERED_HEIGHTS: usize = 4;
const BUFFERED_INPUTS_PER_HEIGHT: usize = 64;

/// The signatures that the host verifies.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Checks {
    /// All that Malachite requests. They include a replica's own messages, and the commit certificate that it has just
    /// built from verified precommits.
    All,
    /// The host accepts its own messages and its own commit certificate without verification.
    SkipOwn,
    /// The host also drops the prevotes of a round in which it has precommitted a value. They cannot change the
    /// decision, but they could be evidence of equivocation.
    SkipOwnAndLate,
}

pub struct Cluster {
    replicas: Vec<Replica>,
    /// The messages in flight, each with the index of its recipient.
    queue: VecDeque<(usize, SignedConsensusMsg<BenchContext>)>,
    pub keys: Arc<CountingKeys>,
}

struct Replica {
    state: State<BenchContext>,
    host: Host,
}

/// The application around one replica's core.
struct Host {
    address: Address,
    validators: ValidatorSet,
    checks: Checks,
    batch: u64,
    keys: Arc<CountingKeys>,
    signer: Arc<dyn Signer>,
    clients: Vec<Arc<dyn Signer>>,
    /// The bundle that is proposed at the current height.
    proposed: Option<Arc<Bundle>>,
    /// The height and round of this replica's last precommit for a value.
    precommitted: Option<(Height, Round)>,
    decisions: u64,
    tally: Tally,
    /// The inputs that the core must process before the next message.
    inputs: VecDeque<Input<BenchContext>>,
    /// The messages to broadcast.
    outbox: Vec<SignedConsensusMsg<BenchContext>>,
}

impl Cluster {
    /// Starts `nodes` replicas that decide bundles of `batch` writes.
    pub fn new(nodes: u32, batch: u64, checks: Checks) -> Self {
        let signs_replies = false;
        let keys = Arc::new(CountingKeys::new(Scheme::Real, nodes, CLIENTS, signs_replies));
        let validators = ValidatorSet::new(nodes);
        let clients =
            Vec::from_iter((1..=CLIENTS).map(|client| keys.counted_signer(Identity::Client(ClientId(client)))));
        let new_replica = |node: u32| {
            let address = Address(NodeId(node));
            let params = Params {
                address,
                threshold_params: ThresholdParams::default(),
                value_payload: ValuePayload::ProposalOnly,
                enabled: true,
            };
            let state = State::new(
                BenchContext,
                Height::INITIAL,
                validators.clone(),
                params,
                BUFFERED_HEIGHTS,
                BUFFERED_INPUTS_PER_HEIGHT,
            );
            let host = Host {
                address,
                validators: validators.clone(),
                checks,
                batch,
                keys: Arc::clone(&keys),
                signer: keys.counted_signer(address.identity()),
                clients: clients.clone(),
                proposed: None,
                precommitted: None,
                decisions: 0,
                tally: Tally::default(),
                inputs: VecDeque::new(),
                outbox: Vec::new(),
            };
            Replica { state, host }
        };
        let replicas = (1..=nodes).map(new_replica).collect();

        let mut cluster = Self { replicas, queue: VecDeque::new(), keys };
        for index in 0..cluster.replicas.len() {
            cluster.replicas[index].host.start_height(Height::INITIAL);
            cluster.step(index);
        }
        cluster
    }

    /// Runs until every replica has made `decisions` more decisions.
    pub fn run(&mut self, decisions: u64) {
        let end = self.replicas[0].host.decisions + decisions;
        while self.replicas.iter().any(|replica| replica.host.decisions < end) {
            let (index, message) = self.queue.pop_front().expect("a message is in flight until the height is decided");
            self.replicas[index].host.receive(message);
            self.step(index);
        }
    }

    /// Returns the state of each replica.
    pub fn tallies(&self) -> Vec<Tally> {
        self.replicas.iter().map(|replica| replica.host.tally).collect()
    }

    /// Processes a replica's pending inputs, and broadcasts its messages.
    fn step(&mut self, index: usize) {
        let nodes = self.replicas.len();
        let Replica { state, host } = &mut self.replicas[index];
        while let Some(input) = host.inputs.pop_front() {
            let result: Result<(), Error<BenchContext>> = process!(
                input: input,
                state: state,
                metrics: &(),
                with: effect => Ok::<_, Infallible>(host.handle(effect))
            );
            result.expect("no replica fails");
        }
        for message in host.outbox.drain(..) {
            for recipient in 0..nodes {
                if recipient != index {
                    self.queue.push_back((recipient, message.clone()));
                }
            }
        }
    }
}

impl Host {
    fn start_height(&mut self, height: Height) {
        let is_restart = false;
        // Without a target time, a height ends as soon as it is decided.
        let target_time = None;
        let validators = self.validators.clone();
        self.inputs.push_back(Input::StartHeight(
            height,
            validators,
            is_restart,
            target_time,
            VoteExtensionPolicy::Disabled,
        ));
    }

    fn receive(&mut self, message: SignedConsensusMsg<BenchContext>) {
        match message {
            SignedConsensusMsg::Proposal(proposal) => self.inputs.push_back(Input::Proposal(proposal)),
            SignedConsensusMsg::Vote(vote) => {
                let is_late = vote.kind == VoteType::Prevote && self.precommitted == Some((vote.height, vote.round));
                if is_late && self.checks == Checks::SkipOwnAndLate {
                    return;
                }
                self.inputs.push_back(Input::Vote(vote));
            }
        }
    }

    fn handle(&mut self, effect: Effect<BenchContext>) -> Resume<BenchContext> {
        match effect {
            Effect::GetValue(height, round, _, resume) => {
                let value = Value(self.submit_bundle(height));
                self.inputs.push_back(Input::Propose(LocallyProposedValue::new(height, round, value)));
                resume.resume_with(())
            }
            Effect::SignProposal(proposal, resume) => {
                let signature = self.signer.sign(&proposal.statement());
                resume.resume_with(SignedMessage::new(proposal, signature))
            }
            Effect::SignVote(vote, resume) => {
                if vote.kind == VoteType::Precommit && vote.value.is_val() {
                    self.precommitted = Some((vote.height, vote.round));
                }
                let signature = self.signer.sign(&vote.statement());
                resume.resume_with(SignedMessage::new(vote, signature))
            }
            Effect::PublishConsensusMsg(message, resume) => {
                self.outbox.push(message);
                resume.resume_with(())
            }
            Effect::VerifySignature(signed, by, resume) => {
                self.verify_message(&signed, by);
                if let ConsensusMsg::Proposal(proposal) = signed.message {
                    self.proposed = Some(proposal.value.0);
                }
                resume.resume_with(true)
            }
            Effect::VerifyCommitCertificate(certificate, validators, thresholds, resume) => {
                // The core requests this only for its own certificate. Those of peers are `ExtendedCommitCertificate`s.
                if self.checks == Checks::All {
                    let signers = certificate.commit_signatures.len() as u64;
                    assert!(thresholds.quorum.is_met(signers, validators.total_voting_power()), "a quorum has signed");
                    self.verify_certificate(&certificate);
                }
                resume.resume_with(Ok(()))
            }
            Effect::Decide(certificate, _, resume) => {
                self.apply(&certificate);
                resume.resume_with(())
            }
            Effect::Finalize(certificate, _, _, resume) => {
                self.start_height(certificate.height.increment());
                resume.resume_with(())
            }
            Effect::StartRound(_, _, _, _, resume)
            | Effect::ScheduleTimeout(_, resume)
            | Effect::CancelTimeout(_, resume)
            | Effect::CancelAllTimeouts(resume)
            | Effect::WalAppend(_, _, resume) => resume.resume_with(()),
            Effect::PublishLivenessMsg(..)
            | Effect::RepublishVote(..)
            | Effect::RepublishRoundCertificate(..)
            | Effect::RestreamProposal(..)
            | Effect::CertVerifiedSyncValue(..)
            | Effect::CertRejectedSyncValue(..)
            | Effect::VerifyExtendedCommitCertificate(..)
            | Effect::VerifyPolkaCertificate(..)
            | Effect::VerifyRoundCertificate(..)
            | Effect::ExtendVote(..)
            | Effect::VerifyVoteExtension(..) => panic!("unexpected effect in a run without faults: {effect:?}"),
        }
    }

    /// Lets a client sign the bundle for `height`, and verifies it as the proposer.
    fn submit_bundle(&self, height: Height) -> Arc<Bundle> {
        let client = 1 + height.0 % CLIENTS;
        let first_number = (height.0 - 1) * self.batch + 1;
        let proposals = (first_number..first_number + self.batch).map(|number| proposal(client, number)).collect();
        let bundle = Bundle::signed(CLUSTER_ID, proposals, &*self.clients[client as usize - 1]);
        self.keys.verify(&[bundle.claim(CLUSTER_ID)]).expect("clients are honest");
        Arc::new(bundle)
    }

    /// Verifies a message's signature. For a peer's proposal, the client's signature is verified in the same batch.
    fn verify_message(&self, signed: &SignedMessage<BenchContext, ConsensusMsg<BenchContext>>, by: Identity) {
        // The simulated links never deliver a message in this replica's name. A real host would have to drop those.
        let is_own = by == self.address.identity();
        if is_own && self.checks != Checks::All {
            return;
        }
        let check = |statement| SignatureCheck { by, statement, signature: signed.signature };
        let result = match &signed.message {
            ConsensusMsg::Vote(vote) => self.keys.verify(&[check(vote.statement())]),
            ConsensusMsg::Proposal(proposal) if is_own => self.keys.verify(&[check(proposal.statement())]),
            ConsensusMsg::Proposal(proposal) => {
                self.keys.verify(&[check(proposal.statement()), proposal.value.0.claim(CLUSTER_ID)])
            }
        };
        result.expect("replicas are honest");
    }

    fn verify_certificate(&self, certificate: &CommitCertificate<BenchContext>) {
        let mut signature_checks = Vec::with_capacity(certificate.commit_signatures.len());
        for commit in &certificate.commit_signatures {
            let precommit = Vote {
                kind: VoteType::Precommit,
                height: certificate.height,
                round: certificate.round,
                value: NilOrVal::Val(certificate.value_id),
                voter: commit.address,
            };
            let by = commit.address.identity();
            signature_checks.push(SignatureCheck { by, statement: precommit.statement(), signature: commit.signature });
        }
        self.keys.verify(&signature_checks).expect("replicas are honest");
    }

    fn apply(&mut self, certificate: &CommitCertificate<BenchContext>) {
        let bundle = self.proposed.take().expect("a proposal precedes the decision");
        assert_eq!(bundle.hash(), certificate.value_id, "the proposed bundle is decided");
        for proposal in bundle.proposals() {
            self.tally.apply(&proposal.payload);
        }
        self.decisions += 1;
    }
}
