//! Browser tabs beside the host's nodes.
//!
//! `quorumscope_live::host` decides who is admitted and who votes. This file gives it the socket, the clock and its file,
//! and passes the tabs' records to the live view. `desk` serves the presenter, and `commands` the live view's commands.

mod commands;
mod desk;

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::record::Endpoint;
use quorumscope_core::types::{NodeId, Span};
use quorumscope_core::wire::Frame;
use quorumscope_live::host::{Host, Kept, Settings};
use quorumscope_live::message::Terms;
use quorumscope_live::policy::Mode;
use quorumscope_live::trust::{Entropy, Key};
use tokio::sync::oneshot;
use tokio::time::{Interval, MissedTickBehavior};

pub use desk::{Presenter, qr_code};

use super::{HostError, Lifecycle, Owner};
use crate::net::socket::{self, Socket};
use crate::os::entropy::{NoEntropy, random_secret, random_seed};

/// The host looks at its clock this often.
const TICK: Duration = Duration::from_millis(100);

/// Tabs beside daemons count from here, which leaves ids for daemons that are added later.
const FIRST_TAB_OF_DAEMONS: NodeId = NodeId(101);

/// The frames that the host takes at once before it applies its policy.
const FRAMES_PER_TURN: usize = 256;

/// How a host admits tabs.
#[derive(Clone, Debug)]
pub struct TabSettings {
    /// Who holds the votes.
    pub mode: Mode,
    /// The most tabs.
    pub places: usize,
    /// How long an invitation admits tabs.
    pub invitation_lasts: Span,
    /// The relay's address for the host and the native nodes, such as `http://127.0.0.1:8080`.
    pub relay: String,
    /// The relay's address for browsers.
    pub public_relay: String,
    /// The file that keeps the host's key and its tabs. Without one they end with the process.
    pub file: Option<PathBuf>,
}

/// A host of tabs before it starts.
#[derive(Debug)]
pub struct Tabs {
    settings: TabSettings,
    kept: Kept,
    token: Option<String>,
}

impl Tabs {
    /// Reads the host's file, or makes a new key. `token` is that of a relay outside this process.
    ///
    /// # Errors
    /// The file is unreadable or is no host's file, or there is no randomness.
    pub fn open(settings: TabSettings, token: Option<String>) -> Result<Self, HostError> {
        let unusable = |file: &Path, problem: String| HostError::Data(file.into(), problem);
        let kept = match settings.file.as_deref().map(|file| (file, std::fs::read(file))) {
            Some((file, Ok(bytes))) => serde_json::from_slice(&bytes).map_err(|_| {
                unusable(
                    file,
                    "this is no file of a host of tabs; name another, or delete it to give all tabs new ids".into(),
                )
            })?,
            Some((file, Err(error))) if error.kind() != io::ErrorKind::NotFound => {
                return Err(unusable(file, error.to_string()));
            }
            Some(_) | None => Kept::new(random_secret()?),
        };
        Ok(Self { settings, kept, token })
    }

    /// The token that the relay needs.
    #[must_use]
    pub fn token(&self) -> String {
        self.token.clone().unwrap_or_else(|| self.kept.own_token())
    }

    /// The host's public key. A daemon takes tabs if its configuration names it.
    #[must_use]
    pub fn key(&self) -> PublicKey {
        self.kept.key()
    }
}

pub(super) struct Hosted {
    host: Host,
    settings: TabSettings,
    socket: Socket<Option<Bytes>>,
    /// The keys of the host's own nodes.
    keys: BTreeMap<NodeId, Key>,
    /// The native nodes that the live view draws.
    natives: Vec<NodeId>,
    /// What the file lacks. No frame leaves until it is written.
    unwritten: Option<Kept>,
    /// Why tabs cannot join.
    trouble: Option<String>,
    ticks: Interval,
    desk: desk::Desk,
}

pub(super) enum Event {
    Frame(Option<Bytes>),
    Wish(String, oneshot::Sender<String>),
    Tick,
}

