//! Renders and writes the files of a cluster.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::PublicKey;

use super::{KeysError, SecretKey, ServerInputs};
use crate::setup::config::{Capacity, Cluster, Member, listen_address};

/// The `lan` profile suits links up to this delay.
const MAX_LAN_LATENCY: Duration = Duration::from_millis(20);

const PUBLIC_MODE: u32 = 0o644;
const SECRET_MODE: u32 = 0o600;

/// Files that are written together.
#[derive(Default)]
pub(super) struct Files {
    pending: Vec<PendingFile>,
}

struct PendingFile {
    path: PathBuf,
    text: String,
    /// The Unix permissions.
    mode: u32,
}

impl Files {
    pub(super) fn add_public(&mut self, path: PathBuf, text: String) {
        self.pending.push(PendingFile { path, text, mode: PUBLIC_MODE });
    }

    pub(super) fn add_secret(&mut self, path: PathBuf, text: String) {
        self.pending.push(PendingFile { path, text, mode: SECRET_MODE });
    }

    pub(super) fn add_key(&mut self, path: PathBuf, key: &SecretKey) {
        self.add_secret(path, key.to_pem());
    }

    /// Writes all files, or none if any already exists. On failure, removes the files that it created.
    pub(super) fn create(&self) -> Result<(), KeysError> {
        if let Some(existing) = self.pending.iter().find(|file| file.path.symlink_metadata().is_ok()) {
            return Err(KeysError::Exists(existing.path.clone()));
        }
        for (position, file) in self.pending.iter().enumerate() {
            if let Err(error) = create_file(&file.path, &file.text, file.mode) {
                for created in &self.pending[..position] {
                    let _ = fs::remove_file(&created.path);
                }
                return Err(KeysError::for_file(&file.path)(error));
            }
        }
        Ok(())
    }
}

fn create_file(path: &Path, text: &str, mode: u32) -> std::io::Result<()> {
    if let Some(dir) = path.parent() {
        fs::create_dir_all(dir)?;
    }
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, mode);
    let mut file = options.write(true).create_new(true).open(path)?;
    // Sync the file: a node that loses its key in a power loss cannot open its own store.
    let result = file.write_all(text.as_bytes()).and_then(|()| file.sync_all());
    if result.is_err() {
        let _ = fs::remove_file(path);
    }
    result
}

/// Replaces a file atomically.
pub(super) fn replace_file(path: &Path, text: &str) -> Result<(), KeysError> {
    let temporary = path.with_extension("tmp");
    fs::write(&temporary, text).and_then(|()| fs::rename(&temporary, path)).map_err(KeysError::for_file(path))
}

/// Quotes a string for TOML, using the fact that a JSON string is also a TOML string.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn to_hex(key: &PublicKey) -> String {
    key.0.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn render_cluster(cluster: &Cluster) -> String {
    let Cluster { id, name, protocol, backup, restored_us, agents, shards, regions, members, .. } = cluster;
    let mut text = format!("[cluster]\nid = \"{id:016x}\"\n");
    if !name.is_empty() {
        text += &format!("name = {}\n", quoted(name));
    }
    text += &format!("protocol = \"{protocol}\"\n");
    if let Some(key) = &cluster.client_authority {
        text += &format!("client_authority = \"{}\"\n", to_hex(key));
    }
    if cluster.signed_writes_only {
        text += "signed_writes_only = true\n";
    }
    if let Some(backup) = backup {
        text += &format!("backup = {}\n", quoted(backup));
    }
    if let Some(restored_us) = restored_us {
        text += &format!("restored_us = {restored_us}\n");
    }
    if let Some(shards) = shards {
        text += &format!("shards = {shards}\n");
    }
    if !regions.0.is_empty() {
        text += &format!("regions = {}\n", serde_json::Value::from(&regions.0[..]));
    }
    if let Some(Capacity { cpu_milli, memory_mib }) = agents {
        text += &format!("\n[cluster.agents]\ncpu_milli = {cpu_milli}\nmemory_mib = {memory_mib}\n");
    }
    for member in members {
        text += &format!("\n[[cluster.member]]\nid = \"{}\"\npeer = \"{}\"\n", member.id, member.peer);
        text += &render_api_and_key(member);
        if let Some(zone) = &member.zone {
            text += &format!("zone = {}\n", quoted(zone));
        }
        text += &format!("role = \"{}\"\n", member.role.name());
    }
    text
}

