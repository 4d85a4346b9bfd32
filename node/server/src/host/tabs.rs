//! Lets browser tabs join the host's cluster as nodes.
//!
//! `quorumscope_tabs::host` decides which tabs are admitted and which of them vote. This module supplies its I/O
//! (socket, clock and state file) and forwards the tabs' records to the live view. `presenter` serves the presenter,
//! and `commands` handles commands from the live view.

mod commands;
mod presenter;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::{Identity, PublicKey};
use quorumscope_core::record::{Body, Endpoint};
use quorumscope_core::types::{ClientId, NodeId, TimeDelta};
use quorumscope_core::wire::Frame;
use quorumscope_tabs::host::{ClientKeys, Host, HostState, Settings};
use quorumscope_tabs::message::{ClusterParams, RoomProtocol};
use quorumscope_tabs::pbft::ReplicaLink;
use quorumscope_tabs::policy::Mode;
use quorumscope_tabs::trust::{Entropy, Key};
use tokio::sync::oneshot;
use tokio::time::{Interval, MissedTickBehavior};

pub use presenter::{Presenter, qr_code};

use super::keys::ClusterKeys;
use super::{HostError, HostLoop};
use quorumscope_node::net::socket::Socket;
use quorumscope_node::os::entropy::{EntropyError, random_secret, random_seed};
use quorumscope_node::runtime::tabs::TabRoom;
use quorumscope_node::setup::config::ProtocolKind;

/// Interval between periodic updates of the tab host.
const TICK_INTERVAL: Duration = Duration::from_millis(100);

/// First node ID for tabs in a cluster of daemons. Lower IDs are left for daemons added later.
const FIRST_TAB_OF_DAEMONS: NodeId = NodeId(101);

/// Maximum number of queued frames processed in a batch before the host applies its policy.
const FRAMES_PER_TURN: usize = 256;

/// Settings for admitting browser tabs.
#[derive(Clone, Debug)]
pub struct TabSettings {
    /// Determines which nodes are voters.
    pub mode: Mode,
    /// Maximum number of tabs.
    pub max_tabs: usize,
    /// How long an invitation remains valid.
    pub invitation_ttl: TimeDelta,
    /// The relay's address for the host and the native nodes, such as `http://127.0.0.1:8080`.
    pub relay: String,
    /// The relay's address for browsers.
    pub public_relay: String,
    /// State file that persists the host's key and the admitted tabs. If `None`, they are lost when the process exits.
    pub file: Option<PathBuf>,
}

/// Settings and persistent state for hosting tabs, loaded before the host starts.
#[derive(Debug)]
pub struct Tabs {
    settings: TabSettings,
    state: HostState,
    token: Option<String>,
}

impl Tabs {
    /// Loads the host's state file, or generates a new key if there is none. `token` is the access token of an external
    /// relay, if one is used.
    ///
    /// # Errors
    /// Fails if the file is unreadable or is not a host state file, or if the OS provides no randomness.
    pub fn open(settings: TabSettings, token: Option<String>) -> Result<Self, HostError> {
        let state = match &settings.file {
            Some(file) => load_state(file)?,
            None => HostState::new(random_secret()?),
        };
        Ok(Self { settings, state, token })
    }

    /// Returns the token with which the host opens a room on the relay.
    #[must_use]
    pub fn token(&self) -> String {
        self.token.clone().unwrap_or_else(|| self.state.own_token())
    }

    /// Returns the host's public key. A daemon accepts tabs only if its configuration contains this key.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.state.key()
    }
}

pub(super) struct TabHost {
    host: Host,
    settings: TabSettings,
    socket: Socket<Option<Bytes>>,
    /// How many of the room's keys the nodes in this process have.
    shared_key_count: usize,
    /// The native nodes shown in the live view.
    native_nodes: Vec<NodeId>,
    /// State not yet written to the state file. No frames are sent until it has been written.
    unsaved_state: Option<HostState>,
    /// The error that currently prevents tabs from joining, if any.
    error: Option<String>,
    ticks: Interval,
    presenter: presenter::PresenterChannels,
}

pub(super) enum Event {
    Frame(Option<Bytes>),
    PresenterCommand(String, oneshot::Sender<String>),
    Tick,
}

/// Waits for the next tab event. Never completes if `tab_host` is `None`.
pub(super) async fn next_event(tab_host: Option<&mut TabHost>) -> Event {
    let Some(tab_host) = tab_host else { return std::future::pending().await };
    tokio::select! {
        Some(frame) = tab_host.socket.events.recv() => Event::Frame(frame),
        Some((command, reply)) = tab_host.presenter.commands.recv() => Event::PresenterCommand(command, reply),
        _ = tab_host.ticks.tick() => Event::Tick,
    }
}

impl TabHost {
    pub(super) fn is_class(&self) -> bool {
        self.settings.mode != Mode::Natives
    }

