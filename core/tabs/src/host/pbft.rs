//! The host as the operator of a PBFT cluster.
//!
//! No single replica is believed. The voters come from verified epoch proofs, and the view and the convictions from f+1
//! reports. Only a tab's announcement of its own attack is taken at face value, to label it on the projector.

use std::sync::Arc;

use quorumscope_core::crypto::{Ed25519Signer, Family, Identity, PublicKey};
use quorumscope_core::membership::{Membership, MembershipChange};
use quorumscope_core::record::{AnyHard, Body};
use quorumscope_core::replica::Bundle;
use quorumscope_core::replica::epoch::{ChangeRequest, EpochProof};
use quorumscope_core::replica::receipt::TrustedVoters;
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RecordId, RequestNumber, Term};
use serde::Serialize;

use super::agreement::{AgreementCheck, Fork};
use super::{Host, NodeInfo, Settings};
use crate::message::Report;
use crate::pbft::keys::KeyList;
use crate::pbft::{Attack, Directory, Packet, Status, domain};
use crate::policy;
use crate::trust::{self, Key};

/// The keys of the two clients in the host's process.
#[derive(Clone, Debug)]
pub struct ClientKeys {
    /// The key that signs membership changes.
    pub operator: Key,
    /// The ID and the key of the client that submits the live view's operations.
    pub client: (ClientId, PublicKey),
}

/// The PBFT-specific state of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PbftOverview {
    /// The number of Byzantine voters that the cluster tolerates: f.
    pub tolerated: u32,
    /// The number of votes in a quorum.
    pub quorum: u32,
    /// The attacks that voters have announced.
    pub attacks: Vec<(NodeId, Attack)>,
    /// The voters that f+1 voters report as convicted.
    pub convicted: Vec<NodeId>,
    /// The first proven violation of agreement.
    pub fork: Option<Fork>,
}

pub(super) struct Operator {
    pub(super) keys: KeyList,
    signer: Ed25519Signer,
    voters: TrustedVoters,
    /// The last log index of the previous epoch.
    previous_epoch_end: LogIndex,
    agreement: AgreementCheck,
    fork: Option<Fork>,
}

impl Operator {
    /// Returns `None` under Raft. `stored_keys` is the key list of the host's earlier runs with this cluster.
    pub(super) fn new(settings: &Settings, stored_keys: &[(Identity, PublicKey)]) -> Option<Self> {
        let ClientKeys { operator, client } = settings.client_keys.as_ref()?;
        let natives = settings.natives.iter().map(|(node, key)| (Identity::Node(*node), *key));
        let client_keys = [(ClientId::OPERATOR, operator.public()), *client];
        let clients = client_keys.map(|(id, key)| (Identity::Client(id), key));
        let mut keys = KeyList::default();
        for (identity, key) in stored_keys.iter().copied().chain(natives).chain(clients) {
            keys.push(identity, key);
        }

        let cluster = settings.params.cluster;
        let voters = TrustedVoters::new(cluster, Family::Pbft, 0, &settings.params.first_voters);
        Some(Self {
            keys,
            signer: Ed25519Signer::new(Identity::Client(ClientId::OPERATOR), operator.secret()),
            previous_epoch_end: LogIndex::ZERO,
            agreement: AgreementCheck::new(domain(cluster, 0), voters.quorum().clone()),
            voters,
            fork: None,
        })
    }

    /// Enters the next epoch if `proof` is valid. Returns whether it did.
    fn enter_next_epoch(&mut self, cluster: u64, proof: &EpochProof) -> bool {
        if proof.epoch <= self.voters.epoch() || self.voters.follow(proof, &*self.keys.verifier()).is_err() {
            return false;
        }
        self.previous_epoch_end = proof.checkpoint.index;
        self.agreement = AgreementCheck::new(domain(cluster, proof.epoch), self.voters.quorum().clone());
        true
    }
}

impl Host {
    /// Returns all public keys of a PBFT cluster. The list only grows, until a new round begins.
    #[must_use]
    pub fn keys(&self) -> &[(Identity, PublicKey)] {
        self.operator.as_ref().map_or(&[], |operator| operator.keys.as_slice())
    }

    /// Like [`Self::send_request`], for a signed request.
    pub fn send_signed(&mut self, tab: NodeId, id: RecordId, bundle: Arc<Bundle>) -> bool {
        self.is_responsive(tab) && self.send(tab, &Packet::Request(Some(id), bundle).to_message())
    }

