//! Tests of the verifying client against honest daemons. `tests/all/native/verifying` adds a Byzantine replica.

use futures_util::future::join_all;
use quorumscope_core::entry::EntryRef;
use quorumscope_core::executor::LogApplier as _;
use quorumscope_core::machine::kv::{KeyValue, Update};
use quorumscope_core::machine::session::{Sessions, signed_request_id};
use quorumscope_core::protocol::ReadConsistency::Index;
use quorumscope_core::types::LogIndex;

use super::*;
use crate::api::MAX_VALUE_BYTES;
use crate::api::client::{ClientError, Condition};
use crate::credential::Credential;

impl Cluster {
    fn client_with(&self, adjust: impl FnOnce(&mut ClientConfig)) -> Result<Client, ClientError> {
        let mut config = ClientConfig::load(self.dir.path().join("client.toml")).unwrap();
        adjust(&mut config);
        Client::new(&config, TIMEOUT)
    }

    fn unverified_client(&self) -> Client {
        self.client_with(|config| (config.trust, config.credential_file) = (None, None)).unwrap()
    }
}

fn rejection_status<T: std::fmt::Debug>(result: Result<T, ClientError>) -> u16 {
    let Err(ClientError::Rejected { status, .. }) = result else { panic!("not rejected: {result:?}") };
    status
}

#[tokio::test]
async fn lost_quorum_blames_no_running_replica() {
    let mut cluster = Cluster::start(4, ProtocolKind::Pbft, |_| {}).await;
    cluster.stop(2).await;
    cluster.stop(3).await;
    let config = ClientConfig::load(cluster.dir.path().join("client.toml")).unwrap();
    let mut client = Client::new(&config, Duration::from_secs(1)).unwrap();
    let error = client.get("x", Index).await.unwrap_err().to_string();
    assert!(error.contains("no verified response") && !error.contains("was late"), "{error}");
}

#[tokio::test]
async fn verified_and_unverified_operations_agree() {
    let cluster = Cluster::start(1, ProtocolKind::Pbft, |_| {}).await;
    let hour = Duration::from_secs(3_600);
    for mut client in [cluster.unverified_client(), cluster.client()] {
        assert_eq!(client.renew("x", hour, Condition::Present).await.unwrap(), None);

        let revision = client.set_if("x", vec![0xff], None, Condition::Absent).await.unwrap().revision.unwrap();
        let condition_error = client.set_if("x", "2", None, Condition::Absent).await.unwrap_err();
        assert_eq!(condition_error.to_string(), format!("the condition is false: the key has revision {revision}"));
        let renewed = client.renew("x", hour, Condition::Revision(revision)).await.unwrap().unwrap();
        assert_eq!((renewed.revision, renewed.previous), (Some(revision), None));
        let entry = client.entry("x", Index).await.unwrap().unwrap();
        assert_eq!((&entry.value[..], entry.revision, entry.ttl.is_some()), (&[0xff][..], revision, true));

        client.set("y", "2", None).await.unwrap();
        let page = client.list("", None, 1, Index).await.unwrap();
        assert_eq!((page.entries.len(), &*page.entries[0].key, page.more), (1, "x", true));
        let deleted = client.delete("x").await.unwrap();
        assert_eq!((deleted.revision, deleted.previous), (None, Some(entry.value)));
        let mut watch = client.watch("", Some(&page.cursor)).await.unwrap();
        assert_eq!(with_timeout("the watch reports the deletion", watch.next()).await.unwrap().key, "x");

        client.close().await;
        assert_eq!(client.delete("x").await.unwrap().previous, None);
        assert_eq!(client.get("x", Index).await.unwrap(), None);
        assert_eq!(rejection_status(client.set("\0", "1", None).await), 400);
        assert_eq!(rejection_status(client.set("x", "1", Some(Duration::ZERO)).await), 400);
        assert_eq!(rejection_status(client.list("", None, 0, Index).await), 400);
    }
}

