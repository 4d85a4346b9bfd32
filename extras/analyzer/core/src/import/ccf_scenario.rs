//! Translates a scenario for CCF's Raft test driver into a Quorumscope scenario.
//!
//! The driver queues messages until a `dispatch` command and advances clocks only on `periodic`. The generated scenario
//! therefore holds all inter-node messages except during a dispatch, and starts elections only through explicit steps.
//! Each step cites its source line. A command with no equivalent is not approximated; it becomes a comment and a note.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use super::convert::Converted;
use super::reader::Document;
use super::what_if::{MAX_NODES, quoted};

/// The election timeout of the driver.
const ELECTION_TIMEOUT_MS: u64 = 100;

/// How long messages flow for `dispatch_all`: more than one heartbeat.
const FLOW_MS: u64 = 12;

/// The number of times that messages flow for `loop_until_sync`, which lets the nodes converge.
const SYNC_ROUNDS: usize = 3;

/// The maximum run length, which is below the scenario's election timeout.
const MAX_RUN_MS: u64 = 1_000_000;

const SETTINGS: &str = r#"disk = "10us"

[network]
latency = "20us"

[protocol-config]
election_timeout = ["1100s", "1200s"] # elections begin by steps only
heartbeat = "10ms"
pre_vote = false
check_quorum = false

[[client]]
timeout = "500us" # it does not wait for a commit
attempts = 1
pause = "10us"
"#;

const DIFFERENCES: &str = "Expectations may fail if the implementations differ. In Quorumscope, a new leader appends \
    an entry immediately, and votes compare the last log entry, not the last signature. A new voter first catches up \
    as a learner. dispatch_single delivers all messages on its link.";

/// Reasons for omitting the assertions after a point at which the two implementations legitimately diverge.
const AFTER_PRE_VOTE: &str = "it depends on pre-votes, which this scenario cannot simulate; CCF's driver uses them \
    unless the script begins with pre_vote_enabled,false";
const AFTER_RETIREMENT: &str = "it follows a node removal, and Quorumscope does not implement CCF's retirement";
const AFTER_STEP_DOWN: &str = "it depends on a leader stepping down without a quorum, which needs running clocks";

/// The reason why a command produces no step.
enum Omission {
    Unsupported(&'static str),
    Malformed,
}

/// The lines that were skipped for one reason.
struct SkippedLines {
    count: u64,
    first_line: u64,
}

#[derive(Default)]
struct Script<'a> {
    /// CCF's names for `n1`, `n2` and so on.
    nodes: Vec<&'a str>,
    initial_voters: usize,
    /// Pairs of time (ms) and TOML text. Empty text is a placeholder for a hold, whose length is only known later.
    steps: Vec<(u64, String)>,
    /// The end time of each hold, keyed by its start time.
    holds: BTreeMap<u64, u64>,
    now_ms: u64,
    /// For each node, the time that has passed on its clock since the last dispatch.
    silence_ms: BTreeMap<String, u64>,
    voters: BTreeSet<String>,
    /// The terms whose leader has been bound to a name.
    terms: BTreeSet<u64>,
    has_session: bool,
    /// The leader according to the script's assertions. Cleared when another node times out.
    sole_leader: Option<String>,
    /// The node that timed out last.
    last_timed_out: Option<String>,
    /// Whether new nodes start with pre-vote disabled. The driver's default was off in November 2025 and is now on.
    lacks_pre_vote: bool,
    /// The nodes that started with pre-vote enabled.
    pre_voters: BTreeSet<String>,
    /// The `pre_voters` that have timed out. The two implementations diverge once their requests are delivered.
    pre_candidates: BTreeSet<String>,
    /// If set, the reason why assertions no longer apply.
    divergence: Option<&'static str>,
}

