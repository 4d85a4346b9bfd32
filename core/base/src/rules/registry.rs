//! The registry of all rules.
//!
//! Merges the rules of all protocols, sessions, epochs and clocks into one table. Rule numbers are checked for gaps and
//! duplicates at compile time.

use core::fmt;

use super::{
    Definition, Description, Rule, RuleKind, Rules as _, Switches, Topic, clocks, epoch, hotstuff, hybrid, paxos, pbft,
    raft, session,
};

const RULE_GROUPS: &[&[Definition]] = &[
    raft::RULES,
    paxos::RULES,
    pbft::RULES,
    hotstuff::RULES,
    hybrid::RULES,
    session::RULES,
    epoch::RULES,
    clocks::RULES,
];

static TOPIC_GROUPS: &[&[Topic]] = &[
    raft::TOPICS,
    paxos::TOPICS,
    pbft::TOPICS,
    hotstuff::TOPICS,
    hybrid::TOPICS,
    epoch::TOPICS,
    session::TOPICS,
    clocks::TOPICS,
];

const RULE_COUNT: usize = {
    let mut count = 0;
    let mut group = 0;
    while group < RULE_GROUPS.len() {
        count += RULE_GROUPS[group].len();
        group += 1;
    }
    assert!(count <= 128, "`Switches` has one bit for each rule");
    count
};

/// The part of a definition that is needed at run time.
#[derive(Clone, Copy)]
struct TableRow {
    name: &'static str,
    kind: RuleKind,
}

/// All rules, indexed by number.
static RULE_TABLE: [TableRow; RULE_COUNT] = {
    let mut table = [TableRow { name: "", kind: RuleKind::Safety }; RULE_COUNT];
    let mut groups = RULE_GROUPS;
    while let [group, other_groups @ ..] = groups {
        let mut rules = *group;
        while let [definition, other_rules @ ..] = rules {
            let number = definition.rule.0 as usize;
            assert!(number < RULE_COUNT, "rule numbers must be contiguous");
            assert!(table[number].name.is_empty(), "two rules have the same number");
            table[number] = TableRow { name: definition.name, kind: definition.kind };
            rules = other_rules;
        }
        groups = other_groups;
    }
    table
};

impl Rule {
    /// All rules, in the order of their numbers.
    pub const ALL: [Self; RULE_COUNT] = {
        let mut all = [Self(0); RULE_COUNT];
        let mut number = 0;
        while number < RULE_COUNT {
            all[number] = Self(number as u8);
            number += 1;
        }
        all
    };

    /// Looks up a rule by name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|rule| rule.name() == name)
    }

    /// The name in scenario files and on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        RULE_TABLE[usize::from(self.0)].name
    }

    /// Returns the kind of property that is violated if this rule is disabled.
    #[must_use]
    pub fn kind(self) -> RuleKind {
        RULE_TABLE[usize::from(self.0)].kind
    }

    /// The rule in plain words, with its source.
    #[must_use]
    pub fn description(self) -> &'static Description {
        let mut descriptions = Topic::all().flat_map(|topic| topic.rules);
        descriptions.find(|description| description.rule == self).expect("`rules!` describes every rule")
    }
}

impl Topic {
    /// The topics of all protocols, followed by those that several protocols share.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        TOPIC_GROUPS.iter().copied().flatten()
    }
}

impl fmt::Debug for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let definition = RULE_GROUPS.iter().copied().flatten().find(|definition| definition.rule == *self);
        f.write_str(definition.map_or("", |definition| definition.identifier))
    }
}

impl Switches {
    /// Returns the disabled rules.
    pub fn off(self) -> impl Iterator<Item = Rule> {
        Rule::ALL.into_iter().filter(move |rule| !self.on(*rule))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_rule_has_unique_name_and_switch() {
        for (position, rule) in Rule::ALL.into_iter().enumerate() {
            assert_eq!(usize::from(rule.0), position);
            assert_eq!(Rule::named(rule.name()), Some(rule));
            let switches = Switches::all_on().without(rule);
            assert_eq!(switches.off().collect::<Vec<_>>(), [rule]);
        }
    }
}
