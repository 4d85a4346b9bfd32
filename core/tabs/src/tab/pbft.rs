//! A tab in a PBFT room: always a verifying client, and a replica while it holds a seat.

use std::sync::Arc;

use quorumscope_core::client::{
    Client, ClientAction, ClientConfig, Completion, RequestKind, Routing, Submission, sign,
};
use quorumscope_core::crypto::{Ed25519Signer, Identity, Signer, Verifier};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::{Outcome, Protocol as _};
use quorumscope_core::protocols::pbft::{self, Config};
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{OperationResult, Verdict};
use quorumscope_core::rules::AllOn;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Term};
use quorumscope_core::wire::ClientResponse;
use serde::Serialize;

use super::screen::Direction;
use super::{Failure, RunningNode, Screen, Tab, TabProtocol, screen, to_outcome};
use crate::frame;
use crate::message::{Activity, Admission, Message, RoomProtocol};
use crate::pbft::attack::Attacker;
use crate::pbft::keys::{KeyList, OwnSigner};
use crate::pbft::{Attack, CLIENT_TIMEOUT, Packet, Replica, ReplicaLink, build_checkpoints, without_envelope};
use crate::trust::{Address, Credential, Key};

/// The PBFT-specific part of a [`Screen`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct PbftScreen {
    /// The number of matching replies that the client needs: f+1.
    pub needed: u32,
    /// The tab's attack, or `None` if it is honest.
    pub attack: Option<Attack>,
    /// Whether the tab is the primary and will equivocate on the next write.
    pub splits_writes: bool,
    /// The voters that collude.
    pub coalition: Vec<NodeId>,
    /// The convictions that this replica has applied.
    pub convicted: Vec<NodeId>,
    /// Whether the host has proof that agreement is violated.
    pub is_forked: bool,
    /// The result that each voter has signed for the tab's latest request, as text.
    pub replies: Vec<(NodeId, String)>,
    /// The result that the client has accepted for that request, as text.
    pub accepted: Option<String>,
    /// The voters that have signed another result than the accepted one. Different results can have the same text.
    pub outvoted: Vec<NodeId>,
    /// The status of the tab's replica, or `None` if the tab is only a client.
    #[serde(skip)]
    pub replica: Option<Box<pbft::ReplicaStatus>>,
}

/// A tab's volatile state beside its replica.
pub(crate) struct LocalState {
    link: ReplicaLink,
    client: Client<u64>,
    /// The cluster ID, which every signature covers.
    cluster: u64,
    /// The client's key.
    signer: Arc<dyn Signer>,
    /// The voters' public keys.
    verifier: Arc<dyn Verifier>,
    attacker: Option<Attacker>,
    /// Whether the session was renewed for the attacker's rival writes. An idle one may have expired.
    has_renewed_session: bool,
    latest_request: LatestRequest,
}

#[derive(Default)]
struct LatestRequest {
    number: RequestNumber,
    replies: Vec<(NodeId, OperationResult)>,
    accepted: Option<OperationResult>,
}

impl TabProtocol for Replica {
    const KIND: RoomProtocol = RoomProtocol::Pbft;

    type LocalState = LocalState;

    fn configure(admission: &Admission, key: &Key) -> Option<(Config, Option<Arc<dyn Verifier>>)> {
        let signers = Arc::new(OwnSigner(new_signer(admission.grant.rights.node, key)));
        let config = Config::new(admission.params.pbft_settings(), AllOn, signers).ok()?;
        Some((config, Some(KeyList::default().verifier())))
    }

    fn new_local_state(admission: &Admission, key: &Key, client: ClientId) -> LocalState {
        let link = ReplicaLink::default();
        let config = ClientConfig { timeout: CLIENT_TIMEOUT, ..ClientConfig::interactive(Routing::Primary) };
        LocalState {
            client: Client::new(client, Vec::new(), config),
            cluster: admission.params.cluster,
            signer: new_signer(admission.grant.rights.node, key),
            verifier: link.keys.verifier(),
            link,
            attacker: None,
            has_renewed_session: false,
            latest_request: LatestRequest::default(),
        }
    }