pub(crate) fn translate(document: &Document) -> Result<Converted, String> {
    let name = &document.name;
    let mut script = Script::default();
    // The skipped lines, keyed by command and reason.
    let mut omitted: BTreeMap<(&str, &str), SkippedLines> = BTreeMap::new();
    let mut comments = Vec::new();
    script.begin_hold();

    let lines = document.text.lines().take_while(|line| !line.starts_with("===="));
    for (line_number, line) in (1..).zip(lines) {
        let line = line.split('#').next().unwrap_or_default().trim();
        let words: Vec<_> = line.split(',').map(str::trim).collect();
        let mut comment = format!("# line {line_number}: {}", line.replace(char::is_control, " "));
        let first_step = script.steps.len();
        match script.translate_command(words[0], &words[1..]) {
            Ok(()) if line.is_empty() => continue,
            Ok(()) => {}
            Err(Omission::Unsupported(reason)) => {
                let skipped =
                    omitted.entry((words[0], reason)).or_insert(SkippedLines { count: 0, first_line: line_number });
                skipped.count += 1;
                comment += " (skipped)";
            }
            Err(Omission::Malformed) => {
                return Err(format!(
                    "Line {line_number} of {name} has invalid arguments or names an unknown node; correct it."
                ));
            }
        }

        comments.push((first_step, comment));
        if script.now_ms > MAX_RUN_MS || script.nodes.len() > MAX_NODES || comments.len() as u64 > MAX_RUN_MS {
            return Err(format!(
                "{name} exceeds the limit of {MAX_NODES} nodes or {} s at line {line_number}; shorten it.",
                MAX_RUN_MS / 1_000
            ));
        }
    }

    if script.initial_voters == 0 {
        return Err(format!("{name} does not start any node; begin it with start_node or nodes."));
    }

    let mut notes = Vec::new();
    for ((command, reason), SkippedLines { count, first_line }) in omitted {
        notes.push(format!("Skipped {} ({count} ×, first at line {first_line}): {reason}.", quoted(command)));
    }
    notes.push(DIFFERENCES.to_owned());
    Ok(Converted { text: script.into_toml(name, &notes, comments), notes })
}

