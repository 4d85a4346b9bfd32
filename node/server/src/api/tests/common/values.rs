//! Tests of conditional requests, listings, watches, TTL renewals and binary values, on unsharded and sharded nodes.

use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::protocol::ReadConsistency;
use serde_json::{Value, json};

use super::fixture::{Nodes, ordinary, sharded};
use super::reader::Reader;
use super::{TestResponse, bearer, send, served};
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_node::setup::token::Operation;
use quorumscope_server::api::client::{ClientError, Condition, WatchEventKind};

async fn on_both_kinds(test: impl AsyncFn(&Nodes)) {
    for plan in served([ordinary(1, ProtocolKind::Raft), ClusterPlan { shards: Some(3), ..sharded(1) }]) {
        test(&Nodes::start(plan, |_| {}).await).await;
    }
}

async fn request(nodes: &Nodes, token: &str, line: &str, headers: &[(&'static str, &str)], body: &str) -> TestResponse {
    let headers = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).chain([bearer(token)]);
    send(nodes.url(0), line, &headers.collect::<Vec<_>>(), body.to_owned()).await
}

fn tag(response: &TestResponse) -> &str {
    response.headers["etag"].to_str().unwrap()
}

pub fn keys(page: &TestResponse) -> Vec<&str> {
    page.json["items"].as_array().unwrap().iter().map(|item| item["key"].as_str().unwrap()).collect()
}

async fn obeys_conditions(nodes: &Nodes, path: &str) {
    let ask = async |method: &str, headers: &[(&'static str, &str)]| {
        let query = if method == "PATCH" { "?ttl_ms=900000" } else { "" };
        let body = if method == "PUT" { "value" } else { "" };
        request(nodes, &nodes.admin, &format!("{method} {path}{query}"), headers, body).await
    };
    for (method, status) in [("GET", 404), ("PATCH", 404), ("PUT", 412), ("DELETE", 412)] {
        assert_eq!(ask(method, &[("if-match", "*")]).await.status, status, "{method} of an absent key");
    }
    let first = ask("PUT", &[("if-none-match", "*")]).await;
    let now = tag(&first);
    let other = r#""other""#;
    let weak = &*format!("W/{now}");
    let list = &*format!("{other}, {now}");
    let read = ask("GET", &[]).await;
    assert_eq!((tag(&read), format!("\"{}\"", read.json["revision"])), (now, now.into()));
    let cases: [(&[_], _); 9] = [
        (&[("if-match", other)], 412),
        (&[("if-match", weak)], 412),
        (&[("if-none-match", "*")], 304),
        (&[("if-none-match", weak)], 304),
        (&[("if-none-match", list)], 304),
        (&[("if-none-match", other), ("if-none-match", now)], 304),
        (&[("if-match", now), ("if-none-match", now)], 304),
        (&[("if-match", other), ("if-none-match", now)], 412),
        (&[("if-match", now.trim_matches('"'))], 400),
    ];
    for (headers, status) in cases {
        for method in ["GET", "PUT", "DELETE", "PATCH"] {
            let response = ask(method, headers).await;
            assert_eq!(response.status, if status == 304 && method != "GET" { 412 } else { status }, "{headers:?}");
            assert!(status == 400 || tag(&response) == now && response.text.is_empty() == (response.status == 304));
        }
    }
    assert_eq!(ask("GET", &[("if-match", list), ("if-none-match", other)]).await.json["ttl_ms"], Value::Null);
    assert_eq!(tag(&ask("PATCH", &[("if-match", now)]).await), now);
    assert!(ask("GET", &[]).await.json["ttl_ms"].is_u64());
    let second = ask("PUT", &[("if-match", list)]).await;
    assert_eq!(ask("DELETE", &[("if-match", now)]).await.problem(), (412, "condition-failed"));
    let deleted = ask("DELETE", &[("if-match", tag(&second))]).await;
    assert!(deleted.status == 200 && !deleted.headers.contains_key("etag"));
    assert!(![now, tag(&second)].contains(&tag(&ask("PUT", &[("if-none-match", now)]).await)));
}

#[tokio::test]
async fn conditions_follow_rfc_9110() {
    on_both_kinds(async |nodes| {
        let paths = ["/kv/x", "/global/x", "/local/x"];
        for path in &paths[..if nodes.configs[0].cluster.shards.is_some() { 3 } else { 1 }] {
            obeys_conditions(nodes, path).await;
        }
    })
    .await;
}

#[tokio::test]
async fn failed_condition_counts_as_api_error() {
    on_both_kinds(async |nodes| {
        assert_eq!(request(nodes, &nodes.admin, "PUT /kv/x", &[("if-match", "*")], "value").await.status, 412);
        let metrics = nodes.request(0, "GET /metrics", "").await.text;
        assert!(metrics.contains("consensus_api_errors_total{status=\"412\"} 1\n"), "{metrics}");
    })
    .await;
}

#[tokio::test]
async fn streams_omit_rejected_and_retried_writes() {
    on_both_kinds(async |nodes| {
        let session = nodes.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        let mut watch = Reader::open(nodes.url(0), "/watch", &nodes.admin, None).await.unwrap();
        let put = async |number: u64, condition: &str, value: &str| {
            let acknowledged = if number == 6 { "4" } else { "0" };
            let number = number.to_string();
            let session = [("session", &*session), ("request-number", &number), ("acknowledged", acknowledged)];
            let headers = [&session[..], &[("if-none-match", condition)]].concat();
            request(nodes, &nodes.admin, "PUT /kv/k", &headers, value).await
        };
        let first = put(5, "*", "old").await;
        nodes.request(0, "PUT /kv/k", "new").await;
        assert_eq!(tag(&put(5, "*", "old").await), tag(&first), "a retry gets the first response");
        assert_eq!([put(6, "*", "unmet").await.status, put(3, r#""x""#, "forgotten").await.status], [412, 409]);
        nodes.request(0, "PATCH /kv/k?ttl_ms=900000", "").await;
        nodes.request(0, "DELETE /kv/absent", "").await;
        nodes.request(0, "DELETE /kv/k", "").await;
        assert_eq!(put(6, "*", "unmet").await.status, 412, "a retry gets the first rejection");
        nodes.request(0, "PUT /kv/k?ttl_ms=1", "brief").await;
        let effects = [("set", json!("old")), ("set", json!("new")), ("delete", Value::Null), ("set", json!("brief"))];
        let effects = [&effects[..], &[("expire", Value::Null)]].concat();
        for (kind, value) in &effects {
            let event = watch.event().await.1;
            assert_eq!([&event["type"], &event["key"], &event["value"]], [&json!(kind), &json!("k"), value]);
        }
        if nodes.configs[0].cluster.shards.is_none() {
            let mut commits = Reader::open(nodes.url(0), "/raft/commits?after=0", &nodes.admin, None).await.unwrap();
            for (kind, value) in &effects {
                let event = commits.event().await.1;
                assert_eq!([&event[kind]["key"], &event[kind]["value"]], [&json!("k"), value], "{event}");
                assert_eq!(event[kind]["ttl_ms"] == 1, value == "brief");
            }
        }
    })
    .await;
}

#[tokio::test]
async fn token_reveals_nothing_about_unreadable_keys() {
    on_both_kinds(async |nodes| {
        let reader = &nodes.token("reader", &[Operation::Get], &["d/", "b/", "b/1", "bb/", "f/"]);
        let writer = &nodes.token("writer", &[Operation::Set, Operation::Delete], &[""]);
        let cursor = nodes.request(0, "GET /kv", "").await.json["cursor"].as_str().unwrap().to_owned();
        for key in ["a", "b/1", "b/2", "c", "d/1", "e", "g"] {
            nodes.request(0, &format!("PUT /kv/{key}"), "secret").await;
        }
        for (query, expected, more) in [
            ("limit=1", vec!["b/1"], true),
            ("after=b/1", vec!["b/2"], true),
            ("after=b/2", vec!["d/1"], true),
            ("after=d/1", vec![], false),
            ("prefix=d&limit=1", vec!["d/1"], false),
        ] {
            let page = request(nodes, reader, &format!("GET /kv?{query}"), &[], "").await;
            assert_eq!((keys(&page), &page.json["more"]), (expected, &json!(more)), "{query}");
        }
        let mut watch = Reader::open(nodes.url(0), "/watch", reader, Some(&cursor)).await.unwrap();
        let mut seen =
            [watch.event().await, watch.event().await, watch.event().await].map(|(_, data)| data["key"].clone());
        seen.sort_by_key(Value::to_string);
        assert_eq!(seen, ["b/1", "b/2", "d/1"]);
        for (token, line) in
            [(reader, "/kv?prefix=c"), (reader, "/watch?prefix=c"), (writer, "/kv"), (writer, "/watch")]
        {
            assert_eq!(request(nodes, token, &format!("GET {line}"), &[], "").await.status, 403, "{line}");
        }
        assert_eq!(request(nodes, reader, "GET /kv/a", &[("if-none-match", "*")], "").await.status, 403);
        assert_eq!(request(nodes, reader, "PATCH /kv/b/1?ttl_ms=1", &[], "").await.status, 403);
        let rejected = request(nodes, writer, "PUT /kv/a", &[("if-none-match", "*")], "").await;
        assert!(
            rejected.status == 412 && !rejected.headers.contains_key("etag") && !rejected.text.contains("revision")
        );
        assert!(!request(nodes, writer, "PATCH /kv/a?ttl_ms=900000", &[], "").await.text.contains("secret"));
        send(nodes.url(0), "PUT /kv/a", &[bearer(&nodes.admin)], vec![0xff]).await;
        let deleted = request(nodes, writer, "DELETE /kv/a", &[], "").await.json;
        assert_eq!([&deleted["previous"], &deleted["previous_base64"]], [&json!(""), &Value::Null]);
    })
    .await;
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    on_both_kinds(async |nodes| {
        let many = format!("/watch?after=1{}", ".1".repeat(7));
        for target in ["/kv?limit=0", "/kv?limit=1001", "/kv?prefix=%00", "/kv?after=%ff", "/watch?after=x", &many] {
            assert_eq!(nodes.request(0, &format!("GET {target}"), "").await.problem(), (400, "malformed"), "{target}");
        }
        for line in ["PATCH /kv/x", "PATCH /kv/x?ttl_ms=0"] {
            assert_eq!(nodes.request(0, line, "").await.problem(), (400, "malformed"), "{line}");
        }
    })
    .await;
}

pub async fn serves_the_client(nodes: &Nodes) {
    let mut client = nodes.client();
    let bytes = Bytes::from_iter(0..=255);
    let hour = Duration::from_secs(3_600);
    for key in ["a +/2", "a +/1", "a +/3", "a++/1"] {
        client.set_if(key, bytes.clone(), None, Condition::Absent).await.unwrap();
    }
    let first = client.list("a +/", None, 2, ReadConsistency::Index).await.unwrap();
    let second = client.list("a +/", Some("a +/2"), 2, ReadConsistency::Index).await.unwrap();
    let listed = first.entries.iter().chain(&second.entries).filter(|entry| entry.value == bytes);
    assert_eq!(listed.map(|entry| &entry.key).collect::<Vec<_>>(), ["a +/1", "a +/2", "a +/3"]);
    assert_eq!([first.more, second.more], [true, false]);

    let key = "a +/1";
    let held = Condition::Revision(first.entries[0].revision);
    assert_eq!(client.renew(key, hour, held).await.unwrap().unwrap().revision, Some(first.entries[0].revision));
    assert!(client.entry(key, ReadConsistency::Index).await.unwrap().unwrap().ttl.is_some_and(|left| left > hour / 2));
    let revision = client.set_if(key, &b"\xff"[..], Some(hour), held).await.unwrap().revision.unwrap();
    assert!(matches!(client.delete_if(key, held).await, Err(ClientError::ConditionFailed(_))));
    client.renew(key, Duration::from_millis(1), Condition::Present).await.unwrap().unwrap();
    let mut watch = client.watch("a +/", Some(&first.cursor)).await.unwrap();
    let set = watch.next().await.unwrap();
    assert_eq!((&*set.key, set.revision, set.kind), (key, revision, WatchEventKind::Set(b"\xff"[..].into())));
    assert_eq!(
        client.watch("a +/", Some(watch.cursor())).await.unwrap().next().await.unwrap().kind,
        WatchEventKind::Expire
    );
    assert_eq!(client.renew(key, hour, Condition::Always).await.unwrap(), None);
}

#[tokio::test]
async fn client_lists_renews_and_watches_binary_values() {
    on_both_kinds(async |nodes| {
        serves_the_client(nodes).await;
        send(nodes.url(0), "PUT /kv/b", &[bearer(&nodes.admin)], vec![b'a', 0xff]).await;
        let get = async |accept| request(nodes, &nodes.admin, "GET /kv/b", &[("accept", accept)], "").await;
        assert_eq!(get("application/json;q=0.5, application/octet-stream").await.text, "a\u{fffd}");
        let found = get("application/json, application/octet-stream").await.json;
        assert_eq!((found.get("value"), &found["value_base64"]), (None, &json!("Yf8=")));
    })
    .await;
}

#[tokio::test]
async fn acknowledged_header_requires_session() {
    on_both_kinds(async |nodes: &Nodes| {
        let response = request(nodes, &nodes.admin, "PUT /kv/x", &[("acknowledged", "3")], "1").await;
        assert_eq!(response.problem(), (400, "malformed"));
    })
    .await;
}
