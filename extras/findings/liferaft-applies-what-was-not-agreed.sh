#!/bin/sh
# @markwylde/liferaft 1.4.0 (npm): after one network failure, members have
# applied different commands for ever.
#
# Expected: a library for Raft that replicates a log emits `commit` on every
# member for the same commands in the same order. What a leader wrote while it
# was cut off is taken back when it follows the new leader.
#
# Seen: a follower compares only the length of its log with the leader's, not
# the terms. The old leader's log, with its own command, is as long as that of
# the others with theirs. So it keeps its command and, told that the first
# entry is committed, emits `commit` for it. Later commands arrive everywhere, so
# no member notices. (The leader also emits some commands twice.)
#
# Runs three members in one process, without a network: the first leader is
# cut off, writes "blue", and comes back after the others agreed on "red". Then
# all agree on "green".
# Takes about 10 s. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
npm install --silent --ignore-scripts --no-audit --no-fund --prefix "$dir" @markwylde/liferaft@1.4.0 leveldown@6.1.1
cat >"$dir/main.js" <<'JS'
const Raft = require("@markwylde/liferaft");
const Log = require("@markwylde/liferaft/log");
const leveldown = require("leveldown");

const members = new Map();
let cutOff = null; // The isolated member.
class Member extends Raft {
  write(packet, callback) {
    if (cutOff === packet.address || cutOff === this.address) return;
    members.get(this.address).emit("data", packet, (answer) => callback(undefined, answer));
  }
}
const wait = (milliseconds) => new Promise((done) => setTimeout(done, milliseconds));
const until = async (what, holds) => {
  for (let tries = 0; !holds(); tries++) {
    if (tries === 600) throw new Error(`not within a minute: ${what}`);
    await wait(100);
  }
};
const leader = () => [...members.values()].find((member) => member.state === Raft.LEADER && member.address !== cutOff);

(async () => {
  const applied = { a: [], b: [], c: [] };
  for (const address in applied) {
    const member = new Member(address, {
      heartbeat: 200, "election min": 1000, "election max": 3000,
      Log, adapter: leveldown, path: `${__dirname}/log-${address}`,
    });
    member.on("error", () => {}); // Messages of old terms.
    member.on("commit", (command) => applied[address].push(command));
    members.set(address, member);
  }
  for (const member of members.values())
    for (const other in applied) if (other !== member.address) member.join(other);

  await until("a leader", leader);
  const old = leader();
  cutOff = old.address;
  await old.command("blue");
  await until("another leader", leader);
  await leader().command("red");
  const others = Object.keys(applied).filter((address) => address !== old.address);
  await until("the others apply red", () => others.every((address) => applied[address].length));
  cutOff = null;
  await until("the old leader applies something", () => applied[old.address].length);
  await leader().command("green");
  await until("all apply green", () => Object.values(applied).every((commands) => commands.includes("green")));
  console.log(`applied by the two others: ${others.map((address) => applied[address].join(", ")).join(" / ")}`);
  console.log(`applied by the old leader: ${applied[old.address].join(", ")}`);
  const first = others.every((address) => applied[address][0] === "red") && applied[old.address][0];
  process.exit(first === "blue" ? 0 : 1);
})();
JS
timeout 250 node "$dir/main.js"
