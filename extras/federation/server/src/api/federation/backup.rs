//! Admin endpoint for backing up a federation.

use super::FederationService;
use crate::federation::backup::{COPY_ORDER, build_backup};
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
            let copy = self.on_event_loop(move |local| local.copy_state(group)).await?;
            copies.push(copy.ok_or_else(|| Problem::busy("this node is installing a snapshot; try again later"))?);
        }

        let config = self.config.clone();
        let peers = self.peers.clone();
        let encode_backup = move || {
            let backup = build_backup(&config, &peers, copies)?;
            Some(body::guarded(backup.encode(), permit))
        };
        let Ok(Some(bytes)) = tokio::task::spawn_blocking(encode_backup).await else { return Err(Problem::stopped()) };
        Ok(body::full(body::BYTES, bytes))
    }
}
