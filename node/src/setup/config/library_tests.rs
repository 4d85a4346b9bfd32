//! Tests of an application's configuration, in code and in files.

use std::time::Duration;

use super::ReplicaConfig;
use crate::ProtocolKind::{Pbft, Raft};
use crate::setup::keys;
use crate::{Authority, ClusterPlan, Config, ConfigError, Credentials, Member, NodeId, ProtocolKind};

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);

fn voter(id: u32) -> Member {
    Member::voter(NodeId(id), format!("db{id}:7000"))
}

fn joining(id: u32) -> Member {
    Member::joining(NodeId(id), format!("db{id}:7000"))
}

/// The configuration of a cluster of one node.
fn single_node_config(protocol: ProtocolKind) -> Config {
    let credentials = Authority::generate().unwrap().issue(N1).unwrap();
    let member = voter(1).with_certificate(credentials.certificate_pem()).unwrap();
    Config::new(N1, "data", protocol, [member], credentials).unwrap()
}

#[track_caller]
fn assert_rejected<T: std::fmt::Debug>(result: Result<T, ConfigError>, expected: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(expected), "expected {expected:?} in: {error}");
}

#[test]
fn new_rejects_mismatched_credentials() {
    let authority = Authority::generate().unwrap();
    let local = authority.issue(N1).unwrap();
    let peer = authority.issue(N2).unwrap();
    let foreign = Authority::generate().unwrap().issue(N1).unwrap();
    let configure = |ca: &Credentials, certificate: &Credentials, key: &Credentials| {
        let mixed = Credentials::from_pem(ca.ca_pem(), certificate.certificate_pem(), key.key_pem())?;
        Config::new(N1, "data", Raft, [voter(1), voter(2)], mixed)
    };
    configure(&peer, &local, &local).unwrap();
    assert_rejected(configure(&local, &local, &peer), "credentials.key: this key does not match the certificate of n1");
    assert_rejected(configure(&local, &peer, &peer), "credentials.certificate: this certificate does not name n1.");
    assert_rejected(configure(&local, &foreign, &foreign), "the authority in `ca` has not issued this certificate");

    let pinned = voter(1).with_certificate(local.certificate_pem()).unwrap();
    let reissued = authority.issue(N1).unwrap();
    assert_rejected(Config::new(N1, "data", Pbft, [pinned], reissued), "not the key that the members list for n1");
}

#[test]
fn new_rejects_invalid_members() {
    let authority = Authority::generate().unwrap();
    let credentials = authority.issue(N1).unwrap();
    let local = voter(1).with_certificate(credentials.certificate_pem()).unwrap();
    let n3_certificate = authority.issue(NodeId(3)).unwrap().certificate_pem();
    let foreign = Authority::generate().unwrap().issue(N2).unwrap().certificate_pem();
    for (protocol, second_member, expected) in [
        (Raft, voter(1), "n1 is listed twice"),
        (Raft, voter(0), "n0 is out of range"),
        (Raft, voter(65_537), "n65537 is out of range"),
        (Raft, Member::voter(N2, "DB1:7000"), "n2 has the address of n1"),
        (Raft, Member::voter(N2, "https://db2:7000"), "expected host:port"),
        (Raft, Member::voter(N2, "db2:0"), "cannot connect to port 0"),
        (Pbft, voter(2), "needs the key of the initial voter n2"),
        (Pbft, voter(2).with_certificate(n3_certificate).unwrap(), "for another node or authority"),
        (Pbft, voter(2).with_certificate(foreign).unwrap(), "for another node or authority"),
        (Pbft, Member::observer(N2, "db2:7000"), "pbft sends nothing to observers"),
    ] {
        assert_rejected(
            Config::new(N1, "data", protocol, [local.clone(), second_member], credentials.clone()),
            expected,
        );
    }
    assert_rejected(Config::new(N1, "data", Raft, [voter(2)], credentials.clone()), "n1 is not a member");
    assert_rejected(Config::new(N1, "data", Raft, [joining(1)], credentials), "has no voters");
}

#[test]
fn joining_node_lists_earlier_joiners_and_may_reuse_address() {
    let id = NodeId(3);
    let credentials = Authority::generate().unwrap().issue(id).unwrap();
    let configure = |members: &[Member]| Config::new(id, "data", Raft, members.to_vec(), credentials.clone());
    assert_rejected(configure(&[voter(1), joining(3)]), "n3 could not connect to n2");
    assert_rejected(configure(&[voter(4), joining(3)]), "the next unused ID after n4");
    configure(&[voter(1), joining(2), Member::joining(id, voter(1).peer)]).unwrap();
}

