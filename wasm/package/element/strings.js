// The player's user-facing strings. The narration of a run comes from the engine.

export const STRINGS = {
  play: "Play",
  pause: "Pause",
  previous: "Back",
  next: "Next",
  fromStart: "Play from the start",
  resume: "Continue",
  again: "Play again",
  loading: "Loading…",
  reset: "Reset",
  time: "Time",
  open: "Open in Quorumscope",
  openLocal: "Open in Quorumscope on this computer. Start it with ./run first.",
  write: ["Write", "Write a value through the leader"],
  partition: ["Partition", "Partition the leader from the other nodes"],
  heal: ["Heal", "Heal the network"],
  crash: "Crash",
  restart: "Restart",
  hint: "Select a node to crash it.",
  noWasm: "WebAssembly is blocked. Enable it in the browser, or add 'wasm-unsafe-eval' to this site's script-src.",
  noVideo: "This browser cannot record video. Export an animated SVG instead.",
  longVideo: "The video would be longer than two minutes. Choose an earlier end or a higher speed.",
  emptyRange: "Nothing to export: the start must be before the end.",
  /** @type {(format: string, known: string[]) => string} */
  noFormat: (format, known) => `Unknown format "${format}". Choose from ${known.join(", ")}.`,
};
