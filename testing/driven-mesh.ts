/** The object that a test holds. It forwards to the current process, and tells the driver of each call. */

import type { GatherResult } from "../base/api/mesh/operation-api.ts";
import { isHandle as isAgentHandle } from "../base/api/named/handle-display.ts";
import { isThenable } from "../base/platform/promises.ts";
import type { OpenCalls } from "./open-calls.ts";

/** Members that are data, not services with methods. */
const DATA: ReadonlySet<PropertyKey> = new Set(["topology", "modules", "agentOptions"]);
/** Services that are members of another. Their calls need virtual time too. */
const INNER_SERVICES: ReadonlySet<PropertyKey> = new Set(["runs"]);
/** Methods that return a handle. It is made again for each call, so it outlasts the process. */
const HANDLES: ReadonlySet<PropertyKey> = new Set(["get", "all", "any", "every", "watch"]);

/** What the forwarding needs of the test's run. */
export interface DrivenPorts {
  readonly calls: Pick<OpenCalls, "watch">;
  wake(): void;
}

/** An object with the members of `own`, and otherwise those of whatever `current` returns. */
export function drivenMesh(own: object, current: () => object, ports: DrivenPorts): object {
  return new Proxy(own, {
    has: (_, key) => key in own || key in current(),
    get(_, key) {
      if (Object.hasOwn(own, key)) return Reflect.get(own, key);
      const value = memberOf(current, key, ports);
      if (typeof value !== "object" || value === null || DATA.has(key)) return value;
      return forward(() => Reflect.get(current(), key), ports);
    },
  });
}

function forward(current: () => object, ports: DrivenPorts): object {
  return new Proxy(
    {},
    {
      has: (_, key) => key in current(),
      get(_, key) {
        const value = memberOf(current, key, ports);
        const isService = INNER_SERVICES.has(key) && typeof value === "object";
        return isService ? forward(() => Reflect.get(current(), key), ports) : value;
      },
    },
  );
}

function memberOf(current: () => object, key: PropertyKey, ports: DrivenPorts): unknown {
  const value: unknown = Reflect.get(current(), key);
  if (typeof value !== "function" || key === "constructor") return value;
  return (...args: unknown[]): unknown => {
    const call = (): object => {
      const target = current();
      return Reflect.apply(Reflect.get(target, key), target, args);
    };
    const result: unknown = call();
    ports.wake();
    if (isHandle(key, result)) return forward(call, ports);
    // Its `close` has to wait for virtual time too.
    if (key === "subscribe" && result instanceof Promise)
      return ports.calls.watch(result.then((subscription) => forward(() => subscription, ports)));
    if (result instanceof Promise) return watchedCall(result, ports.calls);
    if (isStream(result) || isTicker(result)) return forward(() => result, ports);
    return isThenable(result) ? watchedReceipt(result, ports.calls) : result;
  };
}

/** The `resume` of an operation's result is a call too, which has to wait for virtual time. */
function watchedCall(call: Promise<unknown>, calls: DrivenPorts["calls"]): Promise<unknown> {
  const watchResume = (value: unknown): void => {
    if (!isOperationResult(value)) return;
    const { resume } = value;
    value.resume = (options) => watchedCall(resume(options), calls) as Promise<GatherResult>;
  };
  // The watched promise reports a rejection.
  call.then(watchResume, () => {});
  return calls.watch(call);
}

function isOperationResult(value: unknown): value is Pick<GatherResult, "resume"> {
  if (typeof value !== "object" || value === null) return false;
  return "operationId" in value && typeof Reflect.get(value, "resume") === "function";
}

/** Services have a `get` too, which returns data or a promise. */
function isHandle(key: PropertyKey, result: unknown): boolean {
  if (!HANDLES.has(key) || typeof result !== "object" || result === null) return false;
  if (Array.isArray(result) || isThenable(result)) return false;
  if (isAgentHandle(result)) return true;
  const isPlain = Object.getPrototypeOf(result) === Object.prototype;
  return !isPlain || Object.values(result).some((value) => typeof value === "function");
}

function isStream(value: unknown): value is object {
  if (typeof value !== "object" || value === null) return false;
  return Symbol.asyncIterator in value || typeof Reflect.get(value, "next") === "function";
}

/** Its `stop` may have to wait for virtual time. */
function isTicker(value: unknown): value is object {
  return typeof value === "object" && value !== null && "overruns" in value && "stop" in value;
}

/** A receipt may be ignored, so it becomes a call only when it is awaited. */
function watchedReceipt(receipt: PromiseLike<unknown>, calls: DrivenPorts["calls"]): object {
  const then: PromiseLike<unknown>["then"] = (onValue, onError) =>
    calls.watch(receipt).then(onValue, onError);
  return {
    get status(): unknown {
      return Reflect.get(receipt, "status");
    },
    then,
  };
}
