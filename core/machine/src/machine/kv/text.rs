//! The text form of updates and reads, for scenario files and traces.
//!
//! `set x = 1 for 500 ms if revision 4 6`, `delete x if exists`, `renew x for 500 ms unless revision 4`,
//! `set x = 1 if absent` and `read x`. Keys and values are single words.

use core::fmt;

use quorumscope_base::types::TimeDelta;

use super::{Action, Condition, Operation, Revisions, Update};

const MICROS_PER_MILLI: u64 = 1_000;

impl Operation {
    /// Parses the text form of an update or a read.
    #[must_use]
    pub fn from_text(text: &str) -> Option<Self> {
        let words: Vec<&str> = text.split_whitespace().collect();
        // The head is `set KEY = VALUE`, or else a verb and a key.
        let head_len = if words.first() == Some(&"set") { 4 } else { 2 };
        let (head, mut clauses) = words.split_at_checked(head_len)?;

        let mut ttl = None;
        if let ["for", number, "ms", after_ttl @ ..] = clauses {
            let millis: u64 = number.parse().ok()?;
            ttl = Some(TimeDelta(millis.checked_mul(MICROS_PER_MILLI)?));
            clauses = after_ttl;
        }

        let (key, action) = match (head, ttl) {
            (["read", key], None) if clauses.is_empty() => return Some(Self::Read { key: (*key).into() }),
            (["set", key, "=", value], ttl) => (key, Action::Set { value: String::from(*value).into(), ttl }),
            (["delete", key], None) => (key, Action::Delete),
            (["renew", key], Some(ttl)) => (key, Action::Renew { ttl }),
            _ => return None,
        };
        let condition = parse_condition(clauses)?;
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
            write!(f, " for {} ms", ttl.0 / MICROS_PER_MILLI)?;
        }
        match &condition.one_of {
            Some(Revisions::Any) => f.write_str(" if exists")?,
            Some(Revisions::These(revisions)) => write_revision_clause(f, "if", revisions)?,
            None => {}
        }
        match &condition.none_of {
            Some(Revisions::Any) => f.write_str(" if absent")?,
            Some(Revisions::These(revisions)) => write_revision_clause(f, "unless", revisions)?,
            None => {}
        }
        Ok(())
    }
}

fn write_revision_clause(f: &mut fmt::Formatter<'_>, keyword: &str, revisions: &[u64]) -> fmt::Result {
    write!(f, " {keyword} revision")?;
    for revision in revisions {
        write!(f, " {revision}")?;
    }
    Ok(())
}

#[cfg(test)]
#[test]
fn operation_text_round_trips_and_rejects_invalid() {
    let valid_texts = [
        "read x",
        "set if = for if absent",
        "delete x if exists unless revision 4 6",
        "renew x for 5 ms if revision 2",
    ];
    for text in valid_texts {
        assert_eq!(Operation::from_text(text).map(|operation| operation.to_string()).as_deref(), Some(text));
    }

    let invalid_texts =
        ["", "set x 1", "renew x", "delete x for 5 ms", "read x if exists", "delete x if exists if revision 2"];
    for text in invalid_texts {
        assert_eq!(Operation::from_text(text), None, "{text}");
    }
}
