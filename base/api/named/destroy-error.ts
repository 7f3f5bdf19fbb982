import { MeshError } from "../actor/errors.ts";

/** Maximum agents that the message of a {@link DestroyError} names. */
const MAX_NAMED_FAILURES = 1000;

/** An agent that `destroy` could not delete, or could not test against its `where`. */
export interface DestroyFailure {
  /** `kind:key`, or the selection if its dead letters could not be deleted. */
  readonly agent: string;
  readonly code: string;
  readonly reason: string;
}

/** `destroy` has done all that it could, and some agents are left. Its `code` is that of the first failure. */
export class DestroyError extends MeshError {
  /** The number of agents that were destroyed. */
  readonly destroyed: number;
  readonly failed: readonly DestroyFailure[];

  constructor(destroyed: number, failed: readonly DestroyFailure[]) {
    const lines = failed
      .slice(0, MAX_NAMED_FAILURES)
      .map(({ agent, reason }) =>
        (reason.startsWith(`${agent} `) ? reason : `${agent}: ${reason}`).replaceAll("\n", "\\n"),
      );
    if (failed.length > lines.length) lines.push(`and ${failed.length - lines.length} more`);
    super(
      failed[0].code,
      [`Agents destroyed: ${destroyed}; left: ${failed.length}`, ...lines].join("\n  "),
    );
    this.destroyed = destroyed;
    this.failed = failed;
  }
}
