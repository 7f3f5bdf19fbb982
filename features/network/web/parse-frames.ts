/** Checks the form of what a client sends. */

import { MeshError } from "../../../base/api/actor/errors.ts";
import { type ClientFrame, MAX_READ_AHEAD } from "../../../base/api/protocol/client-frames.ts";
import { isCount, parseJson } from "../../../base/coordination/primitives/values.ts";

type Field = readonly [name: string, expected: string, isValid: (value: unknown) => boolean];

const isText = (value: unknown): value is string => typeof value === "string";
const count = (name: string): Field => [name, "a whole number from 0", isCount];
const text = (name: string): Field => [name, "a string", isText];
const value = (name: string): Field => [name, "a value", (given) => given !== undefined];

const ID: Field = ["id", "a whole number from 1", (id) => isCount(id) && id !== 0];
const AGENT = [ID, text("kind"), text("key")];
const CALL = [...AGENT, text("action"), value("args"), value("options")];
const STREAM: Field[] = [
  ...CALL,
  ["readAhead", `0 to ${MAX_READ_AHEAD}`, (n) => isCount(n) && n <= MAX_READ_AHEAD],
];

const FRAMES = new Map<unknown, readonly Field[]>(
  Object.entries({
    hello: [
      count("version"),
      ["secret", "32 hex digits", (secret) => isText(secret) && /^[\da-f]{32}$/.test(secret)],
      ["token", "a string or null", (token) => token === null || isText(token)],
    ],
    ping: [["sentMs", "a number", Number.isFinite]],
    part: [count("offset"), text("text"), ["isLast", "a boolean", (is) => is === Boolean(is)]],
    call: [...CALL, count("timeoutMs"), count("settled")],
    stream: STREAM,
    device: STREAM,
    all: STREAM,
    find: STREAM,
    subscribe: [
      ...AGENT,
      ["events", "an array of names", (names) => Array.isArray(names) && names.every(isText)],
      ["after", "a position or null", (after) => after === null || Number.isFinite(after)],
    ],
    watch: [...AGENT, text("action"), value("args")],
    "watch-find": [ID, text("kind"), value("where"), value("options")],
    read: [ID, count("consumed")],
    resume: [ID, count("consumed"), count("received")],
    cancel: [ID],
  } satisfies Record<ClientFrame[0], readonly Field[]>),
);

/** The error for a client that breaks the protocol. */
export function badFrame(problem: string): MeshError {
  return new MeshError("MESH_BAD_FRAME", problem);
}

/** The frames of a message, with their values still encoded. Further fields are ignored. Throws MESH_BAD_FRAME. */
export function parseFrames(message: string): readonly ClientFrame[] {
  const frames = parseJson(message);
  if (!Array.isArray(frames) || frames.length === 0)
    throw badFrame("message: expected a JSON array of one or more frames");
  for (const frame of frames) {
    const fields = Array.isArray(frame) ? FRAMES.get(frame[0]) : undefined;
    if (fields === undefined)
      throw badFrame(`frame: expected an array that begins with ${[...FRAMES.keys()].join(", ")}`);
    for (let i = 0; i < fields.length; i++) {
      const [name, expected, isValid] = fields[i];
      if (!isValid(frame[i + 1])) throw badFrame(`${frame[0]}.${name}: expected ${expected}`);
    }
  }
  return frames;
}
