//! `GET /kv`: the keys with a prefix, in pages.
//!
//! The node reads only prefixes that the token covers. So neither a page nor its `more` tells of any other key.

use hyper::http::request::Parts;
use quorumscope_core::machine::kv::{Item, List};
use serde::Serialize;

use super::fields::{self, Fields};
use super::{Backend, MAX_KEY_BYTES, MAX_PAGE_KEYS, consistency, decode, is_reserved};
use crate::server::api::body::Response;
use crate::server::api::endpoint::parameter;
use crate::server::api::problem::Problem;
use crate::server::api::shell::Api;
use crate::setup::token::{Capability, Operation};

#[derive(Serialize)]
struct Listed<'a> {
    items: Vec<Fields<'a>>,
    more: bool,
    cursor: String,
}

impl<S: Backend> Api<S> {
    /// A page has the keys of one of the token's prefixes. So it comes from one read.
    pub(super) async fn list(&self, scope: S::Scope, by: &Capability, head: &Parts) -> Result<Response, Problem> {
        let (prefix, after) = (key_parameter(head, "prefix")?.unwrap_or_default(), key_parameter(head, "after")?);
        let invalid = || Problem::malformed(format!("limit must be a whole number from 1 to {MAX_PAGE_KEYS}"));
        let limit = parameter(head, "limit")?.map_or(Some(MAX_PAGE_KEYS), |text| text.parse().ok());
        let limit = limit.filter(|limit| (1..=MAX_PAGE_KEYS).contains(limit)).ok_or_else(invalid)?;
        let (how, mut prefixes, mut first) = (consistency(head)?, visible(by, &prefix)?.into_iter().peekable(), None);
        let (mut found, mut more) = (Vec::new(), false);
        while found.is_empty()
            && let Some(prefix) = prefixes.next()
        {
            // `after` lies at or beyond the next prefix, and so beyond all keys of this one.
            if prefixes.peek().is_some_and(|next| Some(*next) <= after.as_deref()) {
                continue;
            }
            let (page, cursor) =
                S::list(self, scope, List { prefix: prefix.into(), after: after.clone(), limit }, how).await?;
            first.get_or_insert(cursor);
            (found, more) = (page.items, page.more || prefixes.peek().is_some());
        }
        let items = found.iter().map(|(key, item)| self.describe(key, item)).collect();
        let listed = Listed { items, more, cursor: first.map(|cursor| cursor.to_string()).unwrap_or_default() };
        let bytes = fields::encode(&listed, found.iter().map(|(key, item)| key.len() + item.value.len() + 64).sum());
        let charge = self.bodies.take(bytes.capacity())?;
        Ok(fields::respond(bytes, charge))
    }

    fn describe<'a>(&self, key: &'a str, item: &'a Item) -> Fields<'a> {
        let fields = Fields { revision: Some(item.revision), ..Fields::of(key) };
        fields.with_value(&item.value, S::remaining(self, item))
    }
}

/// A query parameter that holds a key or its beginning. As in a form, `+` stands for a space.
pub(super) fn key_parameter(head: &Parts, name: &str) -> Result<Option<String>, Problem> {
    match parameter(head, name)?.map(|text| decode(&text.replace('+', " "))).transpose()? {
        Some(text) if text.len() > MAX_KEY_BYTES => Err(Problem::too_large(name, MAX_KEY_BYTES)),
        Some(text) if is_reserved(&text) => Err(Problem::malformed(format!("{name} must not start with NUL"))),
        text => Ok(text),
    }
}

/// The parts of `prefix` that the token may get. They are sorted and disjoint, and there is at least one.
pub(super) fn visible<'a>(by: &'a Capability, prefix: &'a str) -> Result<Vec<&'a str>, Problem> {
    if by.allows(Operation::Get, prefix) {
        return Ok(vec![prefix]);
    }
    let within = |own: &&str| own.starts_with(prefix) && by.allows(Operation::Get, own) && !is_reserved(own);
    let mut parts: Vec<_> = by.prefixes.iter().map(String::as_str).filter(within).collect();
    parts.sort_unstable();
    parts.dedup_by(|longer, shorter| longer.starts_with(*shorter));
    if parts.is_empty() {
        return Err(Problem::forbidden("this client may not use get on any key with this prefix"));
    }
    Ok(parts)
}
