/** `destroy`: deletes all of a selection that it can, and then reports the rest. */

import type { LetterOwners } from "../../../actors/inspection/dead-letters.ts";
import { thrownMessage } from "../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { DestroyError, type DestroyFailure } from "../../../base/api/named/destroy-error.ts";
import { kindOfName } from "../../../base/api/named/name.ts";
import type { DestroyOptions } from "../../../base/api/named/transfer.ts";
import { NOT_FOUND } from "../calls/call-header.ts";
import type { RunRecord } from "../runs/stored/records.ts";
import type { StoredAgent } from "../stores/store.ts";
import type { TransferPorts } from "./ports.ts";
import { PAGE_AGENTS, selectedNames } from "./selection.ts";
import { firstRuns, unjudged } from "./unjudged.ts";

/** See `AgentTransfer.destroy`. */
export async function destroyAgents(
  ports: TransferPorts,
  selection: string,
  options: DestroyOptions,
): Promise<number> {
  if (selection === undefined)
    throw new InvalidOptionError("selection", selection, "a kind, or kind:key");
  // A forgotten condition must not destroy the whole kind.
  if ("where" in options && Object.keys(options.where ?? {}).length === 0)
    throw new InvalidOptionError(
      "where",
      options.where,
      "a condition; to destroy all agents of the kind, leave it out",
    );
  if (!options.dryRun) return new Destruction(ports, selection, options).run();
  let count = 0;
  for await (const names of selectedNames(ports, selection, options)) {
    count += names.length;
    options.onProgress?.(count);
  }
  return count;
}

/** What deletes an agent directly in the store. Its revision also covers a body that a crash has left without a record. */
export function deletionOf(stored: StoredAgent): StoredAgent {
  return { ...stored, revision: stored.revision + 2, record: undefined, fields: undefined };
}

class Destruction {
  readonly #ports: TransferPorts;
  readonly #selection: string;
  readonly #options: DestroyOptions;
  readonly #failed = new Map<string, DestroyFailure>();
  #count = 0;
  #erased = 0;

  constructor(ports: TransferPorts, selection: string, options: DestroyOptions) {
    this.#ports = ports;
    this.#selection = selection;
    this.#options = options;
  }

  async run(): Promise<number> {
    await (this.#options.where === undefined ? this.#destroyAll() : this.#destroyMatches());
    if (this.#failed.size > 0) throw new DestroyError(this.#count, [...this.#failed.values()]);
    return this.#count;
  }

  async #destroyAll(): Promise<void> {
    const selection = this.#selection;
    try {
      for await (const names of selectedNames(this.#ports, selection, this.#options))
        await this.#destroyPage(names);
    } catch (error) {
      // A failed first call leaves a dead letter, and no agent.
      const isMissing = Object(error).code === NOT_FOUND;
      if (!isMissing) throw error;
      if ((await this.#deleteLetters({ names: [selection] })) === 0) throw this.#explained(error);
    }
    if (!selection.includes(":") && this.#failed.size === 0)
      await this.#deleteLetters({ kind: selection });
  }

  /** A device or service is never stored, so "does not exist" would be false for one that is up. */
  #explained(notFound: unknown): unknown {
    const name = this.#selection;
    if (!this.#ports.isRemote?.(kindOfName(name))) return notFound;
    const text = `the mesh stores nothing of ${name} to destroy; to remove a device, use devices forget, and to remove a service, take it out of the kind's members`;
    return new MeshError(NOT_FOUND, text);
  }

  async #destroyMatches(): Promise<void> {
    const ports = this.#ports;
    let runs = new Map<string, RunRecord>();
    const fail = this.#fail.bind(this);
    const find: TransferPorts["find"] = async function* (kind, where) {
      // Before the query, so that a run that ends meanwhile is seen by one of the two.
      runs = await firstRuns(ports, kind, fail);
      yield* ports.find(kind, where, (name) =>
        fail(name, unjudged("its state cannot be read or indexed")),
      );
    };
    for await (const names of selectedNames({ ...ports, find }, this.#selection, this.#options))
      await this.#destroyPage(names.filter((name) => !runs.has(name)));
    await this.#destroyAfterRuns(runs);
    // An agent that `restart` has reset no longer matches, but its copy does.
    await this.#erase([this.#selection], () =>
      ports.eraseCopies?.(this.#selection, this.#options.where as object),
    );
  }

  /** A deletion waits for its agent's run, and then tests the condition. */
  async #destroyAfterRuns(runs: ReadonlyMap<string, RunRecord>): Promise<void> {
    const ending: string[] = [];
    for (const [name, run] of runs) {
      if (this.#ports.mayEndSoon?.(run)) ending.push(name);
      else
        this.#fail(
          name,
          unjudged(`its first run (${run.action}) is ${run.status}, and has committed no state`),
        );
    }
    // After one page with a failure, the others are only named, because each might wait for its timeout.
    for (const failures = this.#failed.size; ending.length > 0 && this.#failed.size === failures;)
      await this.#destroyPage(ending.splice(0, PAGE_AGENTS));
    for (const name of ending) this.#fail(name, unjudged("its first run was open"));
  }

  async #destroyPage(names: readonly string[]): Promise<void> {
    const { where, signal, onProgress } = this.#options;
    signal?.throwIfAborted();
    this.#ports.stopping?.throwIfAborted();
    const outcomes = await Promise.allSettled(
      names.map((name) => this.#ports.destroy(name, where)),
    );
    const gone: string[] = [];
    for (const [i, outcome] of outcomes.entries()) {
      if (outcome.status === "rejected") this.#fail(names[i], outcome.reason);
      else if (outcome.value || where === undefined) {
        this.#count += Number(outcome.value);
        this.#failed.delete(names[i]);
        gone.push(names[i]);
      }
    }
    if (gone.length > 0) await this.#deleteLetters({ names: gone });
    onProgress?.(this.#count);
  }

  #deleteLetters(owners: LetterOwners): Promise<number | undefined> {
    const names = "names" in owners ? owners.names : [owners.kind];
    return this.#erase(names, () => this.#ports.deleteLetters?.(owners));
  }

  /** Resolves to the number of erased items; undefined after a failure, which it records for `names`. */
  async #erase(
    names: readonly string[],
    erase: () => Promise<number> | undefined,
  ): Promise<number | undefined> {
    try {
      const erased = (await erase()) ?? 0;
      this.#erased += erased;
      if (erased > 0) this.#options.onErased?.(this.#erased);
      return erased;
    } catch (error) {
      for (const name of names)
        this.#fail(
          name,
          error,
          "it is destroyed, but may still have dead letters or copies; destroy it again: ",
        );
      return undefined;
    }
  }

  #fail(agent: string, error: unknown, context = ""): void {
    const { code = "MESH_STORE" } = Object(error);
    this.#failed.set(agent, { agent, code, reason: context + thrownMessage(error, 500) });
  }
}
