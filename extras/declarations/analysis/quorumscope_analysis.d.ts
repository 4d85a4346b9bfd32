/* tslint:disable */
/* eslint-disable */

/**
 * The running page.
 */
export class Page {
    private constructor();
    free(): void;
    [Symbol.dispose](): void;
    /**
     * Executes a shell command. Unknown commands are ignored.
     */
    command(name: string, value: string): void;
    /**
     * Reports that the URL refers to a file on another origin.
     */
    foreign(): void;
    /**
     * Reports whether the browser has stored a copy of the input files.
     */
    kept(is_kept: boolean): void;
    /**
     * Reports that the laboratory could not pass its files to this page.
     */
    not_handed(): void;
    /**
     * Reports that the worker has read `done` of `total` bytes.
     */
    progress(done: number, total: number): void;
    /**
     * Sets the picture's width in pixels.
     */
    resize(width: number): void;
    /**
     * Sets the timeline's width in pixels.
     */
    resize_strip(width: number): void;
    /**
     * Shows an `Analysis` given as JSON and returns whether it has any content. With `update`, the user's view is
     * preserved.
     */
    show(json: Uint8Array | number[], live: boolean, update: boolean): boolean;
    /**
     * Advances playback by one tick.
     */
    tick(): void;
    /**
     * Reports that the user supplied more than `max_files` files.
     */
    too_many(max_files: number): void;
    /**
     * Reports that the file `name` is a Quorumscope trace, which belongs in the laboratory.
     */
    trace(name: string): void;
    /**
     * Reports that the analysis could not be fetched from the server.
     */
    unreachable(address: string, reason: string, live: boolean): void;
    /**
     * Reports that the browser could not read the files.
     */
    unreadable(reason: string): void;
}

/**
 * Reads files into an analysis, in the worker.
 */
export class Reading {
    free(): void;
    [Symbol.dispose](): void;
    /**
     * Starts the next file.
     */
    begin_file(name: string): void;
    /**
     * Finishes the import and returns the `Analysis` as JSON.
     */
    finish(): Uint8Array;
    /**
     * A reader without files.
     */
    constructor();
    /**
     * Reads the next chunk of that file.
     */
    push(bytes: Uint8Array | number[]): void;
}

/**
 * Mounts the page in `root`, replacing its content.
 */
export function start(root: Element): Page;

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