/// Waits for ever if there are no tabs.
pub(super) async fn next(hosted: Option<&mut Hosted>) -> Event {
    let Some(hosted) = hosted else { return std::future::pending().await };
    tokio::select! {
        Some(frame) = hosted.socket.events.recv() => Event::Frame(frame),
        Some((wish, refuse)) = hosted.desk.wishes.recv() => Event::Wish(wish, refuse),
        _ = hosted.ticks.tick() => Event::Tick,
    }
}

impl Hosted {
    /// The way of one of the host's own nodes to the tabs.
    pub(super) fn connect(&self, node: NodeId) -> Result<crate::node::tabs::Tabs, NoEntropy> {
        let key = self.keys.get(&node).cloned().map_or_else(|| random_secret().map(Key::new), Ok)?;
        crate::node::tabs::Tabs::connect(&self.settings.relay, self.host.room(), key)
    }

    fn write(&mut self) -> Result<(), HostError> {
        if let (Some(file), Some(kept)) = (&self.settings.file, &self.unwritten) {
            replace(file, kept).map_err(|error| HostError::Data(file.clone(), error.to_string()))?;
        }
        self.unwritten = None;
        Ok(())
    }
}

impl Owner {
    /// `daemons` are the native nodes, unless those are the host's own.
    pub(super) fn open_to(
        &mut self,
        tabs: Tabs,
        daemons: Option<Vec<(NodeId, PublicKey)>>,
    ) -> Result<Presenter, HostError> {
        let (token, keys, config) = (tabs.token(), self.new_keys()?, &self.settings.config);
        let after_natives = NodeId(self.cluster.nodes.last().map_or(1, |last| last.0.saturating_add(1)));
        let settings = Settings {
            terms: Terms {
                cluster: self.cluster.id,
                first_voters: self.cluster.voters.clone(),
                first_tab: if daemons.is_some() { after_natives.max(FIRST_TAB_OF_DAEMONS) } else { after_natives },
                election_timeout: config.election_timeout.0,
                heartbeat: config.heartbeat,
                is_class: tabs.settings.mode != Mode::Natives,
            },
            mode: tabs.settings.mode,
            places: tabs.settings.places,
            invitation_lasts: tabs.settings.invitation_lasts,
            has_daemons: daemons.is_some(),
            natives: daemons.unwrap_or_else(|| public(&keys)),
        };
        let mut host = Host::new(settings, &tabs.kept, &token, Entropy::new(random_secret()?), self.clock.now());
        let (desk, presenter) = desk::open(host.invitation().link(&tabs.settings.public_relay));
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let hosted = self.tabs.insert(Hosted {
            socket: socket::to_switch(&tabs.settings.relay, random_seed()?),
            natives: self.cluster.nodes.clone(),
            unwritten: host.flush().kept,
            trouble: None,
            settings: tabs.settings,
            host,
            keys,
            ticks,
            desk,
        });
        hosted.write().map(|()| presenter)
    }

    pub(super) async fn on_tabs(&mut self, event: Event) {
        self.set_tab_time();
        let Some(hosted) = &mut self.tabs else { return };
        match event {
            Event::Frame(frame) => {
                let more = std::iter::from_fn(|| hosted.socket.events.try_recv().ok()).take(FRAMES_PER_TURN);
                [frame].into_iter().chain(more).for_each(|frame| hosted.host.on_frame(frame.as_deref()));
            }
            Event::Wish(wish, refuse) => self.on_wish(&wish, refuse).await,
            Event::Tick => {
                self.dismiss_founder().await;
                self.show_overview();
            }
        }
    }

    /// Carries out what the host of tabs has decided.
    pub(super) fn flush_tabs(&mut self) {
        self.set_tab_time();
        let Some(hosted) = &mut self.tabs else { return };
        let output = hosted.host.flush();
        hosted.unwritten = output.kept.or(hosted.unwritten.take());
        match hosted.write() {
            Ok(()) => output.frames.into_iter().for_each(|frame| _ = hosted.socket.send(frame)),
            Err(error) => hosted.trouble = Some(error.to_string()),
        }
        hosted.trouble = output.refusal.map(|refusal| refusal.to_string()).or(hosted.trouble.take());
        let nodes = [&hosted.natives, hosted.host.shown()].concat();
        if nodes != self.cluster.nodes {
            self.publish();
            self.client.set_nodes(nodes.clone());
            self.cluster.nodes = nodes;
            self.link.send(&Frame::Cluster(self.cluster.clone()));
        }
        self.unpublished.extend(output.records);
        output.notes.into_iter().for_each(|(tab, body)| _ = self.record(Some(tab), None, body));
        output.answers.into_iter().filter(|it| it.client == super::CLIENT).for_each(|answer| self.on_answer(answer));
    }

