//! Tests of conditional requests, listings, watches, TTL renewals and binary values, on unsharded and sharded nodes.

use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::protocol::ReadConsistency;
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_node::setup::config::ProtocolKind;
use quorumscope_node::setup::keys::ClusterPlan;
use quorumscope_node::setup::token::Operation;
use serde_json::{Value, json};

use super::fixture::{Nodes, ordinary, sharded};
use super::reader::EventStreamReader;
use super::{TestDaemon, TestResponse, bearer, send, served_plans};
use crate::api::client::{ClientError, Condition, WatchEventKind};

async fn with_each_cluster_kind<D: TestDaemon>(test: impl AsyncFn(&Nodes<D>)) {
    for plan in served_plans::<D>([ordinary(1, ProtocolKind::Raft), ClusterPlan { shards: Some(3), ..sharded(1) }]) {
        test(&Nodes::<D>::start(plan, |_| {}).await).await;
    }
}

async fn request<D: TestDaemon>(
    nodes: &Nodes<D>,
    token: &str,
    line: &str,
    headers: &[(&'static str, &str)],
    body: &str,
) -> TestResponse {
    let headers = headers.iter().map(|(name, value)| (*name, (*value).to_owned())).chain([bearer(token)]);
    send(nodes.url(0), line, &headers.collect::<Vec<_>>(), body.to_owned()).await
}

fn etag_of(response: &TestResponse) -> &str {
    response.headers["etag"].to_str().unwrap()
}

pub fn listed_keys(page: &TestResponse) -> Vec<&str> {
    page.json["items"].as_array().unwrap().iter().map(|item| item["key"].as_str().unwrap()).collect()
}

async fn assert_conditions_apply<D: TestDaemon>(nodes: &Nodes<D>, path: &str) {
    let send_request = async |method: &str, headers: &[(&'static str, &str)]| {
        let query = if method == "PATCH" { "?ttl_ms=900000" } else { "" };
        let body = if method == "PUT" { "value" } else { "" };
        request(nodes, &nodes.admin, &format!("{method} {path}{query}"), headers, body).await
    };
    for (method, status) in [("GET", 404), ("PATCH", 404), ("PUT", 412), ("DELETE", 412)] {
        assert_eq!(send_request(method, &[("if-match", "*")]).await.status, status, "{method} of an absent key");
    }

    let created = send_request("PUT", &[("if-none-match", "*")]).await;
    let current_tag = etag_of(&created);
    let other_tag = r#""other""#;
    let weak_tag = &*format!("W/{current_tag}");
    let tag_list = &*format!("{other_tag}, {current_tag}");
    let read = send_request("GET", &[]).await;
    assert_eq!((etag_of(&read), format!("\"{}\"", read.json["revision"])), (current_tag, current_tag.into()));

    // A false or malformed condition has no effect.
    let cases: [(&[_], _); 9] = [
        (&[("if-match", other_tag)], 412),
        (&[("if-match", weak_tag)], 412),
        (&[("if-none-match", "*")], 304),
        (&[("if-none-match", weak_tag)], 304),
        (&[("if-none-match", tag_list)], 304),
        (&[("if-none-match", other_tag), ("if-none-match", current_tag)], 304),
        (&[("if-match", current_tag), ("if-none-match", current_tag)], 304),
        (&[("if-match", other_tag), ("if-none-match", current_tag)], 412),
        (&[("if-match", current_tag.trim_matches('"'))], 400),
    ];
    for (headers, status) in cases {
        for method in ["GET", "PUT", "DELETE", "PATCH"] {
            let response = send_request(method, headers).await;
            let expected_status = if status == 304 && method != "GET" { 412 } else { status };
            assert_eq!(response.status, expected_status, "{headers:?}");
            assert!(
                status == 400
                    || etag_of(&response) == current_tag && response.text.is_empty() == (response.status == 304)
            );
        }
    }

    // A true condition lets the request through.
    assert_eq!(
        send_request("GET", &[("if-match", tag_list), ("if-none-match", other_tag)]).await.json["ttl_ms"],
        Value::Null
    );
    assert_eq!(etag_of(&send_request("PATCH", &[("if-match", current_tag)]).await), current_tag);
    assert!(send_request("GET", &[]).await.json["ttl_ms"].is_u64());

    let replaced = send_request("PUT", &[("if-match", tag_list)]).await;
    assert_eq!(send_request("DELETE", &[("if-match", current_tag)]).await.problem(), (412, "condition-failed"));
    let deleted = send_request("DELETE", &[("if-match", etag_of(&replaced))]).await;
    assert!(deleted.status == 200 && !deleted.headers.contains_key("etag"));
    assert!(
        ![current_tag, etag_of(&replaced)]
            .contains(&etag_of(&send_request("PUT", &[("if-none-match", current_tag)]).await))
    );
}

pub async fn conditions_follow_rfc_9110<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        let is_sharded = nodes.configs[0].cluster.shards.is_some();
        let paths: &[&str] = if is_sharded { &["/kv/x", "/global/x", "/local/x"] } else { &["/kv/x"] };
        for path in paths {
            assert_conditions_apply(nodes, path).await;
        }
    })
    .await;
}

