//! Writes a scenario as TOML.
//!
//! The form is canonical: reading the text gives the same scenario again. Defaults are left out, so that a file shows
//! only its own settings.

use quorumscope_core::record::{Endpoint, Names, Zone};
use quorumscope_core::types::{NodeId, Time, TimeDelta};

use super::command;
use super::ser::{inline_table, quote, strip_braces, to_inline_toml, toml_list};
use super::setup::{DEFAULT_THINK_TIME, ENDLESS, PAPER_PRESET};
use super::steps::ANY_KIND;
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
    fn begin_table(&mut self, name: &str) {
        self.header = format!("\n[{name}]\n");
    }

    fn write_line(&mut self, line: &str) {
        self.text.push_str(&core::mem::take(&mut self.header));
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Writes a key, unless `value` is empty.
    fn write_key(&mut self, key: &str, value: String) {
        self.write_key_if(!value.is_empty(), key, value);
    }

    fn write_key_if(&mut self, condition: bool, key: &str, value: String) {
        if condition {
            self.write_line(&format!("{key} = {value}"));
        }
    }

    fn write_top_level_keys(&mut self, scenario: &Scenario) {
        let default = Scenario::new(scenario.protocol, 1, 1);
        self.write_key("name", quote(&scenario.name));
        self.write_key_if(!scenario.about.is_empty(), "about", quote(&scenario.about));
        self.write_key("protocol", quote(scenario.protocol.name()));
        self.write_key_if(scenario.signer != default.signer, "signer", quote(scenario.signer.name()));
        self.write_key("nodes", node_count_or_list(&scenario.nodes));
        self.write_key_if(scenario.voters != scenario.nodes, "voters", node_count_or_list(&scenario.voters));
        self.write_key_if(!scenario.zones.is_empty(), "zones", zones_toml(&scenario.zones));
        self.write_key("seed", to_inline_toml(&scenario.seed));
        self.write_key("until", duration_toml(TimeDelta(scenario.until.0)));
        self.write_key_if(scenario.disk != default.disk, "disk", range_toml(scenario.disk));

        self.write_key_if(
            scenario.machine.kind != default.machine.kind,
            "machine",
            quote(scenario.machine.kind.name()),
        );
        self.write_key("session_timeout", scenario.machine.session_timeout.map(duration_toml).unwrap_or_default());
        self.write_key_if(scenario.machine.open_sessions.is_some(), "open_sessions", "true".into());
        self.write_key_if(scenario.machine.change_history, "change_history", "true".into());
        self.write_key("apply_latency", scenario.machine.apply_latency.map(range_toml).unwrap_or_default());
        self.write_key(
            "max_backlog_bytes",
            scenario.machine.max_backlog_bytes.as_ref().map(to_inline_toml).unwrap_or_default(),
        );
    }

    fn write_network(&mut self, network: &Network) {
        let pair = |ZoneLatency { zones: (first, second), latency }: &ZoneLatency| {
            format!("{{ zones = [{}, {}], latency = {} }}", first + 1, second + 1, range_toml(*latency))
        };
        self.begin_table("network");
        self.write_key_if(network.latency != Network::default().latency, "latency", range_toml(network.latency));
        self.write_key_if(!network.between.is_empty(), "between", toml_list(network.between.iter().map(pair)));
        self.write_key_if(network.drop_ppm > 0, "drop", format_ppm(network.drop_ppm));
        self.write_key_if(network.duplicate_ppm > 0, "duplicate", format_ppm(network.duplicate_ppm));
        self.write_key(
            "bandwidth",
            network.bandwidth.map(|bandwidth| to_inline_toml(&bandwidth.get())).unwrap_or_default(),
        );
    }

    /// Writes `[protocol-config]`. The paper's preset stands for its settings if all of them have its values.
    fn write_protocol_config(&mut self, scenario: &Scenario) {
        self.begin_table("protocol-config");
        let mut base = Settings::default();
        if scenario.settings.matches_paper_preset(scenario.protocol) {
            self.write_key("preset", quote(PAPER_PRESET));
            base.use_paper_preset(scenario.protocol);
        }
        self.write_settings(scenario.protocol, scenario.settings.clone(), base);
    }

    /// Writes the settings that differ from `base`.
    fn write_settings(&mut self, protocol: ProtocolName, mut settings: Settings, mut base: Settings) {
        let settings = settings.for_protocol_mut(protocol);
        let base = base.for_protocol_mut(protocol);
        if let Some(profile) = settings.profile().filter(|profile| Some(*profile) != base.profile()) {
            self.write_key("profile", quote(profile.name()));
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
                SettingField::Duration(duration) => duration_toml(*duration),
                SettingField::Range(low, high) => range_toml((*low, *high)),
                SettingField::Fraction(ppm) => format_ppm(*ppm),
                SettingField::Zones(lists) => toml_list(lists.iter().map(|nodes| node_list_toml(nodes))),
            };
            self.write_key(key, value);
        }
    }

    fn write_node_overrides(&mut self, scenario: &Scenario, names: &Names) {
        self.begin_table("logs");
        for setup in &scenario.node_overrides {
            let terms: Vec<String> = setup.log.iter().map(to_inline_toml).collect();
            self.write_key_if(!terms.is_empty(), &setup.node.to_string(), quote(&terms.join(" ")));
        }
        self.write_key_if(scenario.committed.0 > 0, "committed", to_inline_toml(&scenario.committed));

        for node in &scenario.nodes {
            self.begin_table(&format!("node.{node}"));
            self.write_key("name", names.given(Endpoint::Node(*node)).map(quote).unwrap_or_default());
            let Some(setup) = scenario.node_overrides.iter().find(|setup| setup.node == *node) else { continue };
            self.write_key("disk", setup.disk.map(range_toml).unwrap_or_default());
            self.write_key("low_space", setup.low_space.map(range_toml).unwrap_or_default());
            self.write_key_if(setup.skew > TimeDelta(0), "skew", duration_toml(setup.skew));
            self.write_key_if(setup.rate_ppm != TRUE_RATE_PPM, "drift", format_ppm(setup.rate_ppm));
            self.write_key("term", to_inline_toml(&setup.term));
            self.write_key("voted_for", to_inline_toml(&setup.voted_for.map(Selector::Node)));
            if let Some(settings) = &setup.settings {
                self.write_settings(scenario.protocol, settings.clone(), scenario.settings.clone());
            }
            let initial_settings = setup.settings.as_ref().unwrap_or(&scenario.settings);
            for settings in &setup.restarts {
                // A restart without overrides still needs its header.
                self.write_line(&format!("\n[[node.{}.restart]]", setup.node));
                self.write_settings(scenario.protocol, settings.clone(), initial_settings.clone());
            }
        }
    }

    fn write_client(&mut self, client: &ClientSetup, names: &Names) {
        let default = ClientSetup::manual(client.id);
        self.begin_table("[client]");
        self.write_key("id", quote(&client.id.to_string()));
        self.write_key("name", names.given(Endpoint::Client(client.id)).map(quote).unwrap_or_default());
        self.write_key_if(client.driver, "driver", "true".into());
        self.write_key_if(client.one_off, "one_off", "true".into());
        if let Some(workload) = client.workload {
            let operations = if workload.endless { quote(ENDLESS) } else { to_inline_toml(&workload.operations) };
            self.write_key("operations", operations);
            self.write_key_if(workload.takes_turns, "takes_turns", "true".into());
            self.write_key_if(!workload.takes_turns, "keys", to_inline_toml(&workload.keys));
            self.write_key_if(workload.value_bytes > 0, "value_bytes", to_inline_toml(&workload.value_bytes));
            self.write_key_if(
                workload.large_value_bytes > 0,
                "large_value_bytes",
                to_inline_toml(&workload.large_value_bytes),
            );
            self.write_key_if(
                workload.session_operations > 0,
                "session_operations",
                to_inline_toml(&workload.session_operations),
            );
            self.write_key_if(workload.think != DEFAULT_THINK_TIME, "think", range_toml(workload.think));
            self.write_key("reads", to_inline_toml(&workload.reads));
            self.write_key("ttl", workload.ttl.map(range_toml).unwrap_or_default());
            self.write_key_if(workload.swaps, "swaps", "true".into());
        }

        self.write_key_if(client.timeout != default.timeout, "timeout", duration_toml(client.timeout));
        self.write_key_if(client.pause != default.pause, "pause", duration_toml(client.pause));
        self.write_key_if(client.attempts != default.attempts, "attempts", to_inline_toml(&client.attempts));
        let mixed = client.workload.is_some_and(|workload| workload.mixed);
        self.write_key_if(mixed, "class", quote("mixed"));
        self.write_key_if(!mixed && client.class != default.class, "class", to_inline_toml(&client.class));
        self.write_key_if(
            client.is_byzantine(),
            "byzantine",
            toml_list(client.attacks.iter().map(|attack| quote(attack.name()))),
        );
    }

    /// Writes a step. A waiting step omits `at` if it equals `previous_time`, the time of the previous step.
    fn write_step(&mut self, step: &Step, previous_time: Time) {
        self.begin_table("[step]");
        self.write_key_if(step.wait.is_none() || step.at != previous_time, "at", duration_toml(TimeDelta(step.at.0)));
        if let Some(wait) = &step.wait {
            if let Some(trigger) = &wait.trigger {
                self.write_line(&trigger_line(trigger));
            }
            self.write_key("within", wait.within.map(duration_toml).unwrap_or_default());
            self.write_key_if(wait.delay > TimeDelta(0), "delay", duration_toml(wait.delay));
        }
        self.write_key("after", to_inline_toml(&step.after));
        let bind: Vec<_> =
            step.bind.iter().map(|(name, target)| format!("{} = {}", quote(name), to_inline_toml(target))).collect();
        self.write_key_if(!bind.is_empty(), "bind", inline_table(&bind));
        if let Some(body) = action_line(step) {
            self.write_line(&body);
        }
    }

    fn write_expectation(&mut self, expect: &Expect) {
        self.begin_table("[expect]");
        match expect.when {
            When::At(time) => self.write_key("at", duration_toml(TimeDelta(time.0))),
            When::By(time) => self.write_key("by", duration_toml(TimeDelta(time.0))),
            When::Always => self.write_line("always = true"),
        }
        for fact in fact_lines(&expect.facts) {
            self.write_line(&fact);
        }
    }
}