    fn client(local: &LocalState) -> &Client<u64> {
        &local.client
    }

    fn on_message(tab: &mut Tab<Self>, from: &Credential, message: Message) {
        let Some(RunningNode { node, .. }) = &mut tab.running else { return };
        match (from, message) {
            (_, Message::Pbft(_, bytes)) => {
                if let Some(packet) = frame::deserialize(&bytes) {
                    tab.on_packet(from, packet);
                }
            }
            (Credential::Host(_), message) => tab.member.on_common_host_message(node, message),
            (Credential::Node(grant), Message::Response(response)) if tab.member.is_reachable_voter(&grant.rights) => {
                tab.on_response(response);
            }
            // Nodes send each other nothing else.
            _ => {}
        }
    }

    fn on_wake(tab: &mut Tab<Self>) {
        let now = tab.clock.node_time;
        let Some(running) = &mut tab.running else { return };
        if !running.is_voter() {
            running.local.attacker = None;
        }
        let RunningNode { node, local } = running;
        build_checkpoints(node);
        let mut actions = local.client.on_wake(now);
        let needs_session = local.attacker.as_ref().is_some_and(|attacker| attacker.proposes_rivals(node));
        if needs_session && !local.has_renewed_session {
            actions.append(&mut local.client.open_session(now, Some(node.protocol().instance().id())));
        }
        local.has_renewed_session = needs_session;
        tab.perform_actions(actions);
    }

    fn submit(tab: &mut Tab<Self>, number: u64, operation: Operation) {
        let Some(running) = &mut tab.running else { return };
        if let (_, Some(primary)) = running.view_and_primary() {
            running.local.client.set_leader_hint(primary);
        }
        let actions = running.local.client.submit(tab.clock.node_time, Submission::new(&operation, None, number));
        tab.perform_actions(actions);
    }

    fn set_attack(tab: &mut Tab<Self>, attack: Option<Attack>, value: &str) -> Result<(), Failure> {
        let running = tab.running.as_mut().ok_or(Failure::NoSeat)?;
        let rights = tab.member.rights().ok_or(Failure::NoSeat)?;
        if attack.is_some() && !running.is_voter() {
            return Err(Failure::NoSeat);
        }
        let signer = new_signer(rights.node, &tab.member.endpoint.key);
        running.local.attacker = attack.map(|attack| Attacker::new(attack, value, rights.node, rights.cluster, signer));
        Ok(())
    }

    fn flush(tab: &mut Tab<Self>) {
        // An attacker does not lie to its own client.
        for response in tab.take_own_responses() {
            tab.on_response(response);
        }
        tab.apply_attack();
        let Some(RunningNode { node, local }) = &mut tab.running else { return };
        for outgoing in &node.outbox().messages {
            if let Some(kind) = message_kind(&outgoing.message) {
                screen::count_message(&mut tab.traffic, &tab.member, Direction::Sent, outgoing.to, kind);
            }
        }
        let attack = local.attacker.as_ref().map(|attacker| attacker.attack);
        local.link.send_all(&mut tab.member, tab.clock.mono, node, attack);
    }

    fn fill_screen(running: &RunningNode<Self>, screen: &mut Screen) {
        let RunningNode { node, local } = running;
        let directory = local.link.directory.clone().unwrap_or_default();
        let (view, primary) = running.view_and_primary();
        screen.term = view.0;
        screen.leader = primary;
        screen.role = if local.link.directory.is_none() {
            "joining"
        } else if !running.is_voter() {
            "client"
        } else if primary == screen.node {
            "primary"
        } else {
            "backup"
        };
        for line in &mut screen.log {
            line.term = Term(line.term).within_instance().0;
        }
        if !running.is_voter() {
            screen.log.clear();
            screen.timer = None;
        }
        screen.pbft = Some(PbftScreen {
            needed: ByzantineQuorum::new(&directory.voters, false).one_honest(),
            attack: local.attacker.as_ref().map(|attacker| attacker.attack),
            splits_writes: local.has_renewed_session && local.client.has_session(),
            coalition: directory.coalition,
            convicted: node.machine().convictions().iter().map(|conviction| conviction.culprit).collect(),
            is_forked: directory.is_forked,
            replies: local.latest_request.replies.iter().map(|(voter, result)| (*voter, result.to_string())).collect(),
            accepted: local.latest_request.accepted.as_ref().map(ToString::to_string),
            outvoted: local.latest_request.outvoted_replicas(),
            replica: if running.is_voter() { node.protocol().status().detail } else { None },
        });
        screen.voters = directory.voters;
    }
}

