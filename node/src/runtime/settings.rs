//! Derives the protocol and storage settings from a node's configuration.
//!
//! The core's defaults suit simulations. A server uses larger batches, chunks and logs.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::crypto::{Ed25519Signer, Identity as SignerIdentity};
use quorumscope_core::driver::STATE_QUOTA_BYTES;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::raft::{self, AllOn, SnapshotConfig};
use quorumscope_core::protocols::{hotstuff, hybrid, paxos, pbft};
use quorumscope_core::replica::pool::Limits;
use quorumscope_core::types::TimeDelta;
use quorumscope_core::wire::{self, Capability, ClusterInfo, Hello, StoreKind};

use super::NodeError;
use crate::net::link::RelayAddress;
use crate::os::clock::unix_now_us;
use crate::runtime::signatures::{Keys, ReplicaSigner};
use crate::setup::config::{InitialRole, ProtocolKind, ReplicaConfig};
use crate::storage::disk::{DiskSettings, Identity};

/// Default snapshot thresholds: log entries and log bytes. Either one triggers a snapshot.
const SNAPSHOT_AFTER_ENTRIES: u64 = 100_000;
const SNAPSHOT_AFTER_BYTES: u64 = 64 << 20;

/// Entries retained in the log before the snapshot index, regardless of size (at most 32 MiB). Followers can also catch
/// up while the snapshot is being built.
pub(crate) const RETAINED_ENTRIES: u32 = 64;

/// A state on disk also retains the entries since its previous snapshot. This many more take at most about 8 MiB.
const RETAINED_ENTRIES_ON_DISK: u32 = 8;

/// The most state or log in one message, unless a single item is larger. A dropped connection loses the message in
/// transit, so each must be short: this takes half a second at 1 Mbit/s.
pub(super) const CHUNK_BYTES: u32 = 64 << 10;

/// The most chunks in flight to one peer. This carries 100 MB/s at a round-trip time of 80 ms, and fills a quarter of a
/// link's send queue. The window stays smaller on a slow link.
const CHUNKS_IN_FLIGHT: u32 = 128;

/// Fits the largest value that the API accepts, plus its key and session header.
const MAX_ENTRY_BYTES: u32 = (1 << 20) + (16 << 10);

/// Batches between checkpoints. Not configurable, because all replicas must use the same interval.
const CHECKPOINT_INTERVAL: u32 = 128;

/// The interval of the ticks in an application's idle cluster, under PBFT and the hybrid. Each takes a sequence number,
/// and a state that cannot be saved has few of those left for its repair. Commands and expiries advance log time anyway.
const APPLICATION_TICK_INTERVAL: TimeDelta = TimeDelta::from_secs(86_400);

/// A Byzantine replica stores a stable checkpoint once the log takes this many bytes and is as large as the state. This
/// is about one interval of small batches, so a small state is stored at each checkpoint.
const SNAPSHOT_LOG_BYTES: u32 = 512 << 10;

/// Maximum number of requests per batch in a Byzantine protocol.
const BATCH_REQUESTS: u32 = 1_024;

/// The name of the relay's only room.
pub const ROOM: &str = "main";

pub(super) fn time_delta(duration: Duration) -> TimeDelta {
    TimeDelta(u64::try_from(duration.as_micros()).unwrap_or(u64::MAX))
}

fn saturating_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// The profile's Raft settings, with the timeouts overridden by the configuration.
pub fn raft_timing(config: &ReplicaConfig) -> raft::Config<AllOn> {
    let mut raft = raft::Config::of(config.consensus.profile, config.cluster.with_role(InitialRole::Voter), AllOn);
    if let Some(min_timeout) = config.consensus.election_timeout.map(time_delta) {
        raft.election_timeout = (min_timeout, TimeDelta(min_timeout.0.saturating_mul(2)));
        raft.heartbeat = TimeDelta(min_timeout.0 / 3);
    }
    if let Some(heartbeat) = config.consensus.heartbeat {
        raft.heartbeat = time_delta(heartbeat);
    }
    raft
}

pub fn max_election_timeout(config: &ReplicaConfig) -> Duration {
    let (_, max_timeout) = raft_timing(config).election_timeout;
    Duration::from_micros(max_timeout.0)
}

/// The log size in bytes at which the event loop requests a snapshot. Only for Paxos, which counts only entries.
pub fn log_limit(config: &ReplicaConfig) -> Option<u64> {
    let bytes = u64::from(snapshot_config(config).threshold_bytes);
    if config.cluster.protocol == ProtocolKind::Paxos && bytes > 0 { Some(bytes) } else { None }
}

