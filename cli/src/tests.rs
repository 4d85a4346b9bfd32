//! Tests that walk the command tree and enforce the conventions of the command line.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Command, FromArgMatches as _};

use super::{Arguments, help, program};

/// The leaf commands without `--json`. They run a service, or write a file in a format of its own.
const WITHOUT_JSON: [&str; 7] = ["serve", "relay", "node", "cluster", "figure", "trace convert", "completions"];

/// The flags whose help text differs between commands, each with its one meaning. Before you add a flag here, check
/// that all its uses fit that meaning; if not, choose another name.
const SHARED_FLAGS: &[(&str, &str)] = &[
    ("allow-host", "an additional value of the Host header to accept"),
    ("cacert", "the CA certificates that verify an https server"),
    ("config", "a node's node.toml"),
    ("cpu-milli", "the CPU that a node offers to agents"),
    ("dir", "the directory with a cluster's configuration"),
    ("expires", "the lifetime of the printed credential"),
    ("faults", "the faults to inject"),
    ("from", "the virtual time at which the output starts"),
    ("global", "select the global level of a federation with regions"),
    ("host", "a node's DNS name or IP address"),
    ("jobs", "the number of runs in parallel"),
    ("json", "print JSON"),
    ("keep-going", "continue after a failing seed"),
    ("limit", "the maximum number of items to print"),
    ("listen", "the address to listen on"),
    ("memory-mib", "the memory that a node offers to agents"),
    ("multi-region", "simulate several regions"),
    ("nats", "the NATS server through which processes cooperate"),
    ("no-host", "the node runs no agents"),
    ("nodes", "the cluster size"),
    ("out", "the file to write"),
    ("out-dir", "the directory for the files that the command writes"),
    ("profile", "the network profile"),
    ("protocol", "the consensus protocol"),
    ("relay-token-file", "the file with the secret that a host presents to a relay"),
    ("seed", "the seed of a single run"),
    ("sharded", "simulate sharded keys"),
    ("show-cursor", "print the watch cursor"),
    ("show-revision", "print the key's revision"),
    ("shrink", "minimize the failing run"),
    ("ttl", "the key's time to live"),
    ("until", "the virtual time at which the run or the output ends"),
    ("web", "show it on the page"),
];

/// Returns the visible leaf commands, keyed by their path, such as `kv get`. They include inherited options.
fn leaf_commands() -> BTreeMap<String, Command> {
    let mut root = program();
    root.build();
    let mut leaves = BTreeMap::new();
    let mut pending = vec![(String::new(), root)];
    while let Some((path, command)) = pending.pop() {
        for child in command.get_subcommands().filter(|child| !child.is_hide_set() && child.get_name() != "help") {
            pending.push((format!("{path} {}", child.get_name()), child.clone()));
        }
        if !command.has_subcommands() {
            leaves.insert(path.trim().to_owned(), command);
        }
    }
    leaves
}

/// Returns the arguments of each example in the help of `command`, without the surrounding shell syntax.
fn help_examples(command: &Command) -> Vec<String> {
    let help = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let lines = help.lines().filter(|line| line.starts_with("  "));
    let invocations = lines.filter_map(|line| Some(line.split_once("quorumscope ")?.1));
    invocations.map(|line| line.split(['>', ')']).next().unwrap_or(line).trim().to_owned()).collect()
}

#[track_caller]
fn parse_command_line(line: &str) -> Arguments {
    let words = shlex::split(&format!("quorumscope {line}")).expect("the quotes are balanced");
    let parsed = program().try_get_matches_from(words).and_then(|matches| Arguments::from_arg_matches(&matches));
    parsed.unwrap_or_else(|error| panic!("quorumscope {line}\n{error}"))
}

fn has_flag(command: &Command, name: &str) -> bool {
    command.get_arguments().any(|argument| argument.get_long() == Some(name) && !argument.is_hide_set())
}

#[test]
fn help_lists_each_command_in_one_group() {
    let mut program = program();
    let visible = program.get_subcommands().filter(|command| !command.is_hide_set());
    let mut visible: Vec<String> = visible.map(|command| command.get_name().to_owned()).collect();
    let groups = help::visible_groups(&program);
    let mut grouped: Vec<&str> = groups.iter().flat_map(|(_, names)| names.iter().copied()).collect();
    visible.sort_unstable();
    grouped.sort_unstable();
    assert_eq!(grouped, visible);

    let text = program.render_help().to_string();
    for (heading, names) in groups {
        assert!(text.contains(&format!("\n{heading}:\n  {} ", names[0])), "{text}");
    }
}

#[test]
fn every_leaf_has_an_example() {
    for (path, command) in leaf_commands() {
        assert!(help_examples(&command).iter().any(|example| example.starts_with(&path)), "`{path}` has no example");
    }
}

#[test]
fn examples_parse() {
    for example in leaf_commands().values().chain([&program()]).flat_map(help_examples) {
        parse_command_line(&example);
    }
}

#[test]
fn commands_that_print_data_have_json() {
    for (path, command) in leaf_commands() {
        assert_eq!(has_flag(&command, "json"), !WITHOUT_JSON.contains(&path.as_str()), "{path}");
    }
}

#[test]
fn each_flag_has_one_value_name_and_meaning() {
    let mut value_names = BTreeMap::<String, BTreeSet<String>>::new();
    let mut help_texts = BTreeMap::<String, BTreeSet<String>>::new();
    for argument in leaf_commands().values().flat_map(Command::get_arguments) {
        let Some(flag) = argument.get_long().filter(|flag| *flag != "help") else { continue };
        // An argument displays as `--flag <VALUE>`.
        value_names.entry(flag.into()).or_default().insert(argument.to_string());
        let texts = help_texts.entry(flag.into()).or_default();
        if let Some(help) = argument.get_help() {
            texts.insert(help.to_string());
        }
    }
    value_names.retain(|_, names| names.len() > 1);
    assert!(value_names.is_empty(), "these flags have several value names: {value_names:#?}");

    help_texts.retain(|flag, texts| texts.len() > 1 && SHARED_FLAGS.iter().all(|(shared, _)| shared != flag));
    assert!(help_texts.is_empty(), "rename these flags, or add them to SHARED_FLAGS: {help_texts:#?}");
}