/// The writes exceed a batch both in number and in size.
#[tokio::test]
async fn clones_get_their_own_results() {
    let cluster = Cluster::start(1, ProtocolKind::Pbft, |_| {}).await;
    let client = cluster.client();
    let write_and_read = async |number: usize| {
        let mut client = client.clone();
        let value = "v".repeat(if number < 3 { MAX_VALUE_BYTES - number } else { number });
        client.set(&number.to_string(), &value, None).await.unwrap();
        assert!(client.get(&number.to_string(), Index).await.unwrap() == Some(value));
    };
    join_all((0..150).map(write_and_read)).await;
    assert!(cluster.client().list("", None, 1_000, Index).await.unwrap().more);
}

#[tokio::test]
async fn invalid_credentials_are_rejected() {
    let cluster = Cluster::start(1, ProtocolKind::Pbft, |_| {}).await;
    let file = cluster.dir.path().join("alice.credential");
    for (authority, expires_s, status) in
        [("ca.key", u64::MAX, 403), ("ca.key", 1, 401), ("n1/node.key", u64::MAX, 401)]
    {
        let prefix = if status == 403 { "y" } else { "x" };
        let capability = Capability { expires_s, ..cluster.capability(&[Operation::Set], prefix) };
        let authority = SecretKey::read(&cluster.dir.path().join(authority)).unwrap();
        let credential = Credential::issue(SecretKey::generate().unwrap(), capability, &authority);
        std::fs::write(&file, credential.to_text()).unwrap();
        let mut client = cluster.client_with(|config| config.credential_file = Some(file.clone())).unwrap();
        assert_eq!(rejection_status(client.set("x", "1", None).await), status);
    }
    assert!(cluster.client_with(|config| config.token_file = Some(file)).is_err(), "the key must not be sent");

    let mut token_only_client = cluster.client_with(|config| config.credential_file = None).unwrap();
    assert!(
        matches!(token_only_client.get("x", Index).await, Err(ClientError::Config(_))),
        "it must not fall back to the token"
    );
}

/// A replica that changed the setting would replay its log with other results, so its store must not open.
#[tokio::test]
async fn signed_writes_only_binds_tokens_nodes_and_stores() {
    let mut cluster = Cluster::start(1, ProtocolKind::Pbft, |config| config.cluster.signed_writes_only = true).await;
    cluster.client().set("x", "1", None).await.unwrap();
    assert_eq!(rejection_status(cluster.unverified_client().set("x", "2", None).await), 403);
    assert!(cluster.daemons[0].as_ref().unwrap().node().update(Update::set("x", "3"), None).await.is_err());
    assert_eq!(cluster.unverified_client().get("x", Index).await.unwrap().as_deref(), Some("1"));

    cluster.stop(0).await;
    cluster.configs[0].cluster.signed_writes_only = false;
    let error = Daemon::start(cluster.configs[0].clone()).await.unwrap_err().to_string();
    assert!(error.contains("signed_writes_only"), "{error}");
}

/// The page rebuilds a node's state this way.
#[tokio::test]
async fn signed_entries_replay_without_keys() {
    let cluster = Cluster::start(1, ProtocolKind::Pbft, |_| {}).await;
    let mut writer = cluster.client();
    let mut reader = writer.clone();
    writer.set("x", "1", None).await.unwrap();
    tokio::try_join!(writer.delete("y"), reader.get("x", Index)).unwrap();
    let digests = cluster.daemons[0].as_ref().unwrap().node().local_read(|view| {
        let mut replayed = Sessions::<KeyValue>::default();
        for entry in (1..=view.applied.0).map(|index| view.log.get(LogIndex(index)).unwrap()) {
            let (client, number) = signed_request_id(entry.payload).unwrap_or((entry.client, entry.number));
            replayed.apply_entry(EntryRef { client, number, ..entry });
        }
        (replayed.digest(), view.machine.recorded_digest())
    });
    let (replayed, recorded) = digests.await.unwrap();
    assert_eq!(replayed, recorded);
}
