//! The options that determine each seed's run and what counts as a failure. All parts of a sweep must agree on them.

use std::fmt::Write as _;
use std::ops::Range;

use quorumscope_core::protocols::raft::{self, Rule};
use quorumscope_core::types::Time;
use quorumscope_lab::check::property::RECOVERY;
use quorumscope_lab::explore::{Outcome, targeted_search};
use quorumscope_lab::keys::Scheme;
use quorumscope_lab::scenario::profile::{ByzantineCount, FaultPlan, Profile, SHORTEST_RUN, generate};
use quorumscope_lab::scenario::{
    MAX_NODES, ProtocolName, Scenario, parse_duration, properties_of, property, protocol, rule, slug, unknown,
};
use serde::{Deserialize, Serialize};

use crate::input::parse_seeds;
use crate::number::integer;

/// The crate version plus the digest of the simulator's sources from `build.rs`. A different engine may produce a
/// different run for the same seed.
pub(super) const ENGINE: &str = concat!(env!("CARGO_PKG_VERSION"), "+", env!("ENGINE_DIGEST"));

/// The upper bound for `--until`: one hour.
const LONGEST_RUN: Time = Time(3_600_000_000);

// The raw, unvalidated options. Each field is named after its command-line flag.
#[derive(Clone, Debug, clap::Args, Serialize, Deserialize)]
pub(super) struct SearchOptions {
    #[arg(long, value_name = "PROTOCOL", required_unless_present_any = ["merge", "worker"])]
    #[arg(help = format!("The protocol: {}", ProtocolName::ALL.map(ProtocolName::name).join(", ")))]
    protocol: Option<String>,
    /// Number of nodes
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = integer::<u32>(1..=u64::from(MAX_NODES)))]
    pub(super) nodes: u32,
    /// Seeds to run: a range (end exclusive), or a count that starts at 0
    #[arg(long, allow_hyphen_values = true, value_name = "A..B|N", default_value = "0..100")]
    seeds: String,
    /// Faults to inject: swarm, none, light, heavy, byzantine, sustained or sustained-byzantine [default: swarm; with
    /// --rule-off, faults that are likely to expose the missing rule]
    #[arg(long, value_name = "FAULTS")]
    faults: Option<String>,
    /// Number of Byzantine nodes, with --faults byzantine or sustained-byzantine [default: random, at most as many as
    /// the protocol tolerates]
    #[arg(long, value_name = "N", value_parser = integer::<u32>(0..=u64::from(MAX_NODES)))]
    pub(super) liars: Option<u32>,
    /// Network profile for timeouts, windows and faults: lan, wan or throughput
    #[arg(long, value_name = "PROFILE", default_value = "lan")]
    profile: String,
    /// Minimum virtual time of each run, from 30s to 3600s
    #[arg(long, allow_hyphen_values = true, value_name = "TIME", default_value = "30s")]
    until: String,
    /// Signature scheme of Byzantine protocols: real (Ed25519) or cheap (tags that no simulated node can forge)
    #[arg(long, value_name = "SCHEME", default_value = "cheap")]
    signer: String,
    /// Disable a rule; may be repeated
    #[arg(long, value_name = "RULE")]
    rule_off: Vec<String>,
    /// Continue after a failure, and count the violations
    #[arg(long)]
    pub(super) keep_going: bool,
    /// Look for violations of this property, such as agreement or liveness-after-calm; only count the others
    #[arg(long, value_name = "PROPERTY")]
    property: Option<String>,
}

/// The validated options.
pub(super) struct SearchPlan {
    /// The normalized options, with canonical names and the default fault profile filled in.
    pub(super) search: SearchOptions,
    pub(super) protocol: ProtocolName,
    pub(super) seeds: Range<u64>,
    pub(super) profile: Option<Profile>,
    pub(super) settings: raft::Profile,
    pub(super) plan: FaultPlan,
    until: Time,
    pub(super) rules_off: Vec<Rule>,
    pub(super) property: Option<&'static str>,
}

