//! The formats of `node.toml` and `cluster.toml`.
//!
//! [`NodeFile`] accepts the keys of all nodes. Converting it for an application or for a server then requires the keys
//! that this node needs, and rejects those that it would ignore.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::NodeId;
use serde::Deserialize;

use super::read::Source;
use super::{
    Cluster, Config, ConfigError, Consensus, Local, NodeConfig, Relay, Security, Server, Telemetry, Tls, check,
    ignored, values,
};
use crate::setup::tls::Credentials;

/// A `node.toml`, before the files that it names are read.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeFile {
    cluster: Cluster,
    pub(super) node: NodeSection,
    #[serde(default)]
    consensus: Consensus,
    /// A server's file names its credentials in `federation.tls` and `node.key_file` instead.
    credentials: Option<CredentialsSection>,
    pub(super) federation: Option<FederationSection>,
    #[serde(default)]
    pub(super) telemetry: Telemetry,
    #[serde(default)]
    pub(super) relay: RelaySection,
}

/// The `[node]` section: the fields of [`Local`], and then the keys of a server.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NodeSection {
    #[serde(deserialize_with = "values::node_id")]
    id: NodeId,
    data: PathBuf,
    #[serde(deserialize_with = "values::socket_address")]
    listen_peer: SocketAddr,
    max_format: Option<u8>,
    segment_bytes: Option<u64>,
    #[serde(default)]
    manual_activation: bool,

    pub(super) key_file: Option<PathBuf>,
    #[serde(default, deserialize_with = "values::optional_socket_address")]
    pub(super) listen_api: Option<SocketAddr>,
    #[serde(default)]
    pub(super) allow_faults: bool,
    #[serde(default, deserialize_with = "values::optional_duration")]
    pub(super) emulated_latency: Option<Duration>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct CredentialsSection {
    ca: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct FederationSection {
    tls: Tls,
    pub(super) security: Security,
}

/// The `[relay]` section.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RelaySection {
    /// The relay's WebSocket URL.
    pub url: Option<String>,
    /// The file that holds the relay's token.
    pub token_file: Option<PathBuf>,
    /// See [`Relay::allow_faults`]. A server has `node.allow_faults` instead.
    #[serde(default)]
    pub allow_faults: bool,
    /// The public key of the host of a room of browser tabs. If unset, the node does not accept tabs.
    pub tabs_host: Option<PublicKey>,
    /// The URL of the relay for browser tabs. Defaults to `url`.
    pub tabs_url: Option<String>,
}

impl NodeFile {
    /// Parses the file and converts it. An error of `convert` names a key, and gets that key's line or variable.
    pub(super) fn load<T>(source: &Source<'_>, convert: fn(Self) -> Result<T, ConfigError>) -> Result<T, ConfigError> {
        if source.is_set("credentials") && source.is_set("federation") {
            // Blame the section that an override has added.
            let added = if source.has_section("credentials") { "federation" } else { "credentials" };
            let problem =
                format!("[credentials] is for an application, and [federation] for a server; remove [{added}]");
            return Err(source.error_at_key(added, problem));
        }
        let mut file: Self = source.parse()?;
        source.resolve_paths(file.paths().into_iter());

        let is_server_file = file.federation.is_some();
        convert(file).map_err(|error| {
            let key = match error.location.as_str() {
                "credentials.ca" if is_server_file => "federation.tls.ca",
                "credentials.certificate" if is_server_file => "federation.tls.certificate",
                "credentials.key" if is_server_file => "node.key_file",
                key => key,
            };
            source.error_at_key(key, error.problem)
        })
    }

    pub(super) fn into_application(mut self) -> Result<Config, ConfigError> {
        let mut config = self.read_common()?;
        if self.federation.is_some() {
            // `quorumscope config generate` writes these keys without being asked, so they are skipped, not rejected.
            self.node.key_file = None;
            self.node.listen_api = None;
            config.cluster.name.clear();
            if config.cluster.protocol.is_byzantine() {
                config.cluster.client_authority = None;
            }
            for member in &mut config.cluster.members {
                member.api = None;
            }
        }
        ignored::check_file_for_application(&self)?;
        config.relay = self.relay.read()?;
        check::check_application(&config)?;
        Ok(config)
    }