impl<'a> Script<'a> {
    fn translate_command(&mut self, command: &str, arguments: &[&'a str]) -> Result<(), Omission> {
        match (command, arguments) {
            ("start_node" | "nodes", [_, ..]) if self.initial_voters == 0 => {
                self.create_initial_nodes(command == "start_node", arguments)
            }
            ("create_new_node", [name]) => {
                self.create_node(name);
            }
            ("trust_node" | "trust_nodes", [term, names @ ..]) => self.change_voters(term, names, &[])?,
            ("swap_node", [term, old, new]) => self.change_voters(term, &[new], &[old])?,
            ("swap_nodes", [term, words @ ..]) => {
                self.change_voters(term, &names_after(words, "in"), &names_after(words, "out"))?;
            }
            ("replicate_new_configuration", [term, names @ ..]) => {
                let old: Vec<_> = self.nodes.iter().copied().filter(|name| !names.contains(name)).collect();
                self.change_voters(term, names, &old)?;
            }
            ("replicate", [term, data]) => {
                self.open_session();
                let leader = self.leader_selector(term)?;
                self.add_step(format!(
                    "propose = {{ to = {leader}, set = {{ key = \"x\", value = {} }} }}",
                    quoted(data)
                ));
            }
            ("periodic_one", [name, ms]) => self.advance_clocks(&[self.node_name(name)?], ms)?,
            ("periodic_all", [ms]) => self.advance_clocks(&Vec::from_iter(self.voters.clone()), ms)?,
            ("connect" | "reconnect", [first, second]) => {
                self.change_link("mend", &self.node_name(first)?, &self.node_name(second)?)
            }
            ("disconnect", [first, second]) => {
                self.change_link("cut", &self.node_name(first)?, &self.node_name(second)?)
            }
            ("reconnect_node", [name]) => self.change_link("mend", &self.node_name(name)?, "\"rest\""),
            ("disconnect_node", [name]) => self.change_link("cut", &self.node_name(name)?, "\"rest\""),
            ("dispatch_all", []) => self.let_messages_flow(),
            ("dispatch_all_once", []) => self.act_on_held_messages("deliver", &[])?,
            ("dispatch_one", [_]) | ("dispatch_single", [_, _]) => self.act_on_held_messages("deliver", arguments)?,
            ("drop_pending", [_]) | ("drop_pending_to", [_, _]) => self.act_on_held_messages("drop", arguments)?,
            ("loop_until_sync", []) => {
                self.add_step("heal = true".into());
                for _ in 0..SYNC_ROUNDS {
                    self.let_messages_flow();
                }
                self.add_expectation("agree = true")?;
            }
            ("assert_state_sync", []) => self.add_expectation("agree = true")?,
            ("assert_commit_safety", [_]) => self.add_step("expect = { invariant = \"any\" }".into()),
            ("assert_is_primary", [name]) => self.expect_role(name, "leader")?,
            ("assert_is_backup", [name]) => self.expect_role(name, "follower")?,
            ("assert_is_candidate", [name]) => self.expect_role(name, "candidate")?,
            ("assert_detail", [name, "leadership_state", role @ ("Leader" | "Follower" | "Candidate")]) => {
                self.expect_role(name, &role.to_lowercase())?;
            }
            ("pre_vote_enabled", ["true"]) => {
                self.divergence = Some(AFTER_PRE_VOTE);
                return Err(Omission::Unsupported(omission_reason(command)));
            }
            ("pre_vote_enabled", ["false"]) => self.lacks_pre_vote = true,
            // These commands only print output.
            ("" | "state_one" | "state_all" | "summarise_log" | "summarise_logs_all" | "summarise_messages", _) => {}
            _ => return Err(Omission::Unsupported(omission_reason(command))),
        }
        Ok(())
    }

    /// Creates the initial nodes. `start_node` makes its node the leader; `nodes` creates disconnected followers.
    fn create_initial_nodes(&mut self, first_leads: bool, names: &[&'a str]) {
        self.voters = names.iter().map(|name| self.create_node(name)).collect();
        self.initial_voters = self.nodes.len();
        if first_leads {
            self.add_step("timeout = \"n1\"".into());
            self.sole_leader = self.voters.first().cloned();
            self.open_session();
        } else if self.voters.len() > 1 {
            self.change_link("cut", "\"all\"", "\"all\"");
        }
    }

    fn create_node(&mut self, name: &'a str) -> String {
        if !self.nodes.contains(&name) && self.nodes.len() <= MAX_NODES {
            self.nodes.push(name);
            if !self.lacks_pre_vote
                && let Ok(node) = self.node_name(name)
            {
                self.pre_voters.insert(node);
            }
        }
        self.node_name(name).unwrap_or_default()
    }

    /// Returns the node's quoted name in the generated scenario.
    fn node_name(&self, name: &str) -> Result<String, Omission> {
        let index = self.nodes.iter().position(|known| *known == name).ok_or(Omission::Malformed)?;
        Ok(format!("\"n{}\"", index + 1))
    }

    /// Returns a selector for the leader of a CCF term, bound to the node that leads when the term is first used.
    fn leader_selector(&mut self, term: &str) -> Result<String, Omission> {
        if term == "latest" {
            return Ok("\"foremost\"".into());
        }
        let term: u64 = term.parse().map_err(|_| Omission::Malformed)?;
        if self.terms.insert(term) {
            self.add_step(format!("bind = {{ leader-of-{term} = \"foremost\" }}\nexpect = {{ invariant = \"any\" }}"));
        }
        Ok(format!("\"leader-of-{term}\""))
    }

    /// Opens the client session once. This requires a commit, so messages are delivered in the meantime.
    fn open_session(&mut self) {
        if !self.has_session {
            self.has_session = true;
            self.let_messages_flow_during("propose = { to = \"foremost\", get = \"x\" }".into());
        }
    }

    fn change_voters(&mut self, term: &str, joining: &[&'a str], leaving: &[&str]) -> Result<(), Omission> {
        let leader = self.leader_selector(term)?;
        let mut joining: Vec<_> = joining.iter().map(|name| self.create_node(name)).collect();
        let mut leaving = leaving.iter().map(|name| self.node_name(name)).collect::<Result<Vec<_>, _>>()?;
        joining.retain(|node| self.voters.insert(node.clone()));
        leaving.retain(|node| self.voters.remove(node));
        if !leaving.is_empty() {
            self.divergence.get_or_insert(AFTER_RETIREMENT);
        }

        // New nodes join as learners first.
        let mut change = String::new();
        if !joining.is_empty() {
            for node in &joining {
                self.change_link("mend", node, "\"rest\"");
            }
            let nodes = joining.join(", ");
            self.let_messages_flow_during(format!("members = {{ to = {leader}, add = [{nodes}] }}"));
            change += &format!(", promote = [{nodes}]");
        }

        if !leaving.is_empty() {
            change += &format!(", remove = [{}]", leaving.join(", "));
        }
        if !change.is_empty() {
            self.add_step(format!("members = {{ to = {leader}{change} }}"));
        }
        Ok(())
    }

    /// Advances the nodes' clocks. A node times out once the election timeout has elapsed since the last dispatch.
    fn advance_clocks(&mut self, nodes: &[String], elapsed_ms: &str) -> Result<(), Omission> {
        let elapsed_ms = u64::from(elapsed_ms.parse::<u32>().map_err(|_| Omission::Malformed)?);
        self.now_ms += elapsed_ms;
        for node in nodes {
            if !self.voters.contains(node) {
                return Err(Omission::Unsupported("non-voters have no election timer in Quorumscope"));
            }
            let silence_ms = self.silence_ms.remove(node).unwrap_or(0) + elapsed_ms;
            if silence_ms >= ELECTION_TIMEOUT_MS {
                self.add_step(format!("timeout = {node}"));
                if self.pre_voters.contains(node) && self.sole_leader.as_ref() != Some(node) {
                    self.pre_candidates.insert(node.clone());
                }
                self.sole_leader.take_if(|leader| leader != node);
                self.last_timed_out = Some(node.clone());
            } else {
                self.silence_ms.insert(node.clone(), silence_ms);
            }
        }
        Ok(())
    }

    fn change_link(&mut self, verb: &str, first: &str, second: &str) {
        self.add_step(format!("{verb} = {{ between = {first}, and = {second} }}"));
    }

    /// Delivers or drops the held messages: all, those of a sender, or those from a sender to a receiver.
    fn act_on_held_messages(&mut self, verb: &str, names: &[&str]) -> Result<(), Omission> {
        self.note_pre_vote_divergence();
        let endpoint = |index: usize| names.get(index).map_or(Ok("\"all\"".into()), |name| self.node_name(name));
        self.add_step(format!("{verb} = {{ from = {}, to = {} }}", endpoint(0)?, endpoint(1)?));
        Ok(())
    }

    /// Records the divergence once a node in `pre_candidates` has sent requests: CCF sends pre-votes, but we send
    /// RequestVote.
    fn note_pre_vote_divergence(&mut self) {
        if !self.pre_candidates.is_empty() {
            self.divergence.get_or_insert(AFTER_PRE_VOTE);
        }
    }

    fn expect_role(&mut self, name: &str, role: &str) -> Result<(), Omission> {
        let node = self.node_name(name)?;
        if role == "candidate" && self.divergence.is_none() && self.pre_candidates.contains(&node) {
            // Becoming a candidate before any response implies that the script targets a driver without pre-vote.
            self.lacks_pre_vote = true;
            self.pre_voters.clear();
            self.pre_candidates.clear();
        }

        if role == "leader" {
            if self.sole_leader.is_none() && self.last_timed_out.as_ref() == Some(&node) {
                self.sole_leader = self.last_timed_out.take();
            }
        } else if self.sole_leader.as_ref() == Some(&node) {
            self.divergence.get_or_insert(AFTER_STEP_DOWN);
        }
        self.add_expectation(&format!("role = {{ node = {node}, is = \"{role}\" }}"))
    }

    fn add_expectation(&mut self, fact: &str) -> Result<(), Omission> {
        if let Some(reason) = self.divergence {
            return Err(Omission::Unsupported(reason));
        }
        self.add_step(format!("expect = {{ {fact} }}"));
        Ok(())
    }

    fn add_step(&mut self, toml: String) {
        self.now_ms += 1;
        self.steps.push((self.now_ms, toml));
    }

    fn let_messages_flow(&mut self) {
        self.let_messages_flow_during(String::new());
    }

    /// Ends the hold, delivers the held messages, and lets messages flow for `FLOW_MS`. Runs `step` during that time.
    fn let_messages_flow_during(&mut self, step: String) {
        self.note_pre_vote_divergence();
        self.end_hold();
        self.add_step("deliver = { from = \"all\", to = \"all\" }".into());
        if !step.is_empty() {
            self.add_step(step);
        }
        self.now_ms += FLOW_MS;
        self.silence_ms.clear();
        self.begin_hold();
    }

    fn begin_hold(&mut self) {
        self.add_step(String::new());
        self.holds.insert(self.now_ms, self.now_ms);
    }

    fn end_hold(&mut self) {
        if let Some(mut hold) = self.holds.last_entry() {
            *hold.get_mut() = self.now_ms;
        }
    }

    fn into_toml(mut self, name: &str, notes: &[String], comments: Vec<(usize, String)>) -> String {
        self.end_hold();
        let names: Vec<_> = (1..).zip(&self.nodes).map(|(node, name)| format!("n{node} is node {name}")).collect();
        let description = format!("Translated from a CCF scenario: {}.", names.join(", "));
        let mut toml: String = notes.iter().map(|note| ["# ", note, "\n"].concat()).collect();
        let _ = writeln!(toml, "name = {}\nabout = {}\nprotocol = \"raft\"", quoted(name), quoted(&description));
        let _ = writeln!(toml, "nodes = {}\nvoters = {}", self.nodes.len(), self.initial_voters);
        let _ = writeln!(toml, "until = \"{}ms\"\n{SETTINGS}", self.now_ms + 1);
        let mut comments = comments.into_iter().peekable();

        for (index, (at, step)) in self.steps.iter().enumerate() {
            while let Some((_, comment)) = comments.next_if(|(first_step, _)| *first_step <= index) {
                let _ = writeln!(toml, "{comment}");
            }
            // A hold lasts until just before the step after its end.
            let action = match self.holds.get(at) {
                Some(end_ms) => {
                    let duration_us = (end_ms - at) * 1_000 + 999;
                    format!("hold = {{ from = \"all\", to = \"all\", for = \"{duration_us}us\" }}")
                }
                None => step.clone(),
            };
            let _ = writeln!(toml, "[[step]]\nat = \"{at}ms\"\n{action}\n");
        }

        for (_, comment) in comments {
            let _ = writeln!(toml, "{comment}");
        }
        toml + "[[expect]]\nalways = true\ninvariant = \"any\"\n"
    }
}

fn omission_reason(command: &str) -> &'static str {
    match command {
        "emit_signature" => "Quorumscope commits without signatures",
        "assert_commit_idx" | "assert_config" | "assert_absent_config" => {
            "Quorumscope's log has different entries, so indexes differ"
        }
        "assert_detail" | "assert_!detail" => "only a node's role (leader, follower or candidate) is translated",
        "cleanup_nodes" => "Quorumscope removes a node in one membership change, without retirement",
        "pre_vote_enabled" => "pre-vote needs running clocks, but this scenario advances them in steps",
        "shuffle_one" | "shuffle_all" => "scenarios cannot reorder held messages",
        _ => "this command is not supported with these arguments",
    }
}

/// Returns the words between `keyword` and the next `in` or `out`.
fn names_after<'a>(words: &[&'a str], keyword: &str) -> Vec<&'a str> {
    let after_keyword = words.iter().copied().skip_while(|word| *word != keyword).skip(1);
    after_keyword.take_while(|word| !matches!(*word, "in" | "out")).collect()
}
