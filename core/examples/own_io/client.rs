//! A client that sends one command at a time. Its session makes retries safe (Ongaro's thesis §6.3).

use std::hash::{BuildHasher as _, RandomState};
use std::marker::PhantomData;
use std::net::UdpSocket;
use std::time::{Duration, Instant};

use quorumscope_core::entry::Proposal;
use quorumscope_core::machine::StateMachine;
use quorumscope_core::machine::session::SessionResponse;
use quorumscope_core::machine::user::{decode_output, encode_command};
use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber};

use crate::Result;
use crate::transport::{self, Addresses, Packet};

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const TIMEOUT: Duration = Duration::from_secs(60);

/// The core reserves the highest bits of a client ID.
const RESERVED_ID_BITS: u32 = 16;

pub struct Client<S> {
    socket: UdpSocket,
    nodes: Addresses,
    id: ClientId,
    session: LogIndex,
    last_request: RequestNumber,
    machine: PhantomData<S>,
}

impl<S: StateMachine> Client<S> {
    /// Opens a session.
    pub fn connect(nodes: &Addresses) -> Result<Self> {
        let socket = UdpSocket::bind("127.0.0.1:0")?;
        // Each client needs its own ID.
        let id = ClientId(RandomState::new().hash_one(socket.local_addr()?) >> RESERVED_ID_BITS);
        let last_request = RequestNumber(1);
        let response = call_leader(&socket, nodes, &Proposal::open_session(id, last_request))?;
        let SessionResponse::Opened(session) = response else {
            return Err(format!("cannot open a session: {response:?}").into());
        };
        Ok(Self { socket, nodes: nodes.clone(), id, session, last_request, machine: PhantomData })
    }

    /// Replicates a command and returns its output.
    pub fn propose(&mut self, command: &S::Command) -> Result<S::Output> {
        let command = encode_command::<S>(command, "")?;
        let acknowledged = self.last_request;
        self.last_request.0 += 1;
        let proposal = Proposal::operation(self.id, self.last_request, self.session, acknowledged, command);
        let response = call_leader(&self.socket, &self.nodes, &proposal)?;
        let SessionResponse::Result(result) = response else {
            return Err(format!("the session has failed: {response:?}").into());
        };
        Ok(decode_output::<S>(&result).ok_or("the command was skipped")??)
    }
}

/// Sends a request to all nodes until the leader has applied it. `Outcome::NotLeader` would allow a better guess.
fn call_leader(socket: &UdpSocket, nodes: &Addresses, proposal: &Proposal) -> Result<SessionResponse> {
    let deadline = Instant::now() + TIMEOUT;
    while Instant::now() < deadline {
        for &address in nodes.values() {
            transport::send(socket, address, &Packet::Request(proposal.clone()))?;
        }
        while let Some((Packet::Response(response), _)) = transport::receive(socket, RETRY_INTERVAL)? {
            if response.client != proposal.client || response.number != proposal.number {
                continue;
            }
            if let Outcome::TooLarge { limit, .. } = response.outcome {
                return Err(format!("the command exceeds {limit} bytes").into());
            }
            if let Outcome::Applied { result, .. } = response.outcome {
                return Ok(SessionResponse::decode(&result).ok_or("the response is malformed")?);
            }
        }
    }
    Err("no leader has responded; the command may still be applied".into())
}
