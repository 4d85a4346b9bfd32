//! Tests of loading generated configuration files and of the error messages for invalid ones.

use super::*;
use crate::setup::keys::{self, ClusterPlan};
use crate::setup::token::Operation;

fn generate_node_file() -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let plan = ClusterPlan { port: keys::DEFAULT_SERVER_PORT, ..ClusterPlan::default() };
    let path = keys::generate(dir.path(), &plan).unwrap().remove(0);
    (dir, path)
}

fn load_with_overrides(path: &Path, variables: &[(&str, &str)]) -> Result<NodeConfig, ConfigError> {
    NodeConfig::load_with(path, variables.iter().map(|(name, value)| (format!("QUORUMSCOPE_{name}"), (*value).into())))
}

#[test]
fn load_resolves_paths_and_debug_hides_secret() {
    let (dir, path) = generate_node_file();
    let config = load_with_overrides(&path, &[]).unwrap();
    assert_eq!(config.node.data, dir.path().join("n1/data"));
    assert_eq!(config.cluster.with_role(InitialRole::Voter), [1, 2, 3].map(NodeId));

    let hex: String = config.secret().iter().take(4).map(|byte| format!("{byte:02x}")).collect();
    let debug_output = format!("{config:?}");
    assert!(
        !debug_output.contains(&hex) && !debug_output.contains(&format!("{:?}", config.secret())),
        "{debug_output}"
    );
}

/// Unrelated environment variables are ignored.
#[test]
fn environment_overrides_file() {
    let (_dir, path) = generate_node_file();
    let variables = [
        ("NODE_ALLOW_FAULTS", "true"),
        ("NODE_LISTEN_API", "0.0.0.0:1"),
        ("CLUSTER_NAME", "12"),
        ("CONSENSUS_SNAPSHOT_THRESHOLD", "500"),
        ("CONSENSUS_HEARTBEAT", "20ms"),
        ("FEDERATION_TLS_API", "true"),
        ("TELEMETRY_SAMPLE_ONE_IN", "7"),
        ("TELEMETRY_OTLP_ENDPOINT", "http://a:1"),
        ("BIN", "x"),
        ("CLIENT", "y"),
    ];
    let config = load_with_overrides(&path, &variables).unwrap();
    assert!(config.server.allow_faults && config.server.tls.api);
    assert_eq!((config.server.listen_api.port(), config.cluster.name.as_str()), (1, "12"));
    assert_eq!((config.consensus.snapshot_threshold, config.server.telemetry.sample_one_in), (Some(500), Some(7)));
    assert_eq!(config.consensus.heartbeat, Some(Duration::from_millis(20)));
}

#[test]
fn invalid_override_error_names_variable() {
    let (_dir, path) = generate_node_file();
    for (name, value, expected) in [
        ("NODE_ALOW_FAULTS", "true", "unknown key `alow_faults`"),
        ("NODE_ALLOW_FAULTS", "yes", "expected true, false"),
        ("NODE_MAX_FORMAT", "300", "300"),
        ("RELAY_URL", "ws://a:1", "set both or neither"),
        ("RELAY_ALLOW_FAULTS", "true", "has no effect"),
        ("CREDENTIALS_CA", "ca.crt", "remove [credentials]"),
        ("NODE_ID", "n9", "n9 is not a member"),
        ("CONSENSUS_HEARTBEAT", "50", "such as 150ms"),
        ("TELEMETRY_SAMPLE_ONE_IN", "0", "is zero"),
    ] {
        let error = load_with_overrides(&path, &[(name, value)]).unwrap_err();
        assert!(error.location == format!("QUORUMSCOPE_{name}") && error.problem.contains(expected), "{error}");
    }
}

#[test]
fn invalid_file_error_names_line() {
    let (_dir, path) = generate_node_file();
    let valid_text = std::fs::read_to_string(&path).unwrap();
    for (original, invalid, expected) in [
        ("data =", "date =", "unknown key `date`, expected one of `id`, `data`"),
        ("data =", "manual_activation = true\ndata =", "has no effect"),
        ("\"raft\"", "\"zab\"", "unknown value `zab`"),
        ("\"raft\"", "raft", "quoted"),
        ("id = \"n3\"", "id = \"n2\"", "n2 is listed twice"),
        ("id = \"n3\"", "id = 3", "such as \"n1\""),
        ("peer = \"127.0.0.1:7202\"", "peer = \"here\"", "expected host:port"),
        ("http://127.0.0.1:7102", "127.0.0.1:7102", "expected http://host:port"),
        ("\"node.key\"", "\"../n2/node.key\"", "is not the key that the members list for n1"),
        ("\"node.key\"", "\"node.crt\"", "contains no Ed25519 key"),
        ("profile = \"lan\"", "heartbeat = 50", "such as \"150ms\""),
        ("profile = \"lan\"", "heartbeat = \"1s\"\nelection_timeout = \"1s\"", "not below election_timeout"),
        ("[federation.tls]\nca = \"ca.crt\"", "[federation.tls]", "`ca` is missing"),
    ] {
        std::fs::write(&path, valid_text.replacen(original, invalid, 1)).unwrap();
        let line = 1 + valid_text[..valid_text.find(original).unwrap()].matches('\n').count();
        let error = load_with_overrides(&path, &[]).unwrap_err();
        assert_eq!(error.location, format!("{}:{line}", path.display()), "{invalid}: {error}");
        assert!(error.problem.contains(expected), "{invalid}: {error}");
    }
}

/// The file format makes these keys optional, because an application's node needs none of them.
#[test]
fn server_requires_its_own_keys() {
    let (_dir, path) = generate_node_file();
    let valid_text = std::fs::read_to_string(&path).unwrap();
    for key in ["api", "key", "key_file", "listen_api"] {
        std::fs::write(&path, valid_text.replacen(&format!("\n{key} ="), "\n#", 1)).unwrap();
        let error = load_with_overrides(&path, &[]).unwrap_err();
        assert!(error.problem.contains(&format!("`{key}` is missing")), "{error}");
    }
}

#[test]
fn signer_is_limited_to_operations_and_prefixes() {
    let (_dir, path) = generate_node_file();
    let key = "ab".repeat(32);
    let signers = format!("signers = [{{ subject = 'bob', key = '{key}', allow = ['set'], prefixes = ['b/'] }}]");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap() + &signers).unwrap();
    let bob = load_with_overrides(&path, &[]).unwrap().server.security.signers.remove(0);
    assert!(bob.allows(Operation::Set, "b/1"));
    assert!(!bob.allows(Operation::Set, "a"));
    assert!(!bob.allows(Operation::Get, "b/1"));
}

#[test]
fn duration_requires_unit_and_rejects_overflow() {
    assert_eq!(parse_duration("24h"), Ok(Duration::from_secs(86_400)));
    assert_eq!(parse_duration("1.5s"), parse_duration("1500 ms"));
    for invalid in ["", "5", "ms", "-1s", "1.5us", "3651d", "5é", "18446744073709551615d", "99999999999999999999s"] {
        assert!(parse_duration(invalid).is_err(), "{invalid}");
    }
}
