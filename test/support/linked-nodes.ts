import type { JoinedNode } from "../../base/api/mesh/node-api.ts";
import { NodeClient } from "../../features/network/nodes/services/node-client.ts";

/** Node clients that call each other's handlers directly, for tests of the distributed services without a server. */
export class LinkedNodes {
  /** The nodes that the others can reach. Delete a name to lose that node. */
  readonly alive: Set<string> = new Set();
  readonly #handlers = new Map<string, Record<string, (...args: unknown[]) => unknown>>();
  readonly #onAnswer: (answer: unknown) => void;

  /** `onAnswer` sees each remote answer, and may throw to fail the call. */
  constructor(onAnswer: (answer: unknown) => void = () => {}) {
    this.#onAnswer = onAnswer;
  }

  join(name: string): NodeClient {
    const { alive } = this;
    const handlers = {};
    this.#handlers.set(name, handlers);
    alive.add(name);
    const client = new NodeClient({
      handlers,
      maxBytes: 400 * 1024,
      ask: async (node, call, args) => {
        const answer = await this.#handlers.get(node)?.[call](...args);
        this.#onAnswer(answer);
        return answer;
      },
    });
    client.connect({
      status: () => ({ name }),
      get others() {
        return new Map([...alive].filter((node) => node !== name).map((node) => [node, node]));
      },
    } as unknown as JoinedNode);
    return client;
  }
}
