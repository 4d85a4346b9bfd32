//! Tests of the names of nodes, clients and zones in scenario files.

use quorumscope_core::types::{ClientId, NodeId};

use super::{Run, Scenario, completions, share};

const BY_NAME: &str = r#"
protocol = "raft"
nodes = ["etcd-1", "term 3", "Ann", "東京 \"b\""]
voters = ["etcd-1", "term 3", "Ann"]
zones = { "us-east" = ["etcd-1", "n4"], "eu.west" = ["term 3"], asia = ["Ann"] }
until = "2s"
network.between = [{ zones = ["asia", "us-east"], latency = "20ms" }]
protocol-config.leader_zones = [["etcd-1"]]
node.Ann.disk = "9ms"
node."term 3".voted_for = "etcd-1"
logs = { etcd-1 = "1", "term 3" = "1" }
client = [{ name = "web app" }, { id = "c2" }]
step = [
    { at = "1ms", timeout = "term 3" },
    { when = "term 3 leads", bind = { old = "Ann" }, cut = { between = "web app", and = "old" } },
    { at = "900ms", propose = { client = "web app", to = "term 3", set = { key = "Ann", value = "n1" } } },
    { at = "1s", members = { add = '東京 "b"' } },
    { at = "1500ms", crash = ["Ann"] },
]
expect = [{ at = "2s", not_leader = "Ann" }]
"#;

fn read(text: &str) -> Scenario {
    Scenario::from_toml(text).unwrap_or_else(|error| panic!("{error}\n{text}"))
}

#[test]
fn names_stand_for_ids_and_survive_writing() {
    let scenario = read(BY_NAME);
    let text = scenario.to_toml();
    for part in ["voters = 3", "crash = \"n3\"", "when = \"n2 leads\"", "between = \"c1\"", "zones = [1, 3]", "\"Ann\""]
    {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert_eq!(read(&text), scenario);
    let link = share::encode(&share::ShareLink::new(scenario.clone()));
    assert_eq!(share::decode(&link).expect("it is a link").scenario, scenario);

    let names = scenario.names();
    let zones: Vec<_> = names.zones().iter().map(|zone| zone.name.as_deref()).collect();
    assert_eq!(zones, ["us-east", "eu.west", "asia"].map(Some));
    assert_eq!((names.node(NodeId(2)), names.client(ClientId(2))), ("term 3".into(), "Bob".into()));
}

#[test]
fn names_do_not_change_the_run() {
    let digest = |scenario: &Scenario| {
        let mut run = Run::new(scenario).expect("it can run");
        run.run_to_end();
        assert_eq!(run.error(), None);
        run.simulation().digest()
    };
    let named = read(BY_NAME);
    assert_eq!(digest(&named), digest(&Scenario { node_names: Vec::new(), client_names: Vec::new(), ..named.clone() }));
}

#[test]
fn client_gives_up_a_default_name_that_a_node_has() {
    let names = read("protocol = 'raft'\nnodes = 3\nnode.n2.name = 'Ann'").names();
    assert_eq!([names.node(NodeId(1)), names.node(NodeId(2)), names.client(ClientId(1))], ["n1", "Ann", "c1"]);
}

#[test]
fn invalid_names_are_rejected_with_their_line() {
    for (lines, expected) in [
        ("node.n1.name = ''", "must not be empty"),
        ("node.n1.name = 'ééééééééééééééééééééééééé'", "at most 24 characters, but this one has 25"),
        ("node.n1.name = \"a\\nb\"", "remove U+000A"),
        ("node.n1.name = \"a\\u202Eb\"", "remove U+202E"),
        ("node.n1.name = 'a '", "must not begin or end with a space"),
        ("node.n1.name = 'n2'", "\"n2\" is a node's ID; choose another name for n1"),
        ("node.n1.name = 'c1'", "is a client's ID"),
        ("node.n1.name = 'leader'", "is reserved"),
        ("node.n1.name = 'nobody'", "is reserved"),
        ("node = { n1.name = 'a', n3.name = 'a' }", "\"a\" is already the name of n1"),
        ("client = [{ name = 'a' }, { name = 'a' }]", "\"a\" is already the name of c1"),
        ("client = [{ name = 'db' }]", "\"db\" is already the name of n2"),
        ("zones = { '' = ['n1'] }", "must not be empty"),
        ("zones = { a = ['n2'], b = ['db'] }", "db is in two zones"),
        ("step = [{ at = '1s', bind = { db = 'leader' } }]", "\"db\" is already the name of n2"),
        ("step = [{ at = '1s', crash = 'dbb' }]", "\"db\""),
        ("logs = { db = '1', n2 = '1' }", "are the same node"),
    ] {
        let last_line = if lines.starts_with("node") { "" } else { "node.n2.name = 'db'" };
        let text = format!("protocol = 'raft'\nnodes = 3\n{lines}\n{last_line}");
        let error = Scenario::from_toml(&text).expect_err(&text);
        assert!(error.message.contains(expected) && error.line == Some(3), "{lines}: {error}");
    }
}

#[test]
fn editor_completes_names() {
    let head = "protocol = 'raft'\nnodes = ['a b', 'etcd-2']\n";
    assert!(completions(&format!("{head}[[step]]\nat = '1s'\ncrash = "), "").contains(&"\"etcd-2\"".into()));
    assert!(completions(&format!("{head}[node]\n"), "").contains(&"\"a b\"".into()));
    assert!(completions(&format!("{head}[[client]]\n"), "").contains(&"name".into()));
}
