//! Service requests between the regional and global levels of a federation.
//!
//! Gateways serve global agents, and a region's nodes serve that region's agents. A regional node redirects to a
//! gateway if the request has `?global=true` or names an agent that the region does not have. In a gateway's responses,
//! node IDs are replaced by region names.
//!
//! The extractors reject or redirect a request that belongs to the other level, but only if its token is valid.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use hyper::StatusCode;
use hyper::http::request::Parts;
use quorumscope_core::types::NodeId;
use quorumscope_server::api::endpoint::parameter;
use quorumscope_server::api::extract::Segment;
use quorumscope_server::api::problem::Problem;
use serde::Serialize;
use serde_json::{Value, json};

use super::{FederationService, agents};

/// The index of the path segment that names an agent or a mailbox, as in `/federation/agents/{id}`.
const NAME_SEGMENT: usize = 3;

/// The name or ID of an agent, from the path.
pub(super) struct AgentPath(pub(super) String);

/// The name of a mailbox, from the path. It is empty in a listing. A gateway has no mailboxes.
pub(super) struct MailboxPath(pub(super) String);

/// The level that the query parameter `global` selects.
pub(super) struct SelectedLevel {
    is_global: bool,
}

/// Like [`SelectedLevel`], but a gateway requires `global`.
pub(super) struct SpawnLevel;

/// A level whose nodes can change, which excludes the gateways.
pub(super) struct MembershipLevel;

impl FromRequestParts<Arc<FederationService>> for AgentPath {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<FederationService>) -> Result<Self, Problem> {
        let Ok(Segment(id)) = Segment::<NAME_SEGMENT>::from_request_parts(head, api).await;
        if api.is_in_region() && agents::parse_agent_id(&id).is_some_and(|id| id.is_global()) {
            api.authenticate(head)?;
            return Err(api.gateway_redirect());
        }
        Ok(Self(id))
    }
}

impl FromRequestParts<Arc<FederationService>> for MailboxPath {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<FederationService>) -> Result<Self, Problem> {
        if api.is_gateway() {
            api.authenticate(head)?;
            let detail = "mailboxes belong to a region; send the request to one of its nodes, for example with its \
                client-REGION.toml";
            return Err(Problem::conflict("refused", detail));
        }
        let Ok(Segment(name)) = Segment::<NAME_SEGMENT>::from_request_parts(head, api).await;
        Ok(Self(name))
    }
}

impl FromRequestParts<Arc<FederationService>> for SelectedLevel {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<FederationService>) -> Result<Self, Problem> {
        let is_global = match parameter(head, "global")? {
            None | Some("false") => false,
            Some("true") => true,
            Some(_) => return Err(Problem::malformed("global must be true or false")),
        };
        if is_global && !api.is_gateway() {
            api.authenticate(head)?;
            if api.is_in_region() {
                return Err(api.gateway_redirect());
            }
            return Err(Problem::conflict("refused", "this federation has no regions; omit --global"));
        }
        Ok(Self { is_global })
    }
}

impl FromRequestParts<Arc<FederationService>> for SpawnLevel {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<FederationService>) -> Result<Self, Problem> {
        let level = SelectedLevel::from_request_parts(head, api).await?;
        if api.is_gateway() && !level.is_global {
            api.authenticate(head)?;
            let detail = "a gateway starts only global agents; add --global, or use a region's client-REGION.toml";
            return Err(Problem::conflict("refused", detail));
        }
        Ok(Self)
    }
}

impl FromRequestParts<Arc<FederationService>> for MembershipLevel {
    type Rejection = Problem;

    async fn from_request_parts(head: &mut Parts, api: &Arc<FederationService>) -> Result<Self, Problem> {
        api.authenticate(head)?;
        api.check_membership_level()?;
        Ok(Self)
    }
}

impl FederationService {
    pub(super) fn check_membership_level(&self) -> Result<(), Problem> {
        if self.is_gateway() {
            let detail =
                "the regions and their gateways are fixed; to change a region's nodes, use its client-REGION.toml";
            return Err(Problem::conflict("refused", detail));
        }
        Ok(())
    }

