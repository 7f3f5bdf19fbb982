/** The client's errors, and their form on the connection. */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Refusal, WireError } from "../../base/api/protocol/frames.ts";

const MAX_MESSAGE_LENGTH = 1_000;
const MAX_NAME_LENGTH = 64;

/** The client could not join, or lost its connection. Its code is MESH_JOIN_REFUSED or MESH_UNREACHABLE. */
export class JoinError extends MeshError {
  /** The mesh's reason, such as `wrong-token` or `revoked`; `unreachable` if it gave none. */
  readonly reason: string;

  constructor(reason: string, message: string) {
    super(reason === "unreachable" ? "MESH_UNREACHABLE" : "MESH_JOIN_REFUSED", message);
    // Minifiers rename classes.
    this.name = "JoinError";
    this.reason = reason;
  }
}

/** The error for a refusal of `subject`: an agent's name or the connection. */
export function refusalError(subject: string, { reason, message }: Refusal): JoinError {
  return new JoinError(reason, `the mesh refused ${subject} (${reason}): ${message}`);
}

/** What a handler threw, cut to a size that always fits in a frame. */
export function toWire(thrown: unknown): WireError {
  const { name, message = thrown, code } = Object(thrown);
  const cut = (text: unknown, length: number): string | undefined =>
    typeof text === "string" ? text.slice(0, length) : undefined;
  const text = typeof message === "object" ? "a handler threw no Error" : String(message);
  return {
    message: text.slice(0, MAX_MESSAGE_LENGTH),
    name: cut(name, MAX_NAME_LENGTH),
    code: cut(code, MAX_NAME_LENGTH),
  };
}

/** What a named agent's action threw. */
export function fromWire({ message, name = "Error", code }: WireError): Error {
  const error = code === undefined ? new Error(message) : new MeshError(code, message);
  error.name = name;
  return error;
}
