// Profiling workloads that exercise common Raft and PBFT figures. The code that each one runs becomes a part of the engine.
import { readFileSync } from "node:fs";

/** The scenario of a PBFT figure that names none. */
export const PBFT_DEFAULT = readFileSync(new URL("../../web/src/model/home/pbft.toml", import.meta.url), "utf8");

/** The scenarios of the Raft lessons, plus the best-known other ones. */
const NAMES = [
  "leader-election",
  "log-replication",
  "split-vote",
  "leader-crash",
  "split-brain",
  "quorum-loss",
  "figure-8/3",
  "stale-read",
  "snapshot",
  "lossy",
  "check-quorum",
  "one-way-cut",
];

/** The PBFT scenarios without a membership change. */
const PBFT_NAMES = [
  "pbft-normal-case",
  "pbft-silent-primary",
  "pbft-two-faced-primary",
  "pbft-two-faced-primary/1",
  "pbft-two-liars",
  "pbft-state-transfer",
  "pbft-two-faced-primary/2",
  "pbft-two-faced-primary/3",
];

/** A custom scenario, as a documentation author would write it. */
const SOURCE = `#: quorum-scope nodes=5
#: 600ms The network splits.
nodes = 5
until = "2.5s"

[[step]]
at = "600ms"
bind = { old = "leader" }
partition = [["old", "any-follower"], ["rest"]]

[[step]]
at = "1.5s"
heal = true
`;

/** The commands that the figure's buttons issue. */
const COMMANDS = [
  'propose = { to = "leader", set = { key = "x", value = "1" } }',
  'crash = "n1"',
  'restart = "n1"',
  'partition = [["n1", "n2"], ["rest"]]',
  "heal = true",
];

const SEEDS = 90;
const PBFT_SEEDS = 27;

/** The most moments of one run at which the narrator speaks. */
const MAX_CAPTIONS = 4_000;

const LOOKS = [
  { width: 720, height: 490, panels: "cluster logs", theme: "page" },
  { width: 720, height: 490, panels: "cluster logs", theme: "page", playing: true },
  { width: 720, height: 560, panels: "cluster lanes", theme: "page" },
  { width: 340, height: 340, panels: "cluster", theme: "page", still: true, selected: "n1" },
];

const PBFT_LOOKS = [...LOOKS, { width: 720, height: 520, panels: "round board", theme: "page" }];

/** Plays a figure to its end as the element does, in frames of `stepMs`. Returns all rendered output. */
export function play(figure, stepMs, looks = LOOKS) {
  const { start, end } = figure.info();
  while (!figure.prepare(end));
  const shown = [figure.opening(), figure.marks(), figure.events(0, end), figure.state(end), figure.cluster(end)];
  for (let time = start, frame = 0; time < end && frame < 200; time = figure.advance(time, stepMs), frame++) {
    const look = looks[frame % looks.length];
    shown.push(figure.narration(time), figure.frame(time, look), figure.nodes(time, look));
  }
  shown.push(figure.frame(figure.info().end, looks[0]), figure.frame(start, looks[0]));
  return shown;
}

/**
 * Plays a figure, and then asks for its caption about every millisecond. A reader's frames fall on other moments than
 * those of `play`, and the narrator runs other code for each kind of caption.
 */
function playAndNarrate(figure, stepMs, looks) {
  play(figure, stepMs, looks);
  const { start, end } = figure.info();
  const intervalMs = Math.max(1, (end - start) / MAX_CAPTIONS);
  for (let time = start; time < end; time += intervalMs) figure.narration(time);
  figure.narration(end);
}

/** Plays a figure to its end, where a reader crashes a node and watches the consequences. */
function playAndCrash(figure, looks) {
  playAndNarrate(figure, 400, looks);
  const { end } = figure.info();
  tryCommand(figure, end, 'crash = "n2"');
  const newEnd = figure.info().end;
  while (!figure.prepare(newEnd));
  for (let time = end; time <= newEnd; time++) figure.narration(time);
}

/** Issues a command and ignores a rejection, which happens if the node is already down, for example. */
function tryCommand(figure, time, step) {
  try {
    while (!figure.command(time, step));
  } catch (error) {
    if (error.code !== "command") throw error;
  }
}

/** Issues all of `COMMANDS`, half a second apart. */
function issueCommands(figure) {
  figure.mark("100ms", "A caption");
  COMMANDS.forEach((step, index) => {
    const time = 500 * (index + 1);
    while (!figure.prepare(time + 300));
    while (!figure.command(time, step));
  });
  return figure;
}

/** Plays `sources` with varied seeds and timing of commands, to cover rarer branches. */
function varySeeds(Figure, sources, seeds, looks) {
  for (let seed = 1; seed <= seeds; seed++) {
    const figure = new Figure(sources[seed % sources.length], { seed: `${seed}` });
    const time = (figure.info().end * ((seed % 7) + 1)) / 8;
    while (!figure.prepare(time));
    for (const step of [COMMANDS[0], `crash = "n${(seed % 3) + 1}"`].slice(seed % 2)) tryCommand(figure, time, step);
    playAndNarrate(figure, 8_000, looks);
    figure.free();
  }
}

/** Runs the code of the first part. */
export function visitRaft({ Figure, stylesheet }) {
  stylesheet();
  const figures = [...NAMES, SOURCE].map((source) => new Figure(source, {}));
  for (const nodes of ["3", "5", "7"]) {
    figures.push(issueCommands(new Figure("", { protocol: "raft", nodes, seed: nodes, start: "0us", end: "3s" })));
  }
  for (const figure of figures) {
    playAndCrash(figure, LOOKS);
    figure.free();
  }
  varySeeds(Figure, ["", SOURCE, ...NAMES], SEEDS, LOOKS);
}

/** Runs the code of the PBFT part. */
export function visitPbft({ Figure }) {
  const sources = [...PBFT_NAMES, `protocol = "pbft"\n${SOURCE}\n[[client]]\noperations = 8`];
  const figures = sources.map((source) => new Figure(source, {}));
  for (const name of [...PBFT_NAMES.slice(0, 4), "lossy"])
    figures.push(new Figure(name, { protocol: "pbft", nodes: "7" }));
  figures.push(new Figure(PBFT_DEFAULT, { nodes: "10", end: "500ms" }));
  for (const nodes of ["4", "7"]) {
    figures.push(issueCommands(new Figure(PBFT_DEFAULT, { protocol: "pbft", nodes, end: "3s" })));
  }
  for (const figure of figures) {
    playAndCrash(figure, PBFT_LOOKS);
    figure.free();
  }
  varySeeds(Figure, sources, PBFT_SEEDS, PBFT_LOOKS);
}
