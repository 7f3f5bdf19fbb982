import { namedLog } from "../../../actors/thread/agent-log.ts";
import { MeshError } from "../../../base/api/actor/errors.ts";
import type { AgentClock, AgentLog } from "../../../base/api/actor/ports.ts";
import type { CallOrigin, ReadContext } from "../../../base/api/named/kind-context.ts";
import { freeze } from "../../../base/api/protocol/edits.ts";
import type { Activation } from "../activation.ts";
import { type CallHeader, fieldsOf } from "../calls/call-header.ts";
import type { ActionFunction } from "../catalog.ts";
import { openTables, type TableScope } from "../tables/agent-table.ts";
import type { RowSnapshot } from "../tables/row-snapshots.ts";
import type { WorkerParts } from "../worker-parts.ts";

type Parts = Pick<WorkerParts, "thread" | "codec" | "store" | "progress">;

/** V8's errors for a change of a frozen object. */
const FROZEN = /read only property|not extensible|Cannot delete property/;

/** Marks a state that has not been read yet. Undefined cannot do that, because it is a valid state. */
const UNREAD = Symbol("unread");

/** The decoded, frozen state of each record, cached so that each read does not decode the whole state again. */
const frozenStates = new WeakMap<Buffer, { readonly revision: number; readonly state: unknown }>();

/** The `ctx` of a `read` action or a hook: what the agent has committed. */
export class CommittedContext implements ReadContext {
  readonly #parts: Parts;
  readonly #activation: Activation;
  readonly #header: CallHeader | undefined;
  #state: unknown = UNREAD;
  #progress: unknown;

  constructor(parts: Parts, activation: Activation, header?: CallHeader) {
    this.#parts = parts;
    this.#activation = activation;
    this.#header = header;
  }

  get kind(): string {
    return this.#activation.kind?.name as string;
  }

  get key(): string {
    return this.#activation.key;
  }

  get address(): string {
    return this.#activation.name;
  }

  get state(): unknown {
    if (this.#state === UNREAD) {
      this.#state = this.#committedState();
      // Capture the progress together with the state. Otherwise a read that awaits could see the old state and the
      // cleared progress.
      this.#progress = this.#parts.progress.of(this.#activation);
    }
    return this.#state;
  }

  set state(_: unknown) {
    throw readOnly(this.address, "change the state");
  }

  get progress(): unknown {
    return this.#state === UNREAD ? this.#parts.progress.of(this.#activation) : this.#progress;
  }

  set progress(_: unknown) {
    throw readOnly(this.address, "assign ctx.progress");
  }

  /**
   * The snapshot from which tables are read. None is needed here: the read has the agent's turn, so nothing can commit
   * meanwhile.
   */
  protected get rows(): RowSnapshot | undefined {
    return undefined;
  }

  get tables(): object {
    const scope: TableScope = {
      activation: this.#activation,
      snapshot: this.rows,
      writeRow: () => {
        throw readOnly(this.address, "change a table");
      },
    };
    return openTables(this.#parts, scope, this.#activation.kind?.definition.tables);
  }

  get local(): Activation["local"] {
    return this.#activation.local;
  }

  set local(local: Activation["local"]) {
    this.#activation.local = local;
  }

  get caller(): CallOrigin {
    const { user, address } = fieldsOf(this.#header);
    return { user, ...(address !== undefined && { address }) };
  }

  get clock(): AgentClock {
    return this.#parts.thread.context.dateClock;
  }

  get now(): never {
    throw readOnly(this.address, "use ctx.now", "use ctx.clock.dateMs() for the date");
  }

  get log(): AgentLog {
    return namedLog(this.#parts.thread.ports.log, this.address);
  }

  #committedState(): unknown {
    const { record, revision, kind, key } = this.#activation;
    const { codec } = this.#parts;
    const frozen = record && this.#activation.track()?.frozen;
    if (frozen !== undefined) return frozen;
    const known = record && frozenStates.get(record);
    if (known?.revision === revision) return known.state;
    const state = record
      ? this.#activation.committedState()
      : codec.clone(kind?.definition.state(key));
    // Cache the state only if all of it could be frozen, because otherwise one read could change it for the others.
    if (freeze(state) && record && !this.#activation.tracked)
      frozenStates.set(record, { revision, state });
    return state;
  }
}

const OF_ACTIONS = "schedule emit step llm get all delegate ask tell sleep receive destroy";
for (const member of OF_ACTIONS.split(" "))
  Object.defineProperty(CommittedContext.prototype, member, {
    get(this: CommittedContext): never {
      throw readOnly(this.address, `use ctx.${member}`);
    },
  });

/** Calls a `read` action or a hook, and reports a change of the frozen state as MESH_READ_ONLY. */
export function runRead(
  read: ActionFunction,
  ctx: CommittedContext,
  args: readonly unknown[],
): unknown {
  const fail = (error: unknown): never => {
    throw error instanceof TypeError && FROZEN.test(error.message)
      ? readOnly(ctx.address, `change the state (${error.message})`)
      : error;
  };
  try {
    const result = read(ctx as never, ...args);
    return result instanceof Promise ? result.catch(fail) : result;
  } catch (error) {
    return fail(error);
  }
}

function readOnly(name: string, what: string, fix = "use a plain action"): MeshError {
  return new MeshError(
    "MESH_READ_ONLY",
    `${name}: read, onLoad and onUnload cannot ${what}; ${fix}`,
  );
}
