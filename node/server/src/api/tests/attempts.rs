//! Tests the responses to unauthorized, malformed and oversized requests.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use quorumscope_harness::asynchronous::{eventually, wait_until};
use quorumscope_node::os::clock::unix_now_us;
use quorumscope_node::setup::config::{ProtocolKind, Signer};
use quorumscope_node::setup::keys::SecretKey;
use quorumscope_node::setup::token::{Capability, Operation};
use tracing::level_filters::LevelFilter;

use super::{Cluster, TestResponse, bearer, send};
use crate::api::{MAX_KEY_BYTES, MAX_VALUE_BYTES};
use crate::telemetry::file_subscriber;

/// Invalid tokens and bad requests change no state and leave no secrets in the log output.
#[tokio::test]
async fn rejected_requests_commit_and_leak_nothing() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let unused_log = tempfile::NamedTempFile::new().unwrap();
    // With a single subscriber, `tracing` lets whichever thread first reaches an event decide whether it is enabled.
    let _second_subscriber = tracing::Dispatch::new(file_subscriber(LevelFilter::TRACE, &unused_log));
    let _logging = tracing::subscriber::set_default(file_subscriber(LevelFilter::TRACE, &log));
    let cluster = Cluster::start_raft(1).await;
    cluster.client().set("app/secret-key", "secret-value", None).await.unwrap();
    let commit_before = cluster.request(0, "GET /raft/status", "").await.json["commit"].clone();

    let tokens = assert_bad_tokens_rejected(&cluster).await;
    assert_bad_requests_rejected(&cluster).await;

    assert_eq!(cluster.request(0, "GET /raft/status", "").await.json["commit"], commit_before);
    assert_eq!(cluster.request(0, "POST /raft/snapshot", "").await.status, 200);
    let log = std::fs::read_to_string(&log).unwrap();
    assert!(log.contains(r#""request":"Snapshot","outcome":"done""#), "{log}");

    // The log contains no token, key or value.
    let key_file = cluster.configs[0].credentials.key_pem();
    let token_parts = tokens.iter().chain([&cluster.admin]).flat_map(|token| token.split('.'));
    for secret in token_parts.chain(["secret-key", "secret-value", key_file.lines().nth(1).unwrap()]) {
        assert!(!log.contains(secret), "{secret} is in {log}");
    }
}

async fn assert_bad_tokens_rejected(cluster: &Cluster) -> Vec<String> {
    let alice = cluster.capability(&[Operation::Get, Operation::Set], "app/");
    let valid = cluster.sign(&alice);
    let expired = cluster.sign(&Capability { expires_s: 1, ..alice.clone() });
    let foreign = cluster.sign(&Capability { cluster: !alice.cluster, ..alice.clone() });
    let forged = alice.sign(&SecretKey::from_bytes([1; 32]));
    let attempts = [
        (&"not-a-token".to_owned(), "PUT /kv/app/x", "", 401, "malformed"),
        (&expired, "PUT /kv/app/x", "", 401, "expired"),
        (&forged, "PUT /kv/app/x", "", 401, "signature"),
        (&foreign, "PUT /kv/app/x", "", 401, "another cluster"),
        (&valid, "PUT /kv/web/x", "", 403, "on this key"),
        (&valid, "GET /kv/app", "", 403, "on this key"),
        (&valid, "POST /raft/propose", r#"{"get":{"key":"web/x"}}"#, 403, "on this key"),
        (&valid, "DELETE /kv/app/secret-key", "", 403, "delete"),
        (&valid, "POST /raft/propose", r#"{"delete":{"key":"app/secret-key"}}"#, 403, "delete"),
        (&valid, "GET /raft/backup", "", 403, "admin"),
        (&cluster.sign(&cluster.capability(&[Operation::Set], "")), "GET /raft/commits", "", 403, "get"),
    ];
    for (token, line, body, status, expected_text) in attempts {
        let response = send(cluster.url(0), line, &[bearer(token)], body).await;
        assert!(response.status == status && response.text.contains(expected_text), "{line}: {response:?}");
        assert_eq!(response.headers["content-type"], "application/problem+json");
    }
    assert_eq!(
        send(cluster.url(0), "GET /kv/app/secret-key", &[bearer(&valid)], "").await.json["value"],
        "secret-value"
    );
    vec![valid, expired, foreign, forged]
}

async fn assert_bad_requests_rejected(cluster: &Cluster) {
    let long_key = format!("PUT /kv/{}", "k".repeat(MAX_KEY_BYTES + 1));
    let long_value = "v".repeat(MAX_VALUE_BYTES + 1);
    let long_proposal = format!(r#"{{"set":{{"key":"k","value":"{long_value}"}}}}"#);
    let attempts = [
        (long_key.as_str(), "", 413),
        ("PUT /kv/k", long_value.as_str(), 413),
        ("POST /raft/propose", long_proposal.as_str(), 413),
        ("PUT /kv/%00format", "2", 400),
        ("POST /raft/propose", r#"{"set":{"key":"\u0000format","value":"2"}}"#, 400),
        ("PUT /kv/", "", 400),
        ("PUT /kv/%ff", "", 400),
        ("PUT /kv/k?ttl=5", "", 400),
        ("PUT /kv/k?ttl_ms=18446744073709551615", "", 400),
        ("GET /kv/k?consistency=strong", "", 400),
        ("POST /raft/propose", r#"{"set":{"key":"secret-key","#, 400),
        ("POST /raft/propose", r#"{"set":{"key":"k","value":"v","ttl_ms":"secret-value"}}"#, 400),
        ("POST /raft/members", r#"{"add":["four"]}"#, 400),
        ("POST /raft/members", r#"{"remove":["n1"]}"#, 409),
        ("PUT /faults", "{}", 403),
        ("GET /bft/status", "", 404),
        ("GET /nothing", "", 404),
        ("POST /kv/k", "", 405),
    ];
    for (line, body, status) in attempts {
        let response = cluster.request(0, line, body).await;
        assert!(response.status == status && !response.text.contains("secret"), "{line}: {response:?}");
    }
}

#[tokio::test]
async fn cached_token_still_expires() {
    let cluster = Cluster::start_raft(1).await;
    let read_status =
        async |token: &str| send(cluster.url(0), "GET /kv/x?consistency=stale", &[bearer(token)], "").await.status;
    let token = eventually("a token is accepted before it expires", async || {
        let expires_s = unix_now_us() / 1_000_000 + 1;
        let token = cluster.sign(&Capability { expires_s, ..cluster.capability(&[Operation::Get], "") });
        (read_status(&token).await == 404).then_some(token)
    });
    let token = token.await;
    wait_until("the token expires", async || read_status(&token).await == 401).await;
}

/// A replayed signed proposal is applied once, and a modified one is rejected. The signed message is built from its
/// description in docs/reference/rest.md.
#[tokio::test]
async fn signed_proposal_resists_replay_and_tampering() {
    let key = SecretKey::from_bytes([3; 32]);
    let subject = "robot".to_owned();
    let allow = vec![Operation::Set];
    let prefixes = vec!["app/".to_owned()];
    let signer = Signer { subject, key: key.public(), allow, prefixes };
    let with_signer = |config: &mut quorumscope_node::setup::config::NodeConfig| {
        config.server.security.signers = vec![signer.clone()]
    };
    let cluster = Cluster::start(1, ProtocolKind::Raft, with_signer).await;
    cluster.wait_for_leader().await;

    // A signed request opens a session only if its timestamp is current.
    let url = cluster.url(0);
    let cluster_id = cluster.configs[0].cluster.id;
    let signed_by_header =
        |text: String| ("signed-by", format!("robot:{}", BASE64.encode(key.sign(text.as_bytes()).0)));
    let open_session = async |signed_at_s: u64| {
        let headers = [
            signed_by_header(format!("quorumscope session 1\n{cluster_id:016x}\n{signed_at_s}\n")),
            ("signed-at", signed_at_s.to_string()),
        ];
        send(url, "POST /sessions", &headers, "").await
    };
    assert_eq!(open_session(1).await.status, 401);

    let session_id_in = |response: TestResponse| response.json["session"].as_str().unwrap().to_owned();
    let session = session_id_in(open_session(unix_now_us() / 1_000_000).await);
    let other_session = session_id_in(cluster.request(0, "POST /sessions", "").await);

    let signed_headers = |cluster_id: u64, body: &str| {
        let signature = signed_by_header(format!("quorumscope proposal 1\n{cluster_id:016x}\n{session}\n2\n0\n{body}"));
        vec![signature, ("session", session.clone()), ("request-number", "2".into()), ("acknowledged", "0".into())]
    };
    let propose =
        async |headers: &[(&str, String)], body: &'static str| send(url, "POST /raft/propose", headers, body).await;
    let body = r#"{"set":{"key":"app/x","value":"1"}}"#;
    let forbidden_body = r#"{"set":{"key":"web/x","value":"1"}}"#;

    // A replay returns the first result, and does not overwrite the later write.
    assert_eq!(propose(&signed_headers(cluster_id, body), body).await.status, 200);
    cluster.client().set("app/x", "2", None).await.unwrap();
    let replayed = propose(&signed_headers(cluster_id, body), body).await;
    assert!(replayed.status == 200 && replayed.json["previous"].is_null(), "{replayed:?}");

    // The signature covers the session headers, the body and the cluster ID.
    for (position, value) in [(0, "stranger:AAAA"), (1, other_session.as_str()), (2, "3"), (3, "1")] {
        let mut tampered_headers = signed_headers(cluster_id, body);
        tampered_headers[position].1 = value.into();
        assert_eq!(propose(&tampered_headers, body).await.status, 401, "{value}");
    }
    assert_eq!(propose(&signed_headers(cluster_id, body), r#"{"set":{"key":"app/x","value":"3"}}"#).await.status, 401);
    assert_eq!(propose(&signed_headers(!cluster_id, body), body).await.status, 401);
    assert_eq!(propose(&signed_headers(cluster_id, body)[..1], body).await.status, 400);
    assert_eq!(propose(&signed_headers(cluster_id, forbidden_body), forbidden_body).await.status, 403);
    assert_eq!(cluster.request(0, "GET /kv/app/x", "").await.json["value"], "2");
}

#[tokio::test]
async fn write_hides_previous_value_without_get_permission() {
    let cluster = Cluster::start_raft(1).await;
    cluster.wait_for_leader().await;
    let token = bearer(&cluster.sign(&cluster.capability(&[Operation::Set, Operation::Delete], "")));
    for line in ["PUT /kv/x", "DELETE /kv/x"] {
        cluster.request(0, "PUT /kv/x", "secret").await;
        assert_eq!(send(cluster.url(0), line, std::slice::from_ref(&token), "").await.json["previous"], "", "{line}");
    }
}