#[test]
fn invalid_timeouts_are_rejected_under_every_protocol() {
    for protocol in ProtocolKind::ALL {
        let mut config = single_node_config(protocol);
        let heartbeat_error = if protocol == ProtocolKind::HotStuff { "sends no heartbeats" } else { "which is 150ms" };
        for (election_timeout, heartbeat, expected) in [
            (Some(Duration::ZERO), None, "election_timeout is zero"),
            (Some(Duration::from_nanos(150)), None, "election_timeout is out of range"),
            (Some(Duration::MAX), None, "election_timeout is out of range"),
            (None, Some(Duration::from_secs(1)), heartbeat_error),
        ] {
            config.consensus.election_timeout = election_timeout;
            config.consensus.heartbeat = heartbeat;
            assert_rejected(ReplicaConfig::for_application(config.clone(), "Bank"), expected);
        }
    }
}

#[test]
fn debug_output_and_errors_hide_keys() {
    let config = single_node_config(Raft);
    let pem = config.credentials.key_pem();
    let authority = Authority::from_pem(&pem).unwrap();
    let swapped_error = Credentials::from_pem(config.credentials.ca_pem(), &pem, &pem).unwrap_err();
    let one_line_error = Authority::from_pem(pem.replace('\n', "\\n")).unwrap_err();
    let debug_output = format!("{config:?} {authority:?} {swapped_error:?} {one_line_error:?}");

    let secret = authority.key().bytes();
    let hex: String = secret.iter().map(|byte| format!("{byte:02x}")).collect();
    for encoded in [pem.lines().nth(1).unwrap(), &hex, &format!("{secret:?}")] {
        assert!(!debug_output.contains(encoded), "{debug_output}");
    }
}

#[test]
fn generated_files_load_and_have_no_server_settings() {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan { nodes: 1, observers: 1, zones: vec!["a".into()], ..ClusterPlan::default() };
    let mut configs = Config::generate(&dir, &plan).unwrap();
    configs.push(Config::add_node(&dir, None).unwrap());
    configs.push(Config::add_node(&dir, Some("fd00::4")).unwrap());
    assert_eq!(configs[3].node.listen_peer.to_string(), "[::]:7204");

    for config in configs {
        let path = config.node.data.with_file_name("node.toml");
        assert_eq!(format!("{:?}", Config::load_with(&path, []).unwrap()), format!("{config:?}"));
        let text = std::fs::read_to_string(&path).unwrap();
        assert!(!["api", "token", "federation"].iter().any(|word| text.contains(word)), "{text}");
    }

    let mut names: Vec<_> = dir.path().read_dir().unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["ca.key", "cluster.toml", "n1", "n2", "n3", "n4"]);

    std::fs::write(dir.path().join("ca.key"), Authority::generate().unwrap().key_pem()).unwrap();
    assert!(Config::add_node(&dir, Some("db5")).unwrap_err().to_string().contains("belongs to another cluster"));
}

#[test]
fn invalid_plan_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan::default;
    for invalid_plan in [
        ClusterPlan { nodes: 0, ..plan() },
        ClusterPlan { observers: u16::MAX, ..plan() },
        ClusterPlan { port: 65_533, ..plan() },
        ClusterPlan { hosts: Vec::new(), ..plan() },
        ClusterPlan { hosts: vec!["0.0.0.0".into()], ..plan() },
        ClusterPlan { protocol: Pbft, observers: 1, ..plan() },
        ClusterPlan { shards: Some(2), ..plan() },
        ClusterPlan { latency: Some(Duration::from_millis(1)), ..plan() },
    ] {
        assert!(Config::generate(&dir, &invalid_plan).is_err(), "{invalid_plan:?}");
    }
    assert_eq!(dir.path().read_dir().unwrap().count(), 0);
}