    /// Connects one of the host's own nodes to the tabs through the relay.
    pub(super) fn connect(&self, node: NodeId, keys: &ClusterKeys) -> Result<Box<dyn TabRoom>, EntropyError> {
        let key = Key::new(keys.secret(Identity::Node(node)));
        let link = ReplicaLink::sharing(Arc::clone(&keys.members) as _);
        crate::tabs::connect(&self.settings.relay, self.host.room(), key, link)
    }

    pub(super) fn params(&self) -> &ClusterParams {
        self.host.params()
    }

    /// Gives the keys of new PBFT tabs to the nodes and the client in this process.
    fn share_keys(&mut self, keys: &ClusterKeys) {
        for (identity, key) in self.host.keys().iter().skip(self.shared_key_count) {
            if let Err(error) = keys.members.register(*identity, *key) {
                self.error = Some(error.to_string());
            }
        }
        self.shared_key_count = self.host.keys().len();
    }

    fn save_pending_state(&mut self) -> Result<(), HostError> {
        if let (Some(file), Some(state)) = (&self.settings.file, &self.unsaved_state) {
            save_state(file, state).map_err(|error| HostError::Data(file.clone(), error.to_string()))?;
        }
        self.unsaved_state = None;
        Ok(())
    }
}

impl HostLoop {
    /// Starts admitting tabs. `daemons` lists the native nodes if they run in other processes.
    pub(super) fn admit_tabs(
        &mut self,
        tabs: Tabs,
        daemons: Option<Vec<(NodeId, PublicKey)>>,
    ) -> Result<Presenter, HostError> {
        let token = tabs.token();
        let config = &self.settings.config;
        // Tabs join daemons only under Raft, so no attack can reach a daemon.
        let client_keys = if daemons.is_none() { self.client_keys() } else { None };
        let first_unused_id = NodeId(self.cluster.nodes.last().map_or(1, |last| last.0.saturating_add(1)));
        let settings = Settings {
            params: ClusterParams {
                protocol: if client_keys.is_some() { RoomProtocol::Pbft } else { RoomProtocol::Raft },
                cluster: self.cluster.id,
                first_voters: self.cluster.voters.clone(),
                first_tab: if daemons.is_some() { first_unused_id.max(FIRST_TAB_OF_DAEMONS) } else { first_unused_id },
                election_timeout: config.election_timeout.0,
                heartbeat: config.heartbeat,
                is_class: tabs.settings.mode != Mode::Natives,
            },
            mode: tabs.settings.mode,
            max_tabs: tabs.settings.max_tabs,
            invitation_ttl: tabs.settings.invitation_ttl,
            has_daemons: daemons.is_some(),
            natives: daemons.unwrap_or_else(|| self.native_keys()),
            client_keys,
        };

        let host = Host::new(settings, &tabs.state, &token, Entropy::new(random_secret()?), self.clock.now());
        let (channels, presenter) = presenter::open(host.link(&tabs.settings.public_relay));
        let mut ticks = tokio::time::interval(TICK_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let tab_host = self.tabs.insert(TabHost {
            socket: crate::tabs::connect_to_switch(&tabs.settings.relay, random_seed()?),
            native_nodes: self.cluster.nodes.clone(),
            unsaved_state: Some(host.persistent_state()),
            error: None,
            settings: tabs.settings,
            host,
            shared_key_count: 0,
            ticks,
            presenter: channels,
        });
        tab_host.share_keys(&self.keys);
        tab_host.save_pending_state()?;
        Ok(presenter)
    }

    pub(super) async fn on_tab_event(&mut self, event: Event) {
        self.set_tab_time();
        let Some(tab_host) = &mut self.tabs else { return };
        match event {
            Event::Frame(frame) => {
                tab_host.host.on_frame(frame.as_deref());
                for _ in 0..FRAMES_PER_TURN {
                    let Ok(frame) = tab_host.socket.events.try_recv() else { break };
                    tab_host.host.on_frame(frame.as_deref());
                }
            }
            Event::PresenterCommand(command, reply) => self.on_presenter_command(&command, reply).await,
            Event::Tick => {
                self.stop_bootstrap_node().await;
                self.publish_overview();
            }
        }
    }

    /// Processes the tab host's pending output: persists its state, sends frames and queues records.
    pub(super) fn flush_tabs(&mut self) {
        self.set_tab_time();
        let Some(tab_host) = &mut self.tabs else { return };
        let output = tab_host.host.flush();
        tab_host.share_keys(&self.keys);

        if let Some(state) = output.state {
            tab_host.unsaved_state = Some(state);
        }
        match tab_host.save_pending_state() {
            Ok(()) => {
                for frame in output.frames {
                    tab_host.socket.send(frame);
                }
            }
            Err(error) => tab_host.error = Some(error.to_string()),
        }
        if let Some(rejection) = output.rejection {
            tab_host.error = Some(rejection.to_string());
        }

        let nodes = [&tab_host.native_nodes, tab_host.host.shown_tabs()].concat();
        match (tab_host.params().protocol, tab_host.host.members()) {
            (RoomProtocol::Raft, _) => self.client.set_nodes(nodes.clone()),
            (RoomProtocol::Pbft, Some(members)) => self.client.set_nodes(members.voters.clone()),
            (RoomProtocol::Pbft, None) => {}
        }
        if nodes != self.cluster.nodes {
            self.publish();
            self.cluster.nodes = nodes;
            self.link.send(&Frame::Cluster(self.cluster.clone()));
        }

        self.unpublished.extend(output.records);
        if let Some(roster) = output.roster {
            self.record(None, None, Body::Roster(roster));
        }
        for (tab, body) in output.host_records {
            self.record(Some(tab), None, body);
        }
        for response in output.responses {
            if response.client == super::CLIENT {
                self.on_response(response);
            }
        }
    }

    /// Returns the tab host if `node` is a tab.
    pub(super) fn tab_host_for(&mut self, node: NodeId) -> Option<&mut Host> {
        self.tabs.as_mut().map(|tab_host| &mut tab_host.host).filter(|host| host.has_tab(node))
    }

    /// Passes the cut links to the tab host. Tab channels are end-to-end encrypted, so their endpoints enforce cuts
    /// instead of the relay.
    pub(super) fn send_cuts_to_tabs(&mut self) {
        let between_nodes = |link: &(Endpoint, Endpoint)| match *link {
            (Endpoint::Node(from), Endpoint::Node(to)) => Some((from, to)),
            (Endpoint::Client(_), _) | (_, Endpoint::Client(_)) => None,
        };
        if let Some(tab_host) = &mut self.tabs {
            tab_host.host.set_cut(self.cut.iter().filter_map(between_nodes).collect());
        }
    }

    pub(super) fn resync_tabs(&mut self) {
        if let Some(tab_host) = &mut self.tabs {
            tab_host.host.resync();
        }
    }

    fn set_tab_time(&mut self) {
        let now = self.clock.now();
        if let Some(tab_host) = &mut self.tabs {
            tab_host.host.set_time(now, self.clock.global(now.mono));
        }
    }

    /// In class mode, stops the native bootstrap node once a tab leads a membership that excludes it. Until then, the
    /// tabs may still need its log.
    async fn stop_bootstrap_node(&mut self) {
        let Some(tab_host) = &mut self.tabs else { return };
        if !tab_host.is_class() || tab_host.native_nodes.is_empty() {
            return;
        }

        let overview = tab_host.host.overview();
        let is_settled = tab_host.host.is_settled();
        let tab_leads = overview.leader.is_some_and(|leader| tab_host.host.has_tab(leader));
        if is_settled && !overview.is_founding && tab_leads {
            tab_host.native_nodes.clear();
            self.kill_all().await;
        }
    }

    /// Starts a new round in class mode by replacing the cluster with a fresh one.
    async fn begin_round(&mut self) -> Result<(), HostError> {
        self.replace_cluster().await?;
        let voters = self.cluster.voters.clone();
        let native_keys = self.native_keys();
        let client_keys = self.client_keys();
        if let Some(tab_host) = &mut self.tabs {
            tab_host.host.begin_round(self.cluster.id, native_keys, client_keys);
            tab_host.native_nodes.clone_from(&voters);
            tab_host.shared_key_count = 0;
        }
        for node in voters {
            self.start_node(node)?;
        }
        Ok(())
    }

    fn native_keys(&self) -> Vec<(NodeId, PublicKey)> {
        self.nodes.keys().map(|node| (*node, self.keys.public_key(Identity::Node(*node)))).collect()
    }

    fn client_keys(&self) -> Option<ClientKeys> {
        if self.settings.protocol != ProtocolKind::Pbft {
            return None;
        }
        Some(ClientKeys {
            operator: Key::new(self.keys.secret(Identity::Client(ClientId::OPERATOR))),
            client: (super::CLIENT, self.keys.public_key(Identity::Client(super::CLIENT))),
        })
    }
}

/// Reads the state file, or generates a new state if the file does not exist.
fn load_state(file: &Path) -> Result<HostState, HostError> {
    let bytes = match std::fs::read(file) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(HostState::new(random_secret()?)),
        Err(error) => return Err(HostError::Data(file.into(), error.to_string())),
    };
    let problem = "this is not a tab host's state file; specify another file, or delete it to give all tabs new ids";
    serde_json::from_slice(&bytes).map_err(|_| HostError::Data(file.into(), problem.into()))
}

/// Replaces the state file atomically and durably. The file is readable only by its owner, because it contains the
/// host's secret key.
fn save_state(file: &Path, state: &HostState) -> io::Result<()> {
    let temporary_file = file.with_added_extension("new");
    super::stores::write_private(&temporary_file, &serde_json::to_vec(state)?)?;
    std::fs::rename(temporary_file, file)?;
    let dir = match file.parent() {
        Some(dir) if !dir.as_os_str().is_empty() => dir,
        _ => Path::new("."),
    };
    std::fs::File::open(dir)?.sync_all()
}
