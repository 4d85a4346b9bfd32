/** What a tab knows of its node. It holds only what the tab has stored. */
export interface State {
  /** Whether the worker runs. The other fields are the last that it reported. */
  runs: boolean;
  /** Its id, or `null` while it is no node. */
  node: number | null;
  role: "joining" | "learner" | "follower" | "pre-candidate" | "candidate" | "leader";
  /** What is wrong: a code, and a sentence that says what to do. */
  problem: [code: string, sentence: string] | null;
  term?: number;
  votedFor?: number | null;
  leader?: number | null;
  voters?: number[];
  commit?: number;
  /** The length of its election timeout and the rest of it, in milliseconds. */
  timer?: [length: number, left: number] | null;
  /** The last eight entries. */
  log?: { index: number; term: number; text: string }[];
  /** The latest kinds of messages, by peer. */
  messages?: { sent: boolean; peer: number; kind: string; count: number }[];
  /** The chosen names of this tab and the voters. */
  names?: [node: number, name: string][];
  mayWrite?: boolean;
  isClass?: boolean;
}

/** An operation rejects with this. After `unknown`, a write may still take effect; after the others it will not. */
export interface Failure extends Error {
  code: "no-node" | "read-only" | "too-large" | "not-allowed" | "refused" | "unknown";
}

export interface Options {
  /** Tells several nodes of one room apart in one browser. Each gets a database of its own. */
  store?: string;
}

/** A node in this tab. It sends the event `change` whenever `state` is new. */
export class Tab extends EventTarget {
  /** Starts the node of an invitation link, or the one that this browser has stored for the link's room. */
  constructor(invitation: string | URL, options?: Options);
  readonly state: State;
  /** A linearizable read. */
  get(key: string): Promise<string | null>;
  /** Resolves to the previous value once the write is committed. Key and value may have 4 KiB together. */
  set(key: string, value: string): Promise<string | null>;
  /** Resolves to the previous value once the deletion is committed. */
  delete(key: string): Promise<string | null>;
  /** Sets the name that the room sees. The host keeps 16 characters. */
  setName(name: string): void;
  /** Gives up the node's id, and deletes its log. */
  leave(): void;
  /** Stops the node as a crash does. Its store stays. */
  close(): void;
}

/**
 * Resolves to a node once it is a member of the invitation's cluster. It waits while the relay or the leader is away.
 * It rejects with an error that has a `code`, such as `expired`, `full`, `no-storage` or `other-tab`.
 */
export function join(invitation: string | URL, options?: Options & { signal?: AbortSignal }): Promise<Tab>;
