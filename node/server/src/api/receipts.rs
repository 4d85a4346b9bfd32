//! `POST /bft/requests`: commits a batch of signed requests and returns the results with their receipt.
//!
//! The checks here only keep invalid requests out of the log. The authoritative checks run on every replica; see
//! [`crate::signed`].

use std::sync::Arc;

use axum::extract::{Request, State};
use hyper::StatusCode;
use quorumscope_core::driver::{ProposeError, ProposeResponse};
use quorumscope_node::os::lock;
use quorumscope_node::runtime::handle::Command;

use super::body::{self, BYTES, Response};
use super::problem::Problem;
use super::{KvService, auth, connections};
use crate::signed::{BatchResponse, Execution, MAX_BATCH_BYTES, Rejection, SignedBatch};

pub(super) async fn signed_requests(State(api): State<Arc<KvService>>, request: Request) -> Result<Response, Problem> {
    let Some(authenticator) = &api.authenticator else {
        let detail = "this cluster has no `client_authority`, so it accepts no signed requests; use a token";
        return Err(Problem::new(StatusCode::NOT_FOUND, "unsupported", detail));
    };

    // The sender is still unknown, so the body counts against the memory budget for unverified requests.
    let (head, body) = request.into_parts();
    let (bytes, unverified_charge) = api.limit_unverified(body).read(MAX_BATCH_BYTES).await?;
    let batch = SignedBatch::decode(&bytes).ok_or_else(|| Problem::malformed(Rejection::Malformed.to_string()))?;

    // Authenticate the client.
    let client = lock(authenticator).verify_batch(&batch).ok_or_else(|| {
        Problem::unauthorized("the certificate or the signature is invalid; use a credential of this cluster")
    })?;
    auth::check_expiry(&client.capability, &api.peers)
        .map_err(|_| Problem::unauthorized(Rejection::Expired.to_string()))?;
    connections::mark_authenticated(&head);

    // Move the request to the memory budget for authenticated bodies, until this handler returns.
    let _request_charge = api.bodies.reserve(bytes.len())?;
    drop((bytes, unverified_charge));

    // The timeout and the commit can each fail.
    let commit_result = api.with_timeout(api.commit_batch(&batch)).await?;
    let response = commit_result?.encode();

    // The batch has taken effect, so the status must not promise otherwise. A retry returns the same results.
    let response_charge =
        api.bodies.reserve(response.len()).map_err(|_| unknown_outcome("too many large responses are in flight"))?;
    Ok(body::full(BYTES, body::guarded(response, response_charge)))
}

impl KvService {
    /// Submits each request as one log entry, and collects the receipt for their results.
    async fn commit_batch(&self, batch: &SignedBatch) -> Result<BatchResponse, Problem> {
        let mut commands = Vec::new();
        for (request, bytes) in batch.requests.iter().zip(batch.entries()) {
            let adds_data = request.operation().is_some_and(|operation| operation.adds_data());
            commands.push(Command { bytes, adds_data, timeout: self.timeout() });
        }
        let outcomes = self.context.node.submit_all(commands).await;
        let executions = collect_executions(outcomes)?;

        let indexes = executions.iter().map(|execution| execution.index).collect();
        let receipt = self.context.node.receipt(indexes).await;
        let mut receipt = receipt.ok_or_else(|| unknown_outcome("this replica cannot collect a receipt"))?;

        // Omit the proofs of epochs that the client already knows. An unknown epoch (`None`) sorts before all others.
        receipt.proofs.retain(|proof| Some(proof.epoch) > batch.known_epoch);
        if receipt.proofs.is_empty() {
            receipt.certificates.clear();
        }
        Ok(BatchResponse { executions, receipt })
    }
}

/// Fails unless all requests were executed. The error is a rejection only if none of them can take effect.
fn collect_executions(outcomes: Vec<Result<ProposeResponse, ProposeError>>) -> Result<Vec<Execution>, Problem> {
    let all_rejected = outcomes.iter().all(|outcome| outcome.as_ref().is_err_and(ProposeError::is_rejection));
    let to_execution = |outcome: Result<ProposeResponse, ProposeError>| match outcome {
        Ok(ProposeResponse { index, result, .. }) => Ok(Execution { index, result: result.unwrap_or_default() }),
        Err(error) if error.is_rejection() && !all_rejected => Err(unknown_outcome(&error.to_string())),
        Err(error) => Err(error.into()),
    };
    outcomes.into_iter().map(to_execution).collect()
}

fn unknown_outcome(reason: &str) -> Problem {
    Problem::new(StatusCode::GATEWAY_TIMEOUT, "unknown-outcome", format!("{reason}; send the same batch again"))
}