pub async fn failed_condition_counts_as_api_error<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        assert_eq!(request(nodes, &nodes.admin, "PUT /kv/x", &[("if-match", "*")], "value").await.status, 412);
        let metrics = nodes.request(0, "GET /metrics", "").await.text;
        assert!(metrics.contains("consensus_api_errors_total{status=\"412\"} 1\n"), "{metrics}");
    })
    .await;
}

pub async fn streams_omit_rejected_and_retried_writes<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        let session = nodes.request(0, "POST /sessions", "").await.json["session"].as_str().unwrap().to_owned();
        let mut watch = EventStreamReader::open(nodes.url(0), "/watch", &nodes.admin, None).await.unwrap();
        let put = async |number: u64, condition: &str, value: &str| {
            let acknowledged = if number == 6 { "4" } else { "0" };
            let number = number.to_string();
            let session = [("session", &*session), ("request-number", &number), ("acknowledged", acknowledged)];
            let headers = [&session[..], &[("if-none-match", condition)]].concat();
            request(nodes, &nodes.admin, "PUT /kv/k", &headers, value).await
        };

        // Mix effective writes with retries and rejected writes.
        let first_response = put(5, "*", "old").await;
        nodes.request(0, "PUT /kv/k", "new").await;
        assert_eq!(etag_of(&put(5, "*", "old").await), etag_of(&first_response), "a retry gets the first response");
        assert_eq!([put(6, "*", "unmet").await.status, put(3, r#""x""#, "forgotten").await.status], [412, 409]);

        nodes.request(0, "PATCH /kv/k?ttl_ms=900000", "").await;
        nodes.request(0, "DELETE /kv/absent", "").await;
        nodes.request(0, "DELETE /kv/k", "").await;
        assert_eq!(put(6, "*", "unmet").await.status, 412, "a retry gets the first rejection");
        nodes.request(0, "PUT /kv/k?ttl_ms=1", "brief").await;

        // Only the effective writes appear in the streams.
        let expected_changes =
            [("set", json!("old")), ("set", json!("new")), ("delete", Value::Null), ("set", json!("brief"))];
        let expected_changes = [&expected_changes[..], &[("expire", Value::Null)]].concat();
        for (kind, value) in &expected_changes {
            let event = watch.next_event().await.1;
            assert_eq!([&event["type"], &event["key"], &event["value"]], [&json!(kind), &json!("k"), value]);
        }

        if nodes.configs[0].cluster.shards.is_none() {
            let mut commits =
                EventStreamReader::open(nodes.url(0), "/raft/commits?after=0", &nodes.admin, None).await.unwrap();
            for (kind, value) in &expected_changes {
                let event = commits.next_event().await.1;
                assert_eq!([&event[kind]["key"], &event[kind]["value"]], [&json!("k"), value], "{event}");
                assert_eq!(event[kind]["ttl_ms"] == 1, value == "brief");
            }
        }
    })
    .await;
}

pub async fn token_reveals_nothing_about_unreadable_keys<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        let reader = &nodes.token("reader", &[Operation::Get], &["d/", "b/", "b/1", "bb/", "f/"]);
        let writer = &nodes.token("writer", &[Operation::Set, Operation::Delete], &[""]);
        let cursor = nodes.request(0, "GET /kv", "").await.json["cursor"].as_str().unwrap().to_owned();
        for key in ["a", "b/1", "b/2", "c", "d/1", "e", "g"] {
            nodes.request(0, &format!("PUT /kv/{key}"), "secret").await;
        }

        // Listings and watches show only readable keys.
        for (query, expected, more) in [
            ("limit=1", vec!["b/1"], true),
            ("after=b/1", vec!["b/2"], true),
            ("after=b/2", vec!["d/1"], true),
            ("after=d/1", vec![], false),
            ("prefix=d&limit=1", vec!["d/1"], false),
        ] {
            let page = request(nodes, reader, &format!("GET /kv?{query}"), &[], "").await;
            assert_eq!((listed_keys(&page), &page.json["more"]), (expected, &json!(more)), "{query}");
        }

        let mut watch = EventStreamReader::open(nodes.url(0), "/watch", reader, Some(&cursor)).await.unwrap();
        let mut watched_keys = [watch.next_event().await, watch.next_event().await, watch.next_event().await]
            .map(|(_, data)| data["key"].clone());
        watched_keys.sort_by_key(Value::to_string);
        assert_eq!(watched_keys, ["b/1", "b/2", "d/1"]);

        // Requests outside the token's prefixes or permissions are rejected.
        for (token, line) in
            [(reader, "/kv?prefix=c"), (reader, "/watch?prefix=c"), (writer, "/kv"), (writer, "/watch")]
        {
            assert_eq!(request(nodes, token, &format!("GET {line}"), &[], "").await.status, 403, "{line}");
        }
        assert_eq!(request(nodes, reader, "GET /kv/a", &[("if-none-match", "*")], "").await.status, 403);
        assert_eq!(request(nodes, reader, "PATCH /kv/b/1?ttl_ms=1", &[], "").await.status, 403);

        // A writer without the get permission learns neither revisions nor values.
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