    /// The host of this node, if it is a tab.
    pub(super) fn host_of(&mut self, node: NodeId) -> Option<&mut Host> {
        self.tabs.as_mut().map(|hosted| &mut hosted.host).filter(|host| host.has_tab(node))
    }

    /// The relay cannot cut sealed channels for each of its clients, so their ends do.
    pub(super) fn cut_tabs(&mut self) {
        let between_nodes = |link: &(Endpoint, Endpoint)| match *link {
            (Endpoint::Node(from), Endpoint::Node(to)) => Some((from, to)),
            (Endpoint::Client(_), _) | (_, Endpoint::Client(_)) => None,
        };
        if let Some(hosted) = &mut self.tabs {
            hosted.host.set_cut(self.cut.iter().filter_map(between_nodes).collect());
        }
    }

    pub(super) fn resync_tabs(&mut self) {
        self.tabs.iter_mut().for_each(|hosted| hosted.host.resync());
    }

    fn set_tab_time(&mut self) {
        let now = self.clock.now();
        self.tabs.iter_mut().for_each(|hosted| hosted.host.set_time(now, self.clock.global(now.mono)));
    }

    /// Ends a class's native node once a tab leads without it. Until then the tabs may need its log.
    async fn dismiss_founder(&mut self) {
        let Some(hosted) = self.tabs.as_mut().filter(|it| it.settings.mode != Mode::Natives && !it.natives.is_empty())
        else {
            return;
        };
        let overview = hosted.host.overview();
        let is_settled = hosted.host.members().is_some_and(|members| !members.is_joint());
        if is_settled && !overview.is_founding && overview.leader.is_some_and(|leader| hosted.host.has_tab(leader)) {
            hosted.natives.clear();
            self.kill_all().await;
        }
    }

    /// Replaces the cluster of a class with a new one.
    async fn begin_round(&mut self) -> Result<(), HostError> {
        self.kill_all().await;
        let voters = self.cluster.voters.clone();
        let (id, stores) = super::stores::prepare(None, &voters, &voters)?;
        let owned = stores.into_iter().map(|store| super::Owned { store, state: Lifecycle::Down });
        self.nodes = voters.iter().copied().zip(owned).collect();
        self.client = quorumscope_live::client::Client::new(super::CLIENT, voters.clone());
        (self.cluster.id, self.cluster.nodes, self.last_cut) = (id, voters.clone(), None);
        self.cut.clear();
        self.unpublished.clear();
        self.link.send(&Frame::Cluster(self.cluster.clone()));
        self.link.send(&Frame::Links { cut: Vec::new() });
        let keys = self.new_keys()?;
        if let Some(hosted) = &mut self.tabs {
            hosted.host.begin_round(id, public(&keys));
            (hosted.keys, hosted.natives) = (keys, voters.clone());
        }
        voters.into_iter().try_for_each(|node| self.start(node))
    }

    fn new_keys(&self) -> Result<BTreeMap<NodeId, Key>, NoEntropy> {
        self.nodes.keys().map(|node| Ok((*node, Key::new(random_secret()?)))).collect()
    }
}

fn public(keys: &BTreeMap<NodeId, Key>) -> Vec<(NodeId, PublicKey)> {
    keys.iter().map(|(node, key)| (*node, key.public())).collect()
}

/// Replaces the file atomically and durably. Only its owner may read it, because it holds the host's key.
fn replace(file: &Path, kept: &Kept) -> io::Result<()> {
    let draft = file.with_added_extension("new");
    let mut options = std::fs::File::options();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    let mut written = options.write(true).create(true).truncate(true).open(&draft)?;
    written.write_all(&serde_json::to_vec(kept)?)?;
    written.sync_all()?;
    std::fs::rename(draft, file)?;
    std::fs::File::open(file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new(".")))?
        .sync_all()
}
