// The types that the element's scripts share. This file is not shipped; api.d.ts declares the public interface.

import type { Figure as Bindings } from "engine";
import type { Caption, Cluster, ExportOptions, Options, QuorumScopeElement } from "./api.js";
import type { QuorumScopeEventMap, Theme, create } from "./api.js";

// The element.

/** A "figure" runs in the figure engine. The other kinds run in a frame of the app. */
export type Kind = "figure" | AppKind;
export type AppKind = "cluster" | "lesson" | "challenge" | "debugger";

/** The options as the element's getters return them: the text of the attribute, or a boolean for a flag. */
export type ReflectedOptions = Record<Flag, boolean> &
  Record<Exclude<keyof Options, Flag | "captions" | "theme">, string | null> & { theme: Theme | null };
type Flag = "autoplay" | "loop";

/** The element, as its players see it. */
export type Host = HTMLElement & ReflectedOptions & { captions: Caption[]; shadowRoot: ShadowRoot };

/** The names of the methods that the element forwards to its player. */
export type Method = Exclude<keyof QuorumScopeElement, keyof HTMLElement | keyof Options | Getter>;
type Getter = "ready" | "state" | "time" | "source" | "selected";

/** The type of an event, without the prefix `qs-`. */
export type EventName = keyof QuorumScopeEventMap extends `qs-${infer Name}` ? Name : never;
export type EventDetail<Name extends EventName> = QuorumScopeEventMap[`qs-${Name}`]["detail"];

/** The interface that `Player` and `AppPlayer` have in common. */
export interface ContentPlayer {
  state: "paused" | "playing";
  time: number;
  source: string;
  selected?: string;
  begin(): void;
  setVisible(visible: boolean): void;
  refresh(): void;
  call(method: Method, ...values: unknown[]): Promise<unknown>;
}

/** Ends the run and shows `error` in the element. */
export type Fail = (error: Error) => void;

/** Shows the figure for `source` in `frame`. Aborting `signal` frees it. */
export type Open = (
  host: Host,
  source: string,
  frame: HTMLElement,
  signal: AbortSignal,
  fail: Fail,
  film?: FilmRequest,
) => Promise<ContentPlayer>;

/** A message from app/frame.js. Times are in milliseconds. */
export type FrameMessage =
  | { type: "connected"; detail?: undefined }
  | { type: "leave"; detail: undefined }
  | { type: "ready"; detail: EventDetail<"ready"> }
  | { type: "error"; detail: EventDetail<"error"> }
  | { type: "answer" | "solved"; detail: EventDetail<"answer" | "solved"> }
  | { type: "response"; detail: Cluster }
  | { type: "playback"; detail: { isPlaying: boolean; at: number } };

// The engine. web/figure/src/bin/quorumscope_engine/js.rs defines these values. Times are in milliseconds.

/**
 * The engine's `Figure`, with types for the values that wasm-bindgen leaves untyped. `newFigure` in engine.js converts
 * to this type without a cast, which fails if the engine lacks one of these methods.
 */
export interface Figure extends Bindings {
  info(): FigureInfo;
  frame(at: number, options: FrameOptions): string;
  patch(at: number, options: FrameOptions): Patch;
  animation(from: number, to: number, options: FrameOptions): string | undefined;
  nodes(at: number, options: FrameOptions): NodeShape[];
  marks(): Mark[];
  events(from: number, to: number): FigureEvent[];
  outcome(): Outcome | undefined;
}

export interface FigureInfo {
  name: string;
  about: string;
  protocol: string;
  nodes: string[];
  start: number;
  end: number;
  /** Whether the scenario determines its opening frame. */
  hasChosenMoment: boolean;
  /** The default panels, separated by spaces. */
  panels: string;
  control?: Control;
}

/** A figure's slider or switch. */
export interface Control {
  kind: "slider" | "switch";
  label: string;
  /** The names of the values, in display order. */
  values: string[];
  selected: string;
}

/** A part of a text that has one style. */
export interface Span {
  text: string;
  code?: boolean;
  strong?: boolean;
  emphasis?: boolean;
  href?: string;
}

export interface FrameOptions {
  width?: number;
  height?: number;
  /** Panel names, separated by spaces. */
  panels?: string;
  /** "page" takes the colours from the engine's `stylesheet()`. */
  theme?: Theme | "page";
  selected?: string;
  still?: boolean;
  playing?: boolean;
  bySteps?: boolean;
  from?: number;
  to?: number;
}

/** A frame, relative to the previous one. */
export interface Patch {
  /** An empty SVG document that replaces the previous one. */
  document?: string;
  label: string;
  /** The document's children, each as its index in the previous frame or as markup. */
  children: (number | string)[];
  /** The changed attributes, each with the index of its element in the previous frame. */
  motions: [number, string, string][];
}

/** A node's circle in the picture, in CSS pixels. */
export interface NodeShape {
  id: string;
  name: string;
  x: number;
  y: number;
  r: number;
  up: boolean;
  leader: boolean;
  label: string;
}

export interface Mark {
  at: number;
  kind: "caption" | Exclude<FigureEvent["type"], "commit">;
  caption: string;
}

export type FigureEvent = { at: number; text: string; node?: string } & (
  | { type: "election"; term: number }
  | { type: "commit"; index: number; term: number }
  | { type: "violation"; property: string }
  | { type: "fault" | "change" }
);

export interface Outcome {
  text: string;
  violated: boolean;
}

// The player.

/** The picture that `quorumscope embed` has put into an element. */
export interface Poster {
  element: HTMLElement;
  control?: Control;
  /** Whether it shows a preview, so that playback begins with a jump to the start. */
  isOpening: boolean;
}

/** The download of a poster's film. */
export interface FilmRequest {
  /** The poster's visible picture, which the film replaces. */
  picture: Element;
  response: Promise<Response | undefined>;
  isVisible: () => boolean;
  /** Freezes the film, because the reader or a script has acted. */
  stop: AbortController;
}

/** The content of one frame of the view. */
export interface Scene {
  info: FigureInfo;
  marks: Mark[];
  picture: Patch;
  nodes: NodeShape[];
  text: Span[];
  /** Whether `text` is a caption or a message instead of the narration. */
  stressed: boolean;
  outcome: Outcome | undefined;
  /** The label of the button next to `text`, or "" for no button. */
  offer: string;
}

/** `ExportOptions` after the player has added its defaults. */
export type ExportSettings = ExportOptions & Required<Pick<ExportOptions, "at" | "from" | "to" | "speed" | "panels">>;

/** The elements of the markup in view.js, by ID. */
export interface ViewParts
  extends Record<"head" | "title" | "stage" | "picture" | "nodes" | "caption" | "text" | "announcer", HTMLElement>,
    Record<"bar" | "track" | "ticks" | "cursor" | "clock", HTMLElement>,
    Record<"write" | "partition" | "heal" | "offer" | "previous" | "toggle" | "next" | "reset", HTMLButtonElement> {
  slider: RangeInput;
  open: HTMLAnchorElement;
}

interface RangeInput extends HTMLInputElement {
  get value(): string;
  set value(value: string | number);
}

declare global {
  /** The classic scripts' export. */
  var Quorumscope: { create: typeof create } | undefined;
}
