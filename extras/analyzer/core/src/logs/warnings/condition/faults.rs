//! Errors that name a specific fault. It may concern one peer or client, or pass by itself.

use super::{Condition, Weight};
use crate::Cause;

pub(super) const CRASH: &str = "a crash";
pub(super) const SNAPSHOT: &str = "that a snapshot could not be transferred or restored";
pub(super) const REFUSED: &str = "a refused connection";
pub(super) const UNREACHABLE: &str = "that the other end of a connection is unreachable or does not respond";

pub(super) const ALL: &[Condition] = &[
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: CRASH,
        phrases: &[
            "got signal: 6",
            "got signal: 11",
            "*** caught signal",
            "sigsegv",
            "sigbus",
            "sigabrt",
            "segmentation fault",
            "failed ceph_assert",
            "nil pointer dereference",
            "reason for termination",
            "crash report",
            "crasher:",
            "=supervisor report",
        ],
        advice: "Search the issue tracker of that version for the error and the top of its stack trace. If the crash \
               repeats at every start, keep a copy of the data directory before any repair.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: SNAPSHOT,
        phrases: &[
            "failed to install snapshot",
            "failed to send snapshot",
            "failed to restore snapshot",
            "failed to send database snapshot",
            "failed to be sent out",
        ],
        advice: "A follower that needs this snapshot cannot catch up. Read the error in the logs of both sender and \
               receiver.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a different cluster id",
        phrases: &["cluster id mismatch", "inconsistent_cluster_id", "inconsistentclusterid"],
        advice: "The two ends belong to different clusters. Look for a member that was bootstrapped separately or has \
               an old data directory, and for another cluster that still uses this address.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a certificate error",
        phrases: &[
            "x509: ",
            "bad certificate",
            "certificate verify failed",
            "sslhandshakeexception",
            "tls: unknown certificate",
            "tls: expired certificate",
            "unknown_ca",
            "didn't provide a certificate",
            "does not match any of dnsnames",
            "private key does not match",
        ],
        advice: "Check the certificates on both ends: their validity dates, host names, keys and CA.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that only one end of a connection uses TLS",
        phrases: &[
            "does not look like a tls handshake",
            "http response to https client",
            "http request to an https server",
            "wrong version number",
            "notsslrecordexception",
            "tls: oversized record",
        ],
        advice: "Compare the URL scheme and the TLS settings on both ends. The other end may be a client or a health \
               check.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "an authentication failure",
        phrases: &[
            "invalid challenge reply",
            "authentication failed",
            "authenticationfailed",
            "authorization violation",
            "no installed keys could decrypt",
            "from disallowed node",
            "handle_auth_bad_method",
        ],
        advice: "Check that both ends have the same key, cookie or credentials.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that the other end aborted a TLS handshake",
        phrases: &["remote error: tls: internal error"],
        advice: "That end is reachable, and its log has the reason. A Vault node does this while it is sealed or has \
               not finished joining.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a host name that does not resolve",
        phrases: &[
            "no such host",
            "unknownhostexception",
            "nxdomain",
            "unresolvedaddress",
            "name or service not known",
            "failure in name resolution",
            "failed to resolve address",
            "server misbehaving",
        ],
        advice: "Check that the peer is running, since container platforms drop the name of a stopped one. Then check \
               its DNS record and the resolver.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that it cannot use an address",
        phrases: &["address already in use", "cannot assign requested address", "couldn't bind to", "bindexception"],
        advice: "For a listen address, check that it belongs to this host and that its port is free. For an outgoing \
               connection, check the address family and the supply of local ports.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a Vault node is sealed",
        phrases: &["vault is sealed"],
        advice: "A sealed node takes no part in the cluster, and cannot admit new members. Check `vault status` on \
               each node.",
    },
    Condition {
        cause: Cause::Clock,
        weight: Weight::Fault,
        description: "a clock offset",
        phrases: &["clock skew", "clock drift", "clock difference", "in the future, clocks not synchronized"],
        advice: "Check time synchronization on all members.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a permission error",
        phrases: &["permission denied", "access is denied", "eacces"],
        advice: "Check the permissions of what the line names, the user or token of the process, and whether the \
               platform allows that operation.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a missing file or socket",
        phrases: &["no such file or directory"],
        advice: "Check that the path exists, that its volume is mounted, and that nothing deletes files there.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "an error in its Raft log store",
        phrases: &[
            "error storing entry to wal",
            "could not store entry to wal",
            "resetting wal state",
            "critical write error",
            "got an error loading",
            "failed to append to logs",
            "failed to commit logs",
            "wrong index, ae is",
        ],
        advice: "Read the earlier lines of that group for the reason, and look for a fix in later releases. If the \
               replica does not recover, keep a copy of its data. Then rebuild it from the other replicas if there \
               are any and they have a quorum, or else from a backup.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that it could not apply committed entries",
        phrases: &[
            "error applying entries",
            "error applying jetstream cluster entries",
            "resetting stream cluster state",
        ],
        advice: "Look for the reason in the lines about that group. Then compare that replica with the leader.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a linearizable read was not confirmed in time",
        phrases: &["waiting for read index response", "waiting for readindex response"],
        advice: "Such a read needs a leader that hears from a quorum. Check that there is one, then disk latency and \
               the network between the members.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a stall",
        phrases: &[
            "readloop processing time",
            "detected pause in jvm",
            "long poll interval",
            "disk stall",
            "disk slowness detected",
            "reactor stalled",
            "took too long",
        ],
        advice: "A stall that exceeds the election timeout can cause elections. Check disk latency, CPU load and \
               memory pressure on that host.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a length that exceeds a limit",
        phrases: &["unreasonable length", "larger than max", "request is too large"],
        advice: "The data is either too large or not what the reader expects. If it is valid, raise the limit on all \
               members; in ZooKeeper that is `jute.maxbuffer`.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a partial partition",
        phrases: &["partial partition detected"],
        advice: "One node cannot reach a peer that another node can. Check the network between those two, and whether \
               either was paused.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that Mnesia was partitioned",
        phrases: &["running_partitioned_network", "starting_partitioned_network"],
        advice: "The nodes lost contact, and their data may differ. Check `rabbitmqctl cluster_status` on each side, \
               and look for a network fault or a paused node.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that it timed out waiting for its Mnesia tables",
        phrases: &["timeout_waiting_for_tables"],
        advice: "A restarted node waits for the peers that stopped after it. Start all nodes, and check that they can \
               reach each other.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that gossip works over TCP but not over UDP",
        phrases: &["network may be misconfigured"],
        advice: "Check that UDP is allowed on the gossip port in both directions. If this is occasional, look for \
               packet loss or CPU starvation.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a client has seen a later transaction than this server",
        phrases: &["has seen zxid"],
        advice: "The server is behind, or the ensemble has lost data. Compare the zxid that `srvr` reports on every \
               member.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that it did not join because it has data of a cluster",
        phrases: &["raft state already exists"],
        advice: "Check which cluster that data belongs to. To join another, back up and clear the data directory.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that the other end of a connection reads too slowly",
        phrases: &["slow consumer detected"],
        advice: "Check the load on that end and the network to it. On a route (`rid`), this also delays Raft \
               messages.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that JetStream has disabled itself",
        phrases: &["out of resources, will be disabled"],
        advice: "A storage error does this. Read the lines before it, and check that the store directory is writable \
               and has space.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a memory alarm",
        phrases: &["memory resource limit alarm set", "vm_memory_high_watermark set"],
        advice: "Publishers are blocked until it clears. Check what uses the memory on that node.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that disk space is low",
        phrases: &[
            "disk space is insufficient",
            "disk resource limit alarm set",
            "low on available space",
            "levels of available storage",
        ],
        advice: "Free or add disk space, or lower the server's limit if it is set too high.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a service exited with a failure",
        phrases: &["/failure", "code=killed", "code=dumped"],
        advice: "Unless it was being stopped, the process crashed or was killed. Read its last lines, and the kernel \
               log.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that no address in the configuration leads to itself",
        phrases: &["no host described in new configuration", "maps to this node"],
        advice: "A member must reach itself at its configured host and port. Check for a changed host name, then DNS \
               and `bindIp`.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that --initial-cluster does not match the running cluster",
        phrases: &["member count is unequal", "unmatched member"],
        advice: "Run `etcdctl member add` first, and start the member with the values that it prints.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that several servers are in bootstrap mode",
        phrases: &["both in bootstrap mode", "both running in bootstrap mode"],
        advice: "Each may have formed its own cluster. Compare their leaders, and use `bootstrap_expect` instead.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that gossip has no address for a server",
        phrases: &["could not find address for server id"],
        advice: "Compare the Raft peers with the servers that are alive.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a node is missing from a member list, or that member lists differ",
        phrases: &[
            "not a member",
            "does not have local node",
            "not in configuration",
            "not in the configuration",
            "unknown peer",
            "not in the peer list",
            "failed to find member",
            "failed to find remote peer",
            "invalid server id",
            "does not include us",
            "not in monmap",
            "removed from monmap",
            "is not part of the cluster",
            "misrouted message",
            "as it is not in ",
        ],
        advice: "Compare the ids and addresses in the member lists of all members.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "an id or name that is already in use",
        phrases: &[
            "conflicting node id",
            "conflicting address for",
            "duplicate server name",
            "name conflict for",
            "with duplicate id",
        ],
        advice: "Two nodes share it, or one node has changed its address. Compare the member list with the current \
               addresses.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that at least one monitor is outside the quorum",
        phrases: &["(out of quorum)", "mons down"],
        advice: "Check that the missing monitors are running, and that the others can reach them on ports 3300 and \
               6789.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a database server has lost contact with its cluster",
        phrases: &["is disconnected from cluster"],
        advice: "That server is reachable, but has no leader or no quorum. Run `ovs-appctl -t SOCKET \
               cluster/status DATABASE` there.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that a server is shutting down",
        phrases: &["shutdowninprogress"],
        advice: "That server cannot vote. Check that a majority of the voters is still running.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that the other end of a connection did not respond to a probe",
        phrases: &["no response to inactivity probe"],
        advice: "Check both ends for an outage or overload, any network between them, and the probe interval.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "that it has accepted a later epoch than the leader's",
        phrases: &["is less than accepted epoch", "is less than our epoch", "epoch of leader is lower"],
        advice: "Compare the epochs of all members (`acceptedEpoch`, or else the last zxid). This one may be left from \
               a failed election, or the others may have lost data.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: REFUSED,
        phrases: &["connection refused", "econnrefused", "actively refused"],
        advice: "Nothing accepted connections at that address. Check that the address is right and that the server \
               there is running, and read its log.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: UNREACHABLE,
        phrases: &[
            "no route to host",
            "is unreachable",
            "could not be established",
            "not responding",
            "i/o timeout",
            "no acks received",
            "connection timed out",
            "nodedown",
            "recv() timeout",
            "connect timed out",
            "noroutetohost",
            "net_tick_timeout",
        ],
        advice: "Check that the other end is running and that neither end is overloaded, then the network between \
               them.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Fault,
        description: "a failed snapshot",
        phrases: &["failed to take snapshot", "failed to save snapshot", "failed to create snapshot"],
        advice: "Start from the reason at the end of that message. Log compaction and catch-up both need snapshots.",
    },
];