    /// Returns whether the last membership change is complete, so that the former voters are no longer needed. Under
    /// PBFT, a quorum of the new voters must have the state.
    #[must_use]
    pub fn is_settled(&self) -> bool {
        let Some(operator) = &self.operator else {
            return self.members.as_ref().is_some_and(|members| !members.is_joint());
        };
        let caught_up = self.current_reports().filter(|(_, report)| report.commit >= operator.previous_epoch_end);
        operator.voters.quorum().is_quorum(caught_up.map(|(node, _)| node))
    }

    /// Returns the primary of the highest view that f+1 voters have reported.
    pub(super) fn primary(&self) -> Option<NodeId> {
        self.operator.as_ref()?.voters.quorum().primary_of(self.attested_view()?)
    }

    /// Handles the PBFT-specific part of a node's report.
    pub(super) fn on_status(&mut self, node: NodeId, mut status: Status) {
        let Some(operator) = &mut self.operator else { return };
        let Some(info) = self.nodes.get_mut(&node) else { return };
        if let Some(proof) = status.proof.take()
            && info.may_vote
            && operator.enter_next_epoch(self.settings.params.cluster, &proof)
        {
            self.next_notices = self.now.mono;
        }

        // Only voters can attack or be convicted.
        let quorum = operator.voters.quorum();
        if !quorum.is_voter(node) {
            status.attack = None;
        }
        status.convicted = quorum.voters().iter().copied().filter(|voter| status.convicted.contains(voter)).collect();

        let old_status = core::mem::replace(&mut info.status, status);
        if old_status.attack != info.status.attack {
            self.output.host_records.push((node, attack_record(info.status.attack)));
            self.next_notices = self.now.mono;
        }
        if info.status.key_count < old_status.key_count {
            self.send_notice(node); // The node has restarted.
        }
    }

    pub(super) fn send_directory(&mut self, node: NodeId) {
        let Some(operator) = &self.operator else { return };
        let Some(info) = self.nodes.get(&node) else { return };
        let colluding = self.attacks().filter(|(_, attack)| *attack == Attack::Collude);
        let directory = Directory {
            epoch: operator.voters.epoch(),
            voters: operator.voters.quorum().voters().to_vec(),
            view: self.attested_view().map(|view| view.0),
            coalition: colluding.map(|(node, _)| node).collect(),
            is_forked: operator.fork.is_some(),
        };
        self.send(node, &Packet::Directory(directory, operator.keys.update_from(info.status.key_count)).to_message());
    }

    /// Applies the policy, with the tabs that are clients in the place of learners.
    pub(super) fn apply_pbft_policy(&mut self) {
        // A restarted host first catches up on the epochs.
        if self.members.is_none() && self.attested_view().is_none() {
            return;
        }
        let Some(operator) = &self.operator else { return };

        let mut members = Membership::from_voters(operator.voters.quorum().voters().to_vec());
        let joined = self.nodes.iter().filter(|(_, info)| !info.is_applicant).map(|(node, _)| *node);
        members.learners = joined.filter(|node| self.is_tab(*node) && !members.is_voter(*node)).collect();
        let may_change = operator.fork.is_none() && self.cut_links.is_empty() && self.is_settled();
        if self.members.as_ref() != Some(&members) {
            self.adopt_members(&members);
        }
        if !may_change {
            return;
        }

        // A new voter fetches the state after the change, so every node counts as caught up.
        let mut health = self.node_health(LogIndex::ZERO);
        for node in &mut health {
            node.is_caught_up = true;
        }
        if let Some(action) =
            policy::next_action_under_pbft(self.settings.mode, &members, &health, self.presenter.starts_early)
            && let Some(change) = self.take_policy_action(action)
        {
            self.request_change(change, &members.voters);
        }
    }

    /// Passes a tab's record to the agreement check.
    pub(super) fn check_agreement(&mut self, tab: NodeId, body: &Body) {
        let Some(operator) = &mut self.operator else { return };
        let Body::WriteBegan(write) = body else { return };
        let Some(AnyHard::Pbft(hard)) = &write.hard else { return };
        let Some(fork) = operator.agreement.on_write(tab, hard, &*operator.keys.verifier()) else { return };
        match &operator.fork {
            None => self.output.host_records.push((tab, violation_record(&fork))),
            Some(first) if first.sequence != fork.sequence => return,
            Some(_) => {}
        }
        operator.fork = Some(fork);
    }

