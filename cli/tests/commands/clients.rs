//! `quorumscope kv` and `quorumscope admin`, against a node in this process.

use std::io::{BufRead as _, BufReader, Write as _};
use std::time::Duration;

use quorumscope_server::Daemon;
use quorumscope_server::config::NodeConfig;
use quorumscope_server::keys::{self, ClusterPlan};
use serde_json::{Value, json};

use super::{expect_error, lossy_text, quorumscope, test_dir};

#[test]
fn kv_and_admin_output_and_exit_codes() {
    let dir = test_dir("clients");
    let files = keys::generate(&dir, &ClusterPlan { nodes: 1, ..ClusterPlan::default() }).unwrap();
    let mut config = NodeConfig::load_with(&files[0], []).unwrap();
    config.server.listen_api.set_port(0);
    config.node.listen_peer.set_port(0);
    config.node.segment_bytes = Some(1 << 20);
    config.consensus.request_timeout = Some(Duration::from_secs(60));
    Daemon::init(&config).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let daemon = runtime.block_on(Daemon::start(config)).unwrap();

    let [client_file, backup] = ["client.toml", "backup"].map(|name| dir.join(name).display().to_string());
    let endpoint = format!("http://{}", daemon.api());
    let connection_options = ["--client", &client_file, "--endpoint", &endpoint, "--timeout", "60s"];
    // Runs a command against the node, checks its exit code, and returns its output.
    let run_expecting = |words: &[&str], code: i32| {
        let output = quorumscope(&[words, &connection_options].concat());
        assert_eq!(output.status.code(), Some(code), "{words:?}: {}", lossy_text(&output.stderr));
        lossy_text(&output.stdout)
    };

    assert!(run_expecting(&["kv", "set", "a/b", "-1"], 0).starts_with("set at index "));
    assert_eq!(run_expecting(&["kv", "get", "a/b"], 0), "-1\n");
    assert!(run_expecting(&["kv", "delete", "a/b"], 0).starts_with("deleted"));
    assert_eq!(run_expecting(&["kv", "get", "a/b"], 1), "");
    check_conditions_lists_and_watches(run_expecting);
    check_json_output(run_expecting);
    assert!(expect_error(&["kv", "get", "a", "--endpoint", &endpoint]).contains("token"));

    assert_eq!(run_expecting(&["admin", "add", "n2"], 0), "voters: n1; learners: n2\n");
    let status = run_expecting(&["admin", "status"], 1);
    let rows: Vec<Vec<_>> = status.lines().map(|line| line.split_whitespace().take(2).collect()).collect();
    assert_eq!(rows, [["NODE", "ROLE"], ["n1", "leader"], ["n2", "unreachable"]]);
    assert_eq!(run_expecting(&["admin", "remove", "n2"], 0), "voters: n1\n");
    run_expecting(&["admin", "status"], 0);
    run_expecting(&["admin", "transfer", "n2"], 2);
    run_expecting(&["admin", "backup", &backup], 0);
    quorumscope_server::backup::decode(&std::fs::read(&backup).unwrap()).unwrap();
    run_expecting(&["admin", "backup", &backup], 2);

    runtime.block_on(daemon.stop());
    run_expecting(&["admin", "status"], 3);
}

/// A real node takes 5 s to report a stall, so a small server gives the responses of one.
#[test]
fn admin_status_names_node_that_is_not_ready() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let lines = BufReader::new(&stream).lines().map_while(Result::ok);
            let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
            let (status, body) = if head.first().is_some_and(|line| line.contains("/ready")) {
                (503, json!({ "code": "not-ready", "detail": "the disk hangs" }))
            } else {
                (200, json!({ "node": "n1", "role": "leader", "leader": "n1", "applied": 1, "voters": ["n1"] }))
            };
            let body = body.to_string();
            drop(write!(stream, "HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n{body}", body.len()));
        }
    });
    let output = quorumscope(&["admin", "status", "--endpoint", &endpoint]);
    let table = lossy_text(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{table}{}", lossy_text(&output.stderr));
    assert!(table.lines().any(|row| row.starts_with("n1") && row.contains("not ready: the disk hangs")), "{table}");
}

fn check_conditions_lists_and_watches(run_expecting: impl Fn(&[&str], i32) -> String) {
    let kv = |words: &str, code| run_expecting(&["kv"].into_iter().chain(words.split(' ')).collect::<Vec<_>>(), code);
    let revision = kv("set lock a\tb --if-absent --ttl 1h --show-revision", 0).trim().to_owned();
    assert_eq!(kv("get lock --show-revision --raw", 0), format!("{revision} a\tb"));
    let listing = kv("list lo --show-cursor", 0);
    let cursor = listing.strip_prefix(&format!("lock\t{revision}\ta\\tb\n")).expect(&listing).trim();
    for (words, code) in [("set lock b --if-absent", 4), ("delete lock --if-revision 1", 4), ("renew no --ttl 1s", 1)] {
        assert_eq!(kv(words, code), "");
    }
    kv(&format!("renew lock --ttl 1ms --if-revision {revision}"), 0);
    assert!(kv(&format!("watch lo --after {cursor} --limit 1"), 0).starts_with("expire\tlock\t"));
    kv("watch --after x", 2);
}

fn check_json_output(run_expecting: impl Fn(&[&str], i32) -> String) {
    let json_lines = |command: &str| -> Vec<Value> {
        let words: Vec<&str> = command.split(' ').chain(["--json"]).collect();
        run_expecting(&words, 0).lines().map(|line| serde_json::from_str(line).expect(line)).collect()
    };
    let revision = json_lines("kv set json/a 1")[0]["revision"].clone();
    let entry = json!({ "key": "json/a", "value": "1", "revision": revision, "ttl_ms": null });
    assert_eq!(json_lines("kv get json/a")[0], entry);
    let listing = json_lines("kv list json/ --show-cursor");
    assert_eq!(listing[0], entry);
    let cursor = listing[1]["cursor"].as_str().expect("the last line holds the cursor");
    assert!(json_lines("kv list json/ --start-after json/a").is_empty());
    assert_eq!(json_lines("kv delete json/a")[0]["deleted"], true);
    let changes = json_lines(&format!("kv watch json/ --after {cursor} --limit 1"));
    assert_eq!(changes[0]["type"], "delete");
    assert_eq!(changes[0]["key"], "json/a");

    assert_eq!(json_lines("admin status")[0][0]["role"], "leader");
    assert_eq!(json_lines("admin add n3"), [json!({ "voters": ["n1"], "learners": ["n3"], "observers": [] })]);
    assert_eq!(json_lines("admin remove n3")[0]["learners"], json!([]));
}
