"""A threaded key-value store. n0 holds the data, the others forward requests, and all gossip their clocks randomly."""

import json
import random
import sys
import threading
import time

lock = threading.Lock()
data = {}


def send(src, dest, body):
    with lock:
        print(json.dumps({"src": src, "dest": dest, "body": body}), flush=True)


def gossip(me, nodes):
    while True:
        threading.Event().wait(random.uniform(0.05, 0.15))
        send(me, random.choice(nodes), {"type": "gossip", "clock": time.time_ns()})


def apply(body):
    with lock:
        if body["type"] == "read":
            return {"type": "read_ok", "value": data.get(body["key"])}
        if body["type"] == "cas" and data.get(body["key"]) != body["from"]:
            return {"type": "error", "code": 22}
        data[body["key"]] = body.get("value", body.get("to"))
        return {"type": body["type"] + "_ok"}


def serve(me, client, body):
    if me == "n0":
        send(me, client, {**apply(body), "in_reply_to": body["msg_id"]})
    else:
        send(client, "n0", body)


for line in sys.stdin:
    message = json.loads(line)
    me, body = message["dest"], message["body"]
    if body["type"] == "init":
        send(me, message["src"], {"type": "init_ok", "in_reply_to": body["msg_id"]})
        threading.Thread(target=gossip, args=(me, body["node_ids"]), daemon=True).start()
    elif body["type"] != "gossip":
        threading.Thread(target=serve, args=(me, message["src"], body)).start()
