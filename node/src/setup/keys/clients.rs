//! The files for the clients of a cluster of servers: `token.key`, tokens, credentials and `client.toml`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;

use super::files::{self, Files};
use super::{Authority, KeysError, SecretKey, now_s};
use crate::os::entropy::EntropyError;
use crate::setup::config::{Cluster, Member, Regions};
use crate::setup::credential::{Credential, MAX_CERTIFICATE_BYTES};
use crate::setup::token::{Capability, MAX_TOKEN_BYTES, Operation};

/// How long `admin.token` and `admin.credential` are valid.
pub(super) const ADMIN_LIFETIME: Duration = Duration::from_secs(365 * 86_400);

/// The client configuration in `dir` for this node's federation: `client.toml`, or `client-REGION.toml` for a region.
#[must_use]
pub fn client_file(dir: &Path, regions: &Regions, node: NodeId) -> PathBuf {
    match regions.name_of(node) {
        Some(region) if !regions.is_gateway(node) => dir.join(format!("client-{region}.toml")),
        _ => dir.join("client.toml"),
    }
}

/// Issues a token signed with the token key in `dir`. An empty `prefixes` grants access to all keys.
///
/// # Errors
/// Fails if `dir` was not created by [`generate`](super::generate), the subject is invalid, the lifetime is under a second, or the token
/// would be too large.
pub fn issue_token(
    dir: &Path,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<String, KeysError> {
    let cluster = Cluster::load_for_server(&dir.join("cluster.toml"))?;
    let capability = checked_capability(cluster.id, subject, operations, prefixes, lifetime)?;
    let token = capability.sign(&SecretKey::read(&dir.join("token.key"))?);
    if token.len() > MAX_TOKEN_BYTES {
        return Err(KeysError::Input("the token would exceed 4096 bytes; use fewer or shorter prefixes".into()));
    }
    Ok(token)
}

/// Issues the credential of a verifying client with the CA key in `dir`. An empty `prefixes` grants access to all keys.
///
/// # Errors
/// Fails as [`issue_token`] does, if the cluster accepts no signed requests, or if `operations` includes `admin`.
pub fn issue_credential(
    dir: &Path,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<Credential, KeysError> {
    let cluster = Cluster::load_for_server(&dir.join("cluster.toml"))?;
    let capability = checked_capability(cluster.id, subject, operations, prefixes, lifetime)?;
    let authority = SecretKey::read(&dir.join("ca.key"))?;
    let credential = Credential::issue(SecretKey::generate()?, capability, &authority);
    let problem = if cluster.client_authority.is_none() {
        "only a Byzantine cluster with a client_authority accepts credentials; use `config token`"
    } else if cluster.client_authority != Some(authority.public()) {
        "ca.key is not the cluster's client_authority; use the ca.key that `config generate` wrote"
    } else if operations.contains(&Operation::Admin) {
        "a credential allows only get, set and delete; use `config token` for admin"
    } else if credential.certificate.len() > MAX_CERTIFICATE_BYTES {
        "the certificate would exceed 2048 bytes; use fewer or shorter prefixes"
    } else {
        return Ok(credential);
    };
    Err(KeysError::Input(problem.into()))
}

/// Adds the files of a new cluster, and returns the public key that verifies its tokens.
pub(super) fn add_files(
    files: &mut Files,
    dir: &Path,
    cluster: &Cluster,
    authority: &Authority,
    mut next_key: impl FnMut() -> Result<SecretKey, EntropyError>,
) -> Result<PublicKey, KeysError> {
    let token_key = next_key()?;
    let admin = new_capability(cluster.id, "admin", &Operation::ALL, &[String::new()], ADMIN_LIFETIME);
    files.add_key(dir.join("token.key"), &token_key);
    files.add_secret(dir.join("admin.token"), admin.sign(&token_key) + "\n");
    if cluster.client_authority.is_some() {
        let credential = Credential::issue(next_key()?, admin, authority.key());
        files.add_secret(dir.join("admin.credential"), credential.to_text() + "\n");
    }

    // The gateways and the first node of each region cover all federations.
    let mut clients = BTreeMap::new();
    for member in cluster.members.iter().take((2 * cluster.regions.0.len()).max(1)) {
        clients.insert(client_file(dir, &cluster.regions, member.id), member.id);
    }
    for (path, node) in clients {
        files.add_public(path, files::render_client(&cluster.view_from(node)));
    }
    Ok(token_key.public())
}

/// Lists a new member in its client configuration, if it has a REST API.
pub(super) fn add_endpoint(dir: &Path, regions: &Regions, member: &Member) -> Result<(), KeysError> {
    let Some(api) = &member.api else { return Ok(()) };
    // The operator may have edited or removed this file, so only add the new node to its lists.
    let path = client_file(dir, regions, member.id);
    let Ok(text) = std::fs::read_to_string(&path) else { return Ok(()) };
    let mut text = text.replacen("\"]\n", &format!("\", \"{api}\"]\n"), 1);
    if text.contains("\n[[trust.replica]]") {
        text += &files::render_trusted_replica(member);
    }
    files::replace_file(&path, &text)
}

fn checked_capability(
    cluster: u64,
    subject: &str,
    operations: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Result<Capability, KeysError> {
    let all_keys = [String::new()];
    let problem = if subject.is_empty() || subject.contains(char::is_control) {
        "the subject is empty or contains a control character; specify a name, as in --subject alice"
    } else if lifetime < Duration::from_secs(1) {
        "the permissions would expire immediately; use at least --expires 1s"
    } else {
        let prefixes = if prefixes.is_empty() { &all_keys[..] } else { prefixes };
        return Ok(new_capability(cluster, subject, operations, prefixes, lifetime));
    };
    Err(KeysError::Input(problem.into()))
}

fn new_capability(
    cluster: u64,
    subject: &str,
    allow: &[Operation],
    prefixes: &[String],
    lifetime: Duration,
) -> Capability {
    let expires_s = now_s().saturating_add(lifetime.as_secs());
    Capability { subject: subject.into(), operations: allow.into(), prefixes: prefixes.into(), expires_s, cluster }
}
