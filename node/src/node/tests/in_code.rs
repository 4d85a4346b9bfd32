//! Nodes that start from an ID, addresses and PEM text, without configuration files.

use std::net::TcpListener;
use std::time::Duration;

use quorumscope_harness::asynchronous::{TIMEOUT, wait_until};

use super::{Bank, cluster_size, deposit};
use crate::runtime::hooks::NoHooks;
use crate::{Authority, Config, Credentials, Member, Node, NodeId, ProtocolKind, Rejection, RequestError};

/// One node's credentials as PEM text.
struct PemCredentials {
    ca: String,
    certificate: String,
    key: String,
}

/// A deployment whose keys and certificates exist only as text, as in a secret store.
pub(super) struct Deployment {
    protocol: ProtocolKind,
    authority_pem: String,
    secrets: Vec<PemCredentials>,
    pub(super) members: Vec<Member>,
    pub(super) listeners: Vec<TcpListener>,
    pub(super) election_timeout: Duration,
    dir: tempfile::TempDir,
}

impl Deployment {
    pub(super) fn new(protocol: ProtocolKind, voters: u16) -> Self {
        let mut deployment = Self {
            protocol,
            authority_pem: Authority::generate().unwrap().key_pem(),
            secrets: Vec::new(),
            members: Vec::new(),
            listeners: Vec::new(),
            election_timeout: Duration::from_millis(400),
            dir: tempfile::tempdir().unwrap(),
        };
        for _ in 0..voters {
            let index = deployment.add_member(Member::voter);
            if protocol.is_byzantine() {
                let certificate = &deployment.secrets[index].certificate;
                deployment.members[index] = deployment.members[index].clone().with_certificate(certificate).unwrap();
            }
        }
        deployment
    }

    fn add_member(&mut self, new_member: fn(NodeId, String) -> Member) -> usize {
        let index = self.members.len();
        let id = NodeId(index as u32 + 1);
        let issued = Authority::from_pem(&self.authority_pem).unwrap().issue(id).unwrap();
        self.secrets.push(PemCredentials {
            ca: issued.ca_pem(),
            certificate: issued.certificate_pem(),
            key: issued.key_pem(),
        });
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        self.members.push(new_member(id, listener.local_addr().unwrap().to_string()));
        self.listeners.push(listener);
        index
    }

    pub(super) fn data_dir(&self, index: usize) -> std::path::PathBuf {
        self.dir.path().join(self.members[index].id.to_string())
    }

    pub(super) async fn start_node(&self, index: usize) -> Node<Bank> {
        let id = self.members[index].id;
        let PemCredentials { ca, certificate, key } = &self.secrets[index];
        let credentials = Credentials::from_pem(ca, certificate, key).unwrap();
        let data = self.data_dir(index);
        let mut config = Config::new(id, &data, self.protocol, self.members.clone(), credentials).unwrap();
        config.node.segment_bytes = Some(1 << 20);
        config.consensus.election_timeout = Some(self.election_timeout);
        config.consensus.request_timeout = Some(TIMEOUT);
        if !data.exists() {
            Node::<Bank>::init(&config).unwrap();
        }
        Node::start_on(Some(&self.listeners[index]), config, Bank::default, Box::new(NoHooks)).await.unwrap()
    }
}

/// No configuration has the new node's key. In the end every quorum needs that node, and it has restarted.
async fn check_growth_and_restart(protocol: ProtocolKind) {
    let mut deployment = Deployment::new(protocol, cluster_size(protocol));
    let mut nodes = Vec::new();
    for index in 0..deployment.members.len() {
        nodes.push(deployment.start_node(index).await);
    }
    nodes[0].propose(deposit(5)).await.unwrap();

    let index = deployment.add_member(Member::joining);
    let joined_node = deployment.start_node(index).await;
    let authority = Authority::from_pem(&deployment.authority_pem).unwrap();
    let mut voters = nodes.iter().cycle();
    wait_until("a voter accepts the change", async || {
        match voters.next().unwrap().change_voters(&[joined_node.id()], &[], Some(authority.key())).await {
            Ok(()) => true,
            Err(RequestError::Rejected(Rejection::NotLeader(_))) => false,
            Err(error) => panic!("{protocol}: {error}"),
        }
    })
    .await;
    wait_until("the new node is a voter", async || {
        joined_node.status().await.unwrap().voters.contains(&joined_node.id())
    })
    .await;

    joined_node.kill().await;
    let _restarted = deployment.start_node(index).await;
    nodes.pop().unwrap().kill().await;
    assert_eq!(nodes[0].propose(deposit(1)).await.unwrap().output, 6, "{protocol}");
}

#[tokio::test]
#[ignore = "waits for timeouts or restarts"]
async fn cluster_from_pem_grows_and_restarts() {
    for protocol in ProtocolKind::ALL {
        check_growth_and_restart(protocol).await;
    }
}

#[tokio::test]
async fn only_initial_observer_may_list_itself_as_one() {
    for protocol in [ProtocolKind::Raft, ProtocolKind::Paxos] {
        let mut deployment = Deployment::new(protocol, 1);
        let index = deployment.add_member(Member::observer);
        let voter = deployment.start_node(0).await;
        let observer = deployment.start_node(index).await;
        let applied = voter.propose(deposit(5)).await.unwrap();
        wait_until("the observer has applied the command", async || {
            observer.status().await.unwrap().applied_index >= applied.index
        })
        .await;

        let index = deployment.add_member(Member::observer);
        let late_observer = deployment.start_node(index).await;
        wait_until("the late observer is rejected", async || {
            let rejected = late_observer.status().await.unwrap().rejected_peers;
            rejected.iter().any(|(_, reason)| reason.contains("list a later node as joining"))
        })
        .await;
    }
}
