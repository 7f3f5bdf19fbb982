/** Sizes and shrinks the JavaScript heaps of worker threads. */

import { totalmem } from "node:os";
import { getHeapStatistics } from "node:v8";
import { attempt } from "../coordination/primitives/values.ts";
import { trackImport } from "./lazy-imports.ts";

const MIB = 1024 * 1024;
/**
 * The largest young generation (three semi-spaces), MiB. V8 grows to it only when needed. With 96 MiB, each worker takes about
 * 40 MiB more, and a cascade's receivers are no more punctual.
 */
const MAX_YOUNG_MIB = 24;
const MIN_YOUNG_MIB = 12;
/** Left to the system and the rest of the mesh, MiB. Young generations share a quarter of the memory beyond it. */
const RESERVED_MIB = 768;

/** The addresses that a 32-bit process has free in large pieces, bytes. */
const ADDRESS_BYTES_32_BIT = 2048 * MIB;

/** Whether this is a 32-bit Node, whose addresses can run out before the machine's memory does. */
export function is32Bit(): boolean {
  return ["arm", "ia32", "mips", "mipsel", "ppc", "s390"].includes(process.arch);
}

/** The memory that this process may use, bytes: its container's limit, or else the machine's, as far as it has addresses. */
export function memoryLimitBytes(): number {
  // Without a limit, Node reports nothing, 0, or more than the total.
  const bytes = Math.min(process.constrainedMemory() || Number.POSITIVE_INFINITY, totalmem());
  return is32Bit() ? Math.min(bytes, ADDRESS_BYTES_32_BIT) : bytes;
}

/** What a mesh takes without any agent, MiB. */
const MESH_MIB = 160;
/**
 * The memory to allow for each worker, MiB. An idle one takes about a fifth of this. The rest is for its garbage, its
 * active agents and the application's modules, which every worker loads.
 */
const WORKER_MIB = 128;

/** The number of workers for which this much memory suffices; at least one. */
export function workersThatFit(memoryBytes: number = memoryLimitBytes()): number {
  return Math.max(1, Math.floor((memoryBytes / MIB - MESH_MIB) / WORKER_MIB));
}

/** Active agents get this share of the memory beyond `MESH_MIB`. Messages, garbage and the application need the remainder. */
const AGENTS_SHARE = 1 / 4;
const MIN_AGENTS_MIB = 16;

/** Bytes in use in this thread's heap, including garbage. */
export function usedHeapBytes(): number {
  return getHeapStatistics().used_heap_size;
}

/** The memory that the active named agents of this worker may take, bytes. About half of that is in its heap. */
export function activeAgentBytes(
  workers: number,
  memoryBytes: number = memoryLimitBytes(),
): number {
  const allBytes = Math.max(MIN_AGENTS_MIB * MIB, (memoryBytes - MESH_MIB * MIB) * AGENTS_SHARE);
  return Math.min(allBytes / workers, getHeapStatistics().heap_size_limit);
}

/** The limit of each worker's young generation, MiB: 24, or 12 if that does not suit the machine. */
export function youngGenerationMib(workers: number, memoryBytes: number): number {
  const share = (memoryBytes / MIB - RESERVED_MIB) / 4 / workers;
  return share < MAX_YOUNG_MIB ? MIN_YOUNG_MIB : MAX_YOUNG_MIB;
}

/**
 * Collects this thread's garbage and returns its empty pages to the system, which V8 on its own does after up to 100 s.
 * Blocks the thread for tens of milliseconds. Does nothing where Node has no inspector, or denies it.
 */
export async function shrinkHeap(): Promise<void> {
  try {
    // `gc()` does not shrink the young generation. This session is local to the thread and opens no port.
    const { Session } = await trackImport(import("node:inspector/promises"));
    const session = new Session();
    session.connect();
    await session.post("HeapProfiler.collectGarbage").finally(() => session.disconnect());
  } catch {
    // The memory is returned later.
  }
}

/** V8 begins a major collection once the memory outside its heap has grown by 64 MiB. */
const EXTERNAL_PRESSURE_BYTES = 65 * MIB;

/**
 * Has V8 begin a major collection of this thread's heap, which mostly runs in the background, unlike `gc()`. Node has no
 * stable API for that, so this drops a large buffer. Its pages are never touched, and take no memory.
 */
export function startMajorCollection(): void {
  // It fails only without address space, and V8 has then collected already.
  attempt(() => new ArrayBuffer(EXTERNAL_PRESSURE_BYTES));
}
