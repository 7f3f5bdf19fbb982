import type { MeshPlan } from "../../actors/thread/memory.ts";
import { sectorOfName } from "../../actors/thread/names.ts";
import { defineKind } from "../../base/api/named/kind.ts";
import type { KindContext } from "../../base/api/named/kind-context.ts";
import { coordinatorOf } from "../../base/coordination/topology/topology.ts";
import { Verb } from "../../features/named/calls/protocol.ts";
import { NamedHost } from "../../features/named/host.ts";
import { remoteStore } from "../../features/named/stores/store-rpc.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { ARRIVAL_MS, WarmUpMesh } from "./warmup-mesh.ts";

/** Number of timed operations after which V8 has compiled their code path. */
const OPERATIONS = 40;
const AGENTS_PER_CLUSTER = 30;
/** Fewer than a sector has rows, so that none is unloaded. */
const AGENTS_PER_SECTOR = 135;
const FLAGS = OperationFlag.ROWS | OperationFlag.HOLD | OperationFlag.LARGE | OperationFlag.ANSWERS;

type Cue = KindContext<{ cues: number; applause: number }>;

/** Several actions and results, so that the compiled code expects any. The field names are unusual: see `BEHAVIORS`. */
const ACTIONS = {
  count: (ctx: Cue): number => ++ctx.state.cues,
  clap: (ctx: Cue, loudness: number): number => {
    ctx.state.applause += loudness;
    return 1e12 + ctx.state.applause;
  },
  bow: (ctx: Cue): void => void ctx.state.cues++,
  look: (ctx: Cue, what: string, where: string): object => ({ what, where, cues: ctx.state.cues }),
};
const CALLS = [["count"], ["clap", 0.5], ["bow"], ["look", "up", "there"]] as const;

/**
 * Like `warmUp`, for `mesh.all` on named agents. `pause` yields the thread now and then, and resolves to true when the
 * warm-up should end. Resolves to the number of READY answers.
 */
export async function warmUpNamed(like: MeshPlan, pause: () => Promise<boolean>): Promise<number> {
  const mesh = new WarmUpMesh(like, AGENTS_PER_CLUSTER, pause, true);
  const { topology, table, sectors } = mesh;
  const extra = defineKind({ state: () => ({ cues: 0, applause: 0.5 }), actions: ACTIONS });
  // The store has nothing, and is given nothing: no agent stays idle for long.
  const store = remoteStore(async ({ method, args }) => {
    if (method === "load") return (args[0] as readonly string[]).map(() => undefined);
    return method === "nameFilter" ? undefined : [];
  });
  const restart = (): Promise<void> =>
    mesh.restartWorker(new NamedHost({ kinds: { extra }, store, table }).behavior);
  await restart();
  const free = new Array(sectors).fill(AGENTS_PER_SECTOR);
  for (let key = 0, left = sectors * AGENTS_PER_SECTOR; left > 0; key++) {
    const name = `extra:${key}`;
    const sector = sectorOfName(name, topology.sectors);
    if (!(free[sector]-- > 0)) continue;
    left--;
    if (await mesh.tell(coordinatorOf(topology, sector), [name, "count"])) return 0;
  }
  for (let i = 0; i < OPERATIONS; i++) {
    // Code that has seen only one incarnation's callbacks is discarded at the real one's.
    if (i === 1) await restart();
    const listedMs = new Array(topology.sectors).fill(mesh.clock.ms);
    const payload = ["extra", Verb.LISTED, listedMs, ...CALLS[i % CALLS.length]];
    const flags = FLAGS | (like.journal === undefined ? 0 : OperationFlag.JOURNALED);
    if (await mesh.ask(ARRIVAL_MS, undefined, { payload, flags, threshold: 0 })) break;
  }
  return mesh.readyCount;
}
