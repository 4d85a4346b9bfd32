//! A tab in a Raft room: a learner or a voter, with a client that trusts the leader.

use std::sync::Arc;

use quorumscope_core::client::{Client, ClientAction, ClientConfig, Completion, RequestKind, Routing, Submission};
use quorumscope_core::crypto::Verifier;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::{self, AppendOutcome, Raft};
use quorumscope_core::types::{ClientId, RequestNumber, TimeDelta};
use quorumscope_core::wire::ClientResponse;

use super::screen::Direction;
use super::{Failure, RunningNode, Screen, Tab, TabProtocol, screen, to_outcome};
use crate::message::{Activity, Admission, Message, RoomProtocol};
use crate::pbft::Attack;
use crate::trust::{Address, Credential, Key};

/// How long a write waits for its result in a class, on the node's clock.
const CLASS_WRITE_TIMEOUT: TimeDelta = TimeDelta::from_secs(8);

impl TabProtocol for Raft {
    const KIND: RoomProtocol = RoomProtocol::Raft;

    type LocalState = Client<u64>;

    fn configure(admission: &Admission, _: &Key) -> Option<(raft::Config, Option<Arc<dyn Verifier>>)> {
        let config = admission.params.config();
        config.validate().ok()?;
        Some((config, None))
    }

    fn new_local_state(admission: &Admission, _: &Key, client: ClientId) -> Client<u64> {
        let config = ClientConfig::interactive(Routing::PresumedLeader);
        let mut client = Client::new(client, vec![admission.grant.rights.node], config);
        if admission.params.is_class {
            client.send_commands_once(CLASS_WRITE_TIMEOUT);
        }
        client
    }

    fn client(local: &Client<u64>) -> &Client<u64> {
        local
    }

    fn on_message(tab: &mut Tab, from: &Credential, message: Message) {
        if let (Credential::Node(grant), Message::Raft(_, message)) = (from, &message) {
            screen::count_message(
                &mut tab.traffic,
                &tab.member,
                Direction::Received,
                grant.rights.node,
                message_kind(message),
            );
        }
        let Some(RunningNode { node, .. }) = &mut tab.running else { return };
        if let Some(response) = tab.member.deliver(node, from, message) {
            tab.on_response(response);
        }
    }

    fn on_wake(tab: &mut Tab) {
        let Some(RunningNode { node, local: client }) = &mut tab.running else { return };
        client.set_nodes(node.protocol().membership().voters.clone());
        let mut actions = client.on_wake(tab.clock.node_time);

        // A minority cannot open a session, so a write during a partition would otherwise enter no log.
        if let Some(leader) = node.protocol().leader()
            && tab.member.admission.as_ref().is_some_and(|admission| admission.params.is_class)
            && client.last_number() == RequestNumber(0)
        {
            actions.append(&mut client.open_session(tab.clock.node_time, Some(leader)));
        }
        tab.perform_actions(actions);
        tab.respond_to_own_client();

        let Some(RunningNode { node, .. }) = &mut tab.running else { return };
        for state in core::mem::take(&mut node.outbox().snapshots) {
            match state.into_snapshot(Sessions::default()) {
                Ok(snapshot) => node.on_snapshot_made(snapshot),
                Err(reason) => node.halt(reason),
            }
        }
    }

    fn submit(tab: &mut Tab, number: u64, operation: Operation) {
        let Some(RunningNode { node, local: client }) = &mut tab.running else { return };
        let now = tab.clock.node_time;
        let raft = node.protocol();
        let actions = if matches!(operation, Operation::Get { .. }) {
            client.read(now, Submission::new(&operation, Some(raft.id()), number), ReadConsistency::Index)
        } else {
            client.submit(now, Submission::new(&operation, raft.leader(), number))
        };
        tab.perform_actions(actions);
    }

    fn set_attack(_: &mut Tab, _: Option<Attack>, _: &str) -> Result<(), Failure> {
        Err(Failure::NoSeat)
    }

    fn flush(tab: &mut Tab) {
        tab.respond_to_own_client();
        let Some(RunningNode { node, .. }) = &mut tab.running else { return };
        for outgoing in &node.outbox().messages {
            screen::count_message(
                &mut tab.traffic,
                &tab.member,
                Direction::Sent,
                outgoing.to,
                message_kind(&outgoing.message),
            );
        }
        tab.member.send_all(tab.clock.mono, node);
    }