    /// Repeats the host's own records, for an observer that has just connected.
    pub(super) fn resync_pbft(&mut self) {
        let attacks: Vec<_> = self.attacks().map(|(node, attack)| (node, attack_record(Some(attack)))).collect();
        self.output.host_records.extend(attacks);
        if let Some(operator) = &self.operator
            && let Some(fork) = &operator.fork
            && let Some(tab) = self.shown_tabs.first()
        {
            self.output.host_records.push((*tab, violation_record(fork)));
        }
    }

    pub(super) fn pbft_overview(&self) -> Option<PbftOverview> {
        let operator = self.operator.as_ref()?;
        let quorum = operator.voters.quorum();
        let is_convicted = |culprit: &NodeId| {
            let accusers = self.pbft_voters().filter(|(_, info)| info.status.convicted.contains(culprit));
            quorum.count_distinct_voters(accusers.map(|(node, _)| node)) >= quorum.one_honest()
        };
        Some(PbftOverview {
            tolerated: quorum.max_faulty(),
            quorum: quorum.needed(),
            attacks: self.attacks().collect(),
            convicted: quorum.voters().iter().copied().filter(is_convicted).collect(),
            fork: operator.fork.clone(),
        })
    }

    /// Explains why the voters of a PBFT cluster cannot change now.
    pub(super) fn pbft_change_obstacle(&self) -> Option<&'static str> {
        let operator = self.operator.as_ref()?;
        if operator.fork.is_some() {
            return Some("The replicas disagree, so they cannot change their voters. Start a new round.");
        }
        let responsive = self.nodes.keys().copied().filter(|node| self.is_responsive(*node));
        if !operator.voters.quorum().is_quorum(responsive) {
            return Some("Swapping voters needs a quorum. Wake more voters, or start a new round.");
        }
        None
    }

    fn request_change(&mut self, change: MembershipChange, voters: &[NodeId]) {
        let Some(operator) = &self.operator else { return };
        let request = ChangeRequest { epoch: operator.voters.epoch(), change };
        // Replicas cache replies by request number, so a retry must reuse it and another change must not.
        let number = RequestNumber(u32::from_le_bytes(trust::digest("change", &request)).into());
        let bundle = request.signed(self.settings.params.cluster, number, &operator.signer);
        let message = Packet::Request(None, Arc::new(bundle)).to_message();
        for voter in voters {
            self.send(*voter, &message);
        }
    }

    fn pbft_voters(&self) -> impl Iterator<Item = (NodeId, &NodeInfo)> {
        let voters = self.operator.iter().flat_map(|operator| operator.voters.quorum().voters());
        voters.filter_map(|node| Some((*node, self.nodes.get(node)?)))
    }

    fn attacks(&self) -> impl Iterator<Item = (NodeId, Attack)> {
        let responsive = self.pbft_voters().filter(|(_, info)| info.is_responsive(self.now.mono));
        responsive.filter_map(|(node, info)| Some((node, info.status.attack?)))
    }

    /// The last reports of the voters that have reached the current epoch.
    fn current_reports(&self) -> impl Iterator<Item = (NodeId, &Report)> {
        let epoch = self.operator.as_ref().map(|operator| operator.voters.epoch());
        let reports = self.pbft_voters().filter_map(|(node, info)| Some((node, info.report.as_ref()?)));
        reports.filter(move |(_, report)| Some(report.term.instance()) == epoch)
    }

    /// The highest view that f+1 voters have reached, so at least one honest voter has.
    fn attested_view(&self) -> Option<Term> {
        let max_faulty = self.operator.as_ref()?.voters.quorum().max_faulty();
        let mut views: Vec<Term> = self.current_reports().map(|(_, report)| report.term.within_instance()).collect();
        views.sort_unstable();
        views.into_iter().nth_back(max_faulty as usize)
    }
}

fn attack_record(attack: Option<Attack>) -> Body {
    Body::BecameByzantine { attacks: attack.iter().map(|attack| attack.name().into()).collect(), against: Vec::new() }
}

fn violation_record(fork: &Fork) -> Body {
    Body::Violated { property: "Agreement".into(), detail: fork.to_string() }
}
