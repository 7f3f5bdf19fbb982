// Entry point of a process for untrusted agents. It has a pipe from its worker and one to it. The worker validates
// everything that it receives.
// The checks in this file only help well-behaved agents; they are not a security boundary.

import { writeSync } from "node:fs";
import { checkTellOptions } from "../../../../actors/sending/send-options.ts";
import { logLineOf } from "../../../../actors/thread/agent-log.ts";
import { USER_VALUES } from "../../../../actors/thread/value-policy.ts";
import type { Behavior, CleanupReason } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext, TellOptions } from "../../../../base/api/actor/context.ts";
import { describeError, reviveError } from "../../../../base/api/actor/error-details.ts";
import { MeshError, UnknownActorError } from "../../../../base/api/actor/errors.ts";
import { ACCEPTED } from "../../../../base/api/actor/receipt.ts";
import { isRefusal, RefusalError, reasonOf } from "../../../../base/api/actor/refusal.ts";
import { asResult } from "../../../../base/api/actor/result.ts";
import { UnsupportedValueError } from "../../../../base/api/actor/unsupported-value.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { seededRandom, systemClock } from "../../../../base/platform/clock.ts";
import { enableSourceMaps, loadErrorText } from "../../../../base/platform/modules/load-error.ts";
import { exportsOf } from "../../../../base/platform/modules/module-exports.ts";
import { PendingRequests } from "../../../../base/platform/pending-requests.ts";
import { catchStrayErrors, reportStrayError } from "../../../../base/platform/stray-errors.ts";
import { PayloadCodec } from "../../../../mailbox/values/payload.ts";
import { frameReader, frameWriter, LENGTH_BYTES } from "./isolated-frames.ts";
import {
  type ChildMessage,
  isTarget,
  MAX_TEXT,
  MESSAGES_PER_TURN,
  type Order,
  type Setup,
} from "./isolated-messages.ts";
import { checkExpansion, checkValues } from "./isolated-values.ts";

// Without `--allow-net`, Node opens no descriptor as a socket except the standard ones. Agents may print to stdout.
const orders = process.stdin;
const TO_WORKER_FD = 3;
/** Replaced once the size limit of a frame is known. */
let say: (childMessage: ChildMessage) => void = frameWriter(write);
/** Encodes snapshots, which only this module's processes decode. */
const codec = new PayloadCodec(undefined, USER_VALUES);
const states = new Map<number, unknown>();
const calls = new PendingRequests();
/** The open turns, each with the controller of its `ctx.signal`. The worker accepts requests only in these. */
const openTurns = new Map<number, AbortController>();
/** By agent: lines logged since its last turn, which are sent in its next turn. */
const lateLines = new Map<number, string[]>();
/** Limit per agent; further lines are dropped. */
const MAX_LATE_LINES = 50;
let behavior: Behavior | undefined;

// Exit when the worker is gone.
orders.on("close", () => process.exit(0));
orders.on("error", () => process.exit(0));
let turns: Promise<void> | undefined;
const take = frameReader((order) => hear(order as never));
orders.on("data", take);

/** Blocks while the pipe is full. Exits if the worker is gone. */
function write(bytes: Uint8Array): void {
  try {
    for (let at = 0; at < bytes.length;) at += writeSync(TO_WORKER_FD, bytes, at);
  } catch {
    process.exit(0);
  }
}

/** Throws for a frame that the worker would kill this process for, so that only the agent that sends it is affected. */
function checkFrame(frame: Buffer, maxBytes: number): void {
  const bytes = frame.subarray(LENGTH_BYTES);
  if (bytes.length > maxBytes)
    throw new MeshError(
      "MESH_PAYLOAD_TOO_LARGE",
      `a message, or an answer with the snapshot, is ${bytes.length} bytes; an isolated agent may send at most ${maxBytes} (raise maxPayloadBytes)`,
    );
  checkValues(bytes);
  checkExpansion(codec.decodeBytes(bytes));
}

