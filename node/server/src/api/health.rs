//! The `/health` and `/ready` endpoints.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::extract::State;
use hyper::StatusCode;
use quorumscope_node::runtime::health::{self, Checks};
use serde::Serialize;
use utoipa::openapi::{ObjectBuilder, Type};
use utoipa::{PartialSchema as _, ToSchema};

use super::body::{self, Response};
use super::openapi::uniform_object;
use super::problem::Problem;
use super::service::Service;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Health {
    Healthy,
    Warning,
    Critical,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Check {
    status: Health,
    detail: String,
}

#[derive(Serialize, ToSchema)]
pub(super) struct HealthReport {
    /// The worst status of all checks.
    status: Health,
    #[schema(schema_with = checks_schema)]
    checks: BTreeMap<&'static str, Check>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct Readiness {
    #[schema(schema_with = always_true)]
    ready: bool,
}

impl From<health::Check> for Check {
    fn from(check: health::Check) -> Self {
        let status = match check.status {
            health::Health::Healthy => Health::Healthy,
            health::Health::Warning => Health::Warning,
            health::Health::Critical => Health::Critical,
        };
        Self { status, detail: check.detail }
    }
}

pub(super) async fn ready<S: Service>(State(api): State<Arc<S>>) -> Result<Response, Problem> {
    match api.checks().await?.not_ready {
        Some((_, reason)) => Err(Problem::unavailable("not-ready", reason)),
        None => Ok(body::json(&Readiness { ready: true })),
    }
}

pub(super) async fn health<S: Service>(State(api): State<Arc<S>>) -> Response {
    // `None` if the node's event loop is unresponsive.
    let checks = api.checks().await.ok();
    let (status, detail) = match checks {
        Some(_) => (Health::Healthy, "the node has no replica"),
        None => (Health::Critical, "the node is not responding"),
    };

    let mut checks_by_name = BTreeMap::new();
    for name in Checks::names() {
        checks_by_name.insert(name, Check { status, detail: detail.into() });
    }
    for (name, check) in checks.unwrap_or_default().by_name {
        checks_by_name.insert(name, check.into());
    }

    let worst_status = checks_by_name.values().map(|check| check.status).max().unwrap_or(status);
    let mut response = body::json(&HealthReport { status: worst_status, checks: checks_by_name });
    if worst_status == Health::Critical {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}

fn checks_schema() -> ObjectBuilder {
    uniform_object(Checks::names(), Check::schema())
}

fn always_true() -> ObjectBuilder {
    ObjectBuilder::new().schema_type(Type::Boolean).enum_values(Some([true]))
}
