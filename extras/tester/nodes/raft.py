#!/usr/bin/env python3
"""A Raft node that serves Maelstrom's lin-kv workload, with ten bugs that can be switched on.

    quorumscope test -- python3 extras/tester/nodes/raft.py [BUG...]

Without arguments it follows Figure 2 of the Raft paper. It has one thread and no disk, so it does not survive a restart.
Reads go through the log. A follower forwards a request once, and the leader responds to the client.

Bugs that have shipped in other implementations:

    commit-old-term    The leader commits an entry of an older term by counting its replicas (Figure 8).
    forget-vote        A node clears its vote when it follows a leader of its own term.
    commit-unverified  A follower commits beyond the prefix that AppendEntries has verified.
    truncate-always    A follower deletes all entries after the received ones, even without a conflict.
    local-read         The leader serves a read from its local state, bypassing the log.

Violations of the rules in Figure 2:

    vote-twice         A node grants its vote although it has voted in this term.
    vote-any-log       A node grants its vote to a candidate whose log is behind its own.
    skip-prev-term     A follower does not compare the term of the entry before the new ones.
    obey-old-leader    A follower accepts AppendEntries with a stale term.
    answer-early       The leader acknowledges a write on appending it instead of on applying it.
"""

import json
import os
import random
import select
import sys
import time

BUGS = (
    "commit-old-term", "forget-vote", "commit-unverified", "truncate-always", "local-read",
    "vote-twice", "vote-any-log", "skip-prev-term", "obey-old-leader", "answer-early",
)
HEARTBEAT_S = 0.1
ELECTION_S = (0.3, 0.6)
# Maximum number of entries per AppendEntries request.
MAX_ENTRIES = 32

TEMPORARILY_UNAVAILABLE = 11
KEY_DOES_NOT_EXIST = 20
PRECONDITION_FAILED = 22


