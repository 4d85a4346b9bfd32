//! The parts of `quorumscope admin` for clusters with several groups.

use std::time::Instant;

use quorumscope_server::api::client::Client;
use quorumscope_server::backup::groups::{GroupsBackup, Level};
use serde_json::Value;

use super::node_names;
use crate::failure::Failure;

/// Retries a membership change until no group is pending, and returns the last response.
pub(super) async fn change_membership(client: &mut Client, change: &Value) -> Result<Value, Failure> {
    let deadline = Instant::now() + client.timeout();
    loop {
        let response = client.post("/raft/members", change).await?;
        let pending = node_names(&response["pending"]).collect::<Vec<_>>().join(", ");
        if pending.is_empty() {
            return Ok(response);
        }
        if Instant::now() >= deadline {
            let advice = "check `admin status`, and repeat the command to wait longer";
            return Err(Failure::environment(format!(
                "the change is committed but still in progress in {pending}; {advice}"
            )));
        }
    }
}

/// Adds each region's backup to a gateway's backup, except for the `skipped` regions.
pub(super) async fn add_region_backups(
    client: &Client,
    backup: &mut Option<GroupsBackup>,
    skipped: &[String],
) -> Result<(), Failure> {
    let (parts, missing_regions) = match backup {
        Some(GroupsBackup::Federation { parts, missing_regions: lacking }) => (parts, lacking),
        Some(GroupsBackup::Shards { .. }) | None => (&mut Vec::new(), &mut Vec::new()),
    };
    if let Some(name) = skipped.iter().find(|name| missing_regions.iter().all(|(region, _)| region != *name)) {
        return Err(Failure::input(format!("{name} is not another region in this backup; remove --skip-region")));
    }

    let regions_to_fetch: Vec<_> = missing_regions.extract_if(.., |(name, _)| !skipped.contains(name)).collect();
    for (name, endpoints) in regions_to_fetch {
        let region_failure = |reason: &dyn std::fmt::Display| {
            let advice = format!("start its voters, or pass --skip-region {name}");
            Failure::environment(format!("cannot back up region {name} ({reason}); {advice}"))
        };
        let mut region_client =
            client.with_endpoints(endpoints).ok_or_else(|| region_failure(&"the gateway knows none of its nodes"))?;
        let bytes = region_client.backup().await.map_err(|error| region_failure(&error))?;
        match GroupsBackup::decode(&bytes).map_err(|error| region_failure(&error))? {
            Some(GroupsBackup::Federation { parts: region_parts, .. })
                if region_parts.iter().all(|part| part.level == Level::Region(name.clone())) =>
            {
                parts.extend(region_parts);
            }
            Some(_) | None => return Err(region_failure(&"a different cluster responded")),
        }
    }
    Ok(())
}