function hear(order: Order | Setup): void {
  if ("module" in order) {
    say = frameWriter((frame) => {
      checkFrame(frame, order.frameBytes);
      write(frame);
    });
    turns = load(order.module, order.options);
    return;
  }
  if (order.kind === "answer" || order.kind === "refusal") {
    const call = calls.take(order.call);
    if (order.kind === "answer") call?.resolve(order.outcome);
    else if (order.isByAgent) call?.reject(new RefusalError(order.code, order.text));
    else {
      const options = order.cause && { cause: reviveError(order.cause) };
      call?.reject(new MeshError(order.code, order.text, options));
    }
    return;
  }
  if (order.kind === "abort") {
    // Queued behind the command that opens the turn.
    turns?.then(() => openTurns.get(order.turn)?.abort(reviveError(order.reason)));
    return;
  }
  turns?.then(() => turn(order));
}

/** An agent module in this process: `createAgent` gets no host. */
interface IsolatedModule {
  readonly default?: Behavior;
  configure?(options: unknown, context: { readonly signal: AbortSignal }): unknown;
  createAgent?(options: unknown): Behavior;
}

async function load(url: string, options: unknown): Promise<void> {
  enableSourceMaps();
  catchStrayErrors((error) => say({ kind: "stray", error: describeError(error) }));
  try {
    const module = exportsOf(await import(url)) as IsolatedModule;
    // It never aborts: the module ends with its process.
    await module.configure?.(options, { signal: new AbortController().signal });
    behavior = (module.createAgent?.(options) ?? module.default) as Behavior;
    if (typeof behavior?.init !== "function" || typeof behavior.receive !== "function")
      throw new TypeError("its default export is not a behavior (defineAgent({ init, receive }))");
    say({ kind: "ready", cleansUp: behavior.cleanup !== undefined });
  } catch (error) {
    say({ kind: "unloadable", text: loadErrorText(error).slice(0, MAX_TEXT) });
    // The worker kills this process when it receives the error.
    await new Promise(() => {});
  }
}

type TurnOrder = Exclude<Order, { kind: "answer" | "refusal" | "abort" }>;

async function turn(order: TurnOrder): Promise<void> {
  const { who } = order;
  const own = behavior as Behavior;
  const done = (state: 1 | 0 | -1, value?: unknown, snapshot?: Uint8Array): void =>
    say({ kind: "done", turn: order.turn, state, value, snapshot });
  openTurns.set(order.turn, new AbortController());
  const fail = (error: unknown): void =>
    say({ kind: "failed", turn: order.turn, error: describeError(error) });
  try {
    const ctx = contextOf(order);
    for (const text of lateLines.get(who.self) ?? []) ctx.log.info({}, text);
    lateLines.delete(who.self);
    if (order.kind === "cleanup") {
      const cause = order.error && { error: reviveError(order.error) };
      await cleanUp(who.self, { reason: order.reason, ...cause }, ctx);
      return done(1);
    }
    // After a refusal that was thrown, the state is restored over the one that the turn has changed.
    if (order.kind === "restore" && states.has(who.self))
      await cleanUp(who.self, { reason: "rolled-back" }, ctx).catch(reportStrayError);
    let value: unknown;
    let state: 1 | 0 | -1 = 1;
    if (order.kind === "init") states.set(who.self, await own.init(ctx));
    else if (order.kind === "restore")
      states.set(who.self, await own.restore?.(codec.decodeBytes(order.snapshot), ctx));
    else {
      const hook = order.kind === "act" ? own.act : own.receive;
      const returned = await hook?.call(own, states.get(who.self), order.message, ctx);
      if (isRefusal(returned)) {
        state = 0;
        value = reasonOf(returned);
      } else {
        const result = asResult(returned, order.kind === "act");
        state = result.state;
        value = result.state === 1 ? result.value : result.conflict;
      }
    }
    codec.check(value, "answer");
    const snapshot =
      own.snapshot && codec.encodeBytes(own.snapshot(states.get(who.self)), "snapshot");
    done(state, value, snapshot);
  } catch (error) {
    try {
      if ((isRefusal(error) || error instanceof UnsupportedValueError) && "message" in order)
        done(0, reasonOf(error));
      else fail(error);
    } catch (unsendable) {
      // The refusal's data cannot be sent. A turn that stayed open would time out and end the process.
      fail(unsendable);
    }
  } finally {
    openTurns.delete(order.turn);
  }
}

async function cleanUp(agent: number, why: CleanupReason, ctx: ActorContext): Promise<void> {
  if (!states.has(agent)) return;
  const state = states.get(agent);
  states.delete(agent);
  await behavior?.cleanup?.(state, why, ctx);
}

