import type { CutMessage } from "../../../api/mesh/cut.ts";
import type { NodeParts } from "../node-parts.ts";
import { MAX_MOVED_LOGS } from "./journal-register.ts";

type LetterName = Pick<CutMessage, "origin" | "sequence">;

/**
 * A lost node that returns with release 0.4.0 or earlier keeps its dead letters, although a successor has taken them. So
 * the successor then deletes its copies.
 */
export class InheritedLetters {
  readonly #ports: NodeParts<"config" | "endpoint">;
  readonly #byLog = new Map<string, readonly LetterName[]>();

  constructor(ports: NodeParts<"config" | "endpoint">) {
    this.#ports = ports;
  }

  /** Call when this node has taken the letters of a lost node's `log`. */
  add(log: string, letters: readonly LetterName[]): void {
    if (letters.length === 0) return;
    this.#byLog.set(
      log,
      letters.map(({ origin, sequence }) => ({
        ...(origin !== undefined && { origin }),
        sequence,
      })),
    );
    const [oldest] = this.#byLog.keys();
    if (this.#byLog.size > MAX_MOVED_LOGS) this.#byLog.delete(oldest);
  }

  /** Looks for journals that have registered their next log. */
  poll(): void {
    const { config, endpoint } = this.#ports;
    for (const [log, letters] of this.#byLog) {
      const [journal, generation = 0] = log.split("-");
      const keeper = config.current.journals?.[`${journal}-${Number(generation) + 1}`];
      if (keeper === undefined || keeper.isHeir) continue;
      if (!keeper.dropsMovedLetters) endpoint.dropLetters(letters);
      this.#byLog.delete(log);
    }
  }
}
