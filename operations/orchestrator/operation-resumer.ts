import { once } from "node:events";
import { operationIdOf } from "../../actors/sending/shared-payloads.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { CutClasses, CutGather } from "../../base/api/mesh/cut.ts";
import type { GatherResult } from "../../base/api/mesh/operation-api.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import { askedOf, resultOf, withEntry } from "./attempt-facts.ts";
import type { AttemptRunner } from "./attempt-runner.ts";
import { conclude, type Ended } from "./ended.ts";
import { countEarlier, type SectorShare } from "./gather.ts";
import { type Attempt, attemptOf, journaledOf } from "./operation-attempt.ts";
import { OperationEntry, type OperationResult } from "./operation-entry.ts";
import { changes } from "./operation-plan.ts";
import { nowOf } from "./operation-ports.ts";
import { dueMsOf, type UnfinishedOperation } from "./operation-record.ts";
import { laterClasses } from "./operation-times.ts";
import type { OrchestratorPorts } from "./orchestrator-ports.ts";
import { wholeAfter } from "./priority-cascade.ts";
import { runPhases } from "./priority-phases.ts";
import { readCarried } from "./resumed-operation.ts";

/** Number of the operating mode that restricts nothing. */
const FULL = 0;

/** The collaborators of {@link OperationResumer}. */
export interface OperationResumerParts {
  readonly ports: OrchestratorPorts;
  readonly runner: AttemptRunner;
}

/** Continues the operations that another process began: from the journal, a mesh snapshot or a lost node. */
export class OperationResumer {
  readonly #ports: OrchestratorPorts;
  readonly #runner: AttemptRunner;

  constructor(parts: OperationResumerParts) {
    this.#ports = parts.ports;
    this.#runner = parts.runner;
  }

  /** Runs the phases in `next`, which follow the finished phase `last`. Without `next`, concludes the operation. */
  async #runRemainingPhases(
    attempt: Attempt,
    next: CutClasses | undefined,
    last: number,
    ended: readonly Ended[],
  ): Promise<OperationResult> {
    if (next === undefined) return resultOf(attempt, conclude(ended), []);
    const whole = wholeAfter(attempt, next, this.#ports.selector);
    const resumed = { from: next.from, last, ended };
    const all = await runPhases(this.#ports, this.#runner.run, whole, FULL, resumed);
    return resultOf(attempt, conclude(all.ended), all.phases);
  }

  /**
   * Resumes a journaled operation of the previous process in its remaining time. It can be listed, joined and cancelled at once,
   * and is sent when `prepared` has resolved with it; undefined there means that another node has resumed it.
   */
  resumePending(
    journaled: UnfinishedOperation,
    prepared: Promise<UnfinishedOperation | undefined>,
  ): Promise<OperationResult> {
    const { open, journal, gathers } = this.#ports;
    const { plan, messageId, kind, arrivalMs, agents, earlier } = journaled;
    const id = operationIdOf({ ...plan, messageId });
    const recovering = OperationEntry.resumed(id, { ...plan, kind }, "recovering");
    recovering.isStored = true;
    recovering.known = {
      arrivalMs,
      dueMs: dueMsOf(journaled),
      messageId,
      selected: agents.length + countEarlier(earlier),
      acted: earlier?.ready ?? 0,
    };
    const result = open.run(recovering, undefined, async (entry) => {
      const { signal } = entry.controller;
      const found = await Promise.race([prepared, once(signal, "abort").then(() => undefined)]);
      if (found === undefined || signal.aborted) journal?.forget(journaled.operation);
      signal.throwIfAborted();
      if (found === undefined)
        throw new MeshError("MESH_NOTHING_LEFT", `another node has resumed the operation ${id}`);
      const attempt = withEntry(
        attemptOf(found, nowOf(this.#ports), wallOffsetMs(this.#ports.thread.ports.clock)),
        entry,
      );
      // Also without agents, because its result counts those that had finished.
      const ended = await this.#runner.run(attempt);
      this.#warnIfIncomplete(ended.outcome);
      return this.#runRemainingPhases(attempt, attempt.next, found.operation, [ended]);
    });
    return gathers.addressed.during([agents], result);
  }

  #warnIfIncomplete({ operationId: operation, selected, transit, skipped }: GatherResult): void {
    if (transit + skipped === 0) return;
    const text =
      "a resumed operation has ended without some of its agents, which may not have acted";
    this.#ports.thread.ports.log.warn({ operation, selected, transit, skipped }, text);
  }

  /** Resumes an operation from a cut or another node, with T and all other times shifted by `shiftMs`. */
  async resumeOperation(
    carried: CutGather,
    shares: ReadonlyMap<number, SectorShare>,
    shiftMs: number,
  ): Promise<OperationResult> {
    nowOf(this.#ports);
    const { thread, capabilityBits, journal, open } = this.#ports;
    const read = readCarried(carried, shares, thread.codec, capabilityBits, shiftMs);
    const { plan } = read;
    const { operation, kind } = carried;
    const root = plan.root ?? operation;
    const entry = OperationEntry.resumed(
      operationIdOf(plan.facts),
      askedOf(read.attempt),
      "called",
    );
    const attempt = withEntry(read.attempt, entry);
    return open.run(entry, undefined, async () => {
      // If the journal has no space right now, the operation runs without surviving another crash.
      const isPromised = kind !== "broadcast" && changes(attempt.plan);
      const isKept = isPromised && journal?.open(journaledOf(attempt, root, plan)) === true;
      const gather = (flags: number): Promise<Ended> =>
        this.#runner.gather(attempt, operation, { ...plan, flags: plan.flags | flags }, shares, []);
      const ended = await (isKept
        ? this.#runner.journaled(journal, attempt, root, gather)
        : gather(0));
      const next = attempt.next && laterClasses(attempt.next, shiftMs);
      return this.#runRemainingPhases(attempt, next, root, [ended]);
    });
  }
}
