/** Calls of named agents from `ask` and `tell`. */

import type { AskOptions } from "../../base/api/actor/context.ts";
import { type Answer, ready } from "../../base/api/actor/result.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { isCall } from "../../base/api/named/call.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import { usageError } from "../terminal/exit.ts";
import { messageOf } from "./message.ts";
import { wordsOf } from "./words.ts";

/** Items of a stream that `ask` reads, and its default time for them, ms. */
const MAX_ITEMS = 1_000;
const STREAM_MS = 5_000;

type Streams = Record<string, (...args: unknown[]) => AsyncIterable<unknown>>;

/** Whether an argument is `kind:key` or `kind:*` in this mesh. */
export function isNameIn(mesh: Mesh, address: unknown): address is `${string}:${string}` {
  return mesh.named !== undefined && typeof address === "string" && address.includes(":");
}

/** `[action, ...args]` from a list, from `{ action, args }`, or from text such as `flash red`. */
export function callIn(command: string, message: unknown): readonly unknown[] {
  if (Array.isArray(message)) return message;
  if (typeof message === "string") return wordsOf(message).map(messageOf);
  const { action, args = [], ...rest } = (message ?? {}) as { action?: unknown; args?: unknown };
  if (typeof action === "string" && Array.isArray(args) && Object.keys(rest).length === 0)
    return [action, ...args];
  const expected = 'an action and its arguments, such as `flash red` or ["flash", "red"]';
  throw usageError(command, `message: expected ${expected}`, "message");
}

/** The message for `kind:key` or `kind:*`: a call, or for a device also any other JSON value. */
export function messageFor(mesh: Mesh, name: string, command: string, message: unknown): unknown {
  return isDevicePayload(mesh, name, message) ? message : callIn(command, message);
}

/** Whether a message goes to the devices of a name as it is. */
export function isDevicePayload(mesh: Mesh, name: string, message: unknown): boolean {
  if (mesh.devices?.kinds.has(kindOfName(name)) !== true) return false;
  return typeof message !== "string" && !isCall(message);
}

/** Asks a named agent. The answer of a stream is its first items, with `truncated` if it had not ended. */
export async function askNamed(
  mesh: Mesh,
  name: string,
  call: unknown,
  options: AskOptions,
): Promise<Answer & { readonly truncated?: true }> {
  const [action, ...args] = isCall(call) ? call : [""];
  const kind = mesh.named?.kinds.find((each) => name.startsWith(`${each.name}:`));
  if (kind?.actions[action]?.stream !== true)
    return mesh.ask(name, call, options) as Promise<Answer>;
  const timeout = AbortSignal.timeout(options.timeoutMs ?? kind.timeoutMs ?? STREAM_MS);
  const signal = AbortSignal.any([timeout, ...(options.signal ? [options.signal] : [])]);
  const items: unknown[] = [];
  try {
    const handle = mesh.named?.get(kind.name, keyOfName(name), { signal }) as unknown as Streams;
    for await (const item of handle[action](...args)) {
      if (items.length === MAX_ITEMS) return { ...ready(items), truncated: true };
      items.push(item);
    }
  } catch (error) {
    if (!timeout.aborted) throw error;
    return { ...ready(items), truncated: true };
  }
  return ready(items);
}
