/** How long other agents' small calls take beside heavy work. */
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { erlang } from "../peers/peer-erlang.ts";
import type { BystandersAnswer, BystandersQuestion } from "./bystanders-process.ts";

const JOBS = parameter("load jobs", { smoke: 100, full: 8_000 });
const WORKFLOWS = parameter("load.workflows runs", { smoke: 100, full: 20_000 });
const BACKLOG = parameter("load.backlog calls", { smoke: 5, full: 200 });
const HEAVY = parameter("load.heavy calls", { smoke: 1, full: 20 });
const REST_MS = parameter("load rest ms", { smoke: 0, full: 5_000 });

/** `inErlang` is the nearest scene there: how many processes compute, and for how many ms each. */
function beside(
  name: string,
  what: string,
  scene: Pick<BystandersQuestion, "scene" | "size"> & { readonly isCold?: boolean },
  inErlang: readonly [processes: number, ms: number] | undefined,
): Bench {
  return {
    name: `load.${name}`,
    question: `How long do other agents' small durable calls take while ${what}?`,
    metrics: {
      p99: { unit: "ms", better: "less" },
      work: { unit: "ms", better: "less" },
      peak: { unit: "MiB", better: "less" },
    },
    async ours(measured) {
      const { p99Ms, workMs, peakBytes } = await withDirectory((dataDir) => {
        const asked: BystandersQuestion = { isCold: false, ...scene, dataDir, restMs: REST_MS };
        return askProcess<BystandersAnswer>("load/bystanders-process", asked);
      });
      measured("p99", p99Ms);
      measured("work", workMs);
      measured("peak", peakBytes / 2 ** 20);
    },
    peers: inErlang
      ? { Erlang: erlang("compute", inErlang, { module: "load/erlang_bystanders" }) }
      : {},
  };
}

const MANY = [JOBS, 1] as const;

/** One for each kind of heavy work. */
export const BYSTANDERS: readonly Bench[] = [
  beside("one-way", "many agents work for one-way calls", { scene: "one-way", size: JOBS }, MANY),
  beside(
    "one-way-cold",
    "they are not loaded, and many agents work for one-way calls",
    { scene: "one-way", size: JOBS, isCold: true },
    MANY,
  ),
  beside("all", "many agents work for one all", { scene: "all", size: JOBS }, MANY),
  beside("scheduled", "many scheduled calls come due", { scene: "scheduled", size: JOBS }, MANY),
  beside("workflows", "many workflows start", { scene: "workflows", size: WORKFLOWS }, undefined),
  beside("backlog", "one agent has a backlog", { scene: "backlog", size: BACKLOG }, [
    1,
    20 * BACKLOG,
  ]),
  beside("heavy", "one agent has long turns", { scene: "heavy", size: HEAVY }, [1, 200 * HEAVY]),
  beside("hang", "one action never returns", { scene: "hang", size: 1 }, undefined),
];
