//! Tests of the files that `generate`, `add_node` and `issue_token` produce, including their use with TLS.

use tokio::net::{TcpListener, TcpStream};

use super::clients::ADMIN_LIFETIME;
use super::*;
use crate::setup::config::{Capacity, ClientConfig, NodeConfig};
use crate::setup::tls;
use crate::setup::token::{Capability, Operation};

fn load(path: &Path) -> NodeConfig {
    NodeConfig::load_with(path, []).unwrap()
}

fn server_plan() -> ClusterPlan {
    ClusterPlan { port: DEFAULT_SERVER_PORT, ..ClusterPlan::default() }
}

fn federation_plan(names: &[&str]) -> ClusterPlan {
    let regions = Regions(names.iter().map(|name| (*name).into()).collect());
    ClusterPlan { regions, agents: Some(Capacity { cpu_milli: 1, memory_mib: 1 }), ..server_plan() }
}

#[test]
fn regional_node_dials_own_region_and_gateways() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = ["eu.example", "us.example", "ap.example"].map(String::from).into();
    let files = generate(dir.path(), &ClusterPlan { nodes: 2, hosts, ..federation_plan(&["eu", "us", "ap"]) }).unwrap();
    let dialled = |file| load(file).replica().dialled_members().map(|member| member.id.0).collect::<Vec<_>>();
    assert_eq!(files.len(), 9);
    assert_eq!(dialled(&files[1]), [1, 2, 3], "a gateway dials the gateways");
    assert_eq!(dialled(&files[4]), [5, 8, 1, 2, 3], "any other node dials its region too");

    // A new node needs a region, and takes that region's next ID.
    assert!(matches!(add_node(dir.path(), Some("b.example"), None, None), Err(KeysError::Input(_))));
    let added = load(&add_node(dir.path(), Some("b.example"), None, Some("us")).unwrap());
    assert_eq!((added.node.id, added.cluster.with_role(InitialRole::Voter)), (NodeId(11), vec![NodeId(5), NodeId(8)]));

    let endpoints = |file| ClientConfig::load(dir.path().join(file)).unwrap().endpoints.join(" ");
    assert_eq!(endpoints("client.toml"), "https://eu.example:7101 https://us.example:7102 https://ap.example:7103");
    assert_eq!(endpoints("client-us.toml"), "https://us.example:7105 https://us.example:7108 https://b.example:7111");
}

#[test]
fn generate_assigns_host_ports_zone_and_role() {
    let dir = tempfile::tempdir().unwrap();
    let hosts = ["a.example", "10.0.0.2", "fd00::3"].map(String::from);
    let zones = ["x", "y"].map(String::from);
    let latency = Some(Duration::from_millis(40));
    let plan =
        ClusterPlan { nodes: 2, observers: 1, hosts: hosts.into(), zones: zones.into(), latency, ..server_plan() };
    let config = load(&generate(dir.path(), &plan).unwrap()[2]);

    let member = config.cluster.member(NodeId(3)).unwrap();
    assert_eq!((member.peer.as_str(), member.api.as_deref().unwrap()), ("[fd00::3]:7203", "https://[fd00::3]:7103"));
    assert_eq!((member.zone.as_deref(), member.role), (Some("x"), InitialRole::Observer));
    assert_eq!((config.server.listen_api.to_string().as_str(), config.server.emulated_latency), ("[::]:7103", latency));
    assert!(config.server.tls.api && config.consensus.profile.name() == "wan");
    assert!(matches!(add_node(dir.path(), None, None, None), Err(KeysError::Input(_))), "no host is shared");
}

#[cfg(unix)]
#[test]
fn secret_files_are_readable_only_by_owner() {
    use std::os::unix::fs::PermissionsExt as _;
    let dir = tempfile::tempdir().unwrap();
    generate(dir.path(), &server_plan()).unwrap();
    for name in ["ca.key", "token.key", "admin.token", "n2/node.key"] {
        assert_eq!(dir.path().join(name).metadata().unwrap().permissions().mode() & 0o777, 0o600, "{name}");
    }
}

