//! The lists below the picture of a cluster with browser tabs: the latest requests, and the latest rejections.

use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{ClientId, TimeDelta};
use quorumscope_lab::state::OperationView;
use quorumscope_view::{Rejection, View, view_model};
use yew::prelude::*;

use crate::clients::view::{latest_operations, outcome_style};
use crate::live::text;
use crate::shared::Shared;

/// The number of requests that fit into one row of a projector.
const MAX_REQUESTS: usize = 4;

/// The number of rejections that are listed.
const MAX_REJECTIONS: usize = 3;

/// A rejection stays on the stage for this long.
const REJECTION_LIFETIME: TimeDelta = TimeDelta::from_secs(60);

/// The latest requests, with their senders' names and their outcomes.
pub fn request_list(view: &Shared<View>) -> Html {
    let request_card = |(client, operation): (ClientId, &OperationView)| {
        let status = view_model::request_status(operation);
        let (class, symbol) = outcome_style(status.glyph);
        html! {
            <li {class}>
                <b>{ view.names.given(Endpoint::Client(client)).unwrap_or(text::PRESENTER) }</b>
                <code>{ status.request }</code>
                <span><i aria-hidden="true">{ symbol }</i>{ status.state }</span>
            </li>
        }
    };
    let latest_requests = latest_operations(view)
        .into_iter()
        .filter(|(_, request)| !request.operation.opens_session())
        .take(MAX_REQUESTS);
    html! { <ul class="requests" aria-label={text::REQUESTS} data-testid="requests">{ for latest_requests.map(request_card) }</ul> }
}

/// The recent rejections, from the records of honest nodes and their clients.
pub fn rejection_table(view: &Shared<View>) -> Html {
    let row = |rejection: &Rejection| {
        let (subject, reason) = rejection.describe(&view.names);
        html! {
            <tr>
                <th scope="row">{ subject }</th>
                <td>{ text::endpoint_list(&rejection.by, &view.names) }</td>
                <td>{ reason }</td>
            </tr>
        }
    };
    let recent_rejections =
        view.tabs.rejections.iter().rev().filter(|rejection| view.at - rejection.at < REJECTION_LIFETIME);
    let rows: Vec<Html> = recent_rejections.take(MAX_REJECTIONS).map(row).collect();
    html! {
        if !rows.is_empty() {
            <table class="rejections" data-testid="rejections">
                <thead><tr>{ for text::REJECTION_COLUMNS.map(|title| html! { <th scope="col">{ title }</th> }) }</tr></thead>
                <tbody>{ for rows }</tbody>
            </table>
        }
    }
}
