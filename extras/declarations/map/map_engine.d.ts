/* tslint:disable */
/* eslint-disable */

/**
 * One run, and its scenario.
 */
export class Run {
    free(): void;
    [Symbol.dispose](): void;
    /**
     * Applies a step and returns the extended scenario. Throws an `Error` if the step is rejected.
     */
    act(step: string): string;
    /**
     * A [`quorumscope_federation_lab::map::scene::Frame`], or a [`quorumscope_federation_lab::map::shards::Frame`].
     */
    frame(): string;
    /**
     * Parses a scenario. Throws an `Error` with the position of any mistake.
     */
    constructor(text: string);
    /**
     * A [`quorumscope_federation_lab::map::scene::Setup`].
     */
    setup(): string;
    /**
     * Runs to the next entry of the log.
     */
    step(end: number): void;
    /**
     * Advances by one millisecond, unless the run is over or has reached `end`. Returns whether it advanced.
     */
    tick(end: number): boolean;
    /**
     * A [`quorumscope_federation_lab::map::history::PlacementReasons`], or `null`.
     */
    why(agent: number): string;
}

/**
 * Returns `[lessons, shards, rules, bytes]`: pairs of lesson name and scenario; the shard scenario; pairs of rule name
 * and description, for agents and for shards; and the maximum scenario size.
 */
export function catalogue(): string;

/**
 * Returns a scenario for a cluster of this size.
 */
export function sandbox(nodes: number): string;

/**
 * Returns a scenario that fails because this rule is disabled.
 */
export function witness(rule: string): string;

export type InitInput = RequestInfo | URL | Response | BufferSource | WebAssembly.Module;

export interface InitOutput {
    readonly memory: WebAssembly.Memory;
}

export type SyncInitInput = BufferSource | WebAssembly.Module;

/**
 * Instantiates the given `module`, which can either be bytes or
 * a precompiled `WebAssembly.Module`.
 *
 * @param {{ module: SyncInitInput }} module - Passing `SyncInitInput` directly is deprecated.
 *
 * @returns {InitOutput}
 */
export function initSync(module: { module: SyncInitInput } | SyncInitInput): InitOutput;

/**
 * If `module_or_path` is {RequestInfo} or {URL}, makes a request and
 * for everything else, calls `WebAssembly.instantiate` directly.
 *
 * @param {{ module_or_path: InitInput | Promise<InitInput> }} module_or_path - Passing `InitInput` directly is deprecated.
 *
 * @returns {Promise<InitOutput>}
 */
export default function __wbg_init (module_or_path?: { module_or_path: InitInput | Promise<InitInput> } | InitInput | Promise<InitInput>): Promise<InitOutput>;