function logLate(agent: number, text: string): void {
  const lines = getOrCreate(lateLines, agent, () => []);
  if (lines.length < MAX_LATE_LINES) lines.push(text);
}

function checkTarget(to: number | string): void {
  if (!isTarget(to)) throw new UnknownActorError(to, "the ref or address of an agent");
}

/** The subset of the actor context that is available in an isolated process. */
function contextOf(order: TurnOrder): ActorContext {
  const { who, turn: number } = order;
  // One message is kept for the end of the turn.
  let messagesLeft = MESSAGES_PER_TURN - 1;
  const request = (childMessage: ChildMessage): void => {
    if (messagesLeft === 0)
      throw new MeshError(
        "MESH_ISOLATED",
        `more than ${MESSAGES_PER_TURN} protocol messages in a turn: spread the sends and log lines over several turns`,
      );
    say(childMessage);
    messagesLeft--;
  };
  const log = (...given: unknown[]): void => {
    const text = logLineOf(given)[1].slice(0, MAX_TEXT);
    if (openTurns.has(number)) request({ kind: "log", turn: number, text });
    else logLate(who.self, text);
  };
  /** Rejects calls made after the turn has ended, which could be attributed to another turn. */
  const checkOpen = (name: string): void => {
    if (!openTurns.has(number))
      throw new MeshError("MESH_ISOLATED", `${name}: called after its turn ended`);
  };
  const missing = (name: string) => (): never => {
    throw new MeshError("MESH_ISOLATED", `${name}: not available to isolated agents`);
  };
  const allMissing = (names: readonly string[], prefix = ""): object =>
    Object.fromEntries(names.map((name) => [name, missing(prefix + name)]));
  const ask = (to: number | string, message: unknown, options?: object): Promise<unknown> =>
    new Promise((resolve, reject) => {
      checkOpen("ask");
      checkTarget(to);
      const { signal, ...plain } = (options ?? {}) as { readonly signal?: AbortSignal };
      signal?.throwIfAborted();
      codec.check(message, "message");
      const abort = (): void => {
        calls.take(call)?.reject(signal?.reason);
        if (openTurns.has(number) && messagesLeft > 0)
          request({ kind: "abort", turn: number, call });
      };
      const cleanUp = (): void => signal?.removeEventListener("abort", abort);
      const call = calls.add({ resolve, reject, cleanUp }, (id) =>
        request({ kind: "ask", turn: number, call: id, to, message, options: plain }),
      );
      signal?.addEventListener("abort", abort);
    });
  const context = {
    self: who.self,
    address: who.address,
    name: who.name,
    args: who.args,
    impedanceClass: who.impedanceClass,
    envelope: "envelope" in order ? order.envelope : undefined,
    signal: openTurns.get(number)?.signal,
    clock: systemClock,
    random: seededRandom(who.seed),
    log: { debug: log, info: log, warn: log, error: log },
    get state() {
      return states.get(who.self);
    },
    timers: {
      once: missing("timers.once"),
      every: missing("timers.every"),
      idle: missing("timers.idle"),
      sleep: (delayMs: number) => new Promise((resolve) => setTimeout(resolve, delayMs)),
    },
    tell(to: number | string, message: unknown, given?: TellOptions) {
      checkOpen("tell");
      checkTarget(to);
      // The worker ignores `durable`, because a receipt here cannot wait for the disk.
      const { durable: _, ...options } = given ?? {};
      checkTellOptions(options);
      codec.check(message, "message");
      request({ kind: "tell", turn: number, to, message, options });
      return ACCEPTED;
    },
    ask,
    waitsFor() {},
    measured() {},
    remote: allMissing(
      [
        "exchanged",
        "toMeshMs",
        "resetTimes",
        "setPresence",
        "setQueueDepth",
        "setSharedConnections",
        "setQueued",
        "readyAt",
        "actedAt",
      ],
      "remote.",
    ),
  };
  const others = [
    "spawn",
    "stop",
    "watch",
    "unwatch",
    "stash",
    "unstashAll",
    "become",
    "passOn",
    "find",
    "findAll",
    "ref",
    "delegate",
    "emit",
  ];
  return { ...allMissing(others), ...context } as unknown as ActorContext;
}
