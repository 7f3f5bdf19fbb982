import { TurnEnd } from "../actors/turn-end.ts";
import { refuse } from "../api/actor/refusal.ts";
import { OperationFlag } from "../mailbox/operation-frame.ts";
import type { SectorOperation } from "../operations/sector/sector-operation.ts";
import type { Activation } from "./activation.ts";
import type { Call } from "./calls.ts";
import { ActionContext, type ContextParts } from "./context.ts";
import { DESTROYED, UNLOADED, Verb } from "./protocol.ts";
import type { Steps, Transaction } from "./transaction.ts";

/**
 * Runs a named agent's turns of an operation. An agent that holds for T gets two. The first loads it and runs `prepare`,
 * and changes nothing. The second, at T, is the action's transaction. It commits after the other agents' actions.
 */
export class OperationTurns {
  readonly #parts: ContextParts;
  /** What `prepare` returned, by row. After a worker's death it runs again, at T. */
  readonly #prepared = new WeakMap<SectorOperation, Map<number, unknown>>();

  constructor(parts: ContextParts) {
    this.#parts = parts;
  }

  /** `message` is the operation's payload: a call, or one behind {@link Verb.LISTED}. */
  run(steps: Steps, transaction: Transaction, message: Call): unknown {
    const { activation, kind, cell } = transaction;
    const { sectorCoordinator } = this.#parts.thread;
    const part = sectorCoordinator.partIn(cell.slot) as SectorOperation;
    const isListed = message[1] === Verb.LISTED;
    if (isListed && activation.boundMs > (message[2] as number[])[part.sector])
      return refuse(UNLOADED, "the agent was unloaded after it was selected");
    if (activation.isDestroyed) return refuse(DESTROYED, `${activation.name} does not exist`);
    if (part.has(OperationFlag.HEDGE) || part.has(OperationFlag.LOOKS)) {
      const text = "no other agent can stand in for a named one: omit `verb` and `idempotent`";
      return refuse("MESH_INVALID_OPTION", text);
    }
    const [action, ...args] = message.slice(isListed ? 3 : 1) as [string, ...unknown[]];
    const call: Call = [activation.name, action, ...args];
    const phases = kind.phases.get(action);
    if (!part.holds) return steps.runAction(transaction, call);
    const context = (): ActionContext => new ActionContext(this.#parts, transaction);
    if (!sectorCoordinator.isActing(cell.slot, activation.row)) {
      if (phases === undefined) return decodeState(activation);
      return steps.runStep(transaction, call, async () => {
        const value = await phases.prepare(context(), ...args);
        const values = this.#prepared.get(part) ?? new Map();
        this.#prepared.set(part, values.set(activation.row, value));
      });
    }
    const values = this.#prepared.get(part);
    if (phases !== undefined && values?.has(activation.row) === true)
      return this.#act(steps, transaction, call, () =>
        phases.act(context(), values.get(activation.row)),
      );
    const plain = kind.actions.get(action);
    // A step would release the state that another operation's `prepare` still refers to.
    if (plain === undefined || activation.isPrepared) return steps.runAction(transaction, call);
    return this.#act(steps, transaction, call, () => plain(context(), ...args));
  }

  /** Runs an action at T. In a batch, its commit or rollback waits for the batch's last action. */
  #act(steps: Steps, transaction: Transaction, call: Call, action: () => unknown): unknown {
    const { activation, cell } = transaction;
    const { sectorCoordinator, view, context } = this.#parts.thread;
    if (!sectorCoordinator.batch.isOpen || activation.record === undefined)
      return steps.runStep(transaction, call, action);
    let replay: () => unknown;
    transaction.action = call[1] as string;
    try {
      const result = action();
      replay = () => result;
    } catch (error) {
      replay = () => {
        throw error;
      };
    }
    const end = new TurnEnd();
    sectorCoordinator.batch.defer(() => {
      if (!cell.alive) return end.settleWith(() => undefined);
      // The other agents' actions must not be learned as this one's processing time.
      view.registry.currentSinceMs[activation.row] = context.nowMs;
      end.settleWith(() => steps.runStep(transaction, call, replay));
    });
    return end;
  }
}

/** Decodes the state now, so that the action need not at T. */
function decodeState(activation: Activation): void {
  try {
    if (activation.record !== undefined) void activation.state;
  } catch {
    // The action gets the same error, and it becomes the agent's outcome.
  }
}