fn snapshot_config(config: &ReplicaConfig) -> SnapshotConfig {
    let threshold = saturating_u32(config.consensus.snapshot_threshold.unwrap_or(SNAPSHOT_AFTER_ENTRIES));
    let bytes = config.consensus.snapshot_bytes.unwrap_or(SNAPSHOT_AFTER_BYTES);
    // The protocols add the size of the stored snapshot, which is empty for a state on disk.
    let catch_up_factor = if config.is_on_disk { 8 } else { 2 };
    let retained_entries = if config.is_on_disk { RETAINED_ENTRIES_ON_DISK } else { RETAINED_ENTRIES };
    SnapshotConfig {
        threshold,
        threshold_bytes: saturating_u32(bytes),
        interval: TimeDelta(0),
        retained_entries: retained_entries.min(threshold / 4),
        chunk_bytes: CHUNK_BYTES,
        chunks_in_flight: CHUNKS_IN_FLIGHT,
        // A snapshot may be one threshold old when its transfer starts. The second covers the time to restore it.
        catch_up_bytes: saturating_u32(bytes.max(SNAPSHOT_AFTER_BYTES).saturating_mul(catch_up_factor)),
        max_bytes: 2 * STATE_QUOTA_BYTES,
    }
}

/// The validated Raft configuration.
pub fn raft(config: &ReplicaConfig) -> Result<raft::Config<AllOn>, NodeError> {
    // A zone's number is the position of its first member.
    let members = &config.cluster.members;
    let mut zones = Vec::new();
    for member in members {
        if member.zone.is_some()
            && let Some(position) = members.iter().position(|other| other.zone == member.zone)
        {
            zones.push((member.id, saturating_u32(position as u64)));
        }
    }
    zones.sort_unstable();

    let raft = raft::Config {
        snapshots: snapshot_config(config),
        zones,
        max_entries_per_append: 1_024,
        max_bytes_per_append: CHUNK_BYTES,
        max_entry_bytes: MAX_ENTRY_BYTES,
        ..raft_timing(config)
    };
    raft.validate().map_err(NodeError::input)?;
    Ok(raft)
}

/// The validated Multi-Paxos configuration.
pub fn paxos(config: &ReplicaConfig) -> Result<paxos::Config<AllOn>, NodeError> {
    let raft::Config { voters, election_timeout, heartbeat, .. } = raft_timing(config);
    let snapshots = snapshot_config(config);
    let settings = paxos::Settings {
        election_timeout,
        heartbeat,
        window: 128,
        max_queued: 4_096,
        max_entry_bytes: MAX_ENTRY_BYTES,
        snapshot_threshold: snapshots.threshold,
        retained_entries: snapshots.retained_entries,
        chunk_bytes: CHUNK_BYTES,
        chunks_in_flight: snapshots.chunks_in_flight,
        catch_up_bytes: snapshots.catch_up_bytes,
        max_snapshot_bytes: snapshots.max_bytes,
        ..paxos::Settings::default()
    };
    settings.validate().map_err(NodeError::input)?;
    Ok(paxos::Config { voters, settings, rules: AllOn })
}

fn signing_keys(config: &ReplicaConfig) -> Result<(Arc<ReplicaSigner>, Keys), NodeError> {
    // The keyring learns the missing keys of joining nodes from their certificates.
    let peers = config.cluster.members.iter().filter(|member| member.id != config.node.id);
    let mut members: Vec<_> = peers.filter_map(|member| Some((member.id, member.key?))).collect();
    members.push((config.node.id, config.key().public()));
    let keys = Keys::new(config.node.id, config.key().bytes(), &members).map_err(NodeError::input)?;
    Ok((Arc::new(ReplicaSigner(Arc::clone(&keys.signer))), keys))
}

fn request_limits() -> Limits {
    Limits { request_bytes: MAX_ENTRY_BYTES, ..Limits::default() }
}

/// A replica suspects the primary once a request has waited 1.5 times the maximum election timeout.
fn pbft_settings(config: &ReplicaConfig) -> pbft::Settings {
    let raft::Config { voters, election_timeout: (_, max_timeout), heartbeat, .. } = raft_timing(config);
    let mut settings = pbft::Settings {
        max_batch_requests: BATCH_REQUESTS,
        pipeline: 2,
        checkpoint_interval: CHECKPOINT_INTERVAL,
        window: 4 * CHECKPOINT_INTERVAL,
        request_timeout: (TimeDelta(max_timeout.0.saturating_mul(3) / 2), TimeDelta(max_timeout.0.saturating_mul(32))),
        complain_on_timeout: true,
        retransmit: TimeDelta(heartbeat.0.saturating_mul(2)),
        limits: request_limits(),
        chunk_bytes: CHUNK_BYTES,
        max_snapshot_bytes: 2 * STATE_QUOTA_BYTES,
        snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
        ..pbft::Settings::new(config.cluster.id, voters)
    };
    if config.is_application() {
        settings.tolerance.jump = APPLICATION_TICK_INTERVAL;
    }
    settings
}