pub(crate) fn scenario_to_toml(scenario: &Scenario) -> String {
    let names = scenario.names();
    let mut writer = TomlWriter::default();
    writer.write_top_level_keys(scenario);
    writer.write_network(&scenario.network);
    writer.write_protocol_config(scenario);
    writer.write_node_overrides(scenario, &names);
    writer.begin_table("rules");
    for rule in &scenario.rules_off {
        writer.write_key(&quote(rule.name()), "false".into());
    }
    for client in &scenario.clients {
        writer.write_client(client, &names);
    }

    let mut previous_time = Time(0);
    for step in &scenario.steps {
        writer.write_step(step, previous_time);
        previous_time = step.at;
    }
    for expect in &scenario.expect {
        writer.write_expectation(expect);
    }
    writer.text
}

/// An expectation in one line, for reports.
pub(crate) fn expect_text(expect: &Expect) -> String {
    let when = match expect.when {
        When::At(time) => format!("at {}", format_duration(TimeDelta(time.0))),
        When::By(time) => format!("by {}", format_duration(TimeDelta(time.0))),
        When::Always => "always".into(),
    };
    format!("{when}: {}", fact_lines(&expect.facts).join(", "))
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
    match action_line(step) {
        Some(body) => Some(body),
        None if step.bind.is_empty() => None,
        None => Some("bind".into()),
    }
}

