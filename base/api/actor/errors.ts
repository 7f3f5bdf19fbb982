/** Base class of the mesh's errors. Match on the stable `code`, not on the message. */
export class MeshError extends Error {
  readonly code: string;

  constructor(code: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = new.target.name;
    this.code = code;
  }
}

/** An option or argument is invalid. The message names the `field`, the value and what was expected. */
export class InvalidOptionError extends MeshError {
  readonly field: string;
  /** The value, if it is a string. Other values are omitted: they may contain secrets, and errors are logged whole. */
  readonly value: string | undefined;

  constructor(field: string, value: unknown, expected: string | { readonly problem: string }) {
    const problem =
      typeof expected === "string"
        ? `expected ${expected}, got ${inspectBriefly(value)}`
        : expected.problem;
    super("MESH_INVALID_OPTION", `${field}: ${problem}`);
    this.field = field;
    this.value = typeof value === "string" ? value : undefined;
  }
}

/** No actor has this address or index. */
export class UnknownActorError extends MeshError {
  /** The address or index. */
  readonly value: string | number;

  constructor(target: string | number, expected: string) {
    super("MESH_UNKNOWN_ACTOR", `no actor ${inspectBriefly(target)}: expected ${expected}`);
    this.value = target;
  }
}

/** The encoded message is longer than the mesh's `maxPayloadBytes`. */
export class PayloadTooLargeError extends MeshError {
  constructor(bytes: number, maxBytes: number) {
    super(
      "MESH_PAYLOAD_TOO_LARGE",
      `payload is ${bytes} bytes, the mesh accepts at most ${maxBytes} (maxPayloadBytes)`,
    );
  }
}

/**
 * `ctx.tell` or `ctx.emit` has reached a limit on what may wait in a worker's memory. A handler may catch it. If it does not, the
 * message is refused with the code MESH_TURN_LIMIT, and the agent is not restarted.
 */
export class TurnLimitError extends MeshError {
  constructor(message: string) {
    super("MESH_TURN_LIMIT", message);
  }
}

/**
 * `ctx.spawn` found no capacity for another child on its worker. A handler may catch it. If it does not, the message is
 * refused with the code MESH_SPAWN_LIMIT, and the agent is not restarted.
 */
export class SpawnLimitError extends MeshError {
  /** Maximum number of live spawned children on the worker. */
  readonly limit: number;

  constructor(limit: number) {
    super(
      "MESH_SPAWN_LIMIT",
      `this worker has reached its limit of ${limit} spawned children: stop some, or raise topology.spawnCapacity`,
    );
    this.limit = limit;
  }
}

/** The handler of an ask threw, and its supervisor has handled the failure. `cause` is a copy of what it threw. */
export class AgentFailedError extends MeshError {
  constructor(address: string, reason: string, options?: ErrorOptions) {
    super("MESH_AGENT_FAILED", `${address} failed while handling the message: ${reason}`, options);
  }
}

/** The target could not accept the message: it is stopped or quarantined, or its mailbox refused it. */
export class UndeliverableError extends MeshError {
  constructor(address: string, reason: string) {
    super("MESH_UNDELIVERABLE", `${address} did not take the message: ${reason}`);
  }
}

/** The ask was refused because it would deadlock: each agent in `path` waits for the next. */
export class AskCycleError extends MeshError {
  readonly path: readonly string[];

  constructor(path: readonly string[]) {
    super(
      "MESH_ASK_CYCLE",
      `ask would never be answered, each waits for the next: ${path.join(" → ")}. Make one of them a tell, or return it with later()`,
    );
    this.path = path;
  }
}

/** The mesh is stopping or has stopped. */
export class MeshStoppedError extends MeshError {
  constructor(message: string = "the mesh has stopped") {
    super("MESH_STOPPED", message);
  }
}

/** The error with which a turn's signal aborts, and a sleep rejects, at the message's deadline. */
export function deadlineError(): MeshError {
  return new MeshError("MESH_DEADLINE", "the message's deadline has passed");
}

function inspectBriefly(value: unknown): string {
  const text = typeof value === "string" ? JSON.stringify(value) : textOf(value);
  return text.length > 80 ? `${text.slice(0, 77)}…` : text;
}

function textOf(value: unknown): string {
  try {
    // An empty list has no text.
    return String(value) || JSON.stringify(value);
  } catch {
    // An object without a prototype, or a list that is nested too deeply.
    return Object.prototype.toString.call(value);
  }
}

/** Returns `value` if it is a whole number from `min` to `max`, and otherwise throws InvalidOptionError. */
export function checkWholeNumber(field: string, value: unknown, min: number, max: number): number {
  if (typeof value === "number" && Number.isInteger(value) && value >= min && value <= max)
    return value;
  throw new InvalidOptionError(field, value, `a whole number from ${min} to ${max}`);
}
