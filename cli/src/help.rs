//! The top-level `--help`, which lists the commands in groups.
//!
//! clap puts all subcommands under one heading, so this module renders the list into the help template.

use std::fmt::Write as _;

use clap::Command;

/// The headings and their commands, in display order. A test checks that each visible command occurs exactly once.
const GROUPS: [(&str, &[&str]); 6] = [
    ("Simulate and test", &["run", "explore", "model-check", "test", "trace"]),
    ("Visualize and teach", &["serve", "relay", "figure", "embed", "lesson", "challenge", "judge-logs"]),
    ("Analyze other systems", &["analyze", "watch"]),
    ("Deploy a cluster", &["cluster", "config", "node"]),
    ("Use a running cluster", &["kv", "admin", "shards", "agent", "federation"]),
    ("Shell integration", &["completions"]),
];

/// Returns [`GROUPS`] without the commands that this build lacks.
pub fn visible_groups(program: &Command) -> Vec<(&'static str, Vec<&'static str>)> {
    let is_hidden = |name: &str| program.find_subcommand(name).is_some_and(Command::is_hide_set);
    let mut groups = Vec::new();
    for (heading, names) in GROUPS {
        let visible_names: Vec<_> = names.iter().copied().filter(|name| !is_hidden(name)).collect();
        if !visible_names.is_empty() {
            groups.push((heading, visible_names));
        }
    }
    groups
}

/// Replaces the flat command list in the help of `program` with [`GROUPS`].
pub fn with_groups(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    // Writing to a string cannot fail.
    for (heading, names) in visible_groups(&program) {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let about = program.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}
