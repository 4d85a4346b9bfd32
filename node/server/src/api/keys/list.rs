//! `GET /kv`: paginated listing of the keys with a given prefix.
//!
//! Only prefixes that the token covers are read, so neither a page nor its `more` flag leaks information about other
//! keys.

use std::sync::Arc;

use axum::extract::State;
use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;
use quorumscope_core::machine::kv::{Item, ListRequest};
use serde::Serialize;
use utoipa::ToSchema;

use super::fields::{self, Fields};
use super::{Backend, MAX_KEY_BYTES, MAX_PAGE_KEYS, consistency_parameter, is_reserved, not_utf8, spec};
use crate::api::body::Response;
use crate::api::endpoint::parameter;
use crate::api::extract::Token;
use crate::api::problem::Problem;
use crate::api::service::ApiState;
use quorumscope_node::setup::token::Capability;

/// An estimate of a listed item's size in JSON, without its key and value.
const ITEM_METADATA_BYTES: usize = 64;

#[derive(Serialize, ToSchema)]
#[schema(as = Page)]
pub(super) struct ListBody<'a> {
    #[schema(schema_with = spec::items_schema)]
    items: Vec<Fields<'a>>,
    /// If true, request the next page with the last key as `after`.
    more: bool,
    #[schema(schema_with = spec::cursor_schema)]
    cursor: String,
}

/// Returns one page. A page never spans two of the token's prefixes, so its keys come from a single read.
pub(super) async fn list<S: Backend>(
    scope: S::Scope,
    State(api): State<Arc<S>>,
    Token(capability): Token,
    head: Parts,
) -> Result<Response, Problem> {
    let prefix = key_parameter(&head, "prefix")?.unwrap_or_default();
    let after = key_parameter(&head, "after")?;
    let limit = limit_parameter(&head)?;
    let read_consistency = consistency_parameter(&head)?;
    let mut prefixes = visible_prefixes(&capability, &prefix)?.into_iter().peekable();

    let mut first_cursor = None;
    let mut page_items = Vec::new();
    let mut more = false;
    while page_items.is_empty()
        && let Some(prefix) = prefixes.next()
    {
        // Skip this prefix: `after` is at or past the next prefix, and therefore past all keys under this one.
        if prefixes.peek().is_some_and(|next| Some(*next) <= after.as_deref()) {
            continue;
        }
        let request = ListRequest { prefix: prefix.into(), after: after.clone(), limit };
        // The first read brings the local replicas up to date for all prefixes.
        let consistency = if first_cursor.is_none() { Some(read_consistency) } else { None };
        let (page, cursor) = api.list(scope, request, consistency).await?;
        first_cursor.get_or_insert(cursor);
        page_items = page.items;
        more = page.more || prefixes.peek().is_some();
    }

    let items = page_items.iter().map(|(key, item)| item_fields(&api, key, item)).collect();
    let cursor = first_cursor.map(|cursor| cursor.to_string()).unwrap_or_default();
    let estimated_bytes = page_items.iter().map(|(key, item)| key.len() + item.value.len() + ITEM_METADATA_BYTES).sum();
    let bytes = fields::encode(&ListBody { items, more, cursor }, estimated_bytes);
    let charge = api.bodies.reserve(bytes.capacity())?;
    Ok(fields::respond(bytes, charge))
}

fn limit_parameter(head: &Parts) -> Result<u32, Problem> {
    let Some(text) = parameter(head, "limit")? else { return Ok(MAX_PAGE_KEYS) };
    match text.parse() {
        Ok(limit @ 1..=MAX_PAGE_KEYS) => Ok(limit),
        _ => Err(Problem::malformed(format!("limit must be a whole number from 1 to {MAX_PAGE_KEYS}"))),
    }
}

fn item_fields<'a>(api: &ApiState, key: &'a str, item: &'a Item) -> Fields<'a> {
    let fields = Fields { revision: Some(item.revision), ..Fields::for_key(key) };
    fields.with_value(&item.value, item.remaining_ttl(api.peers.log_time()))
}

/// Parses a query parameter that contains a key or key prefix. As in form encoding, `+` decodes to a space.
pub(super) fn key_parameter(head: &Parts, name: &str) -> Result<Option<String>, Problem> {
    let Some(encoded) = parameter(head, name)? else { return Ok(None) };
    let encoded = encoded.replace('+', " ");
    let key = percent_decode_str(&encoded).decode_utf8().map_err(|_| not_utf8())?;
    if key.len() > MAX_KEY_BYTES {
        return Err(Problem::too_large(name, MAX_KEY_BYTES));
    }
    if is_reserved(&key) {
        return Err(Problem::malformed(format!("{name} must not start with NUL")));
    }
    Ok(Some(key.into_owned()))
}

/// Narrows `prefix` to the prefixes that the token may read. The result is sorted, disjoint and non-empty.
pub(super) fn visible_prefixes<'a>(capability: &'a Capability, prefix: &'a str) -> Result<Vec<&'a str>, Problem> {
    let prefixes = capability.readable_prefixes(prefix);
    if prefixes.is_empty() {
        return Err(Problem::forbidden("this client may not use get on any key with this prefix"));
    }
    Ok(prefixes)
}
