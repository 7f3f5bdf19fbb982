// Ticks named agents with `mesh.every`, in a fresh process.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { createMesh, type Overrun } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";
import { coresOf, usedBy } from "../harness/used.ts";
import { createUnits } from "../workloads/on-named.ts";
import type * as kinds from "./kinds.ts";

/** The first `warmUpTicks` are not measured. */
export interface EveryQuestion {
  readonly agents: number;
  readonly periodMs: number;
  readonly warmUpTicks: number;
  readonly ticks: number;
}

/** Of the measured ticks. */
export interface EveryAnswer {
  /** Ticks that at least one agent missed. */
  readonly overruns: number;
  /** Cores that the process kept busy. */
  readonly cores: number;
}

const { agents, periodMs, warmUpTicks, ticks } = question<EveryQuestion>();
const mesh = await createMesh<typeof kinds>({ kinds: moduleUrl("named/kinds"), log: "silent" });
await createUnits(mesh, agents);

const missed = new Set<number>();
const errors: unknown[] = [];
let answers = 0;

function onOverrun({ tick, ticks: count }: Overrun): void {
  for (let each = tick; each < tick + count; each++)
    if (each > warmUpTicks && each <= warmUpTicks + ticks) missed.add(each);
}

const ticker = mesh
  .every("unit", periodMs, {
    onOverrun,
    onTick: ({ ready }) => (answers += ready),
    onError: (error) => errors.push(error),
  })
  .move();
await sleep(warmUpTicks * periodMs);
const used = await usedBy(() => sleep(ticks * periodMs));
// One more period, in which an overrun of the last measured tick is reported.
do await sleep(periodMs);
while (answers === 0 && errors.length === 0);
await ticker.stop();

assert.deepEqual(errors, []);
let moves = 0;
for (const unit of (await mesh.all("unit").look()).values.values()) moves += unit.moves - 1;
// An agent that was too late for a tick's result may have moved all the same.
assert.ok(moves >= answers, `${answers} answers, but only ${moves} moves`);
await mesh.stop();
answer({ overruns: missed.size, cores: coresOf(used) } satisfies EveryAnswer);
