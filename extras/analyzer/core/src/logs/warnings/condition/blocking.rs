//! Errors that affect a member as a whole.

use super::{Condition, Weight};
use crate::Cause;

pub(super) const ALL: &[Condition] = &[
    Condition {
        cause: Cause::DiskFull,
        weight: Weight::Blocking,
        description: "a full disk",
        phrases: &["no space left on device", "enospc", "disk quota exceeded", "not enough space on the disk"],
        advice: "Free or add space on that volume, then restart the member unless it recovers by itself.",
    },
    Condition {
        cause: Cause::QuotaReached,
        weight: Weight::Blocking,
        description: "that the database has reached its quota",
        phrases: &[
            "database space exceeded",
            "alarm raised: nospace",
            "alarm nospace raised",
            "exceeded backend quota",
            "etcdserver: no space",
        ],
        advice: "Writes fail until the alarm is cleared. Compact and defragment the database or raise \
               --quota-backend-bytes, then run `etcdctl alarm disarm`.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "a storage error",
        phrases: &["input/output error", "read-only file system"],
        advice: "Check the disk and the file system of that host (journalctl -k).",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "a lack of memory",
        phrases: &["out of memory", "outofmemoryerror", "cannot allocate memory"],
        advice: "Check the memory limit of the process, and what else uses memory on that host.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "a lack of file descriptors",
        phrases: &["too many open files"],
        advice: "Raise the limit on open files, and look for clients that leak connections.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "that its log lacks entries that it should have",
        phrases: &["raft log corrupted, truncated, or lost", "is out of range ["],
        advice: "Keep a copy of the data directory. If the others have a quorum, remove this member and add it again \
               with an empty directory; otherwise restore a backup.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "data that is damaged, incomplete or inconsistent",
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
            "read wal error",
            "broken changelog",
            "corruption: ",
            "is older than the last zxid",
            "failed to find database snapshot file",
            "checksum_validation_failure",
            "crc_check_failure",
        ],
        advice: "Keep a copy of the data directory, and check the disk. If the member does not recover, rebuild its \
               data from the others if they have a quorum, or else from a backup.",
    },
    Condition {
        cause: Cause::ConfigurationChange,
        weight: Weight::Blocking,
        description: "that it was removed from the cluster",
        phrases: &["has been permanently removed", "must have been removed"],
        advice: "Find out who removed it. To bring it back, add it as a new member with an empty data directory.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "that the cluster already knows this member",
        phrases: &["has already been bootstrapped"],
        advice: "If its data directory is empty, remove the member, add it again, and start it with \
               --initial-cluster-state=existing.",
    },
    Condition {
        cause: Cause::Lagging,
        weight: Weight::Blocking,
        description: "that it is behind",
        phrases: &["falling behind", "is not current with"],
        advice: "If this lasts beyond startup, check its connection to the leader, its disk and CPU, and its earlier \
               lines for an entry or a snapshot that it could not apply.",
    },
    Condition {
        cause: Cause::Lagging,
        weight: Weight::Blocking,
        description: "that a sync source no longer has the oplog entries that it needs",
        phrases: &["too stale to "],
        advice: "Unless another member still has those entries, resynchronize this one. A larger oplog allows a longer \
               outage.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Blocking,
        description: "that it cannot roll back its diverged writes",
        phrases: &["unrecoverablerollbackerror"],
        advice: "Its history differs from that of the primary. Keep a copy of its data, then resynchronize the \
               member.",
    },
];
