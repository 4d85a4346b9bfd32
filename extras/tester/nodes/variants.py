"""Variants of raft.py that a tester can easily misjudge.

    quorumscope test -- python3 extras/tester/nodes/variants.py VARIANT [BUG...]
"""

import sys
import threading

import raft

NOT_SUPPORTED = 10


class Renamed(raft.Raft):
    """Uses other field names between nodes. A name with a dot is nested in an object."""

    def __init__(self, bugs, **names):
        super().__init__(bugs)
        self.names = {name: path.partition(".") for name, path in names.items()}

    def send(self, dest, body):
        for name, (outer, _, inner) in self.names.items():
            if name in body:
                body[outer] = {inner: body.pop(name)} if inner else body.pop(name)
        super().send(dest, body)

    def on_message(self, src, body):
        for name, (outer, _, inner) in self.names.items():
            if outer in body:
                body[name] = body[outer][inner] if inner else body[outer]
        super().on_message(src, body)


class Nested(raft.Raft):
    """Wraps each message between nodes in an envelope."""

    def send(self, dest, body):
        super().send(dest, {"type": body["type"], "data": body} if dest in self.peers else body)

    def on_message(self, src, body):
        super().on_message(src, body.get("data", body))


class OldTermInVote(raft.Raft):
    """Grants a vote under its previous term. This is safe, because the candidate matches votes by `in_reply_to`."""

    def on_message(self, src, body):
        self.vote_fields = {"term": self.term, "in_reply_to": body.get("msg_id")}
        if body.get("vote_granted"):
            body["term"] = body["in_reply_to"]
        super().on_message(src, body)

    def send(self, dest, body):
        if body["type"] == "request_vote":
            body["msg_id"] = self.term
        if body.get("vote_granted"):
            body.update(self.vote_fields)
        super().send(dest, body)


class NeedsAll(raft.Raft):
    """Commits an entry only when every node has it."""

    def advance_commit(self):
        index = min(self.match_index.values())
        if index > self.commit and self.log[index]["term"] == self.term:
            self.commit = index
            self.apply()


class HalfIsEnough(raft.Raft):
    """Wins an election with half of the votes, which matters only in an even cluster."""

    def is_majority(self, count):
        return 2 * count >= len(self.peers) + 1


class FalseRejection(raft.Raft):
    """Reports that a write had no effect, but forwards it to the leader."""

    def on_request(self, request, is_from_client):
        if self.role != "leader" and request["type"] == "write":
            self.answer(request, {"type": "error", "code": raft.TEMPORARILY_UNAVAILABLE})
        super().on_request(request, is_from_client)


class ThreadDies(raft.Raft):
    """Starts a thread that raises an exception."""

    def become_leader(self):
        super().become_leader()
        threading.Thread(target=[].pop).start()


class Echo(raft.Raft):
    """Responds as a program for Maelstrom's echo workload does, and never starts an election."""

    def restart_election_timer(self):
        pass

    def on_request(self, request, is_from_client):
        self.answer(request, {"type": "error", "code": NOT_SUPPORTED})


class Broadcast(Echo):
    """The broadcast workload also has a request named read."""

    def on_request(self, request, is_from_client):
        if request["type"] == "read":
            self.answer(request, {"type": "read_ok", "messages": []})
        else:
            super().on_request(request, is_from_client)


class NoHandler(Echo):
    """Exits on an unknown request, as Maelstrom's Go library does."""

    def on_request(self, request, is_from_client):
        sys.exit(f"No handler for {request}")


class Storm(Echo):
    """Starts an endless exchange of messages for each request."""

    def on_request(self, request, is_from_client):
        self.on_again(self.peers[0], None)

    def on_again(self, src, _body):
        self.send(src, {"type": "again"})


VARIANTS = {
    "commit-index": lambda bugs: Renamed(bugs, leader_commit="commit_index"),
    "prev-idx": lambda bugs: Renamed(bugs, prev_log_index="prevLogIdx"),
    "private-names": lambda bugs: Renamed(bugs, prev_log_index="after.slot", leader_commit="decided"),
    "nested": Nested,
    "old-term-in-vote": OldTermInVote,
    "needs-all": NeedsAll,
    "half-is-enough": HalfIsEnough,
    "false-rejection": FalseRejection,
    "thread-dies": ThreadDies,
    "echo": Echo,
    "broadcast": Broadcast,
    "no-handler": NoHandler,
    "storm": Storm,
}

raft.serve(VARIANTS[sys.argv[1]](raft.parse_bugs(sys.argv[2:])))
