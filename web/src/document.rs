//! A scenario in both text and parsed form.
//!
//! The page parses a scenario once and keeps the text. The worker and trace files use the text; everything else uses
//! the parsed value.

use std::rc::Rc;

use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::MachineKind;
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{Time, TimeDelta};
use quorumscope_lab::scenario::{Fact, Scenario, Step, StepCommand, When};

use crate::model::speed::{Speed, latency};

/// The end time of a prolonged run (ten minutes), which leaves time for manual commands.
const PROLONGED_END: Time = Time(600_000_000);

/// A scenario with its canonical TOML text. It is empty for a live cluster. Unparsable text is kept unchanged.
#[derive(Clone, Debug, Default)]
pub struct Document {
    text: Rc<str>,
    parsed: Option<Rc<Scenario>>,
}

impl PartialEq for Document {
    fn eq(&self, other: &Self) -> bool {
        Rc::ptr_eq(&self.text, &other.text) || self.text == other.text
    }
}

impl From<Scenario> for Document {
    fn from(scenario: Scenario) -> Self {
        Self { text: scenario.to_toml().into(), parsed: Some(Rc::new(scenario)) }
    }
}

impl From<&str> for Document {
    fn from(text: &str) -> Self {
        match Scenario::from_toml(text) {
            Ok(scenario) => Self::from(scenario),
            Err(_) => Self { text: text.into(), parsed: None },
        }
    }
}

impl Document {
    /// Returns the TOML text.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns the TOML text without copying it.
    pub fn shared_text(&self) -> Rc<str> {
        Rc::clone(&self.text)
    }

    /// Whether there is no scenario.
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Returns the scenario, or `None` if the text could not be parsed.
    pub fn parsed(&self) -> Option<&Scenario> {
        self.parsed.as_deref()
    }

    /// Returns the scenario's name.
    pub fn name(&self) -> &str {
        self.parsed().map_or("", |scenario| &scenario.name)
    }

    /// Returns the scenario's description.
    pub fn about(&self) -> &str {
        self.parsed().map_or("", |scenario| &scenario.about)
    }

    /// Returns the scenario's steps.
    pub fn steps(&self) -> &[Step] {
        self.parsed().map_or(&[], |scenario| &scenario.steps)
    }

    /// Returns the time by which the steps have had their effect: `settling_time` after the last one, unless the
    /// expectations end earlier. Zero if there are no steps.
    pub fn script_end(&self, settling_time: TimeDelta) -> Time {
        let (Some(scenario), Some(last_step)) = (self.parsed(), self.steps().iter().map(|step| step.at).max()) else {
            return Time(0);
        };
        let deadlines = scenario.expect.iter().filter_map(|expect| match expect.when {
            When::At(at) | When::By(at) => Some(at),
            When::Always => None,
        });
        match deadlines.max() {
            Some(last_deadline) if last_deadline > last_step => last_deadline.min(last_step + settling_time),
            Some(_) | None => last_step + settling_time,
        }
    }

    /// Returns the kind of replicated state machine.
    pub fn machine(&self) -> MachineKind {
        self.parsed().map(|scenario| scenario.machine.kind).unwrap_or_default()
    }

    /// The speed at which a viewer can follow an election or a request.
    pub fn speed(&self) -> Speed {
        self.parsed().map_or(Speed::NORMAL, |scenario| Speed::for_latency(latency(scenario)))
    }

    /// Returns the distinct first path segments of the keys that edges subscribe to.
    pub fn subscribed_prefixes(&self) -> Vec<String> {
        let key_lists = self.steps().iter().filter_map(|step| match &step.command {
            Some(StepCommand::Subscribe { keys, .. }) => Some(keys),
            Some(_) | None => None,
        });
        let prefixes = key_lists.flatten().map(|key| key.split('/').next().unwrap_or_default().to_owned());
        small_sort::distinct(prefixes)
    }

    /// Returns the disabled rules.
    pub fn disabled_rules(&self) -> &[Rule] {
        self.parsed().map_or(&[], |scenario| &scenario.rules_off)
    }

    /// Returns a copy with `rule` enabled or disabled, or `None` if nothing changes or the protocol lacks the rule.
    pub fn with_rule(&self, rule: Rule, enable: bool) -> Option<Self> {
        let is_on = !self.disabled_rules().contains(&rule);
        if !self.parsed()?.protocol.has_rule(rule) || is_on == enable {
            return None;
        }
        self.with_edit(&|scenario| {
            if enable {
                scenario.rules_off.retain(|disabled_rule| *disabled_rule != rule);
                let is_violation = |fact: &Fact| matches!(fact, Fact::Violation(_));
                scenario.expect.retain(|expect| !expect.facts.iter().any(is_violation));
            } else {
                scenario.rules_off = small_sort::distinct(scenario.rules_off.iter().copied().chain([rule]));
            }
        })
    }

    /// Returns a copy that runs at least until `PROLONGED_END`, so that the user can continue after the last step.
    pub fn prolonged(&self) -> Self {
        self.with_edit(&|scenario| scenario.until = scenario.until.max(PROLONGED_END)).unwrap_or_else(|| self.clone())
    }

    /// Returns a copy with this seed, or with the next seed if `None`.
    pub fn reseeded(&self, seed: Option<u64>) -> Option<Self> {
        self.with_edit(&|scenario| scenario.seed = seed.unwrap_or(scenario.seed + 1))
    }

    fn with_edit(&self, edit: &dyn Fn(&mut Scenario)) -> Option<Self> {
        let mut scenario = self.parsed()?.clone();
        edit(&mut scenario);
        Some(scenario.into())
    }
}
