/**
 * Tells the threads when the mesh has enough agents for a JIT warm-up, which costs seconds of CPU and tens of MiB. Rows
 * for named agents do not count until agents use them.
 */
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { controlDoublesOf } from "../../mailbox/lanes.ts";
import { CONTROL_ARRIVAL_F64 } from "../../mailbox/layout.ts";

/** One word of shared memory: 0 until the warm-up may begin, then 1, and 2 once the mesh is stopping. */
export type WarmUpGate = Int32Array;

/** Minimum agents per thread for JIT warm-up. With fewer, the first operation ends before anything is compiled. */
const MIN_AGENTS = 1_000;

/** For this long after a T, agents are still acting, ms. */
const AFTER_T_MS = 100;

/** Whether `agents` on `workers` threads are worth a warm-up. */
export function needsWarmUp(agents: number, workers: number): boolean {
  return agents / workers >= MIN_AGENTS;
}

/** A closed gate. */
export function createGate(): WarmUpGate {
  return new Int32Array(new SharedArrayBuffer(4));
}

/** Opens the gate for all threads, or with `isOpen` false closes it permanently. */
export function setGate(gate: WarmUpGate, isOpen: boolean): void {
  Atomics.store(gate, 0, isOpen ? 1 : 2);
  Atomics.notify(gate, 0);
}

/** Whether the warm-up may run. */
export function isOpen(gate: WarmUpGate): boolean {
  return Atomics.load(gate, 0) === 1;
}

/** Resolves when the gate is set, which may be never. Does not keep the thread alive. */
export async function untilOpen(gate: WarmUpGate): Promise<void> {
  await Atomics.waitAsync(gate, 0, 0).value;
}

/** Whether any worker has an operation whose T is within `beforeMs` or has just passed, so that it needs every core. */
export function isNearT({ memory, threads }: MeshPlan, nowMs: number, beforeMs: number): boolean {
  for (let thread = 1; thread < threads; thread++) {
    const arrivalMs = controlDoublesOf(memory.control, thread)[CONTROL_ARRIVAL_F64];
    if (arrivalMs > 0 && arrivalMs - nowMs < beforeMs && nowMs - arrivalMs < AFTER_T_MS)
      return true;
  }
  return false;
}
