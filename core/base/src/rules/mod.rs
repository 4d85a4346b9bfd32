//! Protocol rules that the laboratory can switch off.
//!
//! Every rule is a named switch that is on by default. The web page and the lessons use the switches to break a
//! protocol on purpose, and tests use them to show that the checkers detect the result. The native node uses [`AllOn`],
//! whose checks are constants and cost nothing. Witness scenarios are in `scenarios/witness/<rule>.toml`.

mod clocks;
mod epoch;
mod hotstuff;
mod hybrid;
mod paxos;
mod pbft;
mod raft;
mod registry;
mod session;

use core::fmt::Debug;

use serde::{Deserialize, Serialize};

/// The kind of property that a rule protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleKind {
    /// Without the rule, the protocol can produce incorrect results.
    Safety,
    /// Without the rule, the protocol can stop making progress.
    Liveness,
}

/// A protocol rule that the laboratory can switch off.
///
/// The rules of all protocols are constants of this type. [`Rule::ALL`] lists them.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rule(u8);

/// One line of a table of rules.
struct Definition {
    rule: Rule,
    /// The name in scenario files.
    name: &'static str,
    kind: RuleKind,
    /// The identifier of the rule's constant.
    identifier: &'static str,
}

/// A group of related rules of one protocol.
#[derive(Debug)]
pub struct Topic {
    /// The heading, such as `Elections`.
    pub title: &'static str,
    /// The rules, with the best known first.
    pub rules: &'static [Description],
}

/// A rule in plain words, as the page and the documentation site print it.
///
/// The descriptions are a table of their own, so that a wasm module that prints none does not contain them.
#[derive(Debug)]
pub struct Description {
    /// The rule.
    pub rule: Rule,
    /// What the rule requires.
    pub sentence: &'static str,
    /// The source, such as `Raft §5.2`. Empty if no source states the rule.
    pub citation: &'static str,
}

/// Defines rules by topic. Each has a number, a constant, a name for scenario files, a kind and perhaps a citation. A
/// new rule takes the next number that no protocol uses.
///
/// A rule's doc comment is also its [`Description`], so write it for users, and without Markdown.
macro_rules! rules {
    ($($topic:literal {$(
        $(#[doc = $line:literal])+
        $number:literal $rule:ident = $name:literal, $kind:ident $(, $citation:literal)?;
    )+})+) => {
        #[allow(non_upper_case_globals, reason = "the constants are the variants of an open enum")]
        impl $crate::rules::Rule {$($(
            $(#[doc = $line])+
            $(#[doc = concat!(" Source: ", $citation, ".")])?
            pub const $rule: Self = Self($number);
        )+)+}

        pub(super) const RULES: &[$crate::rules::Definition] = &[$($(
            $crate::rules::Definition {
                rule: $crate::rules::Rule::$rule,
                name: $name,
                kind: $crate::rules::RuleKind::$kind,
                identifier: stringify!($rule),
            },
        )+)+];

        pub(super) const TOPICS: &[$crate::rules::Topic] = &[$(
            $crate::rules::Topic {
                title: $topic,
                rules: &[$(
                    $crate::rules::Description {
                        rule: $crate::rules::Rule::$rule,
                        // Each line of a doc comment begins with a space, which also joins it to the previous line.
                        sentence: concat!($($line),+).trim_ascii_start(),
                        citation: concat!($($citation)?),
                    },
                )+],
            },
        )+];
    };
}

use rules;

/// The set of enabled rules.
pub trait Rules: Clone + Debug {
    /// Whether `rule` is on.
    fn on(&self, rule: Rule) -> bool;

    /// Whether all rules are on. Otherwise an honest node may contradict itself.
    fn all_on(&self) -> bool;
}

/// A rule set in which every rule is always on. Used by the native node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AllOn;

impl Rules for AllOn {
    #[inline]
    fn on(&self, _rule: Rule) -> bool {
        true
    }

    fn all_on(&self) -> bool {
        true
    }
}

/// Rules that can be switched off, for the laboratory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Switches {
    /// One bit for each rule, by number, which is set if the rule is off.
    off: u128,
}

impl Switches {
    /// Creates a rule set with all rules on.
    #[must_use]
    pub fn all_on() -> Self {
        Self::default()
    }

    /// Returns this rule set with `rule` switched off.
    #[must_use]
    pub fn without(self, rule: Rule) -> Self {
        Self { off: self.off | 1 << rule.0 }
    }
}

impl Rules for Switches {
    #[inline]
    fn on(&self, rule: Rule) -> bool {
        self.off & (1 << rule.0) == 0
    }

    fn all_on(&self) -> bool {
        self.off == 0
    }
}