impl SearchPlan {
    /// Generates the scenario for `seed`.
    pub(super) fn scenario(&self, seed: u64) -> Scenario {
        generate(self.protocol, self.search.nodes, seed, &self.plan, self.until, &self.rules_off)
    }

    /// Whether the run violates the requested property or, without `--property`, failed in any way.
    pub(super) fn is_failure(&self, outcome: &Outcome) -> bool {
        match self.property {
            Some(property) => outcome.violates(property),
            None => outcome.failed(),
        }
    }

    /// Returns the first option that differs, formatted for `self` and for `other`.
    pub(super) fn first_difference(&self, other: &Self) -> Option<(String, String)> {
        self.canonical_options().into_iter().zip(other.canonical_options()).find(|(option, other)| option != other)
    }

    /// Formats every option canonically, so that equivalent values compare equal.
    fn canonical_options(&self) -> [String; 11] {
        // Destructure exhaustively, so that adding an option causes a compile error here.
        let SearchOptions {
            protocol,
            nodes,
            seeds,
            faults,
            liars: byzantine,
            profile,
            until: _,
            signer,
            rule_off,
            keep_going,
            property,
        } = &self.search;
        let format_optional = |name: &str, value: Option<&str>| match value {
            Some(value) => format!("--{name} {value}"),
            None => format!("no --{name}"),
        };
        let rule_list = rule_off.join(" --rule-off ");
        let rules = if rule_list.is_empty() { None } else { Some(rule_list.as_str()) };
        [
            format_optional("protocol", protocol.as_deref()),
            format!("--nodes {nodes}"),
            format!("--seeds {seeds}"),
            format_optional("rule-off", rules),
            format_optional("faults", faults.as_deref()),
            format_optional("liars", byzantine.map(|byzantine| byzantine.to_string()).as_deref()),
            format!("--profile {profile}"),
            format!("--until {}s", self.until.0 as f64 / 1e6),
            format!("--signer {signer}"),
            format_optional("property", property.as_deref()),
            if *keep_going { "--keep-going" } else { "no --keep-going" }.to_owned(),
        ]
    }
}

/// Validates the options. They come from the command line, from a report or from a coordinator.
pub(super) fn validate(search: &SearchOptions) -> Result<SearchPlan, String> {
    let protocol = protocol(search.protocol.as_deref().unwrap_or_default()).map_err(|error| error.message)?;
    if !(1..=MAX_NODES).contains(&search.nodes) {
        return Err(format!("--nodes {}: expected an integer from 1 to {MAX_NODES}", search.nodes));
    }
    let rules_off =
        search.rule_off.iter().map(|name| rule(name).map_err(|error| error.message)).collect::<Result<Vec<_>, _>>()?;
    let profile = search.faults.as_deref().map(parse_fault_profile).transpose()?;
    let until = Time(parse_duration(&search.until).map_err(|error| format!("--until {error}"))?.0);
    if until < SHORTEST_RUN || until > LONGEST_RUN {
        return Err(format!("--until {}: expected a duration from 30s to 3600s", search.until));
    }

    // Without `--faults`, disabled rules select a targeted search, which has no profile.
    let profile = if profile.is_none() && rules_off.is_empty() { Some(Profile::Swarm) } else { profile };
    let settings = parse_settings_profile(&search.profile)?;
    let schemes = Scheme::ALL.map(Scheme::name);
    let signer = Scheme::ALL.into_iter().find(|scheme| scheme.name() == search.signer);
    let signer = signer.ok_or_else(|| unknown("signer", &search.signer, schemes))?;
    if let Some(rule) = rules_off.iter().find(|rule| !protocol.has_rule(**rule)) {
        return Err(format!("--rule-off {}: this rule cannot be disabled in a {} run", rule.name(), protocol.name()));
    }
    let property = search.property.as_deref().map(|word| target_property(protocol, word)).transpose()?;

    let plan = match profile {
        Some(profile) if profile.is_sustained() && settings != raft::Profile::Lan => {
            return Err(format!("--faults {} chooses its own links and timeouts; remove --profile", profile.name()));
        }
        Some(profile) => profile.plan().scaled_to(settings),
        None if settings == raft::Profile::Lan => targeted_search::plan_for(&rules_off),
        None => return Err("--profile: a targeted search uses its own settings; also pass --faults".into()),
    };
    let plan = FaultPlan { signer, byzantine: byzantine_count(search, protocol, &plan)?, ..plan };

    let seeds = parse_seeds(&search.seeds)?;
    let search = SearchOptions {
        protocol: Some(protocol.name().into()),
        seeds: format!("{seeds:?}"),
        faults: profile.map(|profile| profile.name().into()),
        rule_off: rules_off.iter().map(|rule| rule.name().into()).collect(),
        property: property.map(slug),
        ..search.clone()
    };
    Ok(SearchPlan { search, protocol, seeds, profile, settings, plan, until, rules_off, property })
}

