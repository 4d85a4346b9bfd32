//! Errors that many faults produce.

use super::{Condition, Weight};
use crate::Cause;

pub(super) const ALL: &[Condition] = &[
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it waits for a server with a higher id to connect back",
        phrases: &["have smaller server identifier"],
        advice: "ZooKeeper keeps only the connection that the higher id opens. Check that those servers can resolve \
               and reach this server's election port, and look for a proxy that closes connections.",
    },
    Condition {
        cause: Cause::Lagging,
        weight: Weight::Symptom,
        description: "that a replica may be out of date",
        phrases: &[
            "to catch up",
            "msgapp rejection",
            "msgappresp(rejected",
            "is not current",
            "not in sync",
            "failed to get previous log",
            "sending older logs",
            "expected first catchup entry",
            "catchup stalled",
        ],
        advice: "Check whether that replica catches up. If not, read its earlier errors, and check its disk and its \
               link to the leader.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it drops messages for a peer",
        phrases: &["sending buffer is full"],
        advice: "The peer does not take messages as fast as they are sent. Check that it is running, then its disk \
               and the network to it.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it could not commit its own attributes at startup",
        phrases: &["publish error", "failed to publish local member"],
        advice: "The member serves no clients until it has a leader with a quorum. Check that a majority is running \
               and reachable on the peer port.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "an operation that timed out",
        phrases: &["deadline exceeded", "request timed out", "timed out waiting"],
        advice: "Whatever it waited for may be down, overloaded or without a quorum. Read the earlier lines, and the \
               logs of the other members for that time.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "a missing leader or quorum",
        phrases: &[
            "no leader",
            "no quorum",
            "election has timed out",
            "not discovered or elected yet",
            "master not discovered",
            "without a leader",
            "does not have a leader",
            "no alive leader",
        ],
        advice: "Check that a majority of the voters is running, and that they can reach each other.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "a loss of leadership",
        phrases: &["leadership lost", "stepping down as leader", "yield the leadership", "leaderelection lost"],
        advice: "Unless this was requested, check for a stall on that host, and that it could reach a quorum or, \
               if its leadership is a lock, the store that holds it.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it is not serving clients",
        phrases: &["zookeeperserver not running", "not currently serving requests", "zk down"],
        advice: "A ZooKeeper server serves clients only once it has joined a quorum. If this lasts, check that a \
               majority is running and that the election and quorum ports are reachable.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that a connection for elections was closed",
        phrases: &["interrupting sendworker", "connection broken for id"],
        advice: "The peer may have restarted or replaced the connection. If this repeats, read its log, and look for \
               a proxy on the election port.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it waited for routes at startup",
        phrases: &["waiting for routing to be established"],
        advice: "If this lasts, check the route URLs and the cluster port.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "a failed attempt to join a cluster",
        phrases: &[
            "failed to join",
            "failed to retry join",
            "retry join failed",
            "join cluster failed",
            "failed to get raft challenge",
            "failed to get cluster response",
            "cannot fetch cluster info",
        ],
        advice: "Check that the node to join is found and reachable, and that it is part of a working cluster.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that an entry is not in its Raft log",
        phrases: &["log not found"],
        advice: "If this ends the process, its log store lacks an entry: keep a copy, then restore or rebuild the \
               member. If a running leader logs it, check that the follower gets a snapshot instead.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that it cannot connect to a peer",
        phrases: &["cannot open channel to"],
        advice: "Check that the name resolves, that the peer is running, and that its election port is reachable.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "slow operations",
        phrases: &["slow ops"],
        advice: "Check the quorum with `ceph -s`, and list the blocked operations with `ceph daemon NAME ops`.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "a lost election",
        phrases: &["insufficient votes", "insufficient remaining votes"],
        advice: "Check that a majority of the voters is running and reachable, and read their logs for rejected \
               votes.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "the start of an election",
        phrases: &["starting a new election", "became candidate", "became pre-candidate", "initiate leader election"],
        advice: "If this repeats for one group, check that a majority of its voters is running and reachable.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "that a follower connection failed",
        phrases: &["causing shutdown while sock still open"],
        advice: "Read the exception after that line, and the follower's log. After a read timeout, compare its pauses \
               with `syncLimit` and `initLimit`.",
    },
    Condition {
        cause: Cause::LoggedError,
        weight: Weight::Symptom,
        description: "a failure to start",
        phrases: &["error starting agent", "failed to start raft", "boot failed", "unable to load database on disk"],
        advice: "Start from the reason in that message or in the lines next to it.",
    },
];
