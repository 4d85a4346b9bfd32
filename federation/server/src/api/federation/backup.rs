//! Admin endpoint for backing up a federation.

use super::FederationService;
use crate::federation::backup::{COPY_ORDER, save};
use quorumscope_server::api::body::{self, Response};
use quorumscope_server::api::problem::Problem;

impl FederationService {
    /// Only one backup runs at a time, because each keeps a copy of the state in memory until it is downloaded.
    pub(super) async fn backup(&self) -> Result<Response, Problem> {
        let busy = |_| Problem::busy("another backup is in progress; try again later");
        let permit = self.backups.clone().try_acquire_owned().map_err(busy)?;
        let mut copies = Vec::new();
        for group in COPY_ORDER {
            self.catch_up_with(group).await?;
            let copy = self.with(move |local| local.copy(group)).await?;
            copies.push(copy.ok_or_else(|| Problem::busy("this node is installing a snapshot; try again later"))?);
        }
        let config = self.config.clone();
        let peers = self.peers.clone();
        let encode = move || Some(body::guarded(save(&config, &peers, copies)?.encode(), permit));
        let bytes = tokio::task::spawn_blocking(encode).await.ok().flatten().ok_or_else(Problem::stopped)?;
        Ok(body::full(body::BYTES, bytes))
    }
}