/// The step's command, or else its expectations.
fn action_line(step: &Step) -> Option<String> {
    match &step.command {
        Some(step_command) => Some(command::write_command(step_command)),
        None if step.expect.is_empty() => None,
        None => Some(format!("expect = {}", inline_table(&fact_lines(&step.expect)))),
    }
}

fn fact_lines(facts: &[Fact]) -> Vec<String> {
    facts.iter().map(|fact| strip_braces(&to_inline_toml(fact)).into()).collect()
}

fn trigger_line(trigger: &Trigger) -> String {
    match trigger {
        Trigger::Facts(conditions) => match facts_as_phrase(conditions) {
            Some(phrase) => format!("when = {}", quote(&phrase)),
            None => format!("when = {}", inline_table(&fact_lines(conditions))),
        },
        Trigger::Message { arrives, pattern } => {
            let event = if *arrives { "arrived" } else { "sent" };
            let mut parts = vec![format!("{event} = {}", quote(pattern.kind.as_deref().unwrap_or(ANY_KIND)))];
            for (key, ends) in [("from", &pattern.from), ("to", &pattern.to)] {
                if !ends.is_empty() {
                    parts.push(format!("{key} = {}", to_inline_toml(ends)));
                }
            }
            format!("after = {}", inline_table(&parts))
        }
    }
}

/// Writes facts as a short phrase, if they have such a form.
fn facts_as_phrase(facts: &[Fact]) -> Option<String> {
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

fn node_count_or_list(nodes: &[NodeId]) -> String {
    let is_consecutive = nodes.iter().zip(1u32..).all(|(node, number)| node.0 == number);
    if is_consecutive { nodes.len().to_string() } else { node_list_toml(nodes) }
}

fn node_list_toml(nodes: &[NodeId]) -> String {
    toml_list(nodes.iter().map(|node| quote(&node.to_string())))
}

/// A table if all zones have names, and otherwise a list.
fn zones_toml(zones: &[Zone]) -> String {
    let entry = |zone: &Zone| Some(format!("{} = {}", quote(zone.name.as_ref()?), node_list_toml(&zone.nodes)));
    match zones.iter().map(entry).collect::<Option<Vec<_>>>() {
        Some(entries) => inline_table(&entries),
        None => toml_list(zones.iter().map(|zone| node_list_toml(&zone.nodes))),
    }
}

pub(super) fn range_toml((low, high): (TimeDelta, TimeDelta)) -> String {
    format!("[{}, {}]", duration_toml(low), duration_toml(high))
}

pub(super) fn duration_toml(duration: TimeDelta) -> String {
    quote(&format_duration(duration))
}
