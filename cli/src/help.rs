//! The top-level `--help`, which lists the commands in groups.
//!
//! clap puts all subcommands under one heading, so this module renders the list into the help template.

use std::fmt::Write as _;

use clap::Command;

/// The headings and their commands, in display order. A test checks that each visible command occurs exactly once.
pub const GROUPS: [(&str, &[&str]); 6] = [
    ("Simulate and test", &["run", "explore", "model-check", "test", "trace"]),
    ("Visualize and teach", &["serve", "relay", "figure", "embed", "lesson", "challenge", "judge-logs"]),
    ("Analyze other systems", &["analyze", "watch"]),
    ("Deploy a cluster", &["cluster", "config", "node"]),
    ("Use a running cluster", &["kv", "admin", "shards", "agent", "federation"]),
    ("Shell integration", &["completions"]),
];

/// Replaces the flat command list in the help of `program` with [`GROUPS`].
pub fn with_groups(program: Command) -> Command {
    let header = *program.get_styles().get_header();
    let literal = *program.get_styles().get_literal();
    let width = program.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = String::from("{about-with-newline}\n{usage-heading} {usage}\n");
    // Writing to a string cannot fail.
    for (heading, names) in GROUPS {
        let _ = writeln!(template, "\n{header}{heading}:{header:#}");
        for name in names {
            let about = program.find_subcommand(name).and_then(Command::get_about).cloned().unwrap_or_default();
            let _ = writeln!(template, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    let _ = write!(template, "\n{header}Options:{header:#}\n{{options}}{{after-help}}");
    program.help_template(template)
}
