/** A time in the run: milliseconds, or a text such as "600ms" or "1.5s". */
export type Time = number | string;
/** A node: 2, "n2", or a selector such as "leader", "any-follower" or "rest". */
export type NodeName = number | string;
/** "lanes" shows real time, and "round" one round by phase. "votes" and "blocks" are other names for "board". */
export type Panel = "ring" | "log" | "lanes" | "round" | "board" | "votes" | "blocks";
export type Stop = "caption" | "election" | "commit" | "fault" | "violation" | "none";
export type Theme = "auto" | "light" | "dark";

export interface Caption {
  at: Time;
  text: string;
}

export interface Options {
  /** The name of a built-in scenario, "#id" of an element that holds TOML, or the TOML itself. */
  scenario?: string | null;
  /** The URL of a TOML file. It wins over `scenario`. */
  src?: string | null;
  protocol?: string | null;
  nodes?: number | string | null;
  seed?: number | bigint | string | null;
  start?: Time | null;
  end?: Time | null;
  /** A factor from 0.01 to 1000. At 1, a message travels for about a second. */
  speed?: number | string | null;
  /** Plays when the figure comes into view, unless the reader prefers reduced motion. */
  autoplay?: boolean;
  loop?: boolean;
  /** Default: "caption". */
  pauseAt?: Stop[] | string | null;
  /** Default: "ring". */
  panels?: Panel[] | string | null;
  theme?: Theme | null;
  /** The height of the whole figure in CSS pixels, from 300 to 4000. */
  height?: number | string | null;
  /** The URL of an image to show until the figure runs. */
  poster?: string | null;
  /** The title and the accessible name. */
  label?: string | null;
  /** The address that "Open in Quorumscope" opens, or "none". */
  page?: string | null;
  captions?: Caption[];
}

/** "svg" and "png" show one moment. "lanes", "animation" (SVG) and "video" (MP4 or WebM) show a stretch of time. */
export type Format = "svg" | "png" | "lanes" | "animation" | "video" | "toml";

/** The defaults are the figure's own settings, and a width of 720. */
export interface ExportOptions {
  at?: Time;
  from?: Time;
  to?: Time;
  /** In CSS pixels. A PNG and a video have twice as many. */
  width?: number;
  height?: number;
  panels?: Panel[] | string;
  theme?: Theme;
  /** The speed of a video. */
  speed?: number;
  /** Reports the progress of a video, from 0 to 1. */
  onProgress?: (share: number) => void;
  signal?: AbortSignal;
}

/** All events bubble. Times are milliseconds of the run. */
export interface QuorumScopeEventMap {
  "qs-ready": CustomEvent<{ name: string; protocol: string; nodes: string[]; start: number; end: number }>;
  "qs-error": CustomEvent<{ message: string }>;
  "qs-play": CustomEvent<{ at: number }>;
  "qs-pause": CustomEvent<{ at: number }>;
  "qs-end": CustomEvent<{ at: number }>;
  "qs-caption": CustomEvent<{ at: number; text: string }>;
  "qs-election": CustomEvent<{ at: number; text: string; node: string; term: number }>;
  "qs-commit": CustomEvent<{ at: number; text: string; index: number; term: number }>;
  "qs-fault": CustomEvent<{ at: number; text: string }>;
  "qs-violation": CustomEvent<{ at: number; text: string; property: string }>;
}

/** Methods load the figure if necessary, and run in the order of their calls. They reject on wrong input. */
export interface QuorumScopeElement extends HTMLElement, Required<Options> {
  /** Loads the figure, and resolves when it shows its first picture. */
  readonly ready: Promise<void>;
  readonly state: "idle" | "loading" | "paused" | "playing" | "error";
  /** The time that is shown, in milliseconds of the run. */
  readonly time: number;
  /** The scenario as the figure received it, or null before it is ready. */
  readonly source: string | null;
  play(): Promise<void>;
  pause(): Promise<void>;
  seek(time: Time): Promise<void>;
  /** Drops all commands and returns to the start. */
  reset(): Promise<void>;
  /** Asks the leader to set a key. */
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

/** Defines the element and draws code blocks. The import calls it; on a server it does nothing. */
export function define(): void;

declare global {
  interface HTMLElementTagNameMap {
    "quorum-scope": QuorumScopeElement;
  }
  interface GlobalEventHandlersEventMap extends QuorumScopeEventMap {}
}