    pub(super) fn into_server(self) -> Result<NodeConfig, ConfigError> {
        // Report a missing `[federation]` before the credentials that it would have named.
        let library = self.read_common();
        let FederationSection { tls, security } = check::required(self.federation, "federation")?;
        let server = Server {
            listen_api: check::required(self.node.listen_api, "node.listen_api")?,
            allow_faults: self.node.allow_faults,
            emulated_latency: self.node.emulated_latency,
            tls,
            security,
            telemetry: self.telemetry,
            relay: self.relay,
        };
        let mut config = NodeConfig { library: library?, server };
        check::check_server(&config)?;
        config.cluster = config.cluster.view_from(config.node.id);
        Ok(config)
    }

    /// Reads the credentials, and returns the settings that every node has. They are not checked yet.
    fn read_common(&self) -> Result<Config, ConfigError> {
        let credentials = if let Some(FederationSection { tls, .. }) = &self.federation {
            Credentials::read(
                &tls.ca,
                &tls.certificate,
                check::required(self.node.key_file.as_ref(), "node.key_file")?,
            )?
        } else {
            let files = check::required(self.credentials.as_ref(), "credentials")?;
            Credentials::read(&files.ca, &files.certificate, &files.key)?
        };
        let NodeSection { id, listen_peer, max_format, segment_bytes, manual_activation, .. } = self.node;
        let node =
            Local { id, data: self.node.data.clone(), listen_peer, max_format, segment_bytes, manual_activation };
        Ok(Config { cluster: self.cluster.clone(), node, consensus: self.consensus.clone(), credentials, relay: None })
    }

    fn paths(&mut self) -> Vec<&mut PathBuf> {
        let mut paths = vec![&mut self.node.data];
        paths.extend(&mut self.node.key_file);
        paths.extend(&mut self.relay.token_file);
        if let Some(CredentialsSection { ca, certificate, key }) = &mut self.credentials {
            paths.extend([ca, certificate, key]);
        }
        if let Some(FederationSection { tls, .. }) = &mut self.federation {
            paths.extend([&mut tls.ca, &mut tls.certificate]);
        }
        paths
    }
}

impl RelaySection {
    /// Reads the token, if a relay is configured.
    fn read(self) -> Result<Option<Relay>, ConfigError> {
        check::check_relay_section(&self)?;
        let Some((url, token_file)) = self.url.zip(self.token_file) else { return Ok(None) };
        let token = std::fs::read_to_string(&token_file).map_err(|error| {
            let problem = format!("{}: {error}; copy the relay's token into it", token_file.display());
            ConfigError::new("relay.token_file", problem)
        })?;
        Ok(Some(Relay { allow_faults: self.allow_faults, ..Relay::new(url, token) }))
    }
}

impl Cluster {
    /// Reads a `cluster.toml`, which holds only a `[cluster]` section.
    pub(crate) fn load(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        #[serde(deny_unknown_fields)]
        struct ClusterFile {
            cluster: Cluster,
        }
        Ok(Source::read(path, [])?.parse::<ClusterFile>()?.cluster)
    }

    /// Reads the `[cluster]` section of a server's `cluster.toml` or `node.toml`, ignoring other sections.
    pub(crate) fn load_for_server(path: &Path) -> Result<Self, ConfigError> {
        #[derive(Deserialize)]
        struct AnyFile {
            cluster: Cluster,
        }
        let source = Source::read(path, [])?;
        let cluster = source.parse::<AnyFile>()?.cluster;
        check::check_server_members(&cluster).map_err(|error| source.error_at_key(&error.location, error.problem))?;
        Ok(cluster)
    }
}
