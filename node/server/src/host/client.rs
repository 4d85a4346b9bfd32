//! The host's client, which submits the page's operations and records their progress.
//!
//! Under Raft and Paxos it trusts the leader. Under a Byzantine protocol it signs its requests and waits for f+1
//! matching replies.

use std::sync::Arc;

use quorumscope_core::client::request::Bundle;
use quorumscope_core::client::{
    Client, ClientAction, ClientConfig, Completion, RequestKind, Routing, Submission, sign,
};
use quorumscope_core::crypto::Identity;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::protocol::{Outcome, ReadConsistency};
use quorumscope_core::record::{Body, DropReason, Endpoint};
use quorumscope_core::types::{MonoTime, NodeId, RecordId, RequestNumber, TimeDelta};
use quorumscope_core::wire::{ClientRead, ClientResponse, ClusterInfo, Frame, Request, SignedRequest};
use quorumscope_node::setup::config::ProtocolKind;

use super::tabs::TabHost;
use super::{CLIENT, HostLoop};

/// The request numbers reserved for each run of the host on one data directory.
const REQUESTS_PER_RUN: u64 = 1_000_000_000;

/// How long a write waits for its result in a class. A commit takes 2 s at the slowest pace.
const CLASS_WRITE_TIMEOUT: TimeDelta = TimeDelta::from_secs(10);

/// Creates the host's client for a cluster.
pub(super) fn new_client(protocol: ProtocolKind, cluster: &ClusterInfo) -> Client<()> {
    let mut config = ClientConfig::interactive(routing(protocol));
    if protocol == ProtocolKind::Pbft {
        config.timeout = quorumscope_tabs::pbft::CLIENT_TIMEOUT;
    }
    let nodes = if config.routing == Routing::PresumedLeader { &cluster.nodes } else { &cluster.voters };
    Client::new(CLIENT, nodes.clone(), config)
}

fn routing(protocol: ProtocolKind) -> Routing {
    match protocol {
        ProtocolKind::Raft | ProtocolKind::Paxos => Routing::PresumedLeader,
        ProtocolKind::Pbft => Routing::Primary,
        ProtocolKind::HotStuff | ProtocolKind::Hybrid => Routing::All,
    }
}

impl HostLoop {
    /// Skips the request numbers of at most `runs` earlier runs, whose replies Byzantine replicas still cache.
    pub(super) fn skip_client_runs(&mut self, runs: u32) {
        if self.signs_requests() {
            self.client.skip_through(RequestNumber(u64::from(runs) * REQUESTS_PER_RUN));
        }
    }

    pub(super) fn submit(&mut self, to: Option<NodeId>, operation: Operation) {
        if !self.signs_requests() && self.tabs.as_ref().is_some_and(TabHost::is_class) {
            self.client.send_commands_once(CLASS_WRITE_TIMEOUT);
        }
        let actions = self.client.submit(self.clock.now().mono, Submission::new(&operation, to, ()));
        self.run_client_actions(None, actions);
    }

    /// Reads a key. Byzantine replicas serve reads through the log only.
    pub(super) fn submit_read(&mut self, to: Option<NodeId>, key: String, consistency: ReadConsistency) {
        let operation = Operation::Get { key };
        if self.signs_requests() {
            return self.submit(to, operation);
        }
        let actions = self.client.read(self.clock.now().mono, Submission::new(&operation, to, ()), consistency);
        self.run_client_actions(None, actions);
    }

    pub(super) fn wake_client(&mut self, now: MonoTime) {
        let actions = self.client.on_wake(now);
        self.run_client_actions(None, actions);
    }

    pub(super) fn on_response(&mut self, response: ClientResponse) {
        let delivered = self.record(None, Some(response.id), Body::Delivered { message: response.id });
        // Byzantine replicas also reply to the requests of the operator and of each other.
        if response.client != CLIENT {
            return;
        }
        let now = self.clock.now().mono;
        let actions = if self.signs_requests()
            && let Outcome::Replied(reply) = &response.outcome
        {
            // A forged reply counts as a lost one.
            self.client.on_reply(now, reply, self.cluster.id, &*self.keys.members).unwrap_or_default()
        } else {
            self.client.on_response(now, response.number, response.outcome)
        };
        self.run_client_actions(Some(delivered), actions);
    }

    fn signs_requests(&self) -> bool {
        routing(self.settings.protocol) != Routing::PresumedLeader
    }

    fn run_client_actions(&mut self, cause: Option<RecordId>, actions: Vec<ClientAction<()>>) {
        for action in actions {
            match action {
                ClientAction::Send { recipients, operation, attempt, request } => {
                    let number = request.number();
                    let bundle = self.sign_request(&request);
                    for to in recipients {
                        let operation = Arc::clone(&operation);
                        let request_sent = Body::RequestSent { client: CLIENT, number, to, operation, attempt };
                        self.record_and_send(cause, request_sent, to, |host, id| match &bundle {
                            Some(bundle) => host.send_signed(to, id, Arc::clone(bundle)),
                            None => host.send_unsigned(to, id, request.clone()),
                        });
                    }
                }
                ClientAction::ReportReply { number, by, result, equal, needed } => {
                    self.record(None, cause, Body::ReplyReceived { client: CLIENT, number, by, result, equal, needed });
                }
                // The host submits no relaxed commands.
                ClientAction::ReportEarlyAck { .. } => {}
                ClientAction::Complete(Completion { number, verdict, result, .. }) => {
                    self.record(None, cause, Body::RequestCompleted { client: CLIENT, number, verdict, result });
                }
            }
        }
    }

    /// Returns the signed request, or `None` if the protocol takes it unsigned.
    fn sign_request(&self, request: &RequestKind) -> Option<Arc<Bundle>> {
        match request {
            RequestKind::Propose(proposal) if self.signs_requests() => {
                Some(sign(proposal.clone(), self.cluster.id, &*self.keys.signer(Identity::Client(CLIENT))))
            }
            RequestKind::Propose(_) | RequestKind::Read(_) => None,
        }
    }

    /// Records a request, and sends it unless its link is cut. `send` returns whether the request has left.
    fn record_and_send(
        &mut self,
        cause: Option<RecordId>,
        request_sent: Body,
        to: NodeId,
        send: impl FnOnce(&mut Self, RecordId) -> bool,
    ) {
        let id = self.record(None, cause, request_sent);
        self.record(None, Some(id), Body::Departed { message: id, arrives: None, duplicate: false });
        // Publish the request record first, so that it precedes the node's response in the stream.
        self.publish();
        let is_cut = self.cut.contains(&(Endpoint::Client(CLIENT), Endpoint::Node(to)));
        if is_cut {
            self.record(None, Some(id), Body::Dropped { message: id, reason: DropReason::Cut });
        } else if !send(self, id) {
            self.record(None, Some(id), Body::Dropped { message: id, reason: DropReason::ReceiverDown });
        }
    }

    fn send_unsigned(&mut self, to: NodeId, id: RecordId, request: RequestKind) -> bool {
        match (self.tab_host_for(to), request) {
            (Some(host), request) => host.send_request(to, id, request),
            (None, RequestKind::Propose(proposal)) => self.link.send(&Frame::Request(Request { to, id, proposal })),
            (None, RequestKind::Read(request)) => self.link.send(&Frame::Read(ClientRead { to, id, request })),
        }
    }

    fn send_signed(&mut self, to: NodeId, id: RecordId, bundle: Arc<Bundle>) -> bool {
        match self.tab_host_for(to) {
            Some(host) => host.send_signed(to, id, bundle),
            None => self.link.send(&Frame::Signed(SignedRequest { to, id, bundle })),
        }
    }
}
