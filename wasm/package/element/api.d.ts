/** A simulated time: a number of milliseconds, or a string such as "600ms" or "1.5s". */
export type Time = number | string;
/** A node: 2, "n2", or a selector such as "leader", "any-follower" or "rest". */
export type NodeName = number | string;
/** "lanes" has a time axis; "round" shows one round by phase. "votes" and "blocks" are aliases for "board". */
export type Panel = "cluster" | "ring" | "log" | "lanes" | "round" | "board" | "votes" | "blocks" | "timers";
export type Stop = "caption" | "election" | "commit" | "fault" | "violation" | "none";
export type Theme = "auto" | "light" | "dark";

export interface Caption {
  at: Time;
  text: string;
}

/** The state of a cluster at the current time. */
export interface Cluster {
  protocol: string;
  /** The running leader with the highest term. */
  leader: string | null;
  /** The number of safety violations so far. */
  violations: number;
  nodes: {
    id: string;
    /** The name that the scenario gives the node, or else its ID. It is plain text, not markup. */
    name: string;
    /** The name of the node's zone; `null` if the node is in no zone, or if the zones have no names. */
    zone: string | null;
    liveness: "down" | "up" | "paused" | "crashed" | "halted";
    /** For example "leader" or "follower". A node that is not up keeps its last role. */
    role: string;
    /**
     * The term, view or ballot that the picture shows. It restarts in each epoch, and in each phase of the hybrid.
     * A crashed node reports the one on its disk.
     */
    term: number;
    lastIndex: number;
    commitIndex: number;
  }[];
}

export interface Options {
  /** The name of a built-in scenario, the "#id" of an element that contains TOML, or the TOML itself. */
  scenario?: string | null;
  /** The URL of a TOML file. Takes precedence over `scenario`. */
  src?: string | null;
  /** A built-in lesson such as "why-agree" or "why-agree/2", the URL of a lesson file, an "#id", or TOML. */
  lesson?: string | null;
  /** A built-in challenge, the URL of a challenge file, an "#id", or TOML. */
  challenge?: string | null;
  /** Opens the scenario in the protocol debugger. A string names the rule at which it stops. */
  debugger?: boolean | string | null;
  protocol?: string | null;
  nodes?: number | string | null;
  seed?: number | bigint | string | null;
  start?: Time | null;
  end?: Time | null;
  /** Playback speed, from 0.01 to 1000. At 1, a message is in flight for about a second. */
  speed?: number | string | null;
  /** Starts playback when the figure scrolls into view, unless the user prefers reduced motion. */
  autoplay?: boolean;
  loop?: boolean;
  /** The events at which playback pauses. Default: "caption". */
  pauseAt?: Stop[] | string | null;
  /** The panels to show. Default: "cluster", which is the ring with the table of logs and votes. */
  panels?: Panel[] | string | null;
  /** The panels to show instead if the figure is less than 480 pixels wide. Default: `panels`. */
  narrowPanels?: Panel[] | string | null;
  theme?: Theme | null;
  /** The height of the whole figure in CSS pixels, from 300 to 4000. */
  height?: number | string | null;
  /** The URL of an image to show until the figure has loaded. */
  poster?: string | null;
  /** The title and the accessible name. */
  label?: string | null;
  /** The target URL of the "Open in Quorumscope" link, or "none" to hide the link. */
  page?: string | null;
  captions?: Caption[];
}

/** "svg" and "png" show one instant. "lanes", "animation" (SVG) and "video" (MP4 or WebM) show a time range. */
export type Format = "svg" | "png" | "lanes" | "animation" | "video" | "toml";

/** Options for `export`. `width` defaults to 720, and the rest to the figure's current settings. */
export interface ExportOptions {
  at?: Time;
  from?: Time;
  to?: Time;
  /** Width in CSS pixels. PNG and video are rendered at twice this resolution. */
  width?: number;
  height?: number;
  panels?: Panel[] | string;
  theme?: Theme;
  /** The playback speed of a video. */
  speed?: number;
  /** Reports the progress of a video, from 0 to 1. */
  onProgress?: (share: number) => void;
  signal?: AbortSignal;
}

/** The events that a figure dispatches. All events bubble. Times are simulated milliseconds. */
export interface QuorumScopeEventMap {
  "qs-ready": CustomEvent<{ name: string; protocol: string; nodes: string[]; start?: number; end?: number }>;
  /** A lesson has revealed the result of a prediction. `page` and `choice` count from 1. */
  "qs-answer": CustomEvent<{ name: string; page: number; pages: number; choice: number; correct: boolean }>;
  /** The reader has solved a challenge. `quorumscope challenge verify` replays `link`. */
  "qs-solved": CustomEvent<{ name: string; moves: number; link: string }>;
  "qs-error": CustomEvent<{ message: string }>;
  "qs-play": CustomEvent<{ at: number }>;
  "qs-pause": CustomEvent<{ at: number }>;
  "qs-end": CustomEvent<{ at: number }>;
  "qs-caption": CustomEvent<{ at: number; text: string }>;
  "qs-election": CustomEvent<{ at: number; text: string; node: string; term: number }>;
  "qs-commit": CustomEvent<{ at: number; text: string; index: number; term: number }>;
  "qs-fault": CustomEvent<{ at: number; text: string }>;
  /** An epoch begins, or the hybrid switches its protocol. */
  "qs-change": CustomEvent<{ at: number; text: string }>;
  "qs-violation": CustomEvent<{ at: number; text: string; property: string }>;
}

/** The `<quorum-scope>` element. Methods load the figure on demand, run in call order, and reject on invalid input. */
export interface QuorumScopeElement extends HTMLElement, Required<Options> {
  /** Reading this property loads the figure. Resolves once the first frame is shown. */
  readonly ready: Promise<void>;
  readonly state: "idle" | "loading" | "paused" | "playing" | "error";
  /** The current playback position, in simulated milliseconds. */
  readonly time: number;
  /** The scenario text as the figure received it, or null until the figure is ready. */
  readonly source: string | null;
  /** The current value of the figure's slider or switch, or null if it has none or is not ready. */
  readonly selected: string | null;
  cluster(): Promise<Cluster>;
  play(): Promise<void>;
  pause(): Promise<void>;
  seek(time: Time): Promise<void>;
  /** Discards all commands and returns to the start. */
  reset(): Promise<void>;
  /** Sets the figure's slider or switch to `value`, discards all commands, and shows the end of the new run. */
  select(value: string | number): Promise<void>;
  /** Proposes a write of `key` to the leader. */
  propose(key: string, value: string | number): Promise<void>;
  crash(node: NodeName): Promise<void>;
  restart(node: NodeName): Promise<void>;
  partition(...groups: NodeName[][]): Promise<void>;
  partition(groups: NodeName[][]): Promise<void>;
  heal(): Promise<void>;
  export(format?: Format, options?: ExportOptions): Promise<Blob>;
}

/** Appends a new figure to `parent`. Call `remove()` on the result to free it. */
export function create(parent: Element | ShadowRoot, options?: Options): QuorumScopeElement;

/** Registers the element and renders figures for code blocks. Runs on import; a no-op on a server. */
export function define(): void;

declare global {
  interface HTMLElementTagNameMap {
    "quorum-scope": QuorumScopeElement;
  }
  interface GlobalEventHandlersEventMap extends QuorumScopeEventMap {}
}
