import { resolveRef } from "../../actors/cell/resolve.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { refOf } from "../../base/coordination/registry/child-ref.ts";
import { loadTraceMix } from "../demo/traces.ts";
import type { Fault } from "./faults.ts";
import type { LivePicture } from "./live-picture.ts";
import { custodyBytesFor } from "./shape.ts";
import {
  type MeshInUse,
  type SimulationOptions,
  type SimulationOutcome,
  simulate,
} from "./simulation.ts";
import { HOURLY_LOAD } from "./workload.ts";

/** Warm-up before the first operation, in which heartbeats measure the agents' latencies, ms. */
const WARM_UP_MS = 30_000;
/** Virtual time that each operation may take, ms. It is long because an operation may wait for people. */
const OPERATION_MS = 600_000;

/** The part that is lost when the first operation starts: a worker or a sector, both counted from 1. */
export type Loss =
  | { readonly kind: "worker"; readonly thread: number }
  | { readonly kind: "sector"; readonly sector: number };

/** The members of a mesh that the commands for operations use. */
export type OperableMesh = Pick<
  Mesh,
  "cascade" | "scatterGather" | "forecast" | "live" | "ref" | "select"
>;

/** The options of a what-if simulation. */
export interface WhatIfOptions extends Pick<SimulationOptions, "seed" | "faults" | "onProgress"> {
  readonly picture: LivePicture;
  readonly loss: Loss | undefined;
  /** How long to repeat the operation, virtual ms; 0 runs it once. */
  readonly forMs: number;
  /** Runs the operation once. */
  readonly operate: (mesh: OperableMesh) => Promise<unknown>;
  /** Interval between runs, virtual ms. */
  readonly everyMs: number;
}

/** The result of a what-if simulation. */
export interface WhatIfOutcome extends Pick<SimulationOutcome, "kpis" | "faults" | "violation"> {
  /** How often the operation ran. */
  readonly uses: number;
  /** Virtual ms from the start of the first run to the end of the last. */
  readonly elapsedMs: number;
}

/**
 * Runs a planned operation on a simulated copy of the mesh in `picture`. Rejects with the mesh's MeshError if the mesh
 * refuses the operation.
 */
export async function simulateWhatIf(options: WhatIfOptions): Promise<WhatIfOutcome> {
  const { picture, seed, faults, forMs, onProgress } = options;
  let uses = 0;
  let elapsedMs = 0;
  let refusal: MeshError | undefined;
  const outcome = await simulate({
    topology: { ...picture.topology, classOf: Uint8Array.from(picture.classOf) },
    workers: picture.workers,
    seed,
    faults,
    forMs: WARM_UP_MS + forMs + OPERATION_MS,
    load: HOURLY_LOAD,
    traces: await loadTraceMix(),
    custodyBytes: custodyBytesFor(picture.rttMs.length),
    live: picture,
    use: async (mesh) => {
      applyLiveState(mesh, picture);
      await mesh.pause(WARM_UP_MS);
      const beginMs = mesh.elapsedMs();
      if (options.loss !== undefined) mesh.inject(faultOf(options.loss));
      for (;;) {
        try {
          await options.operate(operable(mesh));
        } catch (error) {
          if (!(error instanceof MeshError)) throw error;
          refusal = error;
          return;
        }
        uses++;
        elapsedMs = mesh.elapsedMs() - beginMs;
        const nextMs = Math.ceil(elapsedMs / options.everyMs) * options.everyMs;
        if (nextMs >= forMs) return;
        await mesh.pause(nextMs - elapsedMs);
      }
    },
    ...(onProgress !== undefined && { onProgress }),
  });
  if (refusal !== undefined) throw refusal;
  const { kpis, violation } = outcome;
  return { uses, kpis, faults: outcome.faults, violation, elapsedMs };
}

/** Applies the picture's absent agents, avoided routes, open breakers and mode to the simulated mesh. */
function applyLiveState(
  { mainServices }: MeshInUse,
  { away, avoided, open, mode }: LivePicture,
): void {
  const { route, guards } = mainServices;
  for (const target of away) route.avoid(target, { reason: "away" });
  for (const { target, ...options } of avoided) route.avoid(target, options);
  for (const target of open) guards.circuits.trip(target, "open in the live snapshot");
  // Force the mode, because its cause may not be in the picture.
  if (mode !== undefined) guards.modes.take(mode, true);
}

function faultOf(loss: Loss): Fault {
  return loss.kind === "worker"
    ? { kind: "kill-worker", thread: loss.thread, blameless: true }
    : { kind: "partition", share: 1, sector: loss.sector - 1, ms: Number.POSITIVE_INFINITY };
}

function operable(mesh: MeshInUse): OperableMesh {
  const { ingress, orchestrator, operations, dispatcher } = mesh.mainServices;
  const { topology, registry } = dispatcher.view;
  return {
    live: operations.live,
    ref: (address) => resolveRef(dispatcher.thread, address),
    select: (selection) =>
      Array.from(operations.selector.named(selection), (row) => refOf(topology, registry, row)),
    cascade: (operation, options) => {
      mesh.runFor(OPERATION_MS);
      return ingress.cascade(operation, options);
    },
    scatterGather: (operation, options) => {
      mesh.runFor(OPERATION_MS);
      return ingress.scatterGather(operation, options);
    },
    forecast: (operation, options) => orchestrator.forecast(operation, options),
  };
}
