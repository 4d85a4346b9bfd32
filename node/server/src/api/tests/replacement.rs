//! Tests of node replacement, backup and restore under Paxos and the Byzantine protocols, on real daemons.

use std::sync::Arc;

use bytes::Bytes;
use hyper::Method;
use quorumscope_core::client::request::Bundle;
use quorumscope_core::crypto::{Ed25519Signer, Identity, Signature};
use quorumscope_core::driver::client_of;
use quorumscope_core::entry::Proposal;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_core::protocols::pbft;
use quorumscope_core::replica::epoch::{self, Envelope as _};
use quorumscope_core::types::{NodeId, RequestNumber};
use quorumscope_node::runtime::byzantine::Notice;
use quorumscope_node::runtime::packet::Packet;
use quorumscope_node::setup::backup::{self, TrustAnchor};
use serde_json::json;

use super::*;
use crate::VoterChange;
use crate::daemon::Daemon;

/// Shortens the election timeout. These tests wait for dead leaders to be replaced and tolerate spurious elections.
fn shorten_timeouts(config: &mut NodeConfig) {
    config.node.segment_bytes = Some(1 << 20);
    config.consensus.request_timeout = Some(TIMEOUT);
    config.consensus.election_timeout = Some(Duration::from_millis(150));
}

fn node_ids(nodes: &[u32]) -> Vec<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

impl Cluster {
    async fn restore_from(nodes: u16, protocol: ProtocolKind, file: &[u8]) -> Self {
        let dir = TempDir::new().unwrap();
        let plan = ClusterPlan {
            nodes,
            protocol,
            port: free_base_port::<Daemon>(),
            backup: backup::name(file).ok(),
            ..ClusterPlan::default()
        };
        let files = keys::generate(dir.path(), &plan).unwrap();
        let admin = std::fs::read_to_string(dir.path().join("admin.token")).unwrap().trim().to_owned();
        let mut cluster = Self { daemons: Vec::new(), configs: Vec::new(), admin, dir };
        for config in files {
            cluster.launch(&config, |config| Daemon::restore(config, file).unwrap()).await;
        }
        cluster
    }

    async fn launch(&mut self, file: &std::path::Path, format_store: impl Fn(&NodeConfig)) {
        let mut config = NodeConfig::load_with(file, []).unwrap();
        shorten_timeouts(&mut config);
        format_store(&config);
        self.daemons.push(Some(Daemon::start(config.clone()).await.unwrap()));
        self.configs.push(config);
    }

    async fn launch_spare_node(&mut self) {
        let file = keys::add_node(self.dir.path(), None, None, None).unwrap();
        self.launch(&file, |config| Daemon::init(config).unwrap()).await;
    }

    async fn restart(&mut self, node: usize) {
        self.daemons[node] = Some(Daemon::start(self.configs[node].clone()).await.unwrap());
    }

    /// Returns a client whose only endpoint is `node`.
    fn client_at(&self, node: usize) -> Client {
        let config = ClientConfig::load(self.dir.path().join("client.toml")).unwrap();
        Client::new(&ClientConfig { endpoints: vec![self.url(node).into()], ..config }, TIMEOUT).unwrap()
    }

    /// Returns the body of a membership change that is signed with the key in `key_file`.
    fn signed_change(&self, key_file: &str, epoch: u64, add: &[u32], remove: &[u32]) -> String {
        let change = VoterChange { add: node_ids(add), remove: node_ids(remove), epoch, number: 1 };
        change
            .signed_request_body(self.configs[0].cluster.id, &SecretKey::read(&self.dir.path().join(key_file)).unwrap())
            .to_string()
    }

    /// `epoch` is the epoch that the change ends.
    async fn replace_n4_with_n5(&self, epoch: u64) {
        let body = self.signed_change("ca.key", epoch, &[5], &[4]);
        let response = self.client_at(0).request(Method::POST, "/raft/members", body).await.unwrap();
        assert_eq!((&response["voters"], &response["epoch"]), (&json!(["n1", "n2", "n3", "n5"]), &json!(epoch + 1)));
    }

    async fn verified_backup(&self, node: usize) -> (Bytes, Vec<NodeId>) {
        let file = self.client_at(node).backup().await.unwrap();
        let trust = TrustAnchor::load(&self.dir.path().join("cluster.toml")).unwrap();
        let voters = backup::verify(&file, Some(&trust)).unwrap().unwrap().voters;
        (file, voters)
    }

    async fn value_at(&self, node: usize, key: &str) -> Option<String> {
        self.client_at(node).get(key, ReadConsistency::Index).await.unwrap()
    }
}