impl RunningNode<Replica> {
    /// A replica that was down during its removal learns of that from the host first.
    fn is_voter(&self) -> bool {
        let own_id = self.node.protocol().instance().id();
        let is_listed = self.local.link.directory.as_ref().is_some_and(|directory| directory.voters.contains(&own_id));
        is_listed && self.node.protocol().members().is_voter(own_id)
    }

    /// Returns the view, and its primary unless a view change is in progress. A client takes both from the host.
    fn view_and_primary(&self) -> (Term, Option<NodeId>) {
        match &self.local.link.directory {
            Some(directory) if !self.is_voter() => {
                let view = Term(directory.view.unwrap_or_default());
                (view, ByzantineQuorum::new(&directory.voters, false).primary_of(view))
            }
            Some(_) | None => (self.node.protocol().instance().view(), self.node.status_summary().leader),
        }
    }
}

impl Tab<Replica> {
    fn on_packet(&mut self, from: &Credential, packet: Packet) {
        let Some(RunningNode { node, local }) = &mut self.running else { return };
        match (from, packet) {
            (Credential::Node(grant), Packet::Split(split)) => {
                if self.member.is_reachable_voter(&grant.rights)
                    && let Some(attacker) = &mut local.attacker
                {
                    attacker.on_split(node, grant.rights.node, split);
                }
            }
            (Credential::Node(grant), packet) => {
                let mut kind = None;
                if let Packet::Peer { message, .. } = &packet {
                    kind = message_kind(message);
                    if let Some(attacker) = &mut local.attacker {
                        attacker.observe_message(node, message);
                    }
                }

                let earlier_forgeries = node.forged();
                local.link.deliver(&self.member, node, from, packet);
                if node.forged() > earlier_forgeries {
                    kind = Some("rejected: forged signature");
                }
                if let Some(kind) = kind
                    && self.member.is_reachable_voter(&grant.rights)
                {
                    screen::count_message(
                        &mut self.traffic,
                        &self.member,
                        Direction::Received,
                        grant.rights.node,
                        kind,
                    );
                }
            }
            (Credential::Host(_) | Credential::Guest(_), packet) => {
                local.link.deliver(&self.member, node, from, packet);
                if let Some(directory) = &local.link.directory {
                    local.client.set_nodes(directory.voters.clone());
                    local.verifier = local.link.keys.verifier();
                }
            }
        }
    }

    fn apply_attack(&mut self) {
        let Some(RunningNode { node, local }) = &mut self.running else { return };
        let Some(attacker) = &mut local.attacker else { return };
        let Some(directory) = &local.link.directory else { return };
        let own_id = node.protocol().instance().id();
        for split in attacker.rewrite_outbox(self.clock.node_time, node, &mut local.client, &directory.coalition) {
            let message = Packet::Split(split).to_message();
            for accomplice in directory.coalition.iter().filter(|node| **node != own_id) {
                self.member.endpoint.send(self.clock.mono, Address::Node(*accomplice), &message);
            }
        }
    }

    fn on_response(&mut self, response: ClientResponse) {
        let Some(RunningNode { local, .. }) = &mut self.running else { return };
        if let Outcome::Replied(reply) = response.outcome
            && let Ok(actions) = local.client.on_reply(self.clock.node_time, &reply, local.cluster, &*local.verifier)
        {
            self.perform_actions(actions);
        }
    }

