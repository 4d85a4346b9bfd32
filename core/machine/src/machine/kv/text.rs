//! The text form of updates and reads, for scenario files and traces.
//!
//! `set x = 1 for 500 ms if revision 4 6`, `delete x if exists`, `renew x for 500 ms unless revision 4`,
//! `set x = 1 if absent` and `read x`. Keys and values are single words.

use core::fmt;

use quorumscope_base::types::TimeDelta;

use super::{Action, Condition, Operation, Revisions, Update};

impl Operation {
    /// Parses the text form of an update or a read.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let head_len = if words.first() == Some(&"set") { 4 } else { 2 };
        let (head, mut rest) = words.split_at_checked(head_len)?;

        let mut ttl = None;
        if let ["for", number, "ms", after_ttl @ ..] = rest {
            let millis: u64 = number.parse().ok()?;
            ttl = Some(TimeDelta(millis.checked_mul(1_000)?));
            rest = after_ttl;
        }

        let (key, action) = match (head, ttl) {
            (["read", key], None) if rest.is_empty() => return Some(Self::Read { key: (*key).into() }),
            (["set", key, "=", value], ttl) => (key, Action::Set { value: String::from(*value).into(), ttl }),
            (["delete", key], None) => (key, Action::Delete),
            (["renew", key], Some(ttl)) => (key, Action::Renew { ttl }),
            _ => return None,
        };
        let condition = parse_condition(rest)?;
        Some(Update { key: (*key).into(), action, condition }.into())
    }
}

/// Parses clauses that start with `if` or `unless`. Each part of the condition may occur once.
fn parse_condition(words: &[&str]) -> Option<Condition> {
    let mut condition = Condition::default();
    for clause in words.chunk_by(|_, next| !matches!(*next, "if" | "unless")) {
        let (part, revisions) = match clause {
            ["if", "exists"] => (&mut condition.one_of, Revisions::Any),
            ["if", "absent"] => (&mut condition.none_of, Revisions::Any),
            ["if", "revision", numbers @ ..] => (&mut condition.one_of, parse_revisions(numbers)?),
            ["unless", "revision", numbers @ ..] => (&mut condition.none_of, parse_revisions(numbers)?),
            _ => return None,
        };
        if part.is_some() {
            return None;
        }
        *part = Some(revisions);
    }
    Some(condition)
}

fn parse_revisions(words: &[&str]) -> Option<Revisions> {
    let revisions: Option<Vec<u64>> = words.iter().map(|word| word.parse().ok()).collect();
    revisions.map(Revisions::These)
}

impl fmt::Display for Update {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { key, action, condition } = self;
        match action {
            Action::Set { value, .. } => write!(f, "set {key} = {}", String::from_utf8_lossy(value))?,
            Action::Delete => write!(f, "delete {key}")?,
            Action::Renew { .. } => write!(f, "renew {key}")?,
        }
        if let Action::Set { ttl: Some(ttl), .. } | Action::Renew { ttl } = action {
            write!(f, " for {} ms", ttl.0 / 1_000)?;
        }
        for (part, any, word) in [(&condition.one_of, "exists", "if"), (&condition.none_of, "absent", "unless")] {
            match part {
                Some(Revisions::Any) => write!(f, " if {any}")?,
                Some(Revisions::These(these)) => {
                    write!(f, " {word} revision")?;
                    these.iter().try_for_each(|revision| write!(f, " {revision}"))?;
                }
                None => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
#[test]
fn operation_text_round_trips_and_rejects_invalid() {
    for text in
        ["read x", "set if = for if absent", "delete x if exists unless revision 4 6", "renew x for 5 ms if revision 2"]
    {
        assert_eq!(Operation::from_text(text).map(|operation| operation.to_string()).as_deref(), Some(text));
    }
    for text in ["", "set x 1", "renew x", "delete x for 5 ms", "read x if exists", "delete x if exists if revision 2"]
    {
        assert_eq!(Operation::from_text(text), None, "{text}");
    }
}
