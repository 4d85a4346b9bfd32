//! Tests of the embedding API and its hooks, on one node without peers.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use quorumscope_core::driver::{ProposeError, ProposeResponse};
use quorumscope_core::entry::{DurabilityClass, Proposal, Tags};
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::{Payload, SessionResponse};
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::ConfigError;
use quorumscope_core::record::Role;
use quorumscope_core::storage::{LogGap, Write};
use quorumscope_core::types::{ClientId, LogIndex, RequestNumber, Term, TimeDelta};
use quorumscope_harness::asynchronous::{STABLE_ELECTION_TIMEOUT, TIMEOUT, wait_until};

use quorumscope_core::protocols::raft::{AllOn, Config};
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::NodeId;
use quorumscope_node::os::clock::Clock;
use quorumscope_node::storage::store::StoreError;

use super::*;
use crate::api::testing::elect;
use quorumscope_node::storage::disk::{Disk, DiskFaults};
use quorumscope_node::storage::store::MemoryStore;

const CLUSTER_ID: u64 = 9;
const N1: NodeId = NodeId(1);

#[derive(Clone, Default)]
struct HookLog(Arc<Mutex<Vec<String>>>);

impl HookLog {
    fn push(&self, message: String) {
        self.0.lock().unwrap().push(message);
    }

    fn messages(&self) -> Vec<String> {
        self.0.lock().unwrap().clone()
    }
}

impl Hooks for HookLog {
    fn on_settings_differ(&mut self, reason: &str) {
        self.push(reason.into());
    }

    fn on_state(&mut self, role: Role, term: Term) {
        self.push(format!("{role:?} in {term}"));
    }

    fn on_leader(&mut self, leader: Option<NodeId>, _term: Term) {
        self.push(format!("led by {leader:?}"));
    }

    fn on_commit(&mut self, from: LogIndex, through: LogIndex) {
        self.push(format!("committed {from} to {through}"));
    }

    fn on_apply(&mut self, from: LogIndex, through: LogIndex) {
        self.push(format!("applied {from} to {through}"));
    }
}

/// Starts n1 of a cluster with `voter_count` voters, without a relay.
fn start_node(voter_count: u32, store: &MemoryStore<HardState>, hook_log: &HookLog) -> Node {
    Node::start_with(node_settings(voter_count), store.clone(), hook_log.clone()).expect("a formatted store")
}

fn node_settings(voter_count: u32) -> NodeSettings {
    let timeout = TimeDelta::from_secs(STABLE_ELECTION_TIMEOUT.as_secs());
    let config = Config::new((1..=voter_count).map(NodeId).collect(), AllOn);
    NodeSettings {
        node: N1,
        cluster: CLUSTER_ID,
        config: Config { election_timeout: (timeout, timeout), ..config },
        relay: None,
        seed: 1,
        clock: Clock::since_epoch(0),
    }
}

fn proposal(number: u64, payload: Payload) -> Proposal {
    Proposal {
        client: ClientId(7),
        number: RequestNumber(number),
        class: DurabilityClass::Critical,
        tags: Tags::new(),
        payload: payload.encode(),
    }
}

fn set_proposal(number: u64, value: &str) -> Proposal {
    let command = Operation::Set { key: "x".into(), value: value.into() }.encode();
    proposal(number, Payload::Command { session: LogIndex(2), acknowledged: RequestNumber(0), command })
}

/// Makes the node the leader, and opens a session.
async fn open_session(node: &Node) -> ProposeResponse {
    elect(node).await;
    node.propose(proposal(1, Payload::Open), TIMEOUT).await.expect("the node is the leader")
}

#[tokio::test]
async fn proposal_returns_position_and_calls_hooks() {
    let store = MemoryStore::formatted(CLUSTER_ID, N1, &[N1]);
    let hook_log = HookLog::default();
    let node = start_node(1, &store, &hook_log);
    let response = open_session(&node).await;
    assert_eq!((response.index, response.term), (LogIndex(2), Term(1)));

    let response = node.propose(set_proposal(2, "1"), TIMEOUT).await.expect("the node is the leader");
    assert_eq!((response.index, response.term), (LogIndex(3), Term(1)));
    let session_response = response.result.as_deref().and_then(SessionResponse::decode);
    assert!(matches!(session_response, Some(SessionResponse::Result(_))), "{session_response:?}");

    let messages = hook_log.messages();
    for message in ["Leader in t1", "led by Some(NodeId(1))", "committed 2 to 3", "applied 2 to 3"] {
        assert_eq!(messages.iter().filter(|logged| *logged == message).count(), 1, "{message}: {messages:?}");
    }
}

#[tokio::test]
async fn leaderless_node_rejects_and_paused_node_times_out() {
    let store = MemoryStore::formatted(CLUSTER_ID, N1, &[N1, NodeId(2)]);
    let hook_log = HookLog::default();
    let node = start_node(2, &store, &hook_log);
    let rejection = node.propose(set_proposal(1, "1"), TIMEOUT).await.expect_err("there is no leader");
    assert_eq!(rejection, ProposeError::NotLeader { leader: None });
    assert!(rejection.is_rejection());
    assert!(node.set_paused(true).await);

    let error = node.propose(set_proposal(2, "1"), Duration::from_millis(20)).await.expect_err("the node is paused");
    assert_eq!(error, ProposeError::TimedOut(None));
    assert!(!error.is_rejection(), "the command may still commit");
}