    fn perform_actions(&mut self, actions: Vec<ClientAction<u64>>) {
        let Some(RunningNode { node, local }) = &mut self.running else { return };
        let now = self.clock.mono;
        for action in actions {
            if let Some((number, activity)) = local.latest_request.track(&action) {
                self.member.endpoint.send(now, Address::Host, &Message::Activity(local.client.id(), number, activity));
            }
            match action {
                ClientAction::Send { recipients, request: RequestKind::Propose(proposal), .. } => {
                    let bundle = sign(proposal, local.cluster, &*local.signer);
                    for to in recipients {
                        let bundle = Arc::clone(&bundle);
                        if to == node.protocol().instance().id() {
                            node.on_bundle(to, bundle);
                        } else {
                            self.member.endpoint.send(
                                now,
                                Address::Node(to),
                                &Packet::Request(None, bundle).to_message(),
                            );
                        }
                    }
                }
                // `submit` sends reads through the log.
                ClientAction::Send { request: RequestKind::Read(_), .. } => {}
                ClientAction::ReportReply { .. } | ClientAction::ReportEarlyAck { .. } => {}
                ClientAction::Complete(Completion { tag: Some(number), verdict, response, .. }) => {
                    self.outcomes.push((number, to_outcome(verdict, response)));
                }
                ClientAction::Complete(Completion { tag: None, .. }) => {}
            }
        }
    }
}

impl LatestRequest {
    fn outvoted_replicas(&self) -> Vec<NodeId> {
        let Some(accepted) = &self.accepted else { return Vec::new() };
        self.replies.iter().filter(|(_, result)| result != accepted).map(|(voter, _)| *voter).collect()
    }

    /// Follows the client's action, and returns the step that the live view shows for it.
    fn track(&mut self, action: &ClientAction<u64>) -> Option<(RequestNumber, Activity)> {
        match *action {
            ClientAction::Send { ref recipients, ref request, ref operation, .. } if request.number() > self.number => {
                let to = *recipients.first()?;
                *self = Self { number: request.number(), ..Self::default() };
                Some((self.number, Activity::RequestSent { to, operation: Arc::clone(operation) }))
            }
            ClientAction::Send { .. } | ClientAction::ReportEarlyAck { .. } => None,
            ClientAction::ReportReply { number, by, ref result, equal, needed } => {
                if number == self.number {
                    self.replies.retain(|(voter, _)| *voter != by);
                    self.replies.push((by, result.clone()));
                }
                Some((number, Activity::ReplyReceived { by, result: result.clone(), equal, needed }))
            }
            ClientAction::Complete(Completion { number, verdict, ref result, .. }) => {
                if number == self.number && verdict == Verdict::Ok {
                    self.accepted = Some(result.clone());
                }
                Some((number, Activity::RequestCompleted { verdict, result: result.clone() }))
            }
        }
    }
}

fn new_signer(node: NodeId, key: &Key) -> Arc<dyn Signer> {
    Arc::new(Ed25519Signer::new(Identity::Node(node), key.secret()))
}

/// Names a message for the screen. Returns `None` for periodic messages, which would crowd out the others.
fn message_kind(message: &pbft::Message) -> Option<&'static str> {
    Some(match without_envelope(message) {
        pbft::Message::Requests(_) => "forwarded request",
        pbft::Message::PrePrepare(_) => "pre-prepare",
        pbft::Message::Prepare(_) => "prepare",
        pbft::Message::Commit(_) => "commit",
        pbft::Message::Checkpoint(_) | pbft::Message::Stable(_) => "checkpoint",
        pbft::Message::ViewChange(_) => "view-change",
        pbft::Message::NewView(_) => "new-view",
        pbft::Message::Committed(_) => "commit certificate",
        pbft::Message::FetchValues(_)
        | pbft::Message::Body(..)
        | pbft::Message::FetchChunk(_)
        | pbft::Message::Chunk(_) => "state transfer",
        pbft::Message::Evidence(_) => "evidence",
        pbft::Message::Complaint(_) => "complaint",
        pbft::Message::Epoch(_) => "membership change",
        pbft::Message::StatusReport(_) | pbft::Message::Probe(_) | pbft::Message::Later { .. } => return None,
    })
}
