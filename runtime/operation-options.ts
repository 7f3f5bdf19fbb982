/** Warns of misspelled and misplaced options of operations. An ignored `at` or `select` makes the wrong agents act, or too early. */

import type { BroadcastOptions } from "../api/mesh/mesh-api.ts";
import type { CascadeOptions, GatherOptions, Operation } from "../api/mesh/operation-api.ts";
import { nearest } from "../coordination/nearest.ts";
import { type Names, optionHint } from "./config/unknown-options.ts";

/** Maximum different warnings of one mesh. */
const MAX_WARNINGS = 100;

const OPERATION: Names<Operation> = {
  payload: true,
  verb: true,
  at: true,
  readyBy: true,
  hold: true,
  priority: true,
  ttlMs: true,
  payloadWeight: true,
  requiresCapabilities: true,
  correlationId: true,
  causationId: true,
  trinaryExpectation: true,
  idempotent: true,
};

const GATHER: Names<GatherOptions> = {
  select: true,
  windowMs: true,
  quorum: true,
  quorumOf: true,
  maxConflictRate: true,
  maxTransitRate: true,
  timeoutMs: true,
  signal: true,
  answers: true,
  oneTruth: true,
  onProgress: true,
};

const CASCADE: Names<CascadeOptions> = { ...GATHER, strategy: true, peopleTimeoutMs: true };

const BROADCAST: Names<BroadcastOptions> = {
  priority: true,
  ttlMs: true,
  requiresCapabilities: true,
  token: true,
  select: true,
  timeoutMs: true,
  signal: true,
  onProgress: true,
};

type Method = "scatterGather" | "cascade" | "broadcast";

/** By method: the options of each argument that has some. */
const ARGUMENTS: Readonly<Record<Method, readonly object[]>> = {
  scatterGather: [OPERATION, GATHER],
  cascade: [OPERATION, CASCADE],
  broadcast: [BROADCAST],
};

/** Emits the process warning MESH_UNKNOWN_OPTION, once for each mistake. It refuses nothing, because earlier releases did not. */
export class OperationOptionWarnings {
  readonly #warned = new Set<string>();

  /** `given` are the method's arguments that have options, in order. */
  check(method: Method, ...given: readonly unknown[]): void {
    const known = ARGUMENTS[method];
    for (const [index, options] of given.entries()) {
      if (typeof options !== "object" || options === null) continue;
      for (const name of Object.keys(options))
        if (!Object.hasOwn(known[index], name))
          this.#warn(
            `${method} ignores the option ${JSON.stringify(name)}; ${fixOf(name, known, index)}`,
          );
    }
  }

  #warn(text: string): void {
    if (this.#warned.has(text) || this.#warned.size === MAX_WARNINGS) return;
    this.#warned.add(text);
    process.emitWarning(text, { code: "MESH_UNKNOWN_OPTION" });
  }
}

function fixOf(name: string, known: readonly object[], index: number): string {
  const rightIndex = known.findIndex((names) => Object.hasOwn(names, name));
  if (rightIndex >= 0) return `move it to the ${rightIndex === 0 ? "first" : "second"} argument`;
  return optionHint(nearest(name, Object.keys(known[index])), known[index]);
}
