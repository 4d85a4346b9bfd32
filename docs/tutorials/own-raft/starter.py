"""The start of a Raft node. It has the messages, a timer and a store, and no consensus yet.

    quorumscope test -- python3 starter.py

docs/tutorials/own-raft.md says what to add. One thread does everything, so no lock is needed.
"""

import json
import os
import random
import select
import sys
import time

# Error codes that clients understand. Each says that the request has no effect.
UNAVAILABLE = 11
NO_SUCH_KEY = 20
OTHER_VALUE = 22


class Node:
    def __init__(self, name, peers):
        self.name = name
        self.peers = peers
        self.store = {}
        self.set_timer(random.uniform(0.3, 0.6))

    def on_timer(self):
        """Runs once after each `set_timer`. Begin an election here, or send the leader's heartbeats."""
        self.say("the timer has fired")

    def on_message(self, peer, body):
        """Gets what another node has sent."""
        self.say(f"{peer} sent {body['type']}")

    def on_request(self, client, request):
        """Gets a read, a write or a cas. Answering from the own store is right only for a single node."""
        self.answer(client, request, self.execute(request))

    def execute(self, request):
        """Applies a request to the store, and returns the answer."""
        key = request["key"]
        if request["type"] == "write":
            self.store[key] = request["value"]
            return {"type": "write_ok"}
        if key not in self.store:
            return {"type": "error", "code": NO_SUCH_KEY}
        if request["type"] == "read":
            return {"type": "read_ok", "value": self.store[key]}
        if self.store[key] != request["from"]:
            return {"type": "error", "code": OTHER_VALUE}
        self.store[key] = request["to"]
        return {"type": "cas_ok"}

    def set_timer(self, seconds):
        """Replaces the timer."""
        self.deadline = time.monotonic() + seconds

    def send(self, dest, body):
        print(json.dumps({"src": self.name, "dest": dest, "body": body}), flush=True)

    def answer(self, client, request, body):
        self.send(client, {**body, "in_reply_to": request["msg_id"]})

    def say(self, text):
        """The picture of a run shows these lines."""
        print(text, file=sys.stderr, flush=True)


def main():
    node, rest = None, b""
    while True:
        if node and node.deadline is not None and node.deadline <= time.monotonic():
            node.deadline = None
            node.on_timer()
        timeout = max(0, node.deadline - time.monotonic()) if node and node.deadline is not None else None
        if not select.select([0], [], [], timeout)[0]:
            continue
        # `sys.stdin` has a buffer, which `select` does not see.
        chunk = os.read(0, 1 << 16)
        if not chunk:
            return
        *lines, rest = (rest + chunk).split(b"\n")
        for message in map(json.loads, lines):
            src, body = message["src"], message["body"]
            if body["type"] == "init":
                node = Node(body["node_id"], [peer for peer in body["node_ids"] if peer != body["node_id"]])
                node.answer(src, body, {"type": "init_ok"})
            elif body["type"] in ("read", "write", "cas"):
                node.on_request(src, body)
            else:
                node.on_message(src, body)


if __name__ == "__main__":
    main()