/// A removed replica ends its watches and accepts no new ones.
#[tokio::test]
async fn watch_fails_over_from_removed_replica() {
    let mut cluster = Cluster::start(4, ProtocolKind::Pbft, shorten_timeouts).await;
    let config = ClientConfig::load(cluster.dir.path().join("client.toml")).unwrap();
    let endpoints = vec![cluster.url(3).into(), cluster.url(0).into()];
    cluster.client().set("before", "1", None).await.unwrap();
    let client = Client::new(&ClientConfig { endpoints, ..config }, TIMEOUT).unwrap();
    let mut watch = client.watch("after", None).await.unwrap();
    cluster.launch_spare_node().await;
    cluster.replace_n4_with_n5(0).await;
    cluster.client_at(0).set("after", "2", None).await.unwrap();
    assert_eq!(with_timeout("the watch reports the write", watch.next()).await.unwrap().key, "after");
}

/// The client lacks n5's key. Of its endpoints, only n4 votes before the change, and only n5 after it.
#[tokio::test]
async fn verifying_client_follows_membership_change() {
    let mut cluster = Cluster::start(4, ProtocolKind::Pbft, shorten_timeouts).await;
    let config = ClientConfig::load(cluster.dir.path().join("client.toml")).unwrap();
    cluster.launch_spare_node().await;
    let endpoints = vec![cluster.url(3).into(), cluster.url(4).into()];
    let mut client = Client::new(&ClientConfig { endpoints, ..config }, TIMEOUT).unwrap();
    client.set("x", "1", None).await.unwrap();
    cluster.replace_n4_with_n5(0).await;
    assert_eq!(client.set("x", "2", None).await.unwrap().previous.unwrap(), "1");
    let trusted = client.trusted_voters().unwrap();
    assert_eq!((trusted.epoch(), trusted.quorum().voters()), (1, &node_ids(&[1, 2, 3, 5])[..]));
}

/// n3 misses the membership change and never connects to n5, so it must get n5's key from peers that have restarted in
/// the meantime.
async fn assert_replace_backup_and_restore_work(protocol: ProtocolKind) {
    let mut old_cluster = Cluster::start(4, protocol, shorten_timeouts).await;
    old_cluster.client().set("before", "1", None).await.unwrap();
    old_cluster.stop(2).await;
    old_cluster.launch_spare_node().await;
    old_cluster.replace_n4_with_n5(0).await;
    old_cluster.client_at(4).set("after", "2", None).await.unwrap();
    wait_until("n1 and n2 have stored n5's certificate", async || {
        old_cluster.configs[..2].iter().all(|config| config.node.data.join("certificates").exists())
    })
    .await;

    // Restart the three original nodes. n3 must learn of the change from n1 and n2.
    for node in [0, 1, 3, 4] {
        old_cluster.stop(node).await;
    }
    for node in 0..3 {
        old_cluster.restart(node).await;
    }
    assert_eq!(old_cluster.value_at(2, "after").await.as_deref(), Some("2"));

    old_cluster.client().set("last", "3", None).await.unwrap();
    let (file, voters) = old_cluster.verified_backup(2).await;
    assert_eq!(voters, node_ids(&[1, 2, 3, 5]));
    drop(old_cluster);

    let mut new_cluster = Cluster::restore_from(4, protocol, &file).await;
    assert_eq!(new_cluster.value_at(1, "last").await.as_deref(), Some("3"));
    new_cluster.stop(3).await;
    new_cluster.launch_spare_node().await;
    new_cluster.replace_n4_with_n5(1).await;
    assert_eq!(new_cluster.value_at(4, "before").await.as_deref(), Some("1"));
    assert_eq!(new_cluster.verified_backup(4).await.1, node_ids(&[1, 2, 3, 5]));
}

#[tokio::test]
async fn pbft_supports_replace_backup_and_restore() {
    assert_replace_backup_and_restore_work(ProtocolKind::Pbft).await;
}

#[tokio::test]
#[ignore = "slow without optimisation"]
async fn hotstuff_supports_replace_backup_and_restore() {
    assert_replace_backup_and_restore_work(ProtocolKind::HotStuff).await;
}

#[tokio::test]
#[ignore = "slow without optimisation"]
async fn hybrid_supports_replace_backup_and_restore() {
    assert_replace_backup_and_restore_work(ProtocolKind::Hybrid).await;
}

#[tokio::test]
async fn restored_paxos_cluster_replaces_dead_node() {
    let old_cluster = Cluster::start(1, ProtocolKind::Paxos, shorten_timeouts).await;
    old_cluster.client().set("kept", "1", None).await.unwrap();
    let mut new_cluster =
        Cluster::restore_from(3, ProtocolKind::Paxos, &old_cluster.client().backup().await.unwrap()).await;
    new_cluster.stop(2).await;
    new_cluster.launch_spare_node().await;

    // A change may succeed even if its response is lost, so check the membership instead of the response.
    for (action, node, list, length) in
        [("add", 4, "learners", 1), ("promote", 4, "voters", 4), ("remove", 3, "voters", 3)]
    {
        eventually(&format!("`{action} n{node}` takes effect"), async || {
            drop(new_cluster.client().post("/raft/members", &json!({ action: [format!("n{node}")] })).await);
            let status = new_cluster.client().status_of(new_cluster.url(3)).await.ok()?;
            (status[list].as_array()?.len() == length).then_some(())
        })
        .await;
    }
    new_cluster.client().set("later", "2", None).await.unwrap();
    new_cluster.stop(0).await;
    assert_eq!(new_cluster.client().get("kept", ReadConsistency::Index).await.unwrap().as_deref(), Some("1"));
}

