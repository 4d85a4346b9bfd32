// Describes how a run ended. Every sentence is built from the engine's events and its final state, never from text that
// the figure's author wrote. No DOM.

/** @import { ClientRequest, FigureEvent, FigureState, Outcome } from "./types.js" */

/** @typedef {FigureState & { protocol: string, end: number, events: FigureEvent[] }} FinishedRun */
/** @typedef {Extract<FigureEvent, { type: "commit" }>} Commit */
/** @typedef {keyof typeof FACTS} Fact */

/**
 * The names under which the picture draws the first clients.
 * @type {Record<string, string>}
 */
const CLIENT_NAMES = { c1: "Ann", c2: "Bob", c3: "Cat", c4: "Dan", c5: "Eli", c6: "Fay" };

/**
 * A no-break space keeps the number with its unit.
 * @param {number} time
 */
const ms = (time) => `${Math.round(time)}\u00a0ms`;
/** @param {string[]} words */
const listOf = (words) => new Intl.ListFormat("en-GB").format(words);

/**
 * Each fact takes the run, as `describeOutcome` does, and returns its sentences.
 * @satisfies {Record<string, (run: FinishedRun) => string>}
 */
const FACTS = {
  leader({ events, end }) {
    const election = events.findLast(({ type }) => type === "election");
    return election ? `At ${ms(election.at)}, ${election.text}.` : `No new leader takes over by ${ms(end)}.`;
  },
  commit({ events, end, protocol }) {
    const [noun, verb] = protocol === "paxos" ? ["Instance", "chosen"] : ["Entry", "committed"];
    const commit = /** @type {Commit | undefined} */ (events.findLast(({ type }) => type === "commit"));
    return commit ? `${noun} ${commit.index} is ${verb} at ${ms(commit.at)}.` : `Nothing new is ${verb} by ${ms(end)}.`;
  },
  responses({ requests }) {
    const latest = new Map(requests.map((request) => [request.client, request]));
    return [...latest.values()].map(describeRequest).join(" ");
  },
  values({ values }) {
    /** @type {Map<string, string[]>} */
    const holders = new Map();
    for (const { node, key, value } of values) {
      const pair = `${key} = ${value}`;
      holders.set(pair, [...(holders.get(pair) ?? []), node]);
    }
    const parts = [...holders].map(([pair, nodes]) => `${pair} on ${listOf(nodes)}`);
    return parts.length > 0 ? `${parts.join("; ")}.` : "";
  },
  protocol({ events, end }) {
    const change = events.findLast(({ type }) => type === "change");
    return change ? `At ${ms(change.at)}, ${change.text}.` : `The protocol does not change by ${ms(end)}.`;
  },
  safety: ({ violation }) => (violation ? "" : "No safety violation."),
};

/** @param {ClientRequest} request */
function describeRequest({ client, isRead, sent, completed, verdict, result }) {
  const name = CLIENT_NAMES[client] ?? client;
  if (completed === undefined) return `${name} is still waiting.`;
  if (verdict === "unknown") return `${name} does not learn the outcome.`;
  if (verdict === "failed") return `${name}'s request fails.`;
  const response = isRead ? `reads “${result}”` : "gets a response";
  return `${name} ${response} after ${ms(completed - sent)}.`;
}

/**
 * Describes the named `facts`. A violation always comes first, whichever facts are named.
 * @param {Fact[]} facts
 * @param {FinishedRun} run Times are in milliseconds.
 * @returns {Outcome}
 */
export function describeOutcome(facts, run) {
  const sentences = [run.violation && "Safety is violated.", ...facts.map((fact) => FACTS[fact](run))];
  return { text: sentences.filter(Boolean).join(" "), violated: Boolean(run.violation) };
}
