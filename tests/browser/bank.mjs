// Runs the library's example `bank_node` as separate processes, which report to `quorumscope serve`.

import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { BINARY, expect, withServer } from "./fixtures.mjs";
import { freePort } from "./ports.mjs";

const BANK = process.env.QUORUMSCOPE_BANK ?? join(dirname(BINARY), "examples/bank_node");

/** Starts one node. `deposit("ann 5")` returns its response, `log()` its log, and `kill()` sends SIGKILL. */
function startNode(file, env) {
  const child = spawn(BANK, ["run", file], { env, stdio: ["pipe", "pipe", "pipe"] });
  const closed = once(child, "close");
  let errors = "";
  child.stderr.on("data", (chunk) => (errors += chunk));
  const responses = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    async deposit(line) {
      child.stdin.write(`${line}\n`);
      return (await responses.next()).value ?? `the node has exited: ${errors}`;
    },
    log: () => errors,
    kill() {
      child.kill("SIGKILL");
      return closed;
    },
  };
}

/** Runs a bank for the duration of `use({ live, nodes })`. `live` is the link to its view, and `nodes` is keyed by ID. */
export async function withBank(protocol, use) {
  const dir = mkdtempSync(join(tmpdir(), "quorumscope-bank-"));
  const tokenFile = join(dir, "relay.token");
  const cluster = join(dir, "cluster");
  const nodes = {};
  try {
    writeFileSync(tokenFile, randomUUID());
    await withServer(["--watch-token-file", tokenFile], async ({ url, live }) => {
      execFileSync(BANK, ["init", cluster, protocol, String(await freePort([1, 2, 3, 4]))]);
      const env = {
        QUORUMSCOPE_RELAY_URL: `ws://${new URL(url).host}/peer`,
        QUORUMSCOPE_RELAY_TOKEN_FILE: tokenFile,
        // The browser competes for the processors, which must cause neither an election nor a timeout.
        QUORUMSCOPE_CONSENSUS_ELECTION_TIMEOUT: "1s",
        QUORUMSCOPE_CONSENSUS_REQUEST_TIMEOUT: "60s",
      };
      for (const id of readdirSync(cluster).filter((name) => /^n\d$/.test(name)))
        nodes[id] = startNode(join(cluster, id, "node.toml"), env);
      await use({ live, nodes });
    });
  } finally {
    await Promise.all(Object.values(nodes).map((node) => node.kill()));
    rmSync(dir, { recursive: true, force: true });
  }
}

/** Returns the result of `quorumscope analyze` for the nodes' logs. */
export function analyzeLogs(nodes) {
  const dir = mkdtempSync(join(tmpdir(), "quorumscope-logs-"));
  try {
    for (const [id, node] of Object.entries(nodes)) writeFileSync(join(dir, `${id}.log`), node.log());
    const { stdout, stderr } = spawnSync(BINARY, ["analyze", "--json", ...readdirSync(dir)], {
      cwd: dir,
      encoding: "utf8",
    });
    expect(stdout, stderr).not.toBe("");
    return JSON.parse(stdout);
  } finally {
    rmSync(dir, { recursive: true });
  }
}

/** Repeats the deposits `lines` until `wait()` has ended. The library's own entries would displace a single one. */
export async function whileDepositing(node, lines, wait) {
  const PAUSE_MS = 100;
  let isWaiting = true;
  const deposit = async () => {
    for (let count = 0; isWaiting; count++) {
      expect(await node.deposit(lines[count % lines.length])).toMatch(/^\w+ has \d+$/);
      await sleep(PAUSE_MS);
    }
  };
  await Promise.all([deposit(), wait().finally(() => (isWaiting = false))]);
}
