// Runs the peer benchmark loop of the wasm module next to this file, and prints the result as JSON.
// Arguments: implementation, nodes, bytes per command, batch size, warm-up commands, measured commands, and commands
// between compactions.
import { createRequire } from "node:module";

const { Loop, contenders } = createRequire(import.meta.url)("./peers.cjs");

const [name, ...numbers] = process.argv.slice(2);
const [nodes, payloadBytes, batch, warmUp, commands, compactEvery] = numbers.map(Number);
const position = contenders().indexOf(name);
if (position < 0) {
  throw new Error(`unknown contender ${name}; expected one of ${contenders().join(", ")}`);
}
const race = new Loop(position, nodes, payloadBytes, batch, compactEvery);
race.run(warmUp);
const before = process.cpuUsage();
const count = race.run(commands);
const { user, system } = process.cpuUsage(before);
race.finish();
console.log(JSON.stringify({ commits_per_second: (count * 1e6) / (user + system) }));
