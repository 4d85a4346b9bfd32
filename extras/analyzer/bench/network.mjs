// Emulates machines on one switch with network namespaces. Use only in a process started by `isolated`: there it
// needs no root, touches no real interface, and every server exits with that process.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { openSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

/** Timeout for each step. Elections take seconds; the remainder is margin for a busy machine. */
const PATIENCE_MS = 40_000;

// Debian keeps `ip` and `nft` outside an ordinary user's PATH.
process.env.PATH += ":/usr/sbin:/sbin";

const UNSHARE = ["--map-root-user", "--net", "--mount", "--pid", "--fork", "--mount-proc", "--kill-child"];
const PACKAGES = { unshare: "util-linux", nsenter: "util-linux", ip: "iproute2" };

/** Prints `sentence` to stderr and exits with code 2. */
export function fail(sentence) {
  console.error(sentence);
  process.exit(2);
}

/** Exits with an error if a required program or user namespaces are missing. `more` maps extra programs to packages. */
export function checkMachine(more) {
  const missing = Object.entries({ ...PACKAGES, ...more })
    .filter(([program]) => spawnSync(program, ["--version"]).error)
    .map(([program, name]) => `${program} is missing: install Debian's package ${name}.`);
  if (missing.length) fail(missing.join("\n"));
  if (spawnSync("unshare", [...UNSHARE, "true"]).status !== 0) {
    fail("This system allows no user namespaces: allow them, or run as root.");
  }
}

/** Runs a script in new namespaces, and returns whether it succeeded. The script ends if this process exits. */
export async function isolated(script, words) {
  const child = spawn("unshare", [...UNSHARE, process.execPath, script, ...words], { stdio: "inherit" });
  const kill = () => child.kill("SIGKILL");
  process.prependListener("exit", kill);
  const [code] = await once(child, "exit");
  process.off("exit", kill);
  return code === 0;
}

/** Polls `ask` until it returns a truthy value, ignoring errors. Throws after `PATIENCE_MS`. */
export async function eventually(what, ask) {
  for (const end = Date.now() + PATIENCE_MS; Date.now() < end; await sleep(200)) {
    const answer = await ask().catch(() => undefined);
    if (answer) return answer;
  }
  throw new Error(`waited in vain until ${what}`);
}

const shell = (script) => execFileSync("sh", ["-ec", script], { stdio: ["ignore", "ignore", "inherit"] });

class Machine {
  constructor(number, dir) {
    this.name = `m${number}`;
    this.ip = `10.0.0.${10 + number}`;
    this.logFile = `${dir}/${this.name}.log`;
    this.log = openSync(this.logFile, "a");
    this.enter = `--net=/run/netns/${this.name}`;
    shell(`ip netns add ${this.name}
      ip link add ${this.name} type veth peer name eth0 netns ${this.name}
      ip link set ${this.name} master switch up
      nsenter ${this.enter} sh -ec 'ip link set lo up; ip address add ${this.ip}/24 dev eth0; ip link set eth0 up'`);
  }

  /** Starts the server. Restarts append to the same log. */
  start(program, words) {
    this.process = spawn("nsenter", [this.enter, program, ...words], { stdio: ["ignore", this.log, this.log] });
    this.ended = once(this.process, "exit");
  }

  /**
   * Drops packets from and to `peers`, but not clients. `input` and `output` are nftables matches; "" matches all
   * packets.
   */
  drop(peers, { input, output }) {
    const addresses = `{ ${peers.map((peer) => peer.ip)} }`;
    const chain = (hook, address, match) =>
      match === undefined
        ? ""
        : `chain ${hook} { type filter hook ${hook} priority 0; ip ${address} ${addresses} ${match} drop; }\n`;
    const rules = `table ip cut {\n${chain("input", "saddr", input)}${chain("output", "daddr", output)}}`;
    execFileSync("nsenter", [this.enter, "nft", rules]);
  }

  heal() {
    execFileSync("nsenter", [this.enter, "nft", "delete table ip cut"]);
  }
}

/** Creates `count` machines (at most 244), which write their logs to `dir`. */
export function machines(dir, count) {
  shell(`mount -t tmpfs tmpfs /run
    ip link set lo up
    ip link add switch type bridge
    ip address add 10.0.0.1/24 dev switch
    ip link set switch up`);
  return Array.from({ length: count }, (_, index) => new Machine(index + 1, dir));
}
