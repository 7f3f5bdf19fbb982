/** Warnings about a program's mistakes that cause no error at once. They never change what the program does. */
import type { Log } from "../../base/api/actor/ports.ts";

/** `docs/errors.md` has each one's cause and fix. */
export type MistakeCode =
  "MESH_HELD_BACK" | "MESH_REPLAY_DIFFERS" | "MESH_FETCH_REPEATED" | "MESH_CODE_CHANGED";

/** Gets each warning that a worker logs, at any log level. */
export type MistakeListener = (code: MistakeCode, text: string) => void;

/** Where a mistake has shown. */
export interface MistakeSite {
  readonly kind: { readonly name: string };
  /** Undefined for a mistake of the whole kind. */
  readonly action?: string;
  readonly activation: { readonly name: string };
}

/** Logs one worker's warnings, once for each action and code. */
export class Mistakes {
  readonly #log: Log;
  readonly #listener: MistakeListener | undefined;
  readonly #reported = new Set<string>();

  constructor(log: Log, listener?: MistakeListener) {
    this.#log = log;
    this.#listener = listener;
  }

  /** Whether this is a strict test mesh, which also makes the checks that would cost a server too much. */
  get isStrict(): boolean {
    return this.#listener !== undefined;
  }

  /** Whether this warning has been given, so that its check can be skipped. */
  has(code: MistakeCode, site: MistakeSite): boolean {
    return this.#reported.size > 0 && this.#reported.has(`${code} ${labelOf(site)}`);
  }

  /** `problem` continues a sentence that begins with `kind.action`, and includes the fix. */
  report(code: MistakeCode, site: MistakeSite, problem: string): void {
    if (this.has(code, site)) return;
    const { kind, action, activation } = site;
    const text = `${labelOf(site)} ${problem}`;
    this.#reported.add(`${code} ${labelOf(site)}`);
    this.#log.warn({ code, actor: activation.name, kind: kind.name, action }, text);
    this.#listener?.(code, text);
  }
}

function labelOf({ kind, action }: MistakeSite): string {
  // The built-in actions that run a kind's hooks begin with NUL.
  return action === undefined ? kind.name : `${kind.name}.${action.replace("\0", "")}`;
}
