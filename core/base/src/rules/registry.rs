//! The registry of all rules.
//!
//! Merges the rules of all protocols, sessions, epochs and clocks into one table. Rule numbers are checked for gaps and
//! duplicates at compile time.

use core::fmt;

use super::{
    Definition, Rule, RuleKind, Rules as _, Switches, clocks, epoch, hotstuff, hybrid, paxos, pbft, raft, session,
};

const GROUPS: &[&[Definition]] = &[
    raft::RULES,
    paxos::RULES,
    pbft::RULES,
    hotstuff::RULES,
    hybrid::RULES,
    session::RULES,
    epoch::RULES,
    clocks::RULES,
];

const COUNT: usize = {
    let (mut count, mut group) = (0, 0);
    while group < GROUPS.len() {
        count += GROUPS[group].len();
        group += 1;
    }
    assert!(count <= 128, "`Switches` has one bit for each rule");
    count
};

/// Name and kind of each rule, by number.
static TABLE: [(&str, RuleKind); COUNT] = {
    let mut table = [("", RuleKind::Safety); COUNT];
    let mut groups = GROUPS;
    while let [group, other_groups @ ..] = groups {
        let mut rules = *group;
        while let [(Rule(number), name, kind, _), other_rules @ ..] = rules {
            assert!((*number as usize) < COUNT, "rule numbers must be contiguous");
            assert!(table[*number as usize].0.is_empty(), "two rules have the same number");
            table[*number as usize] = (*name, *kind);
            rules = other_rules;
        }
        groups = other_groups;
    }
    table
};

impl Rule {
    /// All rules, in the order of their numbers.
    pub const ALL: [Self; COUNT] = {
        let (mut all, mut number) = ([Self(0); COUNT], 0);
        while number < COUNT {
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
        TABLE[usize::from(self.0)].0
    }

    /// Returns the kind of property that is violated if this rule is disabled.
    #[must_use]
    pub fn kind(self) -> RuleKind {
        TABLE[usize::from(self.0)].1
    }
}

impl fmt::Debug for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let definition = GROUPS.iter().copied().flatten().find(|(rule, ..)| rule == self);
        f.write_str(definition.map_or("", |(.., identifier)| identifier))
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
