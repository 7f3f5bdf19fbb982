import type { SharedRecord } from "../../../../base/api/mesh/node-api.ts";
import type { NodeClient } from "./node-client.ts";

/**
 * The console's credentials, as a field of the shared configuration. That record is signed, and outlasts a fresh start
 * and a restore.
 */
export class SharedCredentials implements SharedRecord {
  value: unknown;
  readonly #nodes: NodeClient;
  readonly #listeners: (() => void)[] = [];

  constructor(nodes: NodeClient) {
    this.#nodes = nodes;
  }

  async rewrite(rewrite: (value: unknown) => unknown): Promise<void> {
    await this.#nodes.joined.updateConfig((config) => {
      const credentials = rewrite(config.credentials);
      return credentials === undefined ? undefined : { credentials };
    });
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Call with the field of each new configuration. */
  onConfig(value: unknown): void {
    this.value = value;
    for (const listener of this.#listeners) listener();
  }
}
