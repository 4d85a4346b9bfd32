//! The host's client, which submits the page's operations and records their progress.
//!
//! Under Raft and Paxos it trusts the leader. Under a Byzantine protocol it signs its requests and waits for f+1
//! matching replies.

use std::sync::Arc;

use quorumscope_core::client::request::Bundle;
use quorumscope_core::crypto::Identity;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::record::{Body, DropReason, Endpoint};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, RequestNumber, TimeDelta};
use quorumscope_core::wire::{ClientRead, ClientResponse, ClusterInfo, Frame, Request, SignedRequest};
use quorumscope_live::client::signing::{Routing, SignedAction, SigningClient, Trust};
use quorumscope_live::client::{Client, ClientAction, RequestKind};
use quorumscope_node::setup::config::ProtocolKind;

use super::keys::ClusterKeys;
use super::tabs::TabHost;
use super::{CLIENT, HostLoop};

/// The request numbers reserved for each run of the host on one data directory.
const REQUESTS_PER_RUN: u64 = 1_000_000_000;

/// How long a write waits for its result in a class. A commit takes 2 s at the slowest pace.
const CLASS_WRITE_TIMEOUT: TimeDelta = TimeDelta::from_secs(10);

pub(super) enum HostClient {
    Trusting(Client),
    Signing(SigningClient),
}

impl HostClient {
    pub(super) fn new(protocol: ProtocolKind, cluster: &ClusterInfo, keys: &ClusterKeys) -> Self {
        let routing = match protocol {
            ProtocolKind::Raft | ProtocolKind::Paxos => {
                return Self::Trusting(Client::new(CLIENT, cluster.nodes.clone()));
            }
            ProtocolKind::Pbft => Routing::PrimaryFirst,
            ProtocolKind::HotStuff | ProtocolKind::Hybrid => Routing::All,
        };
        let signer = keys.signer(Identity::Client(CLIENT));
        let trust = Trust { cluster: cluster.id, signer, verifier: Arc::clone(&keys.members) as _ };
        let mut client = SigningClient::new(CLIENT, cluster.voters.clone(), trust, routing);
        if protocol == ProtocolKind::Pbft {
            client.set_timeout(quorumscope_live::pbft::CLIENT_TIMEOUT);
        }
        Self::Signing(client)
    }

    /// Replaces the nodes that receive requests. Under a Byzantine protocol they must be the voters.
    pub(super) fn set_nodes(&mut self, nodes: Vec<NodeId>) {
        match self {
            Self::Trusting(client) => client.set_nodes(nodes),
            Self::Signing(client) => client.set_voters(nodes),
        }
    }

    /// Skips the request numbers of at most `runs` earlier runs, whose replies Byzantine replicas still cache.
    pub(super) fn skip_runs(&mut self, runs: u32) {
        if let Self::Signing(client) = self {
            client.skip_through(RequestNumber(u64::from(runs) * REQUESTS_PER_RUN));
        }
    }

    pub(super) fn has_capacity(&self) -> bool {
        self.session().has_capacity()
    }

    pub(super) fn next_deadline(&self) -> Option<MonoTime> {
        self.session().next_deadline()
    }

    fn session(&self) -> &Client {
        match self {
            Self::Trusting(client) => client,
            Self::Signing(client) => client,
        }
    }
}

impl HostLoop {
    pub(super) fn submit(&mut self, to: Option<NodeId>, operation: Operation) {
        let now = self.clock.now().mono;
        match &mut self.client {
            HostClient::Trusting(client) => {
                if self.tabs.as_ref().is_some_and(TabHost::is_class) {
                    client.send_commands_once(CLASS_WRITE_TIMEOUT);
                }
                let actions = client.submit(now, to, operation, 0);
                self.run_client_actions(None, actions);
            }
            HostClient::Signing(client) => {
                let actions = client.submit(now, to, operation, 0);
                self.run_signed_actions(None, actions);
            }
        }
    }

    /// Reads a key. Byzantine replicas serve reads through the log only.
    pub(super) fn submit_read(&mut self, to: Option<NodeId>, key: String, consistency: ReadConsistency) {
        let HostClient::Trusting(client) = &mut self.client else { return self.submit(to, Operation::Get { key }) };
        let action = client.read(self.clock.now().mono, to, &key, consistency, 0);
        self.run_client_actions(None, vec![action]);
    }

