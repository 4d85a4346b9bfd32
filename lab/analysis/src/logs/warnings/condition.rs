//! Errors that state what is wrong, whichever message carries them.
//!
//! Most come from the operating system or a storage library, so they are the same in every system and version.

use crate::Cause;

/// A class of errors with one remedy.
pub(in crate::logs) struct Condition {
    pub cause: Cause,
    /// Whether the error affects the member as a whole. The others may concern one client, or pass by themselves.
    pub is_blocking: bool,
    /// The object of the sentence "The member logged …".
    pub description: &'static str,
    /// Parts of a message, in lower case.
    phrases: &'static [&'static str],
    pub next: &'static str,
}

/// Returns the condition that `message` states.
pub(super) fn find(message: &str) -> Option<&'static Condition> {
    let message = message.to_ascii_lowercase();
    // Linux reports its limit on file watches as a full disk.
    if message.contains("inotify") {
        return None;
    }
    CONDITIONS.iter().find(|condition| condition.phrases.iter().any(|phrase| message.contains(phrase)))
}

/// Causes precede symptoms, because the first match counts.
const CONDITIONS: &[Condition] = &[
    Condition {
        cause: Cause::DiskFull,
        is_blocking: true,
        description: "a full disk",
        phrases: &["no space left on device", "enospc", "disk quota exceeded", "not enough space on the disk"],
        next: "Free or add space on the volume that the line names, then restart the member if it has stopped.",
    },
    Condition {
        cause: Cause::QuotaReached,
        is_blocking: true,
        description: "that the database has reached its quota",
        phrases: &[
            "database space exceeded",
            "alarm raised: nospace",
            "alarm nospace raised",
            "exceeded backend quota",
            "etcdserver: no space",
        ],
        next: "Writes fail until the alarm is cleared. Compact and defragment the database or raise \
               --quota-backend-bytes, then run `etcdctl alarm disarm`.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "a storage error",
        phrases: &["input/output error", "read-only file system"],
        next: "Check the disk and the file system of that host (journalctl -k).",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "a lack of memory",
        phrases: &["out of memory", "outofmemoryerror", "cannot allocate memory"],
        next: "Check the memory limit of the process, and what else uses memory on that host.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "a lack of file descriptors",
        phrases: &["too many open files"],
        next: "Raise the limit on open files, and look for clients that leak connections.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "that its log lacks entries that it should have",
        phrases: &["raft log corrupted, truncated, or lost", "is out of range ["],
        next: "Keep a copy of the data directory. If the others have a quorum, remove this member and add it again \
               with an empty directory; otherwise restore a backup.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "damaged or incomplete data",
        phrases: &[
            "crc mismatch",
            "checksum mismatch",
            "checksum error",
            "crc check failed",
            "is corrupt",
            "corrupt message",
            "database corruption",
            "alarm raised: corrupt",
            "data inconsistency",
            "snapshot file doesn't exist",
            "freepages: failed",
            "invalid page type",
            "wal: file not found",
        ],
        next: "Keep a copy of the data directory. If the others have a quorum, replace this member; otherwise \
               restore a backup.",
    },
    Condition {
        cause: Cause::ConfigurationChange,
        is_blocking: true,
        description: "that it was removed from the cluster",
        phrases: &["has been permanently removed"],
        next: "A removed member cannot return with its old data. Add it again with an empty data directory.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: true,
        description: "that the cluster already knows this member",
        phrases: &["has already been bootstrapped"],
        next: "If its data directory is empty, remove the member, add it again, and start it with \
               --initial-cluster-state=existing.",
    },
    Condition {
        cause: Cause::Lagging,
        is_blocking: true,
        description: "that it is behind",
        phrases: &["falling behind", "is not current with", "too stale to catch up"],
        next: "Check its disk and CPU, and its earlier lines for an entry or a snapshot that it could not apply.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a failed snapshot transfer",
        phrases: &[
            "failed to install snapshot",
            "failed to send snapshot",
            "failed to restore snapshot",
            "failed to send database snapshot",
        ],
        next: "A follower that needs this snapshot cannot catch up. Read the error in the logs of both sender and \
               receiver.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a different cluster id",
        phrases: &["cluster id mismatch", "inconsistent_cluster_id", "inconsistentclusterid"],
        next: "Check that all members were bootstrapped as one cluster, and that none has the data directory of \
               another.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a certificate error",
        phrases: &["x509: ", "bad certificate", "certificate verify failed", "sslhandshakeexception"],
        next: "Check the validity dates, host names and CA of the certificates on both ends.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a host name that does not resolve",
        phrases: &["no such host", "unknownhostexception", "nxdomain", "unresolvedaddress"],
        next: "Check the DNS record of that name, and the resolver of this member.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "that it cannot use an address",
        phrases: &["address already in use", "cannot assign requested address"],
        next: "Check that the listen address belongs to this host, and that no other process has the port.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a permission error",
        phrases: &["permission denied"],
        next: "Check the permissions of what the line names, and the user or token that the process uses.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a missing file",
        phrases: &["no such file or directory"],
        next: "Check that the path exists, that its volume is mounted, and that nothing deletes files there.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "that disk space is low",
        phrases: &["disk space is insufficient", "disk resource limit alarm set", "low on available space"],
        next: "Free or add disk space, or lower the server's limit if it is set too high.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "that a service exited with a failure",
        phrases: &["/failure", "code=killed", "code=dumped"],
        next: "Unless it was being stopped, the process crashed or was killed. Read its last lines, and the kernel \
               log.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a disagreement about who is a member",
        phrases: &[
            "not a member",
            "does not have local node",
            "not in configuration",
            "not in the configuration",
            "unknown peer",
            "not in the peer list",
            "failed to find member",
            "failed to find remote peer",
            "member count is unequal",
            "unmatched member",
            "invalid server id",
            "does not include us",
        ],
        next: "Compare this member's id and address with the member list in the configuration of every member.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "that it waits for a server with a higher id to connect back",
        phrases: &["have smaller server identifier"],
        next: "This is routine once per election. If it repeats, check that those servers can resolve and reach \
               this server's election port.",
    },
    Condition {
        cause: Cause::Lagging,
        is_blocking: false,
        description: "that a replica is not up to date",
        phrases: &[
            "to catch up",
            "msgapp rejection",
            "msgappresp(rejected",
            "is not current",
            "not in sync",
            "failed to get previous log",
            "sending older logs",
        ],
        next: "This is routine just after a restart or a join. If it lasts, check that replica's log, its disk and \
               its link to the leader.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "that a server is shutting down",
        phrases: &["shutdowninprogress"],
        next: "That server cannot vote. Check that a majority of the voters is still running.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a refused connection",
        phrases: &["connection refused", "econnrefused", "actively refused"],
        next: "Nothing accepts connections at that address. Check that the server there is running and listens on \
               it, and read its log.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a peer that it cannot reach",
        phrases: &[
            "no route to host",
            "is unreachable",
            "could not be established",
            "not responding",
            "i/o timeout",
            "no acks received",
            "connection timed out",
            "nodedown",
        ],
        next: "Check that the peer is running at that address, and check the routes and firewall rules in both \
               directions.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a request that got no response in time",
        phrases: &["deadline exceeded", "request timed out", "timed out waiting"],
        next: "The server that should respond may be down, overloaded or without a quorum. Read its log for that \
               time.",
    },
    Condition {
        cause: Cause::LoggedError,
        is_blocking: false,
        description: "a missing leader or quorum",
        phrases: &["no leader", "no quorum", "election has timed out"],
        next: "Check that a majority of the voters is running, and that they can reach each other.",
    },
];
