//! The parts of `quorumscope admin` for clusters with several groups.

use std::time::Instant;

use quorumscope_server::api::client::Client;
use quorumscope_server::backup::groups::{GroupsBackup, Level};
use serde_json::Value;

use super::names;
use crate::failure::Failure;

/// Retries a membership change until no group is pending, and returns the last response.
pub(super) async fn change(client: &mut Client, change: &Value) -> Result<Value, Failure> {
    let deadline = Instant::now() + client.timeout();
    loop {
        let response = client.post("/raft/members", change).await?;
        let pending = names(&response["pending"]).collect::<Vec<_>>().join(", ");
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
pub(super) async fn complete(
    client: &Client,
    saved: &mut Option<GroupsBackup>,
    skipped: &[String],
) -> Result<(), Failure> {
    let (parts, lacking) = match saved {
        Some(GroupsBackup::Federation { parts, lacking }) => (parts, lacking),
        Some(GroupsBackup::Shards { .. }) | None => (&mut Vec::new(), &mut Vec::new()),
    };
    if let Some(name) = skipped.iter().find(|name| lacking.iter().all(|(region, _)| region != *name)) {
        return Err(Failure::input(format!("{name} is not another region in this backup; remove --skip-region")));
    }
    for (name, endpoints) in lacking.extract_if(.., |(name, _)| !skipped.contains(name)).collect::<Vec<_>>() {
        let failed = |reason: &dyn std::fmt::Display| {
            let advice = format!("start its voters, or pass --skip-region {name}");
            Failure::environment(format!("cannot back up region {name} ({reason}); {advice}"))
        };
        let mut region =
            client.with_endpoints(endpoints).ok_or_else(|| failed(&"the gateway knows none of its nodes"))?;
        let bytes = region.backup().await.map_err(|error| failed(&error))?;
        match GroupsBackup::decode(&bytes).map_err(|error| failed(&error))? {
            Some(GroupsBackup::Federation { parts: own, .. })
                if own.iter().all(|it| it.level == Level::Region(name.clone())) =>
            {
                parts.extend(own);
            }
            Some(_) | None => return Err(failed(&"a different cluster responded")),
        }
    }
    Ok(())
}
