// Proofs that forged messages and malformed input are rejected.
import { FORGERIES, tryForgery } from "../support/forgeries.ts";
import { rewriteDuringVerification } from "../support/hostile-memory.ts";
import { readMalformed } from "../support/malformed.ts";
import { renewUnderLoad } from "../support/renewed-keys.ts";
import { count, type Proof, type Row } from "./proof.ts";

/** Allowed memory growth from the first tenth of a parser's cases to the end, in bytes, to cover compiled code. */
const FLAT_BYTES = 16 * 1024 * 1024;

export const forgeries: Proof = {
  name: "forgeries",
  question: "Is a forged message accepted, or a valid one refused?",
  run: async ({ full, seed, tell }) => {
    const rows: Row[] = [];
    for (const forgery of FORGERIES) {
      const found = tryForgery(forgery, full ? 1_000_000 : 10_000, seed, tell);
      const { tried, accepted, honest, honestRefused, fault, reasons } = found;
      const why = [...reasons].sort(([, a], [, b]) => b - a).slice(0, 4);
      rows.push({
        fault: `a message ${forgery}: refused as ${why.map(([reason]) => reason).join(", ")}`,
        count: `${count(tried, "messages")}, ${count(honest, "valid ones between them")}`,
        outcome:
          fault ??
          `${accepted} accepted, ${honestRefused} honest ${honestRefused === 1 ? "one" : "ones"} refused`,
        holds: fault === undefined && accepted === 0 && honestRefused === 0,
      });
    }
    return rows;
  },
};

/** Time limit for renewing all 30,000 identities on one core, ms. */
const RENEWED_MS = 10_000;

export const renewals: Proof = {
  name: "renewals",
  question: "Does renewing all identities under load drop a message?",
  run: async ({ full }) => {
    const [sectors, clustersPerSector, agentsPerCluster] = full ? [100, 10, 30] : [4, 2, 5];
    const found = await renewUnderLoad({ sectors, clustersPerSector, agentsPerCluster });
    const { agents, renewedMs, messages, lost, twice, refused } = found;
    return [
      {
        fault: "all agents get new keys while some send constantly",
        count: `${count(agents, "identities")}, ${count(messages, "messages")}`,
        outcome: `renewed in ${(renewedMs / 1000).toFixed(1)} s; ${lost} lost, ${twice} twice, ${refused} refused`,
        holds: lost + twice + refused === 0 && messages > 0 && renewedMs <= RENEWED_MS,
      },
    ];
  },
};

export const hostileMemory: Proof = {
  name: "hostile-memory",
  question:
    "Is a message delivered altered when a hostile thread rewrites it while it is verified?",
  run: async ({ full, tell }) => {
    const found = await rewriteDuringVerification(full ? 1_000_000 : 30_000, tell);
    const { sent, delivered, refused, altered } = found;
    return [
      {
        fault: "another thread flips bits of the ring without a pause",
        count: `${count(sent, "frames")} sent, ${count(delivered, "delivered")}, ${count(refused, "batches refused")}`,
        outcome: altered === undefined ? "0 altered" : `altered: ${altered}`,
        holds: altered === undefined && delivered > 0 && refused > 0,
      },
    ];
  },
};

export const malformedInput: Proof = {
  name: "malformed-input",
  question: "Is malformed input always rejected with a typed error, in bounded time and memory?",
  run: async ({ full, seed, tell }) => {
    const counts = await readMalformed(full ? 10_200_000 : 200_000, seed, tell);
    return counts.map(({ name, cases, taken, longestMs, fault, grownBytes }) => ({
      fault: name,
      count: `${count(cases, "cases")}, ${count(taken, "still valid")}`,
      outcome:
        fault ??
        `0 crashes; the longest ${Math.ceil(longestMs)} ms; memory ${(grownBytes / 1024 / 1024).toFixed(1)} MiB more`,
      holds: fault === undefined && grownBytes < FLAT_BYTES,
    }));
  },
};