    pub(super) fn wake_client(&mut self, now: MonoTime) {
        match &mut self.client {
            HostClient::Trusting(client) => {
                let actions = client.on_wake(now);
                self.run_client_actions(None, actions);
            }
            HostClient::Signing(client) => {
                let actions = client.on_wake(now);
                self.run_signed_actions(None, actions);
            }
        }
    }

    pub(super) fn on_response(&mut self, response: ClientResponse) {
        let delivered = self.record(None, Some(response.id), Body::Delivered { message: response.id });
        let now = self.clock.now().mono;
        match &mut self.client {
            // Byzantine replicas also reply to the requests of the operator and of each other.
            _ if response.client != CLIENT => {}
            HostClient::Trusting(client) => {
                let actions = client.on_response(now, response.number, response.outcome);
                self.run_client_actions(Some(delivered), actions);
            }
            HostClient::Signing(client) => {
                let actions = client.on_response(now, response);
                self.run_signed_actions(Some(delivered), actions);
            }
        }
    }

    fn run_client_actions(&mut self, cause: Option<RecordId>, actions: Vec<ClientAction>) {
        for action in actions {
            match action {
                ClientAction::Send { to, text, attempt, request } => {
                    let asked = Body::Asked { client: CLIENT, number: request.number(), to, operation: text, attempt };
                    self.record_and_send(cause, asked, to, |host, id| host.send_unsigned(to, id, request));
                }
                ClientAction::Complete { number, verdict, result, .. } => {
                    self.record(None, cause, Body::Told { client: CLIENT, number, verdict, result });
                }
            }
        }
    }

    fn run_signed_actions(&mut self, cause: Option<RecordId>, actions: Vec<SignedAction>) {
        for action in actions {
            match action {
                SignedAction::Send { to, number, text, attempt, bundle } => {
                    let asked = Body::Asked { client: CLIENT, number, to, operation: text, attempt };
                    self.record_and_send(cause, asked, to, |host, id| host.send_signed(to, id, bundle));
                }
                SignedAction::Heard { number, by, result, equal, needed } => {
                    self.record(None, cause, Body::Heard { client: CLIENT, number, by, result, equal, needed });
                }
                SignedAction::Complete { number, verdict, result, .. } => {
                    self.record(None, cause, Body::Told { client: CLIENT, number, verdict, result });
                }
            }
        }
    }

    /// Records a request, and sends it unless its link is cut. `send` returns whether the request has left.
    fn record_and_send(
        &mut self,
        cause: Option<RecordId>,
        asked: Body,
        to: NodeId,
        send: impl FnOnce(&mut Self, RecordId) -> bool,
    ) {
        let id = self.record(None, cause, asked);
        self.record(None, Some(id), Body::Departed { message: id, arrives: None, duplicate: false });
        // Publish the request record first, so that it precedes the node's response in the stream.
        self.publish();
        let is_cut = self.cut.contains(&(Endpoint::Client(CLIENT), Endpoint::Node(to)));
        if is_cut || !send(self, id) {
            let reason = if is_cut { DropReason::Cut } else { DropReason::ReceiverDown };
            self.record(None, Some(id), Body::Dropped { message: id, reason });
        }
    }

    fn send_unsigned(&mut self, to: NodeId, id: RecordId, request: RequestKind) -> bool {
        match (self.host_of(to), request) {
            (Some(host), request) => host.send_request(to, id, request),
            (None, RequestKind::Propose(proposal)) => self.link.send(&Frame::Request(Request { to, id, proposal })),
            (None, RequestKind::Read(request)) => self.link.send(&Frame::Read(ClientRead { to, id, request })),
        }
    }

    fn send_signed(&mut self, to: NodeId, id: RecordId, bundle: Arc<Bundle>) -> bool {
        match self.host_of(to) {
            Some(host) => host.send_signed(to, id, bundle),
            None => self.link.send(&Frame::Signed(SignedRequest { to, id, bundle })),
        }
    }
}
