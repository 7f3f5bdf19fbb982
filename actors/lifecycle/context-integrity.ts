import type { AgentCell } from "../cell/cell.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";

/**
 * Detects CONTEXT_CORRUPTION in this thread's agents. A context is hashed when its agent is first ready, and checked at
 * each heartbeat and each start. On a mismatch the agent is restarted. If the hash still differs, the context's source
 * has changed, and the agent is quarantined.
 */
export class ContextIntegrity {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "lifecycle" | "supervisor">;
  /** Agents that were restarted for a mismatch and have not passed the check since. */
  readonly #reloading = new Set<number>();

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "lifecycle" | "supervisor">) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /**
   * Whether an agent's context matches its first hash; true for an agent without a context. If false, the agent has
   * been restarted or quarantined.
   */
  isWhole(cell: AgentCell): boolean {
    if (cell.behavior.context === undefined) return true;
    const { registry } = this.#thread.view;
    const hash = this.#hashOf(cell);
    const known = registry.contextHash[cell.self];
    if (known === 0) registry.contextHash[cell.self] = hash;
    if (known === 0 || known === hash) {
      this.#reloading.delete(cell.self);
      return true;
    }
    this.#repair(cell.self, known, hash);
    return false;
  }

  /** Drops the reference hash at an operator's restart, so that the next loaded context becomes the reference. */
  forget(agent: number): void {
    this.#thread.view.registry.contextHash[agent] = 0;
    this.#reloading.delete(agent);
  }

  #repair(agent: number, known: number, hash: number): void {
    const { supervisor, lifecycle } = this.#hooks;
    const what = `the hash of its context is ${hexOf(hash)}, expected ${hexOf(known)}`;
    if (this.#reloading.delete(agent)) {
      supervisor.quarantine(agent, `${what}, even after a reload`, "CONTEXT_CORRUPTION");
      return;
    }
    this.#reloading.add(agent);
    supervisor.reportIncident({
      agent,
      text: what,
      decision: "reload",
      failure: "CONTEXT_CORRUPTION",
      escalated: true,
    });
    lifecycle.restart(agent);
  }

  /** FNV-1a of the encoded context; never 0, which means no hash. Throws if the context cannot be encoded. */
  #hashOf(cell: AgentCell): number {
    const { codec } = this.#thread;
    const length = codec.encode(cell.behavior.context?.(cell.state), "context");
    let hash = 0x811c9dc5;
    for (let i = 0; i < length; i++) hash = Math.imul(hash ^ codec.bytes[i], 0x01000193);
    return hash >>> 0 || 1;
  }
}

function hexOf(hash: number): string {
  return hash.toString(16).padStart(8, "0");
}
