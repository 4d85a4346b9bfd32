//! Reports of the papers' rules, for the protocol debugger.
//!
//! A handler calls [`explain!`](crate::explain) at each rule of its paper. The executor attaches the reports to the
//! record that began the step. They have no record id of their own, so a run has the same ids with and without them.
//!
//! `lab/view/src/protocols/<name>/paper.toml` has the wording of each rule and the names of its operands.

use core::fmt;
use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

use crate::crypto::Hash256;
use crate::types::{LogIndex, NodeId, Sequence, Term};

/// Reports that a handler has evaluated a rule of its paper: `explain!(out, "rule", outcome, [operands])`.
///
/// The outcome is a `bool` or a [`RuleOutcome`](crate::protocol::RuleOutcome). An optional last argument is an
/// iterator of nodes, such as those that have voted. The arguments are evaluated only while the node is recorded.
#[macro_export]
macro_rules! explain {
    ($out:expr, $rule:literal, $outcome:expr, [$($operand:expr),* $(,)?] $(, $nodes:expr)? $(,)?) => {
        if $out.is_explaining() {
            $out.explain($rule, $outcome.into(), &[$($operand.into()),*]);
            $(for node in $nodes {
                $out.explain_node(node);
            })?
        }
    };
}

/// One evaluation of a rule, with the values that the handler compared or assigned.
///
/// Human-readable formats hold it as text: `append.term passed 3 3`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evaluation {
    /// The rule's name, unique within its protocol.
    pub rule: Cow<'static, str>,
    /// The result.
    pub outcome: RuleOutcome,
    /// The values, in the order of the rule's definition.
    pub operands: Vec<Operand>,
}

/// The result of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RuleOutcome {
    /// The condition holds, or the action was taken.
    Passed,
    /// The condition does not hold, or the action had nothing to do.
    Failed,
    /// The node broke the rule, because its [switch](crate::rules::Rule) is off.
    Waived,
}

impl RuleOutcome {
    /// The outcome of a condition that the node ignores unless `is_enforced`.
    #[must_use]
    pub fn of(holds: bool, is_enforced: bool) -> Self {
        if holds || is_enforced { holds.into() } else { Self::Waived }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Passed => "passed",
            Self::Failed => "failed",
            Self::Waived => "waived",
        }
    }
}

impl From<bool> for RuleOutcome {
    fn from(holds: bool) -> Self {
        if holds { Self::Passed } else { Self::Failed }
    }
}

/// A value in a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Operand {
    /// No value, such as the term of an entry that the log lacks.
    Absent,
    /// A term, a view, an index, a sequence number or a count.
    Number(u64),
    /// A node.
    Node(NodeId),
    /// The first four bytes of a hash, big-endian.
    Hash(u32),
}

macro_rules! operands {
    ($($value:ident: $type:ty => $operand:expr,)*) => {$(
        impl From<$type> for Operand {
            #[inline]
            fn from($value: $type) -> Self {
                $operand
            }
        }
    )*};
}

operands! {
    number: u64 => Self::Number(number),
    number: u32 => Self::Number(number.into()),
    count: usize => Self::Number(count as u64),
    term: Term => Self::Number(term.0),
    index: LogIndex => Self::Number(index.0),
    sequence: Sequence => Self::Number(sequence.0),
    node: NodeId => Self::Node(node),
    hash: Hash256 => Self::Hash(u32::from_be_bytes([hash.0[0], hash.0[1], hash.0[2], hash.0[3]])),
}

impl<T: Into<Self>> From<Option<T>> for Operand {
    fn from(value: Option<T>) -> Self {
        value.map_or(Self::Absent, Into::into)
    }
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Absent => f.write_str("none"),
            Self::Number(number) => number.fmt(f),
            Self::Node(node) => node.fmt(f),
            Self::Hash(prefix) => write!(f, "#{prefix:08x}"),
        }
    }
}

impl Operand {
    fn parse(word: &str) -> Option<Self> {
        if word == "none" {
            Some(Self::Absent)
        } else if let Some(digits) = word.strip_prefix('#') {
            u32::from_str_radix(digits, 16).ok().map(Self::Hash)
        } else if let Some(digits) = word.strip_prefix('n') {
            digits.parse().ok().map(NodeId).map(Self::Node)
        } else {
            word.parse().ok().map(Self::Number)
        }
    }
}

impl fmt::Display for Evaluation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.rule, self.outcome.name())?;
        for operand in &self.operands {
            write!(f, " {operand}")?;
        }
        Ok(())
    }
}

impl Evaluation {
    fn parse(text: &str) -> Option<Self> {
        let mut words = text.split(' ');
        let rule = words.next()?.to_owned().into();
        let outcome_name = words.next()?;
        let outcomes = [RuleOutcome::Passed, RuleOutcome::Failed, RuleOutcome::Waived];
        let outcome = outcomes.into_iter().find(|outcome| outcome.name() == outcome_name)?;
        let operands = words.map(Operand::parse).collect::<Option<_>>()?;
        Some(Self { rule, outcome, operands })
    }
}

impl Serialize for Evaluation {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            return serializer.collect_str(self);
        }
        (&self.rule, self.outcome, &self.operands).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Evaluation {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        if deserializer.is_human_readable() {
            let expected = "expected a rule, its outcome and its operands, such as \"append.term passed 3 3\"";
            let text = String::deserialize(deserializer)?;
            return Self::parse(&text).ok_or_else(|| de::Error::custom(expected));
        }
        let (rule, outcome, operands) = Deserialize::deserialize(deserializer)?;
        Ok(Self { rule, outcome, operands })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::{Effect, Effects};

    #[test]
    fn evaluation_survives_text_and_binary() {
        let mut out = Effects::<(), (), ()>::listening();
        explain!(out, "vote.log", true, []);
        assert!(out.is_empty());

        out.set_explaining(true);
        explain!(
            out,
            "vote.log",
            RuleOutcome::of(false, false),
            [Term(3), None::<Term>, Hash256([10; 32])],
            [NodeId(2)]
        );
        let [Effect::Evaluated(evaluation)] = out.as_slice() else { panic!("{out:?}") };
        let text = "vote.log waived 3 none #0a0a0a0a n2";
        assert_eq!(evaluation.to_string(), text);
        assert_eq!(Evaluation::parse(text).as_ref(), Some(evaluation));
        let bytes = postcard::to_allocvec(evaluation).unwrap();
        assert_eq!(&postcard::from_bytes::<Evaluation>(&bytes).unwrap(), evaluation);
    }

    #[test]
    fn malformed_text_is_rejected() {
        for text in ["", "vote.log", "vote.log maybe", "vote.log passed x", "vote.log passed n"] {
            assert_eq!(Evaluation::parse(text), None, "{text}");
        }
    }
}
