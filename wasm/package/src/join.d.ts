/** The state of a tab's node. It reflects only data that the tab has persisted. */
export interface State {
  /** Whether the worker is running. If not, the other fields keep their last reported values. */
  runs: boolean;
  /** The node ID, or `null` if the tab has none. */
  node: number | null;
  /** `client`, `backup` and `primary` occur under PBFT. `term` is then the view, and `leader` its primary. */
  role: "joining" | "learner" | "follower" | "pre-candidate" | "candidate" | "leader" | "client" | "backup" | "primary";
  /** The current error, if any: a code and a message that tells the user what to do. */
  problem: [code: string, sentence: string] | null;
  term?: number;
  votedFor?: number | null;
  leader?: number | null;
  voters?: number[];
  /** The lowest ID of a tab. Nodes with lower IDs are native. */
  firstTab?: number;
  commit?: number;
  /** The election timeout's total and remaining duration, in milliseconds. */
  timer?: [length: number, left: number] | null;
  /** The last eight log entries. */
  log?: { index: number; term: number; text: string }[];
  /** The most recent message types, by peer. */
  messages?: { sent: boolean; peer: number; kind: string; count: number }[];
  /** The display names of this tab and of the voters. */
  names?: [node: number, name: string][];
  mayWrite?: boolean;
  isClass?: boolean;
  pbft?: PbftState | null;
}

export type Attack = "silent" | "equivocate" | "forge" | "false-reply" | "collude";

/** The state that only a tab in a PBFT cluster has. */
export interface PbftState {
  /** The number of matching signed replies that a result needs: f+1. */
  needed: number;
  attack: Attack | null;
  /** Whether the tab is the primary and will equivocate on the next write. */
  splitsWrites: boolean;
  /** The voters that collude. */
  coalition: number[];
  /** The replicas that this replica's log convicts. */
  convicted: number[];
  /** Whether the host has proof that agreement is violated. */
  isForked: boolean;
  /** The result that each voter has signed for the tab's latest request, as text. */
  replies: [node: number, result: string][];
  /** The result that the tab has accepted for that request, as text. */
  accepted: string | null;
  /** The voters that have signed another result than the accepted one. Different results can have the same text. */
  outvoted: number[];
}

/** Whether an invitation is to a PBFT cluster. */
export function isPbft(invitation: string): boolean;

/** The error of a failed operation. A write may still take effect after `unknown`, but not after any other code. */
export interface Failure extends Error {
  code: "no-node" | "no-seat" | "read-only" | "too-large" | "not-allowed" | "rejected" | "unknown";
}

export interface Options {
  /** Distinguishes several nodes of the same room in one browser. Each `store` name gets its own database. */
  store?: string;
}

/** A Raft or PBFT node running in this tab. Dispatches a `change` event whenever `state` is updated. */
export class Tab extends EventTarget {
  /** Starts a node from an invitation link, or resumes the node that this browser has stored for the link's room. */
  constructor(invitation: string | URL, options?: Options);
  readonly state: State;
  /** A linearizable read. */
  get(key: string): Promise<string | null>;
  /** Resolves to the previous value once the write is committed. Key and value are limited to 4 KiB in total. */
  set(key: string, value: string): Promise<string | null>;
  /** Resolves to the previous value once the deletion is committed. */
  delete(key: string): Promise<string | null>;
  /**
   * Makes a PBFT voter Byzantine, or honest with `null`. A restart also ends the attack. `value` is its false value,
   * truncated to 32 characters. Any other tab rejects with the code `no-seat`.
   */
  attack(name: Attack | null, value?: string): Promise<void>;
  /** Sets the display name shown to the room. The host truncates it to 16 characters. */
  setName(name: string): void;
  /** Gives up the node ID and deletes the node's log. */
  leave(): void;
  /** Stops the node as if it had crashed. Its stored data is kept. */
  close(): void;
}

/**
 * Resolves to a node once it has joined the invitation's cluster. Waits while the relay or the leader is unavailable.
 * Rejects with an error that has a `code`, such as `expired`, `full`, `no-storage` or `other-tab`.
 */
export function join(invitation: string | URL, options?: Options & { signal?: AbortSignal }): Promise<Tab>;