class Raft:
    def __init__(self, bugs):
        self.bugs = bugs
        self.name = None
        self.peers = []
        self.outbox = []
        self.deadline = None

        self.role = "follower"
        self.leader = None
        self.term = 0
        self.voted_for = None
        self.votes = set()
        # The first entry has index 1.
        self.log = [{"term": 0}]
        self.commit = 0
        self.applied = 0
        self.next_index = {}
        self.match_index = {}
        self.store = {}
        self.executed = set()

    def send(self, dest, body):
        self.outbox.append(json.dumps({"src": self.name, "dest": dest, "body": body}) + "\n")

    def flush(self):
        sys.stdout.write("".join(self.outbox))
        sys.stdout.flush()
        self.outbox.clear()

    def answer(self, request, body):
        self.send(request["client"], {**body, "in_reply_to": request["msg_id"]})

    def say(self, text):
        sys.stderr.write(f"term {self.term}: {text}\n")

    def last_index(self):
        return len(self.log) - 1

    def is_majority(self, count):
        return 2 * count > len(self.peers) + 1

    def restart_election_timer(self):
        self.deadline = time.monotonic() + random.uniform(*ELECTION_S)

    # Transitions

    def become_follower(self, term):
        if self.role == "leader":
            self.restart_election_timer()
        if term > self.term:
            self.term, self.voted_for, self.leader = term, None, None
        if self.role != "follower":
            self.say("steps down")
        self.role = "follower"

    def become_candidate(self):
        self.role, self.leader = "candidate", None
        self.term += 1
        self.voted_for, self.votes = self.name, {self.name}
        self.restart_election_timer()
        self.say(f"stands for election with {self.last_index()} entries")
        for peer in self.peers:
            self.send(peer, {
                "type": "request_vote", "term": self.term,
                "last_log_index": self.last_index(), "last_log_term": self.log[-1]["term"],
            })
        if self.is_majority(len(self.votes)):
            self.become_leader()

    def become_leader(self):
        self.role, self.leader = "leader", self.name
        self.next_index = {peer: len(self.log) for peer in self.peers}
        self.match_index = {peer: 0 for peer in self.peers}
        self.say(f"leads with the votes of {', '.join(sorted(self.votes))}")
        self.broadcast()

    # Inputs

    def on_deadline(self):
        if self.role == "leader":
            self.broadcast()
        else:
            self.become_candidate()

    def on_message(self, src, body):
        if body.get("term", 0) > self.term:
            self.become_follower(body["term"])
        if body["type"] in ("read", "write", "cas"):
            self.on_request({**body, "client": src}, is_from_client=True)
        else:
            getattr(self, "on_" + body["type"])(src, body)

    def on_init(self, src, body):
        self.name = body["node_id"]
        self.peers = [node for node in body["node_ids"] if node != self.name]
        self.restart_election_timer()
        self.send(src, {"type": "init_ok", "in_reply_to": body["msg_id"]})

    def on_forward(self, _src, body):
        self.on_request(body["request"], is_from_client=False)

    def on_request(self, request, is_from_client):
        if self.role != "leader":
            # A forwarded request gets no error, because a copy of it may still reach a leader.
            if is_from_client and self.leader:
                self.send(self.leader, {"type": "forward", "request": request})
            elif is_from_client:
                self.answer(request, {"type": "error", "code": TEMPORARILY_UNAVAILABLE, "text": "no leader"})
            return
        if "local-read" in self.bugs and request["type"] == "read":
            self.answer(request, self.execute(request))
            return
        if "answer-early" in self.bugs and request["type"] == "write":
            self.answer(request, {"type": "write_ok"})
        self.log.append({"term": self.term, "request": request})
        self.broadcast()
        self.advance_commit()

    def on_request_vote(self, candidate, body):
        is_free = self.voted_for in (None, candidate) or "vote-twice" in self.bugs
        is_up_to_date = (body["last_log_term"], body["last_log_index"]) >= (self.log[-1]["term"], self.last_index())
        granted = body["term"] == self.term and is_free and (is_up_to_date or "vote-any-log" in self.bugs)
        if granted:
            self.voted_for = candidate
            self.say(f"votes for {candidate}")
            if self.role != "leader":
                self.restart_election_timer()
        self.send(candidate, {"type": "request_vote_res", "term": self.term, "vote_granted": granted})

    def on_request_vote_res(self, voter, body):
        if self.role == "candidate" and body["term"] == self.term and body["vote_granted"]:
            self.votes.add(voter)
            if self.is_majority(len(self.votes)):
                self.become_leader()

    def on_append_entries(self, leader, body):
        def reply(success, index):
            # `request_term` lets a leader ignore responses to requests that it sent in an earlier term.
            self.send(leader, {
                "type": "append_entries_res", "term": self.term, "request_term": body["term"],
                "success": success, "index": index,
            })

        if body["term"] < self.term and "obey-old-leader" not in self.bugs:
            return reply(False, 0)
        self.become_follower(self.term)
        self.leader = leader
        self.restart_election_timer()
        if "forget-vote" in self.bugs:
            self.voted_for = None

        prev = body["prev_log_index"]
        if prev > self.last_index():
            return reply(False, self.last_index())
        if self.log[prev]["term"] != body["prev_log_term"] and "skip-prev-term" not in self.bugs:
            return reply(False, min(self.commit, prev - 1))

        verified = prev + len(body["entries"])
        for index, entry in enumerate(body["entries"], prev + 1):
            if index <= self.last_index() and self.log[index]["term"] != entry["term"]:
                self.truncate(index)
            if index > self.last_index():
                self.log.append(entry)
        if "truncate-always" in self.bugs:
            self.truncate(verified + 1)
        bound = self.last_index() if "commit-unverified" in self.bugs else verified
        self.commit = max(self.commit, min(body["leader_commit"], bound))
        self.apply()
        return reply(True, verified)

    def on_append_entries_res(self, follower, body):
        if self.role != "leader" or body["request_term"] != self.term:
            return
        if body["success"]:
            self.match_index[follower] = max(self.match_index[follower], body["index"])
            self.next_index[follower] = max(self.next_index[follower], body["index"] + 1)
            self.advance_commit()
        elif body["index"] + 1 < self.next_index[follower]:
            self.next_index[follower] = body["index"] + 1
            self.replicate(follower)

    # The log

    def truncate(self, index):
        if index <= self.last_index():
            self.say(f"removes the entries {index} to {self.last_index()}")
            del self.log[index:]

    def broadcast(self):
        self.deadline = time.monotonic() + HEARTBEAT_S
        for peer in self.peers:
            self.replicate(peer)

    def replicate(self, follower):
        prev = min(self.next_index[follower] - 1, self.last_index())
        self.send(follower, {
            "type": "append_entries", "term": self.term, "leader_commit": self.commit,
            "prev_log_index": prev, "prev_log_term": self.log[prev]["term"],
            "entries": self.log[prev + 1:prev + 1 + MAX_ENTRIES],
        })

    def advance_commit(self):
        matches = sorted([self.last_index(), *self.match_index.values()], reverse=True)
        index = min(matches[len(matches) // 2], self.last_index())
        if index > self.commit and (self.log[index]["term"] == self.term or "commit-old-term" in self.bugs):
            self.commit = index
            self.apply()

    def apply(self):
        # The log can be shorter than the commit index only if a bug is enabled.
        while self.applied < min(self.commit, self.last_index()):
            self.applied += 1
            request = self.log[self.applied]["request"]
            # The network may duplicate a forwarded request.
            if (request["client"], request["msg_id"]) in self.executed:
                continue
            self.executed.add((request["client"], request["msg_id"]))
            result = self.execute(request)
            if self.role == "leader":
                self.answer(request, result)

    def execute(self, request):
        key = request["key"]
        if request["type"] == "write":
            self.store[key] = request["value"]
            return {"type": "write_ok"}
        if key not in self.store:
            return {"type": "error", "code": KEY_DOES_NOT_EXIST, "text": "no such key"}
        if request["type"] == "read":
            return {"type": "read_ok", "value": self.store[key]}
        if self.store[key] != request["from"]:
            return {"type": "error", "code": PRECONDITION_FAILED, "text": f"the value is {self.store[key]}"}
        self.store[key] = request["to"]
        return {"type": "cas_ok"}


def parse_bugs(names, known=BUGS):
    if not set(names) <= set(known):
        sys.exit(f"unknown bug; choose from {', '.join(known)}")
    return set(names)


def serve(raft):
    rest = b""
    while True:
        timeout = None if raft.deadline is None else max(0, raft.deadline - time.monotonic())
        if select.select([0], [], [], timeout)[0]:
            chunk = os.read(0, 1 << 16)
            if not chunk:
                return
            *lines, rest = (rest + chunk).split(b"\n")
            for message in map(json.loads, lines):
                raft.on_message(message["src"], message["body"])
        if raft.deadline is not None and time.monotonic() >= raft.deadline:
            raft.on_deadline()
        raft.flush()


def main():
    serve(Raft(parse_bugs(sys.argv[1:])))


if __name__ == "__main__":
    main()