    /// Redirects to a gateway if the region has no agent `id`, because that may be the name of a global agent.
    pub(super) fn redirect_if_global<T>(&self, id: &str, result: Result<T, Problem>) -> Result<T, Problem> {
        if self.may_be_global(id, &result) { Err(self.gateway_redirect()) } else { result }
    }

    /// Like [`Self::redirect_if_global`], for a deletion. It is not redirected: a retry would delete a global agent
    /// with the same name.
    pub(super) fn suggest_id_if_global<T>(&self, id: &str, result: Result<T, Problem>) -> Result<T, Problem> {
        if self.may_be_global(id, &result) {
            let detail =
                "no running agent in this region has this name; to delete a global agent, use its id, such as g1";
            return Err(Problem::new(StatusCode::NOT_FOUND, "no-agent", detail));
        }
        result
    }

    fn may_be_global<T>(&self, id: &str, result: &Result<T, Problem>) -> bool {
        let is_unknown = matches!(result, Err(problem) if problem.code() == "no-agent");
        is_unknown && self.is_in_region() && !id.is_empty()
    }

    /// Returns this node's gateway if connected, otherwise any connected gateway. A gateway returns itself.
    pub(super) fn reachable_gateway(&self) -> Option<NodeId> {
        let regions = &self.config.cluster.regions;
        let local_node = self.config.node.id;
        let connected_peers = self.peers.list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node);
        let gateways: Vec<_> = connected_peers.chain([local_node]).filter(|node| regions.is_gateway(*node)).collect();
        match regions.gateway_of(local_node) {
            Some(preferred) if gateways.contains(&preferred) => Some(preferred),
            _ => gateways.first().copied(),
        }
    }

    /// Parses a migration target: a node ID, or a region name on a gateway.
    pub(super) fn parse_target(&self, name: &str) -> Result<NodeId, Problem> {
        if !self.is_gateway() {
            let detail = "this agent can only move to a node of its federation; specify a node such as n2";
            return name.parse().map_err(|_| Problem::conflict("refused", detail));
        }
        let regions = &self.config.cluster.regions;
        regions.gateway_by_name(name).ok_or_else(|| {
            let detail = format!("a global agent can only move to a region; specify one of {}", regions.0.join(", "));
            Problem::conflict("refused", detail)
        })
    }

    /// On a gateway, replaces node IDs with region names in a JSON response about agents.
    pub(super) fn json_with_region_names(&self, response: impl Serialize) -> Value {
        let mut response = json!(response);
        if self.is_gateway() {
            self.replace_node_ids(&mut response);
        }
        response
    }

    /// On a gateway, replaces node IDs with region names in `text`.
    pub(super) fn text_with_region_names(&self, text: &str) -> String {
        if !self.is_gateway() {
            return text.to_owned();
        }
        let mut renamed = String::new();
        for part in text.split_inclusive(char::is_whitespace) {
            let word = part.trim_end_matches(|letter: char| !letter.is_alphanumeric());
            if let Ok(node) = word.parse()
                && let Some(region) = self.config.cluster.regions.name_of(node)
            {
                renamed += &part.replacen(word, region, 1);
            } else {
                renamed += part;
            }
        }
        renamed
    }

    fn replace_node_ids(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.text_with_region_names(text),
            Value::Array(items) => {
                for item in items {
                    self.replace_node_ids(item);
                }
            }
            Value::Object(fields) => {
                for (key, field) in fields {
                    if key != "name" {
                        self.replace_node_ids(field);
                    }
                }
            }
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    pub(super) fn is_gateway(&self) -> bool {
        self.config.cluster.regions.is_gateway(self.config.node.id)
    }

    fn is_in_region(&self) -> bool {
        !self.config.cluster.regions.0.is_empty() && !self.is_gateway()
    }

    fn gateway_redirect(&self) -> Problem {
        match self.reachable_gateway() {
            Some(gateway) => Problem::not_leader(Some(gateway)),
            None => {
                let detail = "only gateways know the global agents, and no gateway responds; try again";
                Problem::unavailable("no-leader", detail)
            }
        }
    }
}