#[test]
fn server_file_loads_unless_it_needs_the_server() {
    let dir = tempfile::tempdir().unwrap();
    let path = keys::generate(dir.path(), &ClusterPlan::default()).unwrap().remove(0);
    let loaded = Config::load_with(&path, []).unwrap();
    let built_in_code = Config::new(N1, "data", Raft, loaded.cluster.members, loaded.credentials).unwrap();
    assert_eq!(built_in_code.cluster.id, Config::add_node(&dir, None).unwrap().cluster.id);

    let text = std::fs::read_to_string(&path).unwrap();
    for (section, setting) in [("[cluster]", "shards = 2"), ("[node]", "allow_faults = true")] {
        std::fs::write(&path, text.replace(section, &format!("{section}\n{setting}"))).unwrap();
        assert_rejected(Config::load_with(&path, []), "has no effect: an application's node");
    }
}

#[test]
fn application_file_rejects_every_server_key() {
    let dir = tempfile::tempdir().unwrap();
    Config::generate(&dir, &ClusterPlan::default()).unwrap();
    let path = dir.path().join("n1/node.toml");
    let valid_text = std::fs::read_to_string(&path).unwrap() + "[telemetry]\n[relay]\n";
    let key = "ab".repeat(32);
    for (section, setting) in [
        ("[cluster]", "name = 'bank'"),
        ("[cluster]", &format!("client_authority = '{key}'")),
        ("[cluster]", "signed_writes_only = true"),
        ("[cluster]", "shards = 2"),
        ("[cluster]", "agents = { cpu_milli = 1, memory_mib = 1 }"),
        ("[cluster]", "regions = ['eu', 'us', 'ap']"),
        ("[[cluster.member]]", "api = 'http://db1:7101'"),
        ("[node]", "key_file = 'node.key'"),
        ("[node]", "listen_api = '0.0.0.0:7101'"),
        ("[node]", "allow_faults = true"),
        ("[node]", "emulated_latency = '1ms'"),
        ("[telemetry]", "otlp_endpoint = 'http://collector:4318'"),
        ("[telemetry]", "sample_one_in = 5"),
        ("[relay]", &format!("tabs_host = '{key}'")),
        ("[relay]", "tabs_url = 'ws://relay'"),
    ] {
        std::fs::write(&path, valid_text.replacen(section, &format!("{section}\n{setting}"), 1)).unwrap();
        let line = 2 + valid_text[..valid_text.find(section).unwrap()].matches('\n').count();
        let error = Config::load_with(&path, []).unwrap_err();
        assert_eq!(error.location, format!("{}:{line}", path.display()), "{error}");
        assert!(error.problem.contains("has no effect: an application's node"), "{error}");
    }

    std::fs::write(&path, valid_text).unwrap();
    let variable = ("QUORUMSCOPE_FEDERATION_TLS_API".into(), "true".into());
    assert_rejected(Config::load_with(&path, [variable]), "remove [federation]");
}

#[test]
fn environment_sets_manual_activation() {
    let dir = tempfile::tempdir().unwrap();
    Config::generate(&dir, &ClusterPlan::default()).unwrap();
    let variable = ("QUORUMSCOPE_NODE_MANUAL_ACTIVATION".into(), "true".into());
    let config = Config::load_with(dir.path().join("n1/node.toml"), [variable]).unwrap();
    assert!(config.node.manual_activation);
}

#[test]
fn relay_section_is_read_and_checked() {
    const TOKEN: &str = "0123456789abcdef";
    let library_dir = tempfile::tempdir().unwrap();
    Config::generate(&library_dir, &ClusterPlan::default()).unwrap();
    let server_dir = tempfile::tempdir().unwrap();
    keys::generate(server_dir.path(), &ClusterPlan::default()).unwrap();

    for dir in [library_dir.path().join("n1"), server_dir.path().join("n1")] {
        let load = |url: &str| {
            let variables = [("QUORUMSCOPE_RELAY_URL", url), ("QUORUMSCOPE_RELAY_TOKEN_FILE", "relay.token")];
            Config::load_with(dir.join("node.toml"), variables.map(|(name, value)| (name.into(), value.into())))
        };
        assert_rejected(load("ws://relay/peer"), "copy the relay's token into it");
        std::fs::write(dir.join("relay.token"), "short").unwrap();
        assert_rejected(load("ws://relay/peer"), "must have 16 to 128 bytes");
        std::fs::write(dir.join("relay.token"), format!("{TOKEN}\n")).unwrap();
        assert_rejected(load("http://relay/peer"), "must begin with ws://");

        let config = load("ws://relay/peer").unwrap();
        assert!(!format!("{config:?}").contains(TOKEN));
        let relay = config.relay.unwrap();
        assert_eq!((relay.token.as_str(), relay.allow_faults), (TOKEN, false));
    }
}