pub async fn invalid_parameters_are_rejected<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        let oversized_cursor = format!("/watch?after=1{}", ".1".repeat(7));
        for target in
            ["/kv?limit=0", "/kv?limit=1001", "/kv?prefix=%00", "/kv?after=%ff", "/watch?after=x", &oversized_cursor]
        {
            assert_eq!(nodes.request(0, &format!("GET {target}"), "").await.problem(), (400, "malformed"), "{target}");
        }
        for line in ["PATCH /kv/x", "PATCH /kv/x?ttl_ms=0"] {
            assert_eq!(nodes.request(0, line, "").await.problem(), (400, "malformed"), "{line}");
        }
    })
    .await;
}

pub async fn assert_client_operations_work<D: TestDaemon>(nodes: &Nodes<D>) {
    let mut client = nodes.client();
    let bytes = Bytes::from_iter(0..=255);
    let hour = Duration::from_secs(3_600);
    for key in ["a +/2", "a +/1", "a +/3", "a++/1"] {
        client.set_if(key, bytes.clone(), None, Condition::Absent).await.unwrap();
    }
    let first_page = client.list("a +/", None, 2, ReadConsistency::Index).await.unwrap();
    let second_page = client.list("a +/", Some("a +/2"), 2, ReadConsistency::Index).await.unwrap();
    let listed = first_page.entries.iter().chain(&second_page.entries).filter(|entry| entry.value == bytes);
    assert_eq!(listed.map(|entry| &entry.key).collect::<Vec<_>>(), ["a +/1", "a +/2", "a +/3"]);
    assert_eq!([first_page.more, second_page.more], [true, false]);

    let key = "a +/1";
    let same_revision = Condition::Revision(first_page.entries[0].revision);
    assert_eq!(
        client.renew(key, hour, same_revision).await.unwrap().unwrap().revision,
        Some(first_page.entries[0].revision)
    );
    assert!(
        client
            .entry(key, ReadConsistency::Index)
            .await
            .unwrap()
            .unwrap()
            .ttl
            .is_some_and(|remaining| remaining > hour / 2)
    );
    let revision = client.set_if(key, &b"\xff"[..], Some(hour), same_revision).await.unwrap().revision.unwrap();
    assert!(matches!(client.delete_if(key, same_revision).await, Err(ClientError::ConditionFailed(_))));

    client.renew(key, Duration::from_millis(1), Condition::Present).await.unwrap().unwrap();
    let mut watch = client.watch("a +/", Some(&first_page.cursor)).await.unwrap();
    let set = with_timeout("the watch reports the write", watch.next()).await.unwrap();
    assert_eq!((&*set.key, set.revision, set.kind), (key, revision, WatchEventKind::Set(b"\xff"[..].into())));
    let mut resumed = client.watch("a +/", Some(watch.cursor())).await.unwrap();
    assert_eq!(with_timeout("the key expires", resumed.next()).await.unwrap().kind, WatchEventKind::Expire);
    assert_eq!(client.renew(key, hour, Condition::Always).await.unwrap(), None);
}

pub async fn client_lists_renews_and_watches_binary_values<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes| {
        assert_client_operations_work(nodes).await;
        send(nodes.url(0), "PUT /kv/b", &[bearer(&nodes.admin)], vec![b'a', 0xff]).await;
        let get = async |accept| request(nodes, &nodes.admin, "GET /kv/b", &[("accept", accept)], "").await;
        assert_eq!(get("application/json;q=0.5, application/octet-stream").await.text, "a\u{fffd}");
        let json_body = get("application/json, application/octet-stream").await.json;
        assert_eq!((json_body.get("value"), &json_body["value_base64"]), (None, &json!("Yf8=")));
    })
    .await;
}

pub async fn acknowledged_header_requires_session<D: TestDaemon>() {
    with_each_cluster_kind::<D>(async |nodes: &Nodes<D>| {
        let response = request(nodes, &nodes.admin, "PUT /kv/x", &[("acknowledged", "3")], "1").await;
        assert_eq!(response.problem(), (400, "malformed"));
    })
    .await;
}