fn parse_fault_profile(name: &str) -> Result<Profile, String> {
    let known_names = Profile::ALL.map(Profile::name);
    Profile::ALL.into_iter().find(|profile| profile.name() == name).ok_or_else(|| unknown("faults", name, known_names))
}

/// Resolves the value of `--property` for `protocol`.
fn target_property(protocol: ProtocolName, word: &str) -> Result<&'static str, String> {
    if let Some(property) = RECOVERY.into_iter().find(|property| slug(property) == slug(word)) {
        return Ok(property);
    }
    property(protocol, word).map_err(|_| {
        let known_names: Vec<String> = properties_of(protocol).chain(RECOVERY.map(slug)).collect();
        format!("--property {word}: {} has no such property; available: {}", protocol.name(), known_names.join(", "))
    })
}

/// Validates `--liars` and returns the number of Byzantine nodes.
fn byzantine_count(search: &SearchOptions, protocol: ProtocolName, plan: &FaultPlan) -> Result<ByzantineCount, String> {
    if plan.byzantine != ByzantineCount::None && !protocol.is_bft() {
        let faults = search.faults.as_deref().unwrap_or("byzantine");
        return Err(format!("--faults {faults}: {} does not tolerate Byzantine nodes", protocol.name()));
    }
    match search.liars {
        Some(_) if plan.byzantine == ByzantineCount::None => Err("--liars needs --faults byzantine".into()),
        Some(byzantine) if byzantine >= search.nodes => {
            Err(format!("--liars {byzantine}: at least one node must be honest"))
        }
        Some(byzantine) => Ok(ByzantineCount::Exactly(byzantine)),
        None => Ok(plan.byzantine),
    }
}

/// Looks up a Raft settings profile by name.
fn parse_settings_profile(name: &str) -> Result<raft::Profile, String> {
    let known_names = raft::Profile::ALL.map(raft::Profile::name);
    raft::Profile::ALL
        .into_iter()
        .find(|profile| profile.name() == name)
        .ok_or_else(|| unknown("profile", name, known_names))
}

/// Returns the command line that reproduces `seed`, with `--shrink` if `shrink` is set.
pub(super) fn replay_command(search_plan: &SearchPlan, seed: u64, shrink: bool) -> String {
    let search = &search_plan.search;
    let mut text = format!(
        "quorumscope explore --protocol {} --nodes {} --seeds {seed}..{}",
        search_plan.protocol.name(),
        search.nodes,
        seed + 1
    );
    // Writing to a string cannot fail.
    if let Some(profile) = search_plan.profile {
        let _ = write!(text, " --faults {}", profile.name());
    }
    if let Some(byzantine) = search.liars {
        let _ = write!(text, " --liars {byzantine}");
    }
    if search_plan.settings != raft::Profile::Lan {
        let _ = write!(text, " --profile {}", search_plan.settings.name());
    }
    if search_plan.until != SHORTEST_RUN {
        let _ = write!(text, " --until {}", search.until);
    }
    if search_plan.plan.signer != Scheme::Cheap {
        let _ = write!(text, " --signer {}", search_plan.plan.signer.name());
    }
    if let Some(property) = search_plan.property {
        let _ = write!(text, " --property {}", slug(property));
    }
    for rule in &search_plan.rules_off {
        let _ = write!(text, " --rule-off {}", rule.name());
    }
    if shrink {
        text.push_str(" --shrink");
    }
    text
}
