// The data that the scripts in static/tab exchange with each other and with the wasm module. This file is not shipped.

import type { PbftState, State as PublicState } from "../wasm/package/src/join";

/** `Screen` in core/tabs/src/tab/screen.rs. The npm package documents the inherited fields. */
export interface Screen extends Required<Omit<PublicState, "runs">> {
  /** The voters that the simulated partition separates from this tab. */
  cut: number[];
  wasRolledBack: boolean;
  /** The storage keys of the latest start frame and of the last frame. */
  startFrame: number;
  frame: number;
  slide: Slide | null;
  prediction: Prediction | null;
}

/** `Slide` in core/tabs/src/message.rs. */
export interface Slide {
  link: string;
  question: string;
  choices: string[];
  asks: boolean;
  answer: number | null;
}

export type Prediction = [choice: number, counted: boolean];
export type Problem = [code: string, message: string];

/** The state of a tab whose worker has reported at least once. */
export interface ReportedState extends Screen {
  runs: boolean;
}

/** The state of a tab before its worker's first report. */
export interface InitialState extends Partial<Screen> {
  runs: false;
  node: null;
  role: "joining";
  problem: Problem | null;
}

export type State = InitialState | ReportedState;

/** The state of a tab that has a node in a PBFT cluster. */
export interface PbftNodeState extends ReportedState {
  node: number;
  pbft: PbftState;
}

/** A frame to store, and the inclusive ranges of keys that it replaces. */
export type StorageFrame = [key: number, bytes: Uint8Array, prune: [first: number, last: number][]];

export type Operation = "get" | "set" | "delete" | "attack" | "name" | "predict" | "leave";

/** The arguments of `Tab::ask` in web/tab/src/bindings.rs. `id` is 0 if the operation has no outcome. */
export type NodeRequest = [id: number, operation: Operation, key: string, value: string];

export type Outcome =
  | [id: number, value: string | null, code: null, message: null]
  | [id: number, value: null, code: string, message: string];

export interface WorkerOptions {
  link: string;
  store: string;
  draws: boolean;
}

export type PageMessage = (WorkerOptions & { request?: undefined }) | { request: NodeRequest };

export type ExitReason = "no-invitation" | "no-storage" | "other-tab" | "taken-over" | "not-running";

/** The worker's message after a turn. A picture is `null` if it has not changed. */
export interface TurnMessage {
  state: Screen;
  outcomes: Outcome[];
  pictures: (string | null)[];
  ended?: undefined;
  frame?: undefined;
}

/** The worker's last message. `frame` is the key of the last stored frame, unless the worker failed to load. */
export interface ExitMessage {
  ended: ExitReason;
  frame?: number;
  state?: undefined;
  outcomes?: undefined;
  pictures?: undefined;
}

export type WorkerMessage = TurnMessage | ExitMessage;
