//! A tab in a Raft room: a learner or a voter, with a client that trusts the leader.

use std::sync::Arc;

use quorumscope_core::crypto::Verifier;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Sessions;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::raft::{self, AppendOutcome, Raft};
use quorumscope_core::types::{ClientId, TimeDelta};
use quorumscope_core::wire::ClientResponse;

use super::{Failure, Running, Screen, Tab, TabProtocol, outcome, screen};
use crate::client::{Client, ClientAction, RequestKind};
use crate::message::{Admission, Message, RoomProtocol};
use crate::pbft::Attack;
use crate::trust::{Address, Credential, Key};

/// How long a write waits for its result in a class, on the node's clock.
const CLASS_WRITE_TIMEOUT: TimeDelta = TimeDelta::from_secs(8);

impl TabProtocol for Raft {
    const KIND: RoomProtocol = RoomProtocol::Raft;

    type Local = Client;

    fn configure(admission: &Admission, _: &Key) -> Option<(raft::Config, Option<Arc<dyn Verifier>>)> {
        let config = admission.terms.config();
        config.validate().is_ok().then_some((config, None))
    }

    fn local(admission: &Admission, _: &Key, client: ClientId) -> Client {
        let mut client = Client::new(client, vec![admission.grant.rights.node]);
        if admission.terms.is_class {
            client.send_commands_once(CLASS_WRITE_TIMEOUT);
        }
        client
    }

    fn client(local: &Client) -> &Client {
        local
    }

    fn on_message(tab: &mut Tab, from: &Credential, message: Message) {
        if let (Credential::Node(grant), Message::Raft(_, message)) = (from, &message) {
            screen::count(&mut tab.traffic, &tab.member, false, grant.rights.node, kind(message));
        }
        let Some(Running { node, .. }) = &mut tab.running else { return };
        if let Some(response) = tab.member.deliver(node, from, message) {
            tab.on_response(response);
        }
    }

    fn on_wake(tab: &mut Tab) {
        let Some(Running { node, local: client }) = &mut tab.running else { return };
        client.set_nodes(node.protocol().membership().voters.clone());
        let mut acts = client.on_wake(tab.clock.paced);
        // A minority cannot open a session, so a write during a partition would otherwise enter no log.
        if let Some(leader) = node.protocol().leader()
            && tab.member.admission.as_ref().is_some_and(|admission| admission.terms.is_class)
        {
            acts.extend(client.open_early(tab.clock.paced, leader));
        }
        tab.act(acts);
        tab.respond_to_own_client();
        let Some(Running { node, .. }) = &mut tab.running else { return };
        for state in core::mem::take(&mut node.outbox().snapshots) {
            match state.make(Sessions::default()) {
                Ok(taken) => node.on_snapshot_made(taken),
                Err(error) => node.halt(error.into()),
            }
        }
    }

    fn submit(tab: &mut Tab, number: u64, operation: Operation) {
        let Some(Running { node, local: client }) = &mut tab.running else { return };
        let now = tab.clock.paced;
        let raft = node.protocol();
        let acts = match operation {
            Operation::Get { key } => vec![client.read(now, Some(raft.id()), &key, ReadConsistency::Index, number)],
            operation => client.submit(now, raft.leader(), operation, number),
        };
        tab.act(acts);
    }

    fn set_attack(_: &mut Tab, _: Option<Attack>, _: &str) -> Result<(), Failure> {
        Err(Failure::NoSeat)
    }

    fn flush(tab: &mut Tab) {
        tab.respond_to_own_client();
        let Some(Running { node, .. }) = &mut tab.running else { return };
        for outgoing in &node.outbox().messages {
            screen::count(&mut tab.traffic, &tab.member, true, outgoing.to, kind(&outgoing.message));
        }
        tab.member.send_all(tab.clock.mono, node);
    }

    fn describe(running: &Running<Self>, screen: &mut Screen) {
        let raft = running.node.protocol();
        let members = raft.membership();
        screen.voters = members.members().filter(|node| members.is_voter(*node)).collect();
        screen.timer = screen.timer.filter(|_| members.is_voter(raft.id()));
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
        if let Some(Running { local: client, .. }) = self.running.as_mut().filter(|it| it.local.id() == response.client)
        {
            let acts = client.on_response(self.clock.paced, response.number, response.outcome);
            self.act(acts);
        }
    }

    fn act(&mut self, acts: Vec<ClientAction>) {
        let Some(Running { node, local: client }) = &mut self.running else { return };
        for act in acts {
            if let Some((number, activity)) = act.activity() {
                let message = Message::Activity(client.id(), number, activity);
                self.member.endpoint.send(self.clock.mono, Address::Host, &message);
            }
            match act {
                ClientAction::Send { to, request, .. } => match (request, to == node.protocol().id()) {
                    (RequestKind::Propose(proposal), true) => node.on_proposals(vec![proposal]),
                    (RequestKind::Read(read), true) => node.on_reads(vec![read]),
                    (RequestKind::Propose(proposal), false) => {
                        self.member.endpoint.send(
                            self.clock.mono,
                            Address::Node(to),
                            &Message::Propose(None, proposal),
                        );
                    }
                    (RequestKind::Read(read), false) => {
                        self.member.endpoint.send(self.clock.mono, Address::Node(to), &Message::Read(None, read));
                    }
                },
                ClientAction::Complete { tag, verdict, answer: response, .. } => {
                    self.outcomes.extend(tag.map(|tag| (tag, outcome(verdict, response))));
                }
            }
        }
    }
}

fn kind(message: &raft::Message) -> &'static str {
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
    }
}
