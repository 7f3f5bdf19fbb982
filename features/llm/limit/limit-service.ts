/** The main thread's service for the limits on model requests. It shares each model's pause with the other nodes. */
import type { AdapterService } from "../../../base/api/mesh/agent-api.ts";
import type { ModelPause } from "../../../base/api/mesh/llm-api.ts";
import type { Nodes } from "../../../base/api/mesh/node-api.ts";
import type { ModelTarget } from "../../../base/api/named/ai-port.ts";
import {
  type LimitRequest,
  ModelLimits,
  type ModelLimitsPorts,
  targetKey,
} from "./model-limits.ts";

/** A service that also adds to the mesh's status. */
export interface LimitService extends Required<AdapterService> {
  longPauses(): readonly ModelPause[];
}

/** What {@link attendLimits} needs. */
export interface LimitHost extends Omit<ModelLimitsPorts, "onPauseChange"> {
  /** Identifies these limits among those of all agent modules; the same on all nodes. */
  readonly name: string;
  readonly nodes: Pick<Nodes, "tellOthers" | "onTold"> | undefined;
  /** The most requests in flight to one model. */
  readonly maxLimit: number;
}

/** Nodes send the remaining time, because their clocks differ. 0 ends the pause. */
interface PauseNotice {
  readonly target: ModelTarget;
  readonly leftMs: number;
  readonly why: string;
}

/** A pause is broadcast again at this interval, for nodes that join while it lasts, ms. */
const AGAIN_MS = 1_000;

/** Opens the limits of one agent module. */
export function attendLimits(host: LimitHost): LimitService {
  const { name, nodes, later } = host;
  const topic = `${name} model pause`;
  const limits = new ModelLimits(host.maxLimit, { ...host, onPauseChange: broadcast });
  /** By model, the function that cancels the next broadcast of a pause that began on this node. */
  const repeats = new Map<string, () => void>();

  function broadcast(target: ModelTarget): void {
    if (nodes === undefined) return;
    const { leftMs = 0, why = "" } = limits.queueOf(target).pause ?? {};
    const key = targetKey(target);
    nodes.tellOthers(topic, { target, leftMs, why } satisfies PauseNotice);
    repeats.get(key)?.();
    repeats.delete(key);
    if (leftMs === 0) return;
    const repeat = (): void => {
      repeats.delete(key);
      if (limits.queueOf(target).pause !== undefined) broadcast(target);
    };
    repeats.set(key, later(AGAIN_MS, repeat));
  }

  // What is heard is not passed on, because each hop would lengthen the pause.
  nodes?.onTold(topic, (notice) => {
    const { target, leftMs, why } = notice as PauseNotice;
    if (leftMs > 0) limits.queueOf(target).pauseFor(leftMs, why);
    else limits.queueOf(target).resume();
  });

  return {
    call: async (request) => limits.serve(request as LimitRequest),
    longPauses: () => limits.longPauses(),
    close() {
      limits.close();
      for (const cancel of repeats.values()) cancel();
    },
  };
}
