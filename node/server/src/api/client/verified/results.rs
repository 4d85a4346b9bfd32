//! The verified key operations. They return the same results and errors as the unverified ones.
//!
//! Each operation first runs the replicas' checks locally, so that an invalid request is not sent.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::machine::kv::{Action, Cursor, Item, ListRequest, Operation, Update, WriteResult};
use quorumscope_core::types::WallTime;

use super::{RequestBody, VerifyingClient};
use crate::api::client::{ClientError, Entry, Page, WriteResponse, unexpected_response};
use crate::api::keys::{NO_KEY, unmet_condition};
use crate::signed::{Rejection, RequestResult};

impl VerifyingClient {
    pub(crate) async fn update(
        self: &Arc<Self>,
        update: Update,
        prefers_one_off: bool,
    ) -> Result<WriteResponse, ClientError> {
        let is_delete = update.action == Action::Delete;
        let is_renewal = matches!(update.action, Action::Renew { .. });
        let body = RequestBody { prefers_one_off, ..self.checked_body(update.into())? };
        let (index, result) = self.submit(body).await?;
        let RequestResult::Written { term, written: write_result, previous } = result else {
            // The local checks have passed, so the rejection depends on time. An earlier copy may have succeeded.
            return Err(ClientError::Unknown(to_client_error(&result).to_string()));
        };

        let no_key = || ClientError::Rejected { status: 404, code: "no-key".into(), detail: NO_KEY.into() };
        match write_result {
            WriteResult::Done { revision, existed } => {
                let replaced_value = existed && !is_renewal;
                let previous_omitted = replaced_value && previous.is_none();
                Ok(WriteResponse {
                    index: index.0,
                    term: term.0,
                    revision: if is_delete { None } else { Some(revision) },
                    previous: if replaced_value { Some(previous.unwrap_or_default()) } else { None },
                    previous_omitted,
                })
            }
            WriteResult::NoKey => Err(no_key()),
            WriteResult::Unmet { current: None } if is_renewal => Err(no_key()),
            // Replicas replace the revision with 0 if the client may not read the key.
            WriteResult::Unmet { current } => {
                Err(ClientError::ConditionFailed(unmet_condition(current, current != Some(0))))
            }
            WriteResult::Full => Err(unexpected_response()),
        }
    }

    pub(crate) async fn entry(self: &Arc<Self>, key: &str) -> Result<Option<Entry>, ClientError> {
        let (_, result) = self.submit(self.checked_body(Operation::Read { key: key.into() })?).await?;
        let RequestResult::Item { item, now } = result else { return Err(to_client_error(&result)) };
        Ok(item.map(|item| to_entry(key.into(), item, now)))
    }

    pub(crate) async fn list(self: &Arc<Self>, list: ListRequest) -> Result<Page, ClientError> {
        Rejection::check_list(&list, &self.credential()?.capability)?;
        let (_, result) = self.submit(RequestBody { list: Some(list), ..RequestBody::default() }).await?;
        let RequestResult::Page { page, revision, now } = result else { return Err(to_client_error(&result)) };
        let entries = page.items.into_iter().map(|(key, item)| to_entry(key, item, now)).collect();
        Ok(Page { entries, more: page.more, cursor: Cursor::after(revision).to_string() })
    }

    fn checked_body(&self, operation: Operation) -> Result<RequestBody, ClientError> {
        Rejection::check_operation(&operation, &self.credential()?.capability)?;
        let is_write = matches!(operation, Operation::Update(_));
        let adds_data = operation.adds_data();
        Ok(RequestBody { command: operation.encode(), is_write, adds_data, ..RequestBody::default() })
    }
}

fn to_entry(key: String, item: Item, now: WallTime) -> Entry {
    let ttl = item.remaining_ttl(now).map(|ttl| Duration::from_millis(ttl.0.div_ceil(1_000)));
    Entry { key, value: item.value, revision: item.revision, ttl }
}

/// The error for a result that is not the kind that its request asked for.
pub(super) fn to_client_error(result: &RequestResult) -> ClientError {
    if let RequestResult::Rejected(rejection) = result { (*rejection).into() } else { unexpected_response() }
}

impl From<Rejection> for ClientError {
    fn from(rejection: Rejection) -> Self {
        let (status, code) = match rejection {
            Rejection::Malformed | Rejection::InvalidKey | Rejection::InvalidTtl | Rejection::InvalidLimit => {
                (400, "malformed")
            }
            Rejection::Expired => (401, "unauthorized"),
            Rejection::Forbidden(_) => (403, "forbidden"),
            Rejection::NoSession => (409, "no-session"),
            Rejection::Declined => (409, "declined"),
            Rejection::OneOffExpired => (504, "expired"),
            Rejection::KeyTooLarge | Rejection::ValueTooLarge => (413, "too-large"),
        };
        Self::Rejected { status, code: code.into(), detail: rejection.to_string() }
    }
}
