import type { EndedOperation, SharedConfig } from "../../../../base/api/mesh/node-api.ts";
import { SerialTasks } from "../../../../base/platform/promises.ts";
import type { NodeClient } from "./node-client.ts";

/** Maximum ends in the shared record. Those that expire first are dropped. */
const MAX_ENDS = 2_000;

type Change = (ends: readonly EndedOperation[]) => readonly EndedOperation[];

/**
 * The ends of operations that the journal or the records of a node may still have as unfinished, because that node was
 * down or cut off at the end. They are kept in the shared record until no agent could act anyway.
 */
export class EndedOperations {
  readonly #nodes: NodeClient;
  readonly #dateMs: () => number;
  readonly #writes = new SerialTasks();
  /** The changes of the next write, which has not begun. */
  #next: { readonly changes: Change[]; readonly written: Promise<unknown> } | undefined;

  /** `dateMs` reads the wall clock. */
  constructor(nodes: NodeClient, dateMs: () => number) {
    this.#nodes = nodes;
    this.#dateMs = dateMs;
  }

  /** Whether the operation with this message id has ended, or the latest one that had the caller's `id`. */
  has(messageId: string, id?: string): boolean {
    return this.#all.some(
      (end) => end.messageIds.includes(messageId) || (id !== undefined && end.id === id),
    );
  }

  /** Stores an end. Rejects with MESH_NODES_APART. */
  async add(end: EndedOperation): Promise<void> {
    await this.#change((ends) => [...ends, end]);
  }

  /** Whether an end still applies to every operation with the caller's `id`. */
  hasId(id: string): boolean {
    return this.#all.some((end) => end.id === id);
  }

  /** Lets a new operation have the caller's `id`. Rejects with MESH_NODES_APART. */
  async freeId(id: string): Promise<void> {
    await this.#change((ends) =>
      ends.map((end) =>
        end.id === id ? { messageIds: end.messageIds, untilMs: end.untilMs } : end,
      ),
    );
  }

  get #all(): readonly EndedOperation[] {
    return this.#nodes.joined.config.endedOperations ?? [];
  }

  /** Changes that wait together share one write, so that they do not compete for the record. */
  #change(change: Change): Promise<unknown> {
    if (this.#next === undefined) {
      const changes: Change[] = [];
      const write = (): Promise<unknown> => {
        this.#next = undefined;
        return this.#nodes.joined.updateConfig((config) => this.#changed(config, changes));
      };
      this.#next = { changes, written: this.#writes.run(write) };
    }
    this.#next.changes.push(change);
    return this.#next.written;
  }

  #changed(config: SharedConfig, changes: readonly Change[]): Partial<SharedConfig> {
    const nowMs = this.#dateMs();
    const endedOperations = changes
      .reduce((ends, change) => change(ends), config.endedOperations ?? [])
      .filter(({ untilMs }) => untilMs > nowMs)
      .sort((a, b) => a.untilMs - b.untilMs)
      .slice(-MAX_ENDS);
    return { endedOperations };
  }
}
