// Adapter for untrusted agents. Their code runs in a separate process, and only this proxy on their worker touches the
// mesh. The agents of one module on one thread share a process.

import {
  type Behavior,
  type CleanupReason,
  defineAgent,
} from "../../../../base/api/actor/behavior.ts";
import type {
  ActorContext,
  AskOptions,
  SendOptions,
  TellOptions,
} from "../../../../base/api/actor/context.ts";
import { describeError, withoutInternals } from "../../../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../../../base/api/actor/errors.ts";
import type { ActorRef } from "../../../../base/api/actor/ref.ts";
import {
  dataOf,
  isRefusal,
  RefusalError,
  type RefusalReason,
} from "../../../../base/api/actor/refusal.ts";
import { conflict, type Result, ready } from "../../../../base/api/actor/result.ts";
import type { AgentHost, IsolatedAgentOptions } from "../../../../base/api/mesh/agent-api.ts";
import type { MeshOptions } from "../../../../base/api/mesh/mesh-options.ts";
import { KindOptions } from "../../../../base/platform/kind-options.ts";
import { isolatedCommand } from "./isolated-command.ts";
import type { ChildMessage, Order, Step } from "./isolated-messages.ts";
import { IsolatedProcess } from "./isolated-process.ts";

const MEMBERS: readonly (keyof IsolatedAgentOptions | "mesh")[] = [
  "module",
  "options",
  "isolation",
  "capabilities",
  "guarded",
  "onFailure",
  "memoryMb",
  "turnMs",
  "read",
  "network",
  "critical",
  "allowWithoutNamespaces",
  "mesh",
];
/** The send options that untrusted agents may set. Capability tokens are deliberately excluded. */
const TELL_OPTIONS: readonly string[] = ["priority", "ttlMs", "volatile", "requiresCapabilities"];
const ASK_OPTIONS: readonly string[] = ["priority", "ttlMs", "timeoutMs", "requiresCapabilities"];

/** The worker-side state of an isolated agent. */
interface IsolatedState {
  /** Generation of the process that holds the agent's state; 0 if none does. */
  generation: number;
  /** Snapshot after the last turn, never decoded here. Undefined if the module takes no snapshots. */
  snapshot: Uint8Array | undefined;
  /** The agent has run a turn, so its state cannot be rebuilt without a snapshot. */
  turned: boolean;
}

/** Allowance for frame overhead around a message or state, bytes. */
const FRAME_MARGIN_BYTES = 16 * 1024;

/** The user's options, plus the mesh settings that the runtime adds. */
interface Options extends IsolatedAgentOptions {
  readonly mesh: Pick<MeshOptions, "dataDir" | "maxPayloadBytes">;
}

/** Creates the behavior of process-isolated agents. Throws InvalidOptionError for a bad option. */
export function createAgent(options: Options, host: AgentHost): Behavior {
  const read = new KindOptions("agent", options, MEMBERS);
  if (options.isolation !== "process")
    throw new InvalidOptionError("agent.isolation", options.isolation, "process");
  const module = read.text("module") as string;
  const { dataDir, maxPayloadBytes = 64 * 1024 } = options.mesh;
  const limits = {
    memoryMb: read.number("memoryMb", 128, 16, 65_536),
    turnMs: read.number("turnMs", 5_000, 10, 3_600_000),
    // Large enough for one answer and one snapshot.
    frameBytes: 2 * maxPayloadBytes + FRAME_MARGIN_BYTES,
    reach: {
      read: read.names("read", []),
      network: read.flag("network"),
      allowWithoutNamespaces: read.flag("allowWithoutNamespaces"),
      dataDir,
    },
  };
  if (host.thread === 0) {
    // Fail at mesh startup if the process could not be started.
    isolatedCommand(module, limits.reach, limits.memoryMb);
    keepDebuggerShut();
  }
  const isCritical = read.flag("critical");
  const program = new IsolatedProcess(module, options.options, limits);
  const begin = (ctx: ActorContext, step: Step, signal?: AbortSignal): Promise<Done> =>
    new Promise((resolve, reject) => {
      const { self, address, name, args, impedanceClass } = ctx;
      const who = { self, address, name, args, impedanceClass, seed: ctx.random.next() * 2 ** 32 };
      const asks = new Map<number, AbortController>();
      // A `tell` that throws here has already returned in the process. The turn fails when its code ends, and sends
      // nothing until then, as if the error had been thrown there.
      let failure: MeshError | undefined;
      const say = (childMessage: ChildMessage): void => {
        if (failure !== undefined && childMessage.kind === "tell") return;
        if (failure !== undefined && childMessage.kind === "ask") {
          program.send(refusalOf(childMessage.call, failure));
          return;
        }
        try {
          carryOut(childMessage, ctx, program, isCritical, asks);
        } catch (error) {
          failure ??= error as MeshError;
        }
      };
      program.begin((turn) => ({ ...step, turn, who }), {
        resolve: (done) => (failure === undefined ? resolve(done) : reject(failure)),
        reject: (error) => reject(failure ?? error),
        say,
        signal,
      });
    });

  /** Ensures that the current process holds the agent's state, or fails the turn. */
  const home = async (state: IsolatedState, ctx: ActorContext): Promise<void> => {
    await program.ready();
    if (state.generation === program.generation) return;
    if (state.snapshot === undefined && state.turned)
      throw new MeshError("MESH_ISOLATED", "the agent's state was lost when its process exited");
    const { snapshot } = state;
    const { generation } = program;
    const made = await begin(
      ctx,
      snapshot === undefined ? { kind: "init" } : { kind: "restore", snapshot },
    );
    state.snapshot = made.snapshot;
    state.generation = generation;
  };

  const run = async (
    kind: "receive" | "act",
    state: IsolatedState,
    message: unknown,
    ctx: ActorContext,
  ): Promise<Result | RefusalError> => {
    // Before the first `await`, so that the runtime learns in the first turn that this code reads `originId`.
    const envelope = plainEnvelope(ctx);
    await home(state, ctx);
    state.turned = true;
    const done = await begin(ctx, { kind, message, envelope }, ctx.signal);
    const isDropped = done.state === 0 && done.snapshot === undefined;
    if (!isDropped) state.snapshot = done.snapshot;
    // The next turn restores the state from before this one.
    else if (state.snapshot !== undefined) state.generation = 0;
    return resultOf(done);
  };

  const init = async (ctx: Parameters<typeof home>[1]): Promise<IsolatedState> => {
    const state: IsolatedState = { generation: 0, snapshot: undefined, turned: false };
    await home(state, ctx);
    return state;
  };

  return defineAgent<IsolatedState, unknown, unknown>({
    capabilities: read.names("capabilities", []),
    ...(options.guarded !== undefined && { guarded: read.names("guarded", []) }),
    ...(options.onFailure !== undefined && { onFailure: options.onFailure }),
    init,
    receive: (state, message, ctx) => run("receive", state, message, ctx),
    act: (state, message, ctx) => run("act", state, message, ctx),
    cleanup(_, why, ctx) {
      // If the process has died, its resources have been released with it.
      if (!program.cleansUp || !program.isRunning) return undefined;
      return begin(ctx, cleanupStep(why)).then(() => {});
    },
    snapshot: ({ snapshot }) => snapshot ?? null,
    // Null stands for a module that takes no snapshots.
    restore: (snapshot, ctx) =>
      snapshot === null
        ? init(ctx)
        : { generation: 0, snapshot: snapshot as Uint8Array, turned: false },
  }) as Behavior;
}