fn render_api_and_key(member: &Member) -> String {
    let mut text = String::new();
    if let Some(api) = &member.api {
        text += &format!("api = \"{api}\"\n");
    }
    if let Some(key) = &member.key {
        text += &format!("key = \"{}\"\n", to_hex(key));
    }
    text
}

pub(super) fn render_node(whole_cluster: &Cluster, member: &Member, server: Option<&ServerInputs>) -> String {
    let (reference, own_settings) = match server {
        Some(server) => ("docs/reference/node-configuration.md", render_server_settings(whole_cluster, member, server)),
        None => ("The documentation of quorumscope_node::Config", render_application_settings(member)),
    };
    format!(
        r#"# Paths are relative to this file. {reference} lists every key.

{cluster}
[node]
id = "{id}"
data = "data"
{own_settings}"#,
        cluster = render_cluster(whole_cluster),
        id = member.id,
    )
}

/// The rest of an application's `[node]` section, and the sections after it.
fn render_application_settings(member: &Member) -> String {
    format!(
        r#"listen_peer = "{peer}"

[consensus]
profile = "lan"

[credentials]
ca = "ca.crt"
certificate = "node.crt"
key = "node.key"
"#,
        peer = listen_address(&member.peer),
    )
}

/// The rest of a server's `[node]` section, and the sections after it.
fn render_server_settings(whole_cluster: &Cluster, member: &Member, server: &ServerInputs) -> String {
    let ServerInputs { token_key, latency } = server;
    // A region's own groups do not use the delayed links.
    let uses_delayed_links = whole_cluster.regions.gateway_of(member.id).is_none_or(|gateway| gateway == member.id);
    let profile =
        if uses_delayed_links && latency.is_some_and(|latency| latency > MAX_LAN_LATENCY) { "wan" } else { "lan" };
    let latency = latency.map(|latency| match latency.subsec_micros() % 1_000 {
        0 => format!("emulated_latency = \"{}ms\"\n", latency.as_millis()),
        _ => format!("emulated_latency = \"{}us\"\n", latency.as_micros()),
    });
    format!(
        r#"key_file = "node.key"
listen_peer = "{peer}"
listen_api = "{api}"
{latency}
[consensus]
profile = "{profile}"

[federation.tls]
ca = "ca.crt"
certificate = "node.crt"
api = {tls}

[federation.security]
token_key = "{token_key}"
"#,
        peer = listen_address(&member.peer),
        api = listen_address(member.api_address().unwrap_or_default()),
        latency = latency.unwrap_or_default(),
        tls = member.api_uses_tls(),
        token_key = to_hex(token_key),
    )
}

pub(super) fn render_client(cluster: &Cluster) -> String {
    let endpoints: Vec<_> = cluster.members.iter().filter_map(|member| member.api.as_deref()).map(quoted).collect();
    let mut text = format!("endpoints = [{}]\ntoken_file = \"admin.token\"\nca = \"ca.crt\"\n", endpoints.join(", "));
    if cluster.client_authority.is_some() {
        text += &render_trust(cluster);
    }
    text
}

fn render_trust(cluster: &Cluster) -> String {
    let Cluster { id, protocol, members, .. } = cluster;
    let voters: Vec<_> = members.iter().map(|member| quoted(&member.id.to_string())).collect();
    format!(
        r#"credential_file = "admin.credential"

# A result needs the signatures of f+1 voters. Update epoch and voters after a membership change.
[trust]
cluster = "{id:016x}"
protocol = "{protocol}"
epoch = {epoch}
voters = [{voters}]
{replicas}"#,
        // A restored cluster starts in epoch 1.
        epoch = if cluster.backup.is_some() { 1 } else { 0 },
        voters = voters.join(", "),
        replicas = members.iter().map(render_trusted_replica).collect::<String>(),
    )
}

pub(super) fn render_trusted_replica(member: &Member) -> String {
    format!("\n[[trust.replica]]\nid = \"{}\"\n{}", member.id, render_api_and_key(member))
}