#[test]
fn existing_file_or_invalid_plan_writes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let plan = server_plan;
    for invalid_plan in [
        ClusterPlan { nodes: 0, ..plan() },
        ClusterPlan { nodes: u16::MAX, observers: u16::MAX, ..plan() },
        ClusterPlan { port: 65_433, ..plan() },
        ClusterPlan { hosts: vec!["a:1".into()], ..plan() },
        ClusterPlan { hosts: vec!["0.0.0.0".into()], ..plan() },
        ClusterPlan { hosts: vec!["a".into(), "b".into()], ..plan() },
        ClusterPlan { latency: Some(Duration::from_millis(1)), ..plan() },
        ClusterPlan { agents: None, ..federation_plan(&["eu", "us", "ap"]) },
        federation_plan(&["eu", "us"]),
        federation_plan(&["eu", "us", "us"]),
        federation_plan(&["eu", "us", "n1"]),
        federation_plan(&["eu", "us", "../ap"]),
    ] {
        assert!(matches!(generate(dir.path(), &invalid_plan), Err(KeysError::Input(_))), "{invalid_plan:?}");
    }

    std::fs::write(dir.path().join("token.key"), "mine").unwrap();
    assert!(matches!(generate(dir.path(), &plan()), Err(KeysError::Exists(_))));
    assert_eq!(dir.path().read_dir().unwrap().count(), 1);
    assert_eq!(std::fs::read_to_string(dir.path().join("token.key")).unwrap(), "mine");
}

#[test]
fn add_never_reuses_node_id() {
    let dir = tempfile::tempdir().unwrap();
    generate(dir.path(), &server_plan()).unwrap();
    std::fs::remove_dir_all(add_node(dir.path(), None, None, None).unwrap().parent().unwrap()).unwrap();
    let config = load(&add_node(dir.path(), None, Some("z"), None).unwrap());
    assert_eq!((config.node.id, config.node.listen_peer.port()), (NodeId(5), 7205));
    assert_eq!(config.cluster.with_role(InitialRole::Joining), [4, 5].map(NodeId));
    assert!(config.replica().credentials.peer_tls(config.cluster.id).is_ok());
    assert_eq!(ClientConfig::load(dir.path().join("client.toml")).unwrap().endpoints[4], "http://127.0.0.1:7105");
    assert_eq!(node_files(dir.path()).unwrap().len(), 4);
}

#[test]
fn admin_and_issued_tokens_verify() {
    let dir = tempfile::tempdir().unwrap();
    let config = load(&generate(dir.path(), &server_plan()).unwrap()[0]);
    let verify = |token: &str| Capability::verify(token, &config.server.security.token_key, config.cluster.id, now_s());
    let admin = ClientConfig::load(dir.path().join("client.toml")).unwrap().token().unwrap().unwrap();
    assert!(Operation::ALL.into_iter().all(|operation| verify(&admin).unwrap().allows(operation, "any")));

    let alice = issue_token(dir.path(), "alice", &[Operation::Get], &["app/".into()], ADMIN_LIFETIME).unwrap();
    let capability = verify(&alice).unwrap();
    assert!(capability.allows(Operation::Get, "app/1"));
    assert!(!capability.allows(Operation::Get, "other"));
}

#[test]
fn startup_rejects_certificate_of_other_node_or_ca() {
    let dir = tempfile::tempdir().unwrap();
    let other_dir = tempfile::tempdir().unwrap();
    let path = generate(dir.path(), &server_plan()).unwrap().remove(0);
    generate(other_dir.path(), &server_plan()).unwrap();
    for (file, expected) in [
        (dir.path().join("n2/node.crt"), "does not name n1."),
        (other_dir.path().join("n1/node.crt"), "UnknownIssuer"),
        (dir.path().join("n1/node.key"), "contains no PEM certificate"),
    ] {
        let variable = "QUORUMSCOPE_FEDERATION_TLS_CERTIFICATE";
        let error = NodeConfig::load_with(&path, [(variable.into(), file.display().to_string())]).unwrap_err();
        assert!(error.location == variable && error.problem.contains(expected), "{error}");
    }
}

#[tokio::test]
async fn rest_client_verifies_host_name() {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan { hosts: vec!["db.example".into()], ..server_plan() };
    let acceptor = load(&generate(dir.path(), &plan).unwrap()[0]).api_acceptor().unwrap().unwrap();
    let connector = tls::connector(&dir.path().join("ca.crt")).unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    for (host, is_accepted) in [("db.example", true), ("other.example", false)] {
        let socket = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let (server_socket, _) = listener.accept().await.unwrap();
        let server = acceptor.accept(server_socket);
        let (client, _server) = tokio::join!(connector.connect(host.try_into().unwrap(), socket), server);
        assert_eq!(client.is_ok(), is_accepted, "{host}");
    }
}
