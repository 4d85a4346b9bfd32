//! Writes a scenario as TOML.
//!
//! The form is canonical: reading the text gives the same scenario again. Defaults are left out, so that a file shows
//! only its own settings.

use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::command;
use super::ser::{entries, line, list, quote, table};
use super::setup::{DEFAULT_THINK, ENDLESS};
use super::steps::ANY;
use crate::protocols::{ProtocolName, SettingField, Settings};
use crate::scenario::sentence::wait_text;
use crate::scenario::units::{format_duration, format_ppm};
use crate::scenario::{Bound, Comparison, Expect, Fact, Scenario, Selector, Step, Trigger, When};
use crate::sim::{ClientSetup, Network, TRUE_RATE_PPM, ZoneLatency};

/// A file that is being written.
#[derive(Default)]
struct TomlWriter {
    text: String,
    /// The header of the current table. It is written with the table's first line.
    header: String,
}

impl TomlWriter {
    fn table(&mut self, name: &str) {
        self.header = format!("\n[{name}]\n");
    }

    fn line(&mut self, line: &str) {
        self.text.push_str(&core::mem::take(&mut self.header));
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Writes a key, unless `value` is empty.
    fn put(&mut self, key: &str, value: String) {
        self.put_if(!value.is_empty(), key, value);
    }

    fn put_if(&mut self, condition: bool, key: &str, value: String) {
        if condition {
            self.line(&format!("{key} = {value}"));
        }
    }

    fn head(&mut self, scenario: &Scenario) {
        let default = Scenario::new(scenario.protocol, 1, 1);
        self.put("name", quote(&scenario.name));
        self.put_if(!scenario.about.is_empty(), "about", quote(&scenario.about));
        self.put("protocol", quote(scenario.protocol.name()));
        self.put_if(scenario.signer != default.signer, "signer", quote(scenario.signer.name()));
        self.put("nodes", count_or_names(&scenario.nodes));
        self.put_if(scenario.voters != scenario.nodes, "voters", count_or_names(&scenario.voters));
        self.put_if(!scenario.zones.is_empty(), "zones", zones(&scenario.zones));
        self.put("seed", line(&scenario.seed));
        self.put("until", span(TimeDelta(scenario.until.0)));
        self.put_if(scenario.disk != default.disk, "disk", range(scenario.disk));
        self.put_if(scenario.machine.kind != default.machine.kind, "machine", quote(scenario.machine.kind.name()));
        self.put("session_timeout", scenario.machine.session_timeout.map(span).unwrap_or_default());
        self.put_if(scenario.machine.open_sessions.is_some(), "open_sessions", line(&true));
        self.put_if(scenario.machine.change_history, "change_history", line(&true));
        self.put("apply_latency", scenario.machine.apply_latency.map(range).unwrap_or_default());
        self.put("max_backlog_bytes", scenario.machine.max_backlog_bytes.as_ref().map(line).unwrap_or_default());
    }

    fn network(&mut self, network: &Network) {
        let pair = |ZoneLatency { zones: (first, second), latency }: &ZoneLatency| {
            format!("{{ zones = [{}, {}], latency = {} }}", first + 1, second + 1, range(*latency))
        };
        self.table("network");
        self.put_if(network.latency != Network::default().latency, "latency", range(network.latency));
        self.put_if(!network.between.is_empty(), "between", list(network.between.iter().map(pair)));
        self.put_if(network.drop_ppm > 0, "drop", format_ppm(network.drop_ppm));
        self.put_if(network.duplicate_ppm > 0, "duplicate", format_ppm(network.duplicate_ppm));
        self.put("bandwidth", network.bandwidth.map(|bandwidth| line(&bandwidth.get())).unwrap_or_default());
    }

    /// Writes the settings that differ from `base`.
    fn settings(&mut self, protocol: ProtocolName, mut settings: Settings, mut base: Settings) {
        let settings = settings.for_protocol_mut(protocol);
        let base = base.of_mut(protocol);
        if let Some(profile) = settings.profile().filter(|profile| Some(*profile) != base.profile()) {
            self.put("profile", quote(profile.name()));
            base.set_profile(profile);
        }
        for (setting, base_setting) in settings.fields().into_iter().zip(base.fields()) {
            if setting == base_setting {
                continue;
            }
            let (key, field) = setting;
            let value = match field {
                SettingField::Count(count) => count.to_string(),
                SettingField::Flag(flag) => flag.to_string(),
                SettingField::Duration(duration) => span(*duration),
                SettingField::Range(low, high) => range((*low, *high)),
                SettingField::Fraction(ppm) => format_ppm(*ppm),
                SettingField::Zones(lists) => zones(lists),
            };
            self.put(key, value);
        }
    }

    fn single_nodes(&mut self, scenario: &Scenario) {
        self.table("logs");
        for setup in &scenario.own {
            let terms: Vec<String> = setup.log.iter().map(line).collect();
            self.put_if(!terms.is_empty(), &setup.node.to_string(), quote(&terms.join(" ")));
        }
        self.put_if(scenario.committed.0 > 0, "committed", line(&scenario.committed));
        for setup in &scenario.own {
            self.table(&format!("node.{}", setup.node));
            self.put("disk", setup.disk.map(range).unwrap_or_default());
            self.put("low_space", setup.low_space.map(range).unwrap_or_default());
            self.put_if(setup.skew > TimeDelta(0), "skew", span(setup.skew));
            self.put_if(setup.rate_ppm != TRUE_RATE_PPM, "drift", format_ppm(setup.rate_ppm));
            self.put("term", line(&setup.term));
            self.put("voted_for", line(&setup.voted_for.map(Selector::Node)));
            if let Some(settings) = &setup.settings {
                self.settings(scenario.protocol, settings.clone(), scenario.settings.clone());
            }
            let initial_settings = setup.settings.as_ref().unwrap_or(&scenario.settings);
            for settings in &setup.restarts {
                // A restart without overrides still needs its header.
                self.line(&format!("\n[[node.{}.restart]]", setup.node));
                self.settings(scenario.protocol, settings.clone(), initial_settings.clone());
            }
        }
    }

    fn client(&mut self, client: &ClientSetup) {
        let default = ClientSetup::manual(client.id);
        self.table("[client]");
        self.put("id", quote(&client.id.to_string()));
        self.put_if(client.driver, "driver", line(&true));
        self.put_if(client.one_off, "one_off", line(&true));
        if let Some(workload) = client.workload {
            self.put("operations", if workload.endless { quote(ENDLESS) } else { line(&workload.operations) });
            self.put_if(workload.takes_turns, "takes_turns", line(&true));
            self.put_if(!workload.takes_turns, "keys", line(&workload.keys));
            self.put_if(workload.value_bytes > 0, "value_bytes", line(&workload.value_bytes));
            self.put_if(workload.large_value_bytes > 0, "large_value_bytes", line(&workload.large_value_bytes));
            self.put_if(workload.session_operations > 0, "session_operations", line(&workload.session_operations));
            self.put_if(workload.think != DEFAULT_THINK, "think", range(workload.think));
            self.put("reads", line(&workload.reads));
            self.put("ttl", workload.ttl.map(range).unwrap_or_default());
            self.put_if(workload.swaps, "swaps", line(&true));
        }
        self.put_if(client.timeout != default.timeout, "timeout", span(client.timeout));
        self.put_if(client.pause != default.pause, "pause", span(client.pause));
        self.put_if(client.attempts != default.attempts, "attempts", line(&client.attempts));
        let mixed = client.workload.is_some_and(|workload| workload.mixed);
        self.put_if(mixed, "class", quote("mixed"));
        self.put_if(!mixed && client.class != default.class, "class", line(&client.class));
        self.put_if(client.is_byzantine(), "byzantine", list(client.attacks.iter().map(|attack| quote(attack.name()))));
    }

    /// Writes a step. A waiting step omits `at` if it equals `previous_time`, the time of the previous step.
    fn step(&mut self, step: &Step, previous_time: Time) {
        self.table("[step]");
        self.put_if(step.wait.is_none() || step.at != previous_time, "at", span(TimeDelta(step.at.0)));
        if let Some(wait) = &step.wait {
            if let Some(trigger) = &wait.trigger {
                self.line(&trigger_line(trigger));
            }
            self.put("within", wait.within.map(span).unwrap_or_default());
            self.put_if(wait.delay > TimeDelta(0), "delay", span(wait.delay));
        }
        self.put("after", line(&step.after));
        let bind: Vec<_> = step.bind.iter().map(|(name, to)| format!("{} = {}", quote(name), line(to))).collect();
        self.put_if(!bind.is_empty(), "bind", table(&bind));
        if let Some(body) = body(step) {
            self.line(&body);
        }
    }

    fn expect(&mut self, expect: &Expect) {
        self.table("[expect]");
        match expect.when {
            When::At(time) => self.put("at", span(TimeDelta(time.0))),
            When::By(time) => self.put("by", span(TimeDelta(time.0))),
            When::Always => self.line("always = true"),
        }
        for fact in facts(&expect.facts) {
            self.line(&fact);
        }
    }
}

pub(crate) fn scenario(scenario: &Scenario) -> String {
    let mut file = TomlWriter::default();
    file.head(scenario);
    file.network(&scenario.network);
    file.table("protocol-config");
    file.settings(scenario.protocol, scenario.settings.clone(), Settings::default());
    file.single_nodes(scenario);
    file.table("rules");
    for rule in &scenario.rules_off {
        file.put(&quote(rule.name()), "false".into());
    }
    for client in &scenario.clients {
        file.client(client);
    }
    let mut previous_time = Time(0);
    for step in &scenario.steps {
        file.step(step, previous_time);
        previous_time = step.at;
    }
    for expect in &scenario.expect {
        file.expect(expect);
    }
    file.text
}

/// An expectation in one line, for reports.
pub(crate) fn expect_text(expect: &Expect) -> String {
    let when = match expect.when {
        When::At(time) => format!("at {}", format_duration(TimeDelta(time.0))),
        When::By(time) => format!("by {}", format_duration(TimeDelta(time.0))),
        When::Always => "always".into(),
    };
    format!("{when}: {}", facts(&expect.facts).join(", "))
}

/// A step in one line, for reports.
pub(crate) fn step_text(step: &Step) -> String {
    let when = match &step.wait {
        Some(wait) => wait_text(wait),
        None => format!("at {}", format_duration(TimeDelta(step.at.0))),
    };
    match action_text(step) {
        Some(action) => format!("{when}: {action}"),
        None => when,
    }
}

pub(crate) fn action_text(step: &Step) -> Option<String> {
    match body(step) {
        Some(body) => Some(body),
        None if step.bind.is_empty() => None,
        None => Some("bind".into()),
    }
}

/// The step's command, or else its expectations.
fn body(step: &Step) -> Option<String> {
    match &step.command {
        Some(step_command) => Some(command::write(step_command)),
        None if step.expect.is_empty() => None,
        None => Some(format!("expect = {}", table(&facts(&step.expect)))),
    }
}

fn facts(facts: &[Fact]) -> Vec<String> {
    facts.iter().map(|fact| entries(&line(fact)).into()).collect()
}

fn trigger_line(trigger: &Trigger) -> String {
    match trigger {
        Trigger::Facts(conditions) => match phrase(conditions) {
            Some(phrase) => format!("when = {}", quote(&phrase)),
            None => format!("when = {}", table(&facts(conditions))),
        },
        Trigger::Message { arrives, pattern } => {
            let event = if *arrives { "arrived" } else { "sent" };
            let mut parts = vec![format!("{event} = {}", quote(pattern.kind.as_deref().unwrap_or(ANY)))];
            for (key, ends) in [("from", &pattern.from), ("to", &pattern.to)] {
                if !ends.is_empty() {
                    parts.push(format!("{key} = {}", line(ends)));
                }
            }
            format!("after = {}", table(&parts))
        }
    }
}

/// Writes facts as a short phrase, if they have such a form.
fn phrase(facts: &[Fact]) -> Option<String> {
    let single_word = |nodes: &[Selector]| match nodes {
        [node] => Some(node.to_string()).filter(|name| !name.contains(char::is_whitespace)),
        _ => None,
    };
    Some(match facts {
        [Fact::Leaders(0)] => "no node leads".into(),
        [Fact::Leaders(1)] => "a node leads".into(),
        [Fact::Leader(node)] => format!("{} leads", single_word(core::slice::from_ref(node))?),
        [Fact::Role { node, is }] => format!("{} is {}", single_word(node)?, is.name()),
        [Fact::Term(Comparison { node, is: Bound::Exactly(term) })] => {
            format!("{} is in term {term}", single_word(node)?)
        }
        _ => return None,
    })
}

fn count_or_names(nodes: &[NodeId]) -> String {
    let is_consecutive = nodes.iter().zip(1u32..).all(|(node, number)| node.0 == number);
    if is_consecutive { nodes.len().to_string() } else { names(nodes) }
}

fn names(nodes: &[NodeId]) -> String {
    list(nodes.iter().map(|node| quote(&node.to_string())))
}

fn zones(zones: &[Vec<NodeId>]) -> String {
    list(zones.iter().map(|zone| names(zone)))
}

pub(super) fn range((low, high): (TimeDelta, TimeDelta)) -> String {
    format!("[{}, {}]", span(low), span(high))
}

pub(super) fn span(span: TimeDelta) -> String {
    quote(&format_duration(span))
}
