// Describes how a run ended. Every sentence is built from the engine's events and its final state, never from text that
// the figure's author wrote. No DOM.

/** The names under which the picture draws the first clients. */
const CLIENT_NAMES = { c1: "Ann", c2: "Bob", c3: "Cat", c4: "Dan", c5: "Eli", c6: "Fay" };

/** A no-break space keeps the number with its unit. */
const ms = (time) => `${Math.round(time)}\u00a0ms`;
const listOf = (words) => new Intl.ListFormat("en-GB").format(words);

/** Each fact takes the run, as `describeOutcome` does, and returns its sentences. */
const FACTS = {
  leader({ events, end }) {
    const election = events.findLast(({ type }) => type === "election");
    return election ? `At ${ms(election.at)}, ${election.text}.` : `No new leader takes over by ${ms(end)}.`;
  },
  commit({ events, end, protocol }) {
    const [noun, verb] = protocol === "paxos" ? ["Instance", "chosen"] : ["Entry", "committed"];
    const commit = events.findLast(({ type }) => type === "commit");
    return commit ? `${noun} ${commit.index} is ${verb} at ${ms(commit.at)}.` : `Nothing new is ${verb} by ${ms(end)}.`;
  },
  responses({ requests }) {
    const latest = new Map(requests.map((request) => [request.client, request]));
    return [...latest.values()].map(describeRequest).join(" ");
  },
  values({ values }) {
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

function describeRequest({ client, operation, sent, completed, verdict, result }) {
  const name = CLIENT_NAMES[client] ?? client;
  if (completed === undefined) return `${name} is still waiting.`;
  if (verdict === "unknown") return `${name} does not learn the outcome.`;
  if (verdict === "failed") return `${name}'s request fails.`;
  const response = operation.startsWith("get ") ? `reads “${result}”` : "gets a response";
  return `${name} ${response} after ${ms(completed - sent)}.`;
}

/**
 * Returns `{ text, violated }` for the named `facts`. A violation always comes first, whichever facts are named.
 * `run` is `{ protocol, end, events }` plus the result of the engine's `state`. Times are in milliseconds.
 */
export function describeOutcome(facts, run) {
  const sentences = [run.violation && "Safety is violated.", ...facts.map((fact) => FACTS[fact](run))];
  return { text: sentences.filter(Boolean).join(" "), violated: Boolean(run.violation) };
}
