// Stretches a short real run (incident.mjs) over hours: moves its incidents apart and fills the gaps with routine log
// lines. Those come from routine.ndjson, which etcd 3.4.23 wrote under a Kubernetes-like load.
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";

const ROUTINE = readFileSync(new URL("routine.ndjson", import.meta.url), "utf8").split(/(?<=\n)/);
/** Groups of lines that are logged together: their indices in the file, and the group's frequency in percent. */
const GROUPS = [
  [[0, 1], 70], // A slow read and its trace: most of what a busy etcd writes.
  [[2], 26], // The trace of a write.
  [[3, 4], 3], // A compaction.
  [[5, 6, 7], 1], // A snapshot.
].flatMap(([lines, share]) => Array(share).fill(lines.map((line) => ROUTINE[line]).join("")));
const GROUP_BYTES = Buffer.byteLength(GROUPS.join("")) / GROUPS.length;
/** The member that wrote the routine lines. */
const WRITER = "8e9e05c52164694d";
const TIME = /\d{4}-\d\d-\d\dT[\d:.]+Z/g;
/** Each gap is inserted this long before a fault, so that startup and each incident keep their real timing. */
const LEAD_MS = 1000;
const WRITE_CHARACTERS = 1 << 20;

const shifted = (text, ms) => text.replace(TIME, (time) => new Date(Date.parse(time) + ms).toISOString());
const timeOf = (line) => Date.parse(line.match(TIME)?.[0]);

/** Writes about `bytes` of routine lines, spread over `ms` starting at `begin`. Deterministic for a given `seed`. */
function fill(file, id, seed, { begin, ms, bytes, distinct }) {
  const random = () => {
    seed = (seed * 48271) % 2147483647;
    return seed / 2147483647;
  };
  const word = () =>
    random()
      .toString(26)
      .slice(2, 9)
      .replace(/\d/g, (digit) => "qrstuvwxyz"[digit]);
  const reword = (lines) =>
    lines.replaceAll('"info"', '"warn"').replace(/(?<="msg":")[^"]*/g, () => `${word()} ${word()} ${word()}`);
  const count = Math.round(bytes / GROUP_BYTES);
  let text = "";
  for (let index = 0; index < count; index++) {
    const group = GROUPS[Math.floor(random() * GROUPS.length)].replace(WRITER, id);
    const [at, scale] = [begin + Math.floor(((index + random() / 2) * ms) / count), 0.9 + random() / 2];
    const trace = `trace[${seed}]`;
    text += shifted(group, at - timeOf(group))
      .replace(/\d+\.\d+(?=ms)/g, (took) => (took * scale).toFixed(6))
      .replace(/trace\[\d+\]/g, trace);
    if (text.length > WRITE_CHARACTERS || index === count - 1) {
      writeSync(file, distinct ? reword(text) : text);
      text = "";
    }
  }
}

/** Copies the logs in `from` to `to`, padded to about `bytes` and `ms` in total. Returns the time-shifted faults. */
export function stretch(from, to, { bytes, ms, distinct }) {
  const { earlier = [], ...last } = JSON.parse(readFileSync(join(from, "truth.json")));
  const faults = [...earlier, last];
  const logs = readdirSync(from).filter((name) => name.endsWith(".log"));
  const texts = logs.map((name) => readFileSync(join(from, name), "utf8").split(/(?<=\n)/));
  const end = Math.max(...texts.flat().map(timeOf).filter(Number.isFinite));
  const calms = [...faults.map((fault) => Date.parse(fault.at) - LEAD_MS), end + 1];
  const [calmMs, calmBytes] = [Math.floor(ms / calms.length), bytes / calms.length / logs.length];
  texts.forEach((lines, member) => {
    const file = openSync(join(to, logs[member]), "w");
    const id = /"local-member-id":"(\w+)"/.exec(lines.join(""))[1];
    calms.forEach((calm, index) => {
      const later = lines.findIndex((line) => timeOf(line) >= calm);
      writeSync(file, shifted(lines.splice(0, later < 0 ? lines.length : later).join(""), index * calmMs));
      const gap = { begin: calm + index * calmMs, ms: calmMs, bytes: calmBytes, distinct };
      fill(file, id, 1_000_003 * (1 + member + 10 * index), gap);
    });
    closeSync(file);
  });
  return faults.map((fault, index) => JSON.parse(shifted(JSON.stringify(fault), (index + 1) * calmMs)));
}