/// The validated PBFT configuration, and the node's keys.
pub fn pbft(config: &ReplicaConfig) -> Result<(pbft::Config<AllOn>, Keys), NodeError> {
    let (replica_signer, keys) = signing_keys(config)?;
    Ok((pbft::Config::new(pbft_settings(config), AllOn, replica_signer).map_err(NodeError::input)?, keys))
}

/// The validated configuration of the hybrid protocol, and the node's keys.
pub fn hybrid(config: &ReplicaConfig) -> Result<(hybrid::Config<AllOn>, Keys), NodeError> {
    let (replica_signer, keys) = signing_keys(config)?;
    let settings = hybrid::Settings { bft: pbft_settings(config), threat: Default::default() };
    Ok((hybrid::Config::new(settings, AllOn, replica_signer).map_err(NodeError::input)?, keys))
}

/// The validated `HotStuff` configuration, and the node's keys.
pub fn hotstuff(config: &ReplicaConfig) -> Result<(hotstuff::Config<AllOn>, Keys), NodeError> {
    let (replica_signer, keys) = signing_keys(config)?;
    let raft::Config { voters, election_timeout: (min_timeout, max_timeout), .. } = raft_timing(config);
    let settings = hotstuff::Settings {
        view_timeout: max_timeout,
        max_view_timeout: TimeDelta(max_timeout.0.saturating_mul(16)),
        fetch_retry: min_timeout,
        max_batch_requests: BATCH_REQUESTS,
        checkpoint_interval: CHECKPOINT_INTERVAL,
        max_blocks: 16 * CHECKPOINT_INTERVAL,
        // The payloads of a response are limited like those of one block, so it fits in a packet.
        max_blocks_per_answer: 2 * CHECKPOINT_INTERVAL,
        chunk_bytes: CHUNK_BYTES,
        max_snapshot_bytes: 2 * STATE_QUOTA_BYTES,
        snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
        pool: request_limits(),
        ..hotstuff::Settings::default()
    };
    let hotstuff =
        hotstuff::Config { settings, ..hotstuff::Config::new(config.cluster.id, voters, replica_signer, AllOn) };
    hotstuff.validate().map_err(NodeError::input)?;
    Ok((hotstuff, keys))
}

/// The cluster's initial membership.
pub fn initial_members(config: &ReplicaConfig) -> Membership {
    let observers = config.cluster.with_role(InitialRole::Observer);
    Membership { observers, ..Membership::from_voters(config.cluster.with_role(InitialRole::Voter)) }
}

/// The settings of the node's store.
pub fn disk(config: &ReplicaConfig) -> DiskSettings {
    let cluster = config.cluster.id;
    let node = config.node.id;
    let key = Ed25519Signer::new(SignerIdentity::Node(node), config.key().bytes()).public_key().0;
    let identity = Identity { cluster, node, key, protocol: config.service_name() };
    let defaults = DiskSettings::new(&config.node.data, identity);
    DiskSettings {
        segment_bytes: config.node.segment_bytes.unwrap_or(defaults.segment_bytes),
        max_format: config.node.max_format.unwrap_or(defaults.max_format),
        ..defaults
    }
}

/// The address of the relay, if one is configured. Reads a server's token file.
pub fn relay(config: &ReplicaConfig) -> Result<Option<RelayAddress>, NodeError> {
    let (url, token) = if let Some(relay) = &config.relay {
        (relay.url.clone(), relay.token.clone())
    } else if let Some(server) = &config.server
        && let Some(url) = &server.relay.url
        && let Some(file) = &server.relay.token_file
    {
        let read_error = |error| NodeError::Input(format!("{}: {error}; check `relay.token_file`", file.display()));
        (url.clone(), std::fs::read_to_string(file).map_err(read_error)?.trim().into())
    } else {
        return Ok(None);
    };
    let hello =
        Hello { role: wire::Role::Node(config.node.id), room: ROOM.into(), token, cluster: Some(config.cluster.id) };
    Ok(Some(RelayAddress { url, hello }))
}

/// Describes the cluster for a relay that observes it. The time origin is now.
#[must_use]
pub fn describe(config: &ReplicaConfig) -> ClusterInfo {
    let cluster = &config.cluster;
    let mut nodes: Vec<_> = cluster.members.iter().map(|member| member.id).collect();
    nodes.sort_unstable();
    let allows_faults = config.relay.as_ref().is_some_and(|relay| relay.allow_faults);
    ClusterInfo {
        id: cluster.id,
        name: config.name[..config.name.floor_char_boundary(wire::MAX_NAME_BYTES)].into(),
        protocol: cluster.protocol.name().into(),
        nodes,
        voters: cluster.with_role(InitialRole::Voter),
        clients: Vec::new(),
        epoch_unix_us: unix_now_us(),
        abilities: if allows_faults { vec![Capability::Links] } else { Vec::new() },
        store: StoreKind::Disk,
    }
}
