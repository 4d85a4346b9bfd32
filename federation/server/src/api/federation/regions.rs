//! Routes requests between the regional and global levels of a federation.
//!
//! Gateways serve global agents, and a region's nodes serve that region's agents. A regional node redirects to a
//! gateway if the request has `?global=true` or names an agent that the region does not have. In a gateway's responses,
//! node IDs are replaced by region names.

use hyper::StatusCode;
use hyper::http::request::Parts;
use quorumscope_core::types::NodeId;
use serde::Serialize;
use serde_json::{Value, json};

use super::{Admin, FederationService, Route, agents};
use quorumscope_server::api::endpoint::parameter;
use quorumscope_server::api::problem::Problem;

impl FederationService {
    /// Rejects or redirects a request that belongs to the other level (regional or global).
    pub(super) fn check_level(&self, route: Route, id: &str, head: &Parts) -> Result<(), Problem> {
        let global = match route {
            Route::Status | Route::Admin(Admin::List | Admin::Spawn | Admin::Upload) => {
                let wrong = |_| Problem::malformed("global must be true or false");
                parameter(head, "global")?.map_or(Ok(false), str::parse).map_err(wrong)?
            }
            Route::Mailbox | Route::Acknowledge => false,
            _ => self.is_in_region() && agents::number(id).is_some_and(|id| id.is_global()),
        };
        let rejected = |detail| Problem::conflict("refused", detail);
        let problem = match route {
            _ if self.is_in_region() && global => self.to_gateway(),
            _ if !self.is_gateway() && global => rejected("this federation has no regions; omit --global"),
            _ if !self.is_gateway() => return Ok(()),
            Route::Admin(Admin::Spawn) if !global => {
                rejected("a gateway starts only global agents; add --global, or use a region's client-REGION.toml")
            }
            Route::Mailbox | Route::Acknowledge | Route::Admin(Admin::Mailboxes) => rejected(
                "mailboxes belong to a region; send the request to one of its nodes, for example with its \
                 client-REGION.toml",
            ),
            Route::Join
            | Route::Admin(Admin::Invite | Admin::Leave | Admin::Quarantine | Admin::Promote | Admin::Demote) => {
                rejected(
                    "the regions and their gateways are fixed; to change a region's nodes, use its client-REGION.toml",
                )
            }
            _ => return Ok(()),
        };
        if !matches!(route, Route::Join) {
            self.authenticate(&head.headers)?;
        }
        Err(problem)
    }

    /// Turns a `no-agent` error into a redirect to a gateway, because `id` may name a global agent. Requests to end an
    /// agent are not redirected: a retry would end a global agent with the same name.
    pub(super) fn or_global(&self, route: Route, id: &str, problem: Problem) -> Problem {
        match route {
            _ if !self.is_in_region() || id.is_empty() || problem.code() != "no-agent" => problem,
            Route::Admin(Admin::Delete) => {
                let detail =
                    "no running agent in this region has this name; to delete a global agent, use its id, such as g1";
                Problem::new(StatusCode::NOT_FOUND, "no-agent", detail)
            }
            _ => self.to_gateway(),
        }
    }

    /// Returns this node's gateway if connected, otherwise any connected gateway. A gateway returns itself.
    pub(super) fn gateway(&self) -> Option<NodeId> {
        let (regions, own) = (&self.config.cluster.regions, self.config.node.id);
        let reached = self.peers.list().into_iter().filter(|peer| peer.connected).map(|peer| peer.node).chain([own]);
        reached.filter(|node| regions.is_gateway(*node)).min_by_key(|node| Some(*node) != regions.gateway_of(own))
    }

    /// Parses a migration target: a node ID, or a region name on a gateway.
    pub(super) fn parse_target(&self, name: &str) -> Result<NodeId, Problem> {
        let regions = &self.config.cluster.regions;
        let problem = match (self.is_gateway(), name.parse()) {
            (true, _) => format!("a global agent can only move to a region; specify one of {}", regions.0.join(", ")),
            (false, Ok(node)) => return Ok(node),
            (false, Err(_)) => "this agent can only move to a node of its federation; specify a node such as n2".into(),
        };
        regions.named(name).filter(|_| self.is_gateway()).ok_or_else(|| Problem::conflict("refused", problem))
    }

    /// On a gateway, replaces node IDs with region names in a JSON response about agents.
    pub(super) fn by_region(&self, response: impl Serialize) -> Value {
        let mut response = json!(response);
        if self.is_gateway() {
            self.rename(&mut response);
        }
        response
    }

    /// On a gateway, replaces node IDs with region names in `text`.
    pub(super) fn with_regions(&self, text: &str) -> String {
        let rename = |part: &str| {
            let word = part.trim_end_matches(|letter: char| !letter.is_alphanumeric());
            let gateway = word.parse().ok().filter(|_| self.is_gateway());
            part.replacen(word, gateway.and_then(|it| self.config.cluster.regions.name_of(it)).unwrap_or(word), 1)
        };
        text.split_inclusive(char::is_whitespace).map(rename).collect()
    }

    fn rename(&self, value: &mut Value) {
        match value {
            Value::String(text) => *text = self.with_regions(text),
            Value::Array(items) => items.iter_mut().for_each(|item| self.rename(item)),
            Value::Object(fields) => {
                fields.iter_mut().filter(|(key, _)| *key != "name").for_each(|(_, field)| self.rename(field));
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

    fn to_gateway(&self) -> Problem {
        let cut = || {
            Problem::unavailable(
                "no-leader",
                "only gateways know the global agents, and no gateway responds; try again",
            )
        };
        self.gateway().map_or_else(cut, |gateway| Problem::not_leader(Some(gateway)))
    }
}
