import { AsyncLocalStorage } from "node:async_hooks";
import { MeshError } from "../../api/actor/errors.ts";
import { digestOf } from "./step-log.ts";

const current = new AsyncLocalStorage<StepScope>();
let entered = 0;

interface Use {
  readonly count: number;
  readonly isConcurrent: boolean;
  /** Steps of the scope that had finished when it began. */
  readonly finished: number;
}

/**
 * Gives ids to the steps of an action, or to those inside one step. An id comes from the scope, the name and the
 * number of earlier uses of that name, so skipping a finished step does not change the ids of others.
 */
export class StepScope {
  readonly #id: string;
  readonly #root: StepScope;
  /** The attempts of the enclosing steps. A new attempt repeats its automatic steps. */
  readonly #attempts: string;
  readonly #uses = new Map<string, Use>();
  readonly #counts = new Map<string, number>();
  #running = 0;
  #finished = 0;

  constructor(id: string, parent?: StepScope, attempt = 1) {
    this.#id = id;
    this.#root = parent === undefined ? this : parent.#root;
    this.#attempts = parent === undefined ? "" : `${parent.#attempts}.${attempt}`;
  }

  /** The scope, within this root, of the code that is running. */
  get innermost(): StepScope {
    const scope = current.getStore();
    return scope !== undefined && scope.#root === this ? scope : this;
  }

  get isIdle(): boolean {
    return this.#running === 0;
  }

  /** Runs `work` in this scope. */
  async enter<T>(work: () => T): Promise<Awaited<T>> {
    entered++;
    try {
      return await current.run(this, work);
    } finally {
      // Before Node 24, it slows every promise of the thread while it is enabled.
      if (--entered === 0) current.disable();
    }
  }

  /** The id of a step that begins. Throws MESH_STEP_NAME if it would depend on timing. */
  begin(name: string): string {
    const last = this.#uses.get(name);
    const isConcurrent = this.#running > 0;
    if (
      last !== undefined &&
      last.finished !== this.#finished &&
      (isConcurrent || last.isConcurrent)
    ) {
      const text = `concurrent steps share the name ${JSON.stringify(name)}, and could get each other's results after a crash; add the item's key to the name`;
      throw new MeshError("MESH_STEP_NAME", text);
    }
    const count = (last?.count ?? 0) + 1;
    this.#uses.set(name, { count, isConcurrent, finished: this.#finished });
    this.#running++;
    return digestOf(`${this.#id} ${count} ${name}`);
  }

  end(): void {
    this.#running--;
    this.#finished++;
  }

  /** The id of an automatic step, which its request identifies. */
  idOf(request: string | Uint8Array): string {
    const digest = digestOf(request);
    const count = (this.#counts.get(digest) ?? 0) + 1;
    this.#counts.set(digest, count);
    return digestOf(`${this.#id}${this.#attempts}/${count} ${digest}`);
  }
}
