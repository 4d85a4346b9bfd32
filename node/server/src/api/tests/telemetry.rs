//! Tests of metrics and spans as seen by Prometheus and by an OTLP collector.

use std::convert::Infallible;

use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use quorumscope_harness::asynchronous::with_timeout;
use quorumscope_node::setup::config::ProtocolKind;
use serde_json::Value;
use tokio::net::TcpListener;
use tokio::sync::mpsc;

use super::Cluster;

/// A minimal OTLP/HTTP collector. Sends each span and metric to `items`, along with the request path.
async fn run_collector(listener: TcpListener, items: mpsc::Sender<(String, Value)>) {
    let service = service_fn(async |request: hyper::Request<Incoming>| {
        assert_eq!(request.headers()["content-type"], "application/json");
        let path = request.uri().path().to_owned();
        let body: Value = serde_json::from_slice(&request.into_body().collect().await.unwrap().to_bytes()).unwrap();
        let list_pointers = ["/resourceSpans/0/scopeSpans/0/spans", "/resourceMetrics/0/scopeMetrics/0/metrics"];
        for item in list_pointers.iter().filter_map(|list| body.pointer(list)?.as_array()).flatten() {
            drop(items.send((path.clone(), item.clone())).await);
        }
        Ok::<_, Infallible>(hyper::Response::new("{}".to_owned()))
    });
    while let Ok((stream, _)) = listener.accept().await {
        // Disable keep-alive, like collectors that close the connection after each response.
        drop(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await);
    }
}

#[tokio::test]
async fn otlp_exports_prometheus_metrics_and_spans() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let (items, mut received) = mpsc::channel::<(String, Value)>(1_024);
    let check = async {
        let cluster = Cluster::start(1, ProtocolKind::Raft, |config| {
            (config.server.telemetry.otlp_endpoint, config.server.telemetry.sample_one_in) =
                (Some(endpoint.clone()), Some(1));
        });
        let cluster = cluster.await;
        let index = cluster.client().set("x", "1", None).await.unwrap().index;

        // Check the Prometheus endpoint.
        let prometheus_text = cluster.request(0, "GET /metrics", "").await.text;
        let metric_value = |name: &str| -> u64 {
            prometheus_text
                .lines()
                .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
                .expect(name)
                .parse()
                .unwrap()
        };
        assert!(metric_value("consensus_commit_index") >= index && metric_value("consensus_disk_syncs_total") > 0);
        assert_eq!(
            [metric_value(r#"consensus_role{role="leader"}"#), metric_value(r#"consensus_role{role="follower"}"#)],
            [1, 0]
        );
        assert!(metric_value("consensus_proposals_committed_total") > 0);
        let count = metric_value(r#"consensus_commit_latency_seconds_bucket{le="+Inf"}"#);
        assert_eq!(count, metric_value("consensus_proposals_committed_total"));

        // Wait until the collector has every metric, and a proposal's span with a child.
        let mut missing_metrics: Vec<_> =
            prometheus_text.lines().filter_map(|line| line.strip_prefix("# TYPE ")).collect();
        // API metrics are not exported over OTLP.
        missing_metrics.retain(|line| !line.starts_with("consensus_api_"));
        let mut root = None;
        let mut spans = Vec::new();
        let is_child =
            |root: &Value, span: &Value| span["parentSpanId"] == root["spanId"] && span["traceId"] == root["traceId"];
        while !missing_metrics.is_empty() || root.is_none() {
            let (path, item) = received.recv().await.unwrap();
            if path == "/v1/metrics" {
                let name = item["name"].as_str().unwrap().replace('.', "_");
                missing_metrics.retain(|line| !line.starts_with(&name));
                continue;
            }
            assert_eq!((path.as_str(), item["traceId"].as_str().unwrap().len()), ("/v1/traces", 32));
            spans.push(item);
            let has_child = |root: &&Value| spans.iter().any(|span| is_child(root, span));
            root = spans.iter().filter(|span| span["name"] == "consensus.propose").find(has_child).cloned();
        }
    };
    tokio::select! {
        () = run_collector(listener, items) => panic!("the receiver has stopped"),
        () = with_timeout("the collector has a span and every metric", check) => {}
    }
}
