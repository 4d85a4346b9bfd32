#!/usr/bin/env python3
"""The node of raft.py with stable storage, and three persistence bugs that can be switched on.

    quorumscope test --crashes power -- python3 extras/tester/nodes/durable.py file|sqlite [BUG...]

Without a bug, the node syncs its term, vote and log before it sends the messages that depend on them.

    unsaved-vote  The node stores its term and log, but not its vote.
    no-sync       The node writes its state, but never syncs it.
    late-sync     The node sends its messages first, and syncs afterwards.
"""

import json
import os
import sys
import zlib

import raft

BUGS = ("unsaved-vote", "no-sync", "late-sync")


class FileStore:
    """An append-only file with one checksummed record per line."""

    def __init__(self, syncs):
        self.syncs = syncs
        self.file = open("raft.log", "a+b", buffering=0)

    def load(self):
        term, vote, entries = 0, None, []
        valid_bytes = 0
        self.file.seek(0)
        for line in self.file.read().splitlines(keepends=True):
            if line != self.encode(line[9:-1]):
                break
            term, vote, first, suffix = json.loads(line[9:])
            entries[first - 1:] = suffix
            valid_bytes += len(line)
        # A power loss can tear the last record.
        self.file.truncate(valid_bytes)
        self.sync()
        return term, vote, entries

    def save(self, term, vote, first, suffix):
        self.file.write(self.encode(json.dumps([term, vote, first, suffix]).encode()))
        self.sync()

    def sync(self):
        if self.syncs:
            os.fsync(self.file.fileno())

    @staticmethod
    def encode(record):
        return b"%08x %s\n" % (zlib.crc32(record), record)


class SqliteStore:
    """A database with SQLite's default rollback journal."""

    def __init__(self, syncs):
        import sqlite3

        self.db = sqlite3.connect("raft.db")
        self.db.executescript(f"""
            PRAGMA synchronous = {"FULL" if syncs else "OFF"};
            CREATE TABLE IF NOT EXISTS hard_state (id INTEGER PRIMARY KEY, term, vote);
            CREATE TABLE IF NOT EXISTS log (id INTEGER PRIMARY KEY, entry);
        """)

    def load(self):
        term, vote = self.db.execute("SELECT term, vote FROM hard_state").fetchone() or (0, None)
        return term, vote, [json.loads(row[0]) for row in self.db.execute("SELECT entry FROM log ORDER BY id")]

    def save(self, term, vote, first, suffix):
        with self.db:
            self.db.execute("REPLACE INTO hard_state VALUES (0, ?, ?)", (term, vote))
            self.db.execute("DELETE FROM log WHERE id >= ?", (first,))
            self.db.executemany("INSERT INTO log VALUES (?, ?)", enumerate(map(json.dumps, suffix), first))


class DurableRaft(raft.Raft):
    def __init__(self, store_type, bugs):
        super().__init__(bugs)
        self.storage = store_type(syncs="no-sync" not in bugs)
        self.term, self.voted_for, self.log[1:] = self.storage.load()
        self.saved_state = (self.term, self.voted_for)
        self.first_unsaved = len(self.log)

    def truncate(self, index):
        super().truncate(index)
        self.first_unsaved = min(self.first_unsaved, index)

    def flush(self):
        if "late-sync" in self.bugs:
            super().flush()
        state = (self.term, None if "unsaved-vote" in self.bugs else self.voted_for)
        if state != self.saved_state or self.first_unsaved < len(self.log):
            self.storage.save(*state, self.first_unsaved, self.log[self.first_unsaved:])
            self.saved_state = state
            self.first_unsaved = len(self.log)
        super().flush()


if __name__ == "__main__":
    stores = {"file": FileStore, "sqlite": SqliteStore}
    if len(sys.argv) < 2 or sys.argv[1] not in stores:
        sys.exit("the first argument must be file or sqlite")
    raft.serve(DurableRaft(stores[sys.argv[1]], raft.parse_bugs(sys.argv[2:], raft.BUGS + BUGS)))