type Done = Extract<ChildMessage, { kind: "done" }>;

function cleanupStep({ reason, error }: CleanupReason): Step {
  const details = error === undefined ? undefined : withoutInternals(describeError(error));
  return { kind: "cleanup", reason, error: details };
}

function resultOf({ state, value }: Done): Result | RefusalError {
  if (state === 1) return ready(value);
  if (state === -1) return conflict(value as never);
  const reason = (value ?? {}) as RefusalReason;
  return new RefusalError(String(reason.code), String(reason.message), undefined, dataOf(reason));
}

/** Without a listener, Node opens its debugger to any process that can send it SIGUSR1. */
function keepDebuggerShut(): void {
  if (!process.listeners("SIGUSR1").includes(ignoreSignal)) process.on("SIGUSR1", ignoreSignal);
}

function ignoreSignal(): void {}

/** Performs a request from the process on behalf of the current agent. Throws what `ctx.tell` throws. */
function carryOut(
  childMessage: ChildMessage,
  ctx: ActorContext,
  program: IsolatedProcess,
  isCritical: boolean,
  asks: Map<number, AbortController>,
): void {
  if (childMessage.kind === "abort") asks.get(childMessage.call)?.abort();
  if (childMessage.kind === "log") {
    ctx.log.info({}, childMessage.text);
    return;
  }
  if (childMessage.kind === "tell") {
    const options: TellOptions = picked(childMessage.options, TELL_OPTIONS, isCritical);
    try {
      ctx.tell(childMessage.to as ActorRef, childMessage.message, options);
    } catch (error) {
      // Harmless: the process does not know yet that the agent was restarted or moved.
      if ((error as MeshError).code !== "MESH_INCARNATION_ENDED") throw error;
    }
    return;
  }
  if (childMessage.kind !== "ask") return;
  const { call, to, message } = childMessage;
  const controller = new AbortController();
  asks.set(call, controller);
  const { signal } = controller;
  const options: AskOptions = { ...picked(childMessage.options, ASK_OPTIONS, isCritical), signal };
  const { generation } = program;
  const answer = (order: Order): void => {
    asks.delete(call);
    if (program.generation === generation && !signal.aborted) program.send(order);
  };
  ctx.ask(to as ActorRef, message, options).then(
    (outcome) => answer({ kind: "answer", call, outcome }),
    (error: MeshError) => answer(refusalOf(call, error)),
  );
}

/** The command that rejects an ask of the process with `error`. */
function refusalOf(call: number, error: MeshError): Order {
  const { code = "MESH_ASK", message: text } = error;
  const cause =
    error.cause === undefined ? undefined : withoutInternals(describeError(error.cause));
  return { kind: "refusal", call, code, text, isByAgent: isRefusal(error), cause };
}

/** Keeps only the allowed send options. Lowers priority 3 to 2 unless the module is `critical`. */
function picked(
  given: object | undefined,
  names: readonly string[],
  isCritical: boolean,
): SendOptions {
  const options: SendOptions = Object.fromEntries(
    Object.entries(given ?? {}).filter(([name]) => names.includes(name)),
  );
  return options.priority === 3 && !isCritical ? { ...options, priority: 2 } : options;
}

function plainEnvelope({ envelope }: ActorContext): Readonly<Record<string, unknown>> {
  const { sender, sequence, priority, createdMs, deadlineMs, redelivered, messageId } = envelope;
  const { originId, causationId, lamport, operation, granted } = envelope;
  return {
    sender,
    sequence,
    priority,
    createdMs,
    deadlineMs,
    redelivered,
    messageId,
    originId,
    causationId,
    lamport,
    granted,
    ...(operation && {
      operation: {
        id: operation.id,
        verb: operation.verb,
        arrivalMs: operation.arrivalMs,
        localArrivalMs: operation.localArrivalMs,
        acting: operation.acting,
      },
    }),
  };
}