/// Also checks that a removed node's key can no longer submit requests.
#[tokio::test]
async fn voter_change_requires_operator_signature() {
    let mut cluster = Cluster::start(4, ProtocolKind::Pbft, shorten_timeouts).await;
    let change_status = async |cluster: &Cluster, body: &str| {
        let is_final = |response: &TestResponse| response.status != 503;
        eventually("the change gets a final response", async || {
            Some(cluster.request(0, "POST /raft/members", body).await).filter(is_final)
        })
        .await
        .status
    };

    // Unsigned, wrongly signed and invalid changes are rejected.
    let removal = cluster.signed_change("ca.key", 0, &[], &[4]);
    for (body, status) in [
        (r#"{"remove":["n4"]}"#.to_owned(), 403),
        (cluster.signed_change("n1/node.key", 0, &[], &[4]), 403),
        (cluster.signed_change("token.key", 0, &[], &[4]), 403),
        (removal.replace("n4", "n3"), 403),
        (r#"{"promote":["n4"]}"#.to_owned(), 409),
        (cluster.signed_change("ca.key", 0, &[], &[9]), 409),
    ] {
        assert_eq!(change_status(&cluster, &body).await, status, "{body}");
    }
    let unconnected_response =
        cluster.request(0, "POST /raft/members", &cluster.signed_change("ca.key", 0, &[5], &[])).await;
    assert!(unconnected_response.text.contains("n5 is not connected"), "{unconnected_response:?}");

    // The valid removal succeeds, and so does its retry.
    for _ in 0..2 {
        assert_eq!(change_status(&cluster, &removal).await, 200);
    }
    assert_eq!(
        change_status(&cluster, &cluster.signed_change("ca.key", 0, &[], &[3])).await,
        409,
        "its epoch has ended"
    );
    assert_eq!(
        change_status(&cluster, &cluster.signed_change("ca.key", 1, &[4], &[])).await,
        409,
        "an id is used once"
    );
    wait_until("n4 is in the new epoch", async || cluster.request(3, "GET /raft/status", "").await.json["epoch"] == 1)
        .await;
    assert_eq!(cluster.request(3, "PUT /kv/x", "1").await.status, 503);

    // An attacker submits a request with n4's key.
    cluster.stop(3).await;
    let (removed_node, mut packets) = Peers::start(&cluster.configs[3].replica(), Incarnation(9)).await.unwrap();
    let cluster_id = cluster.configs[3].cluster.id;
    let client = client_of(NodeId(4), 7);
    let signer = Ed25519Signer::new(Identity::Node(NodeId(4)), cluster.configs[3].secret());
    let bundle =
        Bundle::signed(cluster_id, [Proposal::open_session(client, RequestNumber(1))].into_iter().collect(), &signer);
    let request = Packet::<()>::Requests(Arc::new(bundle)).encode();

    // A replica responds to a peer in an older epoch, which proves that it has read the preceding request.
    let stale_epoch_message =
        Packet::Message(1, pbft::Message::epoch_control(epoch::Message::Here { epoch: 0 })).encode();
    eventually("n1 responds to the removed node", async || {
        for packet in [&request, &stale_epoch_message] {
            removed_node.send(NodeId(1), packet.clone());
        }
        std::iter::from_fn(|| packets.try_recv().ok()).find(|(from, _)| *from == NodeId(1))
    })
    .await;
    cluster.client_at(0).set("x", "1", None).await.unwrap();
    let log = cluster.daemons[0].as_ref().unwrap().node().report().await.unwrap().log;
    assert!(!log.is_empty() && log.iter().all(|entry| entry.client != client));
}

#[tokio::test]
async fn backup_excludes_invalid_byzantine_signature() {
    let mut cluster = Cluster::start(4, ProtocolKind::Pbft, shorten_timeouts).await;
    cluster.stop(1).await;
    let (byzantine_node, mut packets) = Peers::start(&cluster.configs[1].replica(), Incarnation(9)).await.unwrap();
    // Honest voters must rebuild this large value first, so the Byzantine node usually responds before them.
    cluster.client_at(0).set("x", &"v".repeat(100_000), None).await.unwrap();
    let forge_signatures = async {
        while let Some((from, packet)) = packets.recv().await {
            if let Ok(Packet::<pbft::Message>::Replica(Notice::Sign(state))) = postcard::from_bytes(&packet) {
                byzantine_node
                    .send(from, Packet::<()>::Replica(Notice::Signed(state, Some(Signature([7; 64])))).encode());
            }
        }
    };
    tokio::select! {
        () = forge_signatures => panic!("the Byzantine node's links ended"),
        (_, voters) = cluster.verified_backup(0) => assert_eq!(voters, node_ids(&[1, 2, 3, 4])),
    }
}
