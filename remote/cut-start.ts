/**
 * A mesh that begins from a cut on several nodes, each of which has the file: whoever comes first writes into the
 * record of each sector that it is as the cut has it, and everybody takes its share from there. What the bucket still
 * says of a mesh that has run before is void then; one that runs is left alone.
 */
import { MeshError } from "../actors/errors.ts";
import type { Clock } from "../actors/ports.ts";
import type { MeshOrders, MeshShape } from "../runtime/api/node-api.ts";
import { cutWord, isCutWord, type LeaseWrite, MARGIN, type PostRecord } from "./lease-records.ts";
import type { OrderBook } from "./order-book.ts";
import type { SectorLeases } from "./sector-leases.ts";

/** Between two looks, ms. */
const LOOK_MS = 25;
/** For all of it, ms. */
const PATIENCE_MS = 60_000;

/** What a mesh begins from. */
export interface CutStart {
  /** Names the cut, the same at all nodes. */
  readonly name: string;
  /** What held in it for all. */
  readonly orders: Partial<MeshOrders>;
}

/** What it takes to say with what the sectors begin. */
export interface StartPorts {
  readonly leases: SectorLeases;
  readonly orders: OrderBook;
  /** Of the mesh of this node. */
  readonly size: MeshShape;
  readonly clock: Clock;
  readonly wait: (ms: number) => Promise<void>;
  readonly write: (write: LeaseWrite) => void;
}

/** Resolves when all sectors are as the cut has them, or others have begun from it. Rejects when another mesh runs. */
export async function beginFromCut(start: CutStart, ports: StartPorts): Promise<void> {
  const { orders, size } = ports;
  const hosts = await layOutAll(cutWord(start.name), ports);
  if (hosts.length > 0) {
    if (orders.orders.cut === start.name) return;
    throw notNow(
      `one of its name runs already, at ${hosts.join(", ")}; stop it, or use another name (nodes.mesh)`,
    );
  }
  const { orders: said } = start;
  const none = { frozen: null, passing: null, paused: [], seats: [], changes: [], journals: {} };
  await orders.begin(() => ({ ...none, ...said, cut: start.name, size }));
}

/**
 * Says of all sectors that they begin with these states, or with none: what the bucket said before is void. The nodes
 * that run some: then nothing more is changed. `isSudden`: also of who has said nothing yet nobody may live.
 */
export async function layOutAll(
  word: PostRecord["states"],
  { leases, size, clock, wait, write }: StartPorts,
  isSudden = true,
): Promise<readonly string[]> {
  const beganMs = clock.nowMs();
  const posts = Array.from({ length: size.sectors }, (_, post) => post);
  for (;;) {
    const nowMs = clock.nowMs();
    if (nowMs - beganMs > PATIENCE_MS)
      throw new MeshError("MESH_NODES_APART", "nodes.join: records of sectors cannot be written");
    const hosts = leases.nodes.filter(({ name, posts: held }) => name !== leases.name && held > 0);
    if (hosts.some(({ changedMs }) => changedMs > beganMs)) return hosts.map(({ name }) => name);
    const isSure = nowMs - beganMs > leases.longestMs * MARGIN;
    const left = posts.filter((post) => leases.statesOf(post) !== word);
    if (left.length === 0 && (isSudden || isSure)) return [];
    // Of whom only its last word is there, that may be a moment old.
    if ((isSudden && hosts.length === 0) || isSure)
      for (const post of left) {
        const record = leases.layOut(post, word);
        if (record !== undefined) write(record);
      }
    await wait(LOOK_MS);
  }
}

/** Who has no file cannot take part until all sectors have begun. */
export function refuseWithoutCut(leases: SectorLeases, sectors: number): void {
  for (let post = 0; post < sectors; post++)
    if (isCutWord(leases.statesOf(post)))
      throw new MeshError(
        "MESH_CUT_WANTED",
        "nodes.join: this mesh is starting from a frozen one; start this node from the same file, too (--thaw FILE), " +
          "or when the others are ready",
      );
}

function notNow(why: string): MeshError {
  return new MeshError("MESH_NOT_THAWED", `from: this mesh cannot start from the cut: ${why}`);
}