    fn fill_screen(running: &RunningNode<Self>, screen: &mut Screen) {
        let raft = running.node.protocol();
        let members = raft.membership();
        screen.voters = members.members().filter(|node| members.is_voter(*node)).collect();
        screen.members = members.clone();
        if !members.is_voter(raft.id()) {
            screen.timer = None;
        }
        if members.contains(raft.id()) {
            screen.role = running.node.status_summary().role.name();
        }
    }
}

impl Tab {
    fn respond_to_own_client(&mut self) {
        for response in self.take_own_responses() {
            self.on_response(response);
        }
    }

    fn on_response(&mut self, response: ClientResponse) {
        let Some(RunningNode { local: client, .. }) = &mut self.running else { return };
        if client.id() == response.client {
            let actions = client.on_response(self.clock.node_time, response.number, response.outcome);
            self.perform_actions(actions);
        }
    }

    fn perform_actions(&mut self, actions: Vec<ClientAction<u64>>) {
        let Some(RunningNode { node, local: client }) = &mut self.running else { return };
        for action in actions {
            if let Some((number, activity)) = to_activity(&action) {
                let message = Message::Activity(client.id(), number, activity);
                self.member.endpoint.send(self.clock.mono, Address::Host, &message);
            }
            match action {
                ClientAction::Send { recipients, request, .. } => {
                    for to in recipients {
                        if to == node.protocol().id() {
                            match request.clone() {
                                RequestKind::Propose(proposal) => node.on_proposals(vec![proposal]),
                                RequestKind::Read(read) => node.on_reads(vec![read]),
                            }
                        } else {
                            let message = match request.clone() {
                                RequestKind::Propose(proposal) => Message::Propose(None, proposal),
                                RequestKind::Read(read) => Message::Read(None, read),
                            };
                            self.member.endpoint.send(self.clock.mono, Address::Node(to), &message);
                        }
                    }
                }
                ClientAction::ReportReply { .. } | ClientAction::ReportEarlyAck { .. } => {}
                ClientAction::Complete(Completion { tag: Some(number), verdict, response, .. }) => {
                    self.outcomes.push((number, to_outcome(verdict, response)));
                }
                ClientAction::Complete(Completion { tag: None, .. }) => {}
            }
        }
    }
}

/// The step that the live view shows: a request's first attempt, or its outcome.
fn to_activity(action: &ClientAction<u64>) -> Option<(RequestNumber, Activity)> {
    match action {
        ClientAction::Send { recipients, operation, attempt: 1, request } => {
            let to = *recipients.first()?;
            Some((request.number(), Activity::RequestSent { to, operation: Arc::clone(operation) }))
        }
        ClientAction::Send { .. } | ClientAction::ReportReply { .. } | ClientAction::ReportEarlyAck { .. } => None,
        ClientAction::Complete(Completion { number, verdict, result, .. }) => {
            Some((*number, Activity::RequestCompleted { verdict: *verdict, result: result.clone() }))
        }
    }
}

fn message_kind(message: &raft::Message) -> &'static str {
    match message {
        raft::Message::PreVote(_) => "pre-vote request",
        raft::Message::PreVoteReply(reply) if reply.vote_granted => "pre-vote",
        raft::Message::PreVoteReply(_) => "pre-vote denied",
        raft::Message::RequestVote(_) => "vote request",
        raft::Message::RequestVoteReply(reply) if reply.vote_granted => "vote",
        raft::Message::RequestVoteReply(_) => "vote denied",
        raft::Message::AppendEntries(append) if append.entries.is_empty() => "heartbeat",
        raft::Message::AppendEntries(_)
        | raft::Message::FeedEdge(_)
        | raft::Message::Relay(_)
        | raft::Message::Relayed(_) => "entries",
        raft::Message::AppendEntriesReply(reply) if matches!(reply.outcome, AppendOutcome::Matched(_)) => {
            "acknowledgement"
        }
        raft::Message::AppendEntriesReply(_) => "entries rejected",
        raft::Message::InstallSnapshot(_) => "snapshot",
        raft::Message::InstallSnapshotReply(_) => "snapshot reply",
        raft::Message::ReadIndex(_) => "read index request",
        raft::Message::ReadIndexReply(_) => "read index",
        raft::Message::TimeoutNow(_) => "leadership transfer",
        raft::Message::KeepAlive(_) => "heartbeat",
    }
}
