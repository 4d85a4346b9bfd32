#!/usr/bin/env python3
"""Plants known faults, and prints the first seed with which default `explore` finds each.

Usage: tests/planted.py [BINARY]

Builds target/sweep/quorumscope-planted, in which the variable PLANTED selects a fault, and then restores the sources.
With BINARY, uses that build instead. Exits with 1 if a fault survives 1,000 seeds.
"""
import json
import os
import subprocess
import sys
from pathlib import Path

EXECUTOR = "core/machine/src/executor/durable"
RETRY = "core/src/driver/gateway/retry.rs"

# The name, the protocols, the file, the correct code, and its replacement, in which ON is true if the fault is selected.
FAULTS = [
    ("lease outlasts the voters' promise", "raft", "core/raft/src/extensions/lease.rs",
     "promise.min(self.extensions.promise())",
     "if ON { self.extensions.promise() } else { promise.min(self.extensions.promise()) }"),
    ("hung leader yields only after a commit", "raft", "core/raft/src/extensions/disk.rs",
     "watch.is_paused = ", "watch.is_paused = !ON && "),
    ("hung proposer yields only after a commit", "paxos", "core/paxos/src/leader.rs",
     "is_stalled: previous", "is_stalled: !ON && previous"),
    ("preferred leader has no backoff", "raft", "core/raft/src/extensions/prefer.rs",
     "&& now.mono < attempt.retry_at", "&& !ON && now.mono < attempt.retry_at"),
    ("checkpoint votes are sent once", "pbft", "core/pbft/src/extensions/catch_up.rs",
     "self.resend_checkpoint_vote(now, from, stable, out);",
     "if !ON { self.resend_checkpoint_vote(now, from, stable, out); }"),
    ("commits do not wait for the disk", "pbft", "core/pbft/src/normal_case.rs",
     "self.barrier(Rule::PbftPersistBeforeCommit)",
     "if ON { None } else { self.barrier(Rule::PbftPersistBeforeCommit) }"),
    ("backups ignore overdue expiries", "pbft hybrid", "core/bft/src/kernel/timers.rs",
     "self.overdue_expiry = Some(expiry);", "self.overdue_expiry = (!ON).then_some(expiry);"),
    ("PBFT mode orders no membership change", "hybrid", "core/hybrid/src/config.rs",
     "config.epoch = Some(", "config.epoch = (!ON).then_some("),
    ("reply cache has no byte limit", "pbft hotstuff hybrid", "core/bft/src/pool.rs",
     "self.reply_bytes > max_bytes", "!ON && self.reply_bytes > max_bytes"),
    ("one-off writes ignore their deadline", "raft pbft", "core/machine/src/machine/session/one_off.rs",
     "let is_late = deadline", "let is_late = !ON && deadline"),
    ("time ignores committed timestamps", "raft pbft", "core/base/src/clocks/mod.rs",
     "if log_time > self.committed.wall", "if !ON && log_time > self.committed.wall"),
    ("pending writes have no bound", "paxos pbft", f"{EXECUTOR}/mod.rs",
     "if self.is_backlogged()", "if !ON && self.is_backlogged()"),
    ("messages do not wait for writes", "raft pbft", f"{EXECUTOR}/mod.rs",
     "-> Option<Outgoing<P::Message>> {\n        if ", "-> Option<Outgoing<P::Message>> {\n        if ON || "),
    ("retried command is reported as rejected", "raft", RETRY,
     "|= !error.is_rejection()", "|= !ON && !error.is_rejection()"),
    ("overtaken requests are not resubmitted", "pbft", RETRY,
     "let end = if is_overtaken", "let end = if ON && is_overtaken { 0 } else if is_overtaken"),
    ("heartbeats wait for bulk data", "raft paxos", "lab/sim/src/sim/network.rs",
     "queue.busy_until > now + ", "!ON && queue.busy_until > now + "),
]

SWITCH = """({ static IS_ON: std::sync::LazyLock<bool> =
    std::sync::LazyLock::new(|| std::env::var("PLANTED").as_deref() == Ok("%s")); *IS_ON })"""


def build():
    os.chdir(Path(__file__).resolve().parents[1])
    originals = {}
    try:
        for name, _, file, correct, faulty in FAULTS:
            source = Path(file).read_text()
            if source.count(correct) != 1:
                sys.exit(f"{file} must contain `{correct}` once; update this script")
            originals.setdefault(file, source)
            Path(file).write_text(source.replace(correct, faulty.replace("ON", SWITCH % name)))
        subprocess.run(["cargo", "build", "--locked", "--profile", "sweep", "--bin", "quorumscope"], check=True)
    finally:
        for file, source in originals.items():
            Path(file).write_text(source)
    return Path("target/sweep/quorumscope").replace("target/sweep/quorumscope-planted")


def first_failure(binary, protocol, seeds, fault):
    command = [binary, "explore", "--protocol", protocol, "--seeds", seeds, "--json"]
    report = subprocess.run(command, env={**os.environ, "PLANTED": fault}, stdout=subprocess.PIPE)
    return json.loads(report.stdout).get("first_failure")


binary = sys.argv[1] if sys.argv[1:] else build()
missed = 0
for name, protocols, *_ in FAULTS:
    for protocol in protocols.split():
        failure = first_failure(binary, protocol, "0..1000", name)
        if not failure:
            result = "NOT FOUND"
            missed += 1
        elif first_failure(binary, protocol, f"{failure['seed']}..{failure['seed'] + 1}", ""):
            result = f"seed {failure['seed']} FAILS WITHOUT THE FAULT"
            missed += 1
        else:
            result = f"seed {failure['seed']}: {failure['violations'][0]['property']}"
        print(f"{name:42}{protocol:10}{result}", flush=True)
sys.exit(missed > 0)
