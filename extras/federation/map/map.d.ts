// The data of the scripts in static/map. This file is not shipped.
//
// Times are simulated milliseconds. Nodes, zones and agents are numbered from 1.

import type { Calls } from "./static/map/worker.js";

// The engine's JSON. extras/federation/lab/src/map/scene.rs documents the fields.

export interface Setup {
  name: string;
  about: string;
  seed: string;
  start: number;
  /** Whether the run has `ShardFrame`s. Such a run has no regions, expectations or questions. */
  shards: boolean;
  regions: number[][];
  without: string[];
  expectations: string[];
  questions: Question[];
}

export interface Question {
  at: number;
  by: number;
  text: string;
  ask: string;
  choices: string[];
  why: string;
  source: string;
  verdicts: string[][];
}

export type NodeKind = "voter" | "observer" | "edge";
export type NodeStatus = "up" | "suspect" | "down" | "quarantined" | "leaving" | "left";
export type Power = "on" | "paused" | "off";
export type Role = "holder" | "standby" | "target" | "leaving";
export type ServiceLevel = "answered" | "stale" | "waiting";

export interface Layout {
  sites: Site[];
  links: [watcher: number, watched: number][];
  cuts: number[][];
  alone: number[];
  topology: string;
}

export interface Site {
  zone: number;
  kind: NodeKind;
  room: number;
}

interface CommonFrame {
  time: number;
  end: number;
  over: boolean;
  hurried: boolean;
  log: Entry[];
  violation: [invariant: string, details: string] | null;
}

export interface AgentFrame extends CommonFrame {
  /** `null` if the layout has not changed. */
  layout: Layout | null;
  leaders: [cluster: number | null, data: number | null];
  nodes: MapNode[];
  agents: Agent[];
  procedures: Procedure[];
  met: (boolean | null)[];
  answers: (number | null)[];
}

export interface MapNode {
  status: NodeStatus;
  power: Power;
  phi: [watcher: number, tenths: number] | null;
  lease: number;
}

export interface Agent {
  id: number;
  epoch: number;
  count: number;
  copies: [node: number, role: Role][];
  writes: ServiceLevel | null;
  reads: ServiceLevel | null;
}

// See history.rs in the same directory.

export interface Entry {
  time: number;
  kind: "action" | "decision" | "rejection" | "event";
  text: string;
}

export type RecoveryStep = "suspend" | "confirm" | "reassign" | "recover" | "resume";
export type MigrationStep = "quiesce" | "serialize" | "transfer" | "resume" | "re-route" | "clean up";
export type ProcedureOutcome = "done" | "aborted" | "refuted" | "lost";

export interface Procedure {
  agent: number;
  kind: "live" | "stop-start" | "recovery";
  from: number;
  to: number | null;
  steps: [name: RecoveryStep | MigrationStep, reachedAt: number | null][];
  outcome: ProcedureOutcome | null;
  changed: number;
}

export interface PlacementReasons {
  here: Entry | null;
  judgement: PlacementScores | null;
  moved: Entry[];
}

export interface PlacementScores {
  scores: [node: number, points: [data: number, zone: number, affinity: number, load: number, copies: number]][];
  others: number;
  filtered: [reason: string, nodes: number[]][];
}

// See shards.rs in the same directory.

/** `end` is exclusive. */
export type SlotRange = [start: number, end: number];
export type RangeStatus = "served" | "frozen" | "arriving";
export type MoveStage = "expect" | "freeze" | "export" | "install" | "record" | "release" | "finish";

export interface ShardFrame extends CommonFrame {
  up: boolean[];
  ranges: [range: SlotRange, group: string][];
  groups: Group[];
  moving: ShardMove | null;
  clients: [total: number, waiting: number];
  layout?: undefined;
  leaders?: undefined;
  answers?: undefined;
}

export interface Group {
  name: string;
  voters: number[];
  leader: number | null;
  parts: [range: SlotRange, status: RangeStatus][];
  keys: [name: string, slot: number, revision: number][];
}

export interface ShardMove {
  range: SlotRange;
  from: number;
  to: number;
  driver: number;
  stage: MoveStage;
  outcome: "done" | "rejected" | null;
}

export type Frame = AgentFrame | ShardFrame;

// The worker's messages

export type Lesson = [name: string, scenario: string];
type Rule = [name: string, description: string];

/** The JSON that the call `start` returns. */
export type Catalogue = [lessons: Lesson[], shards: string, rules: [agents: Rule[], shards: Rule[]], maxBytes: number];

export type CallName = keyof Calls;
export type CallArguments<Name extends CallName> = Parameters<Calls[Name]>;
export type CallResult<Name extends CallName> = Awaited<ReturnType<Calls[Name]>>;

export type EngineRequest<Name extends CallName = CallName> = [name: Name, agent: number, ...CallArguments<Name>];

/** `frame` is the JSON of a `Frame`, and `why` that of `PlacementReasons | null`. Both are absent without a run. */
export type EngineSuccess<Result> = { result: Result; error?: undefined } & (
  | { frame: string; why: string }
  | { frame?: undefined; why?: undefined }
);

export interface EngineFailure {
  error: string;
  result?: undefined;
  frame?: undefined;
  why?: undefined;
}

export type EngineResponse<Result = unknown> = EngineSuccess<Result> | EngineFailure;

// The page

/** The reasons for the placement of `agent`, if the engine has any. */
export type Why = { agent: number } & (PlacementReasons | { here?: undefined });

/**
 * The page's state. `setup`, `frame` and `why` are `null` until the first run has loaded, and `layout` until the first
 * run with agents has. The types omit that, because the page draws nothing and handles no input earlier.
 */
export interface State<RunFrame extends Frame = Frame> {
  /** The scenario's TOML, plus a step per user action. */
  text: string;
  setup: Setup;
  layout: Layout;
  /** The run's current state. */
  frame: RunFrame;
  /** Explains the selected agent's placement. */
  why: Why;
  /** The name of a node, zone, region, agent or range of slots. */
  selected: string | null;
  /** The migration mode. */
  mode: string;
  playing: boolean;
  /** An index into `timeline.SPEEDS`. */
  speed: number;
  /** Whether the run stops at its next mark. */
  stopsAtMark: boolean;
  /** The note from a shared link. */
  note: string;
  /** The playback position, in fractional milliseconds. */
  clock: number;
  /** The seek target, or `null` if not seeking. */
  seekTarget: number | null;
  /** The current question's index. */
  page: number;
  /** Each predicted choice, or −1 if skipped. */
  picks: number[];
  /** Whether the run differs from the one its questions were written for. */
  altered: boolean;
  /** The text of the next lesson, if there is one. */
  nextLesson: string | undefined;
  /** The scenario and the time before each action. */
  undo: UndoEntry[];
}

export interface UndoEntry {
  text: string;
  at: number;
}

export type AgentState = State<AgentFrame>;
export type ShardState = State<ShardFrame>;

/** An element whose attributes are set to booleans or numbers, which the DOM converts to strings. */
export type Coercing<Base extends Element = HTMLElement> = Base & {
  setAttribute(name: string, value: boolean | number | string): void;
};
