import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { UnreadableStates } from "../../../base/api/named/named-agents.ts";
import type { KindEntry } from "../catalog.ts";

/** Maximum agents that a worker remembers for each kind. */
const MAX_AGENTS = 100;

/** The agents whose stored state a worker's code has failed to read, so that `health` and `status` can report them. */
export class UnreadableAgents {
  /** By the code of a kind, which a reload replaces: the error of each agent. */
  readonly #errors = new WeakMap<KindEntry, Map<string, string>>();
  /** The first line of each active agent's error, for `why`. It ends with the cell. */
  readonly #firstLines = new WeakMap<AgentCell, string>();

  add(kind: KindEntry, name: string, cell: AgentCell, error: string): void {
    this.#firstLines.set(cell, error.split("\n", 1)[0]);
    const errors = this.#errors.get(kind) ?? new Map<string, string>();
    this.#errors.set(kind, errors);
    if (errors.size < MAX_AGENTS) errors.set(name, error);
  }

  /** The agent has been loaded after all. */
  delete(kind: KindEntry, name: string, cell: AgentCell): void {
    this.#errors.get(kind)?.delete(name);
    this.#firstLines.delete(cell);
  }

  /** The first line of the MESH_STATE_UNREADABLE of the agent in `cell`, until a load succeeds. */
  errorOf(cell: AgentCell): string | undefined {
    return this.#firstLines.get(cell);
  }

  /** Undefined if the kind has none. Forgets the agents that have moved to another node. */
  report(kind: KindEntry, isHere: (name: string) => boolean): UnreadableStates | undefined {
    const errors = this.#errors.get(kind);
    if (errors === undefined) return undefined;
    for (const name of errors.keys()) if (!isHere(name)) errors.delete(name);
    const [error] = errors.values();
    return error === undefined ? undefined : { agents: [...errors.keys()], error };
  }
}