#[tokio::test]
async fn graceful_stop_persists_all_writes() {
    let store = MemoryStore::formatted(CLUSTER_ID, N1, &[N1]);
    let hook_log = HookLog::default();
    let node = start_node(1, &store, &hook_log);
    open_session(&node).await;
    node.propose(set_proposal(2, "1"), TIMEOUT).await.expect("the node is the leader");
    tokio::time::timeout(STABLE_ELECTION_TIMEOUT / 2, node.stop()).await.expect("a lone leader awaits no successor");
    assert_eq!(store.image().last_index(), LogIndex(3));

    let restarted_node = start_node(1, &store, &HookLog::default());
    elect(&restarted_node).await;
    let response = restarted_node.propose(set_proposal(2, "1"), TIMEOUT).await.expect("the node is the leader");
    assert_eq!((response.index, response.term), (LogIndex(5), Term(2)));
    restarted_node.kill().await;
}

/// A full disk also triggers a snapshot, to compact the log.
#[tokio::test]
async fn full_disk_rejects_sets_but_accepts_deletes() {
    let store = MemoryStore::formatted(CLUSTER_ID, N1, &[N1]);
    let node = start_node(1, &store, &HookLog::default());
    open_session(&node).await;
    store.disk().set_faults(DiskFaults { full: true, ..DiskFaults::default() });
    let set = Operation::Set { key: "x".into(), value: "1".into() };
    assert_eq!(node.execute(set, None).await, Err(ProposeError::DiskFull));

    node.execute(Operation::Delete { key: "x".into() }, None).await.expect("a delete frees space");
    wait_until("a snapshot is stored", async || store.image().snapshot.is_some()).await;
}

/// A store that accepts `writes_left` writes. The next write blocks until `resume` is signalled and then fails.
struct FailingStore {
    image: DiskImage<HardState>,
    writes_left: u32,
    resume: std::sync::mpsc::Receiver<()>,
}

impl Store<HardState> for FailingStore {
    fn open(&mut self) -> Result<DiskImage<HardState>, StoreError> {
        Ok(self.image.clone())
    }

    fn disk(&self) -> Disk {
        Disk::default()
    }

    fn write(&mut self, batch: &[Write<HardState>]) -> Result<(), StoreError> {
        for write in batch {
            if self.writes_left == 0 {
                let _ = self.resume.recv();
                return Err(WRITE_ERROR.into());
            }
            self.writes_left -= 1;
            self.image.apply(write)?;
        }
        Ok(())
    }
}

/// The error that `FailingStore` returns.
const WRITE_ERROR: LogGap = LogGap { expected: LogIndex(3), found: LogIndex(9) };

/// A full disk or a failed fsync must not be mistaken for success. Pending requests fail without a timeout.
#[tokio::test]
async fn store_failure_fails_pending_requests_immediately() {
    let (resume_sender, resume_receiver) = std::sync::mpsc::channel();
    let image = DiskImage::formatted(CLUSTER_ID, N1, Membership::from_voters(vec![N1]));
    // Three writes succeed: the term and vote, the leader's first entry, and the session.
    let store = FailingStore { image, writes_left: 3, resume: resume_receiver };
    let node = Node::start(node_settings(1), store).expect("a formatted store");
    open_session(&node).await;
    let (first, second, ()) =
        tokio::join!(node.propose(set_proposal(2, "1"), TIMEOUT), node.propose(set_proposal(3, "2"), TIMEOUT), async {
            let are_in_log = async || node.report().await.is_some_and(|report| report.log.len() >= 4);
            wait_until("both proposals are in flight to the store", are_in_log).await;
            resume_sender.send(()).unwrap();
        });
    let failure = ProposeError::Storage(StoreError::from(WRITE_ERROR).to_string());
    assert_eq!((first, second), (Err(failure.clone()), Err(failure.clone())));
    assert_eq!(node.propose(set_proposal(4, "3"), TIMEOUT).await, Err(failure.clone()), "later requests fail too");
    assert!(!failure.is_rejection());
    assert!(node.failure_message().await.starts_with("the store failed"));
    assert!(failure.to_string().contains("(the write starts at index 9"), "{failure}");
}

#[tokio::test]
async fn start_rejects_invalid_settings() {
    let mut settings = node_settings(1);
    settings.config.heartbeat = settings.config.election_timeout.0;
    let rejection =
        Node::start(settings, MemoryStore::formatted(CLUSTER_ID, N1, &[N1])).expect_err("a heartbeat that is too long");
    assert!(matches!(rejection, StartError::Config(ConfigError::Heartbeat { .. })), "{rejection}");
}

/// The store's membership takes precedence, and the hooks report that the settings differ.
#[tokio::test]
async fn stored_voters_override_settings_with_warning() {
    let store = MemoryStore::formatted(CLUSTER_ID, N1, &[N1]);
    let hook_log = HookLog::default();
    let node = start_node(3, &store, &hook_log);
    open_session(&node).await; // Succeeds because the store lists n1 as the only voter.
    let message = "the settings list the voters n1, n2, n3, but the store was created with n1: using the stored voters; \
                to change the membership, send a request to the leader";
    assert_eq!(hook_log.messages().first().map(String::as_str), Some(message));

    node.kill().await;
    let hook_log = HookLog::default();
    start_node(1, &store, &hook_log).kill().await;
    assert!(hook_log.messages().iter().all(|message| !message.contains("settings")));
}
