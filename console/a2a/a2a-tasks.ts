/**
 * The tasks that A2A clients have submitted. Each is one run of the `delegate` command, so roles, the audit log and
 * threat detection apply as they do to any command.
 *
 * A repeated message id returns the existing task. A READY answer completes a task, CONFLICT fails or rejects it, and
 * TRANSIT fails it. While a person is being asked, the task is in the input-required state.
 */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import type { DelegationResult } from "../../base/api/mesh/operation-api.ts";
import type { InboxItem } from "../../base/api/services/conflict-api.ts";
import { partsOf, textIn, valueIn } from "../../base/platform/a2a/a2a-parts.ts";
import {
  type ListTasksRequest,
  type Message,
  TASK_STATE,
} from "../../base/platform/a2a/a2a-sdk.ts";
import { type Command, type CommandWatch, checkArguments } from "../command/command.ts";
import { meshCommandNamed, runOnMesh } from "../command/line.ts";
import { busy } from "../http/http-answer.ts";
import { codeOf, errorMessageOf } from "../terminal/exit.ts";
import { DAY_MS } from "../terminal/format.ts";
import { A2aTask } from "./a2a-task.ts";

/** Maximum number and total characters of retained tasks. The task that ended earliest is evicted first. */
export const MAX_TASKS = 2_000;
const MAX_SIZE = 67_108_864;
/** Maximum clients that wait for or stream a task. Each holds one of the server's limited connections. */
export const MAX_LISTENERS = 64;
/** Maximum messages per task. */
const MAX_HISTORY = 100;
/** Error codes that reject a task as an invalid request, rather than fail it. */
const REFUSED: ReadonlySet<string> = new Set([
  "MESH_INVALID_OPTION",
  "MESH_NO_CAPABLE_AGENT",
  "MESH_PAYLOAD_TOO_LARGE",
]);

/** A page of the task list. */
export interface TaskPage {
  readonly tasks: readonly A2aTask[];
  /** Where the next page begins; empty after the last. */
  readonly next: string;
  readonly total: number;
}

/**
 * Stores and runs the tasks of all A2A clients. Tasks are kept in memory: a repeated `messageId` at the same URL
 * returns its task only until that is evicted, and starts a new one after a restart.
 *
 * All holders of the token can see and cancel each other's tasks, at the URL where they were started; the role
 * `observe` can only read them. A client that disconnects cancels nothing.
 */
export class A2aTasks {
  readonly #commands: readonly Command[];
  readonly #nowMs: () => number;
  /** Ordered by last change, oldest first. */
  readonly #tasks = new Map<string, A2aTask>();
  readonly #byMessage = new Map<string, A2aTask>();
  #size = 0;
  #changes = 0;
  #listeners = 0;
  #stopListening: (() => void) | undefined;

  /** `nowMs` is wall-clock time, ms since 1970. */
  constructor(commands: readonly Command[], nowMs: () => number) {
    this.#commands = commands;
    this.#nowMs = nowMs;
  }

  /** Starts a task for a message, or returns the task that a message with the same id started. */
  open(mesh: Mesh, where: string, message: Message, watch: CommandWatch): A2aTask {
    const key = keyOf(where, message.messageId);
    const known = this.#byMessage.get(key);
    if (known !== undefined) return known;
    const args = this.#admit(argumentsOf(where, message), watch);
    this.#evictForCapacity();
    const task = new A2aTask(where, message, this.#nowMs);
    this.#byMessage.set(key, task);
    this.#keep(task);
    this.#stopListening ??= mesh.inbox.on("opened", (item) => this.#asked(item));
    void this.#run(mesh, task, args, watch);
    return task;
  }

  /** Takes a listener slot until `signal` aborts. Throws HttpError if none is free. */
  listen(signal: AbortSignal): void {
    if (signal.aborted) return;
    if (this.#listeners >= MAX_LISTENERS)
      throw busy(`${MAX_LISTENERS} clients are waiting for tasks`, 5);
    this.#listeners++;
    signal.addEventListener("abort", () => this.#listeners--, { once: true });
  }

  /** The task with this id and target; undefined if it is unknown or was evicted. */
  find(where: string, id: string): A2aTask | undefined {
    const task = this.#tasks.get(id);
    return task?.where === where ? task : undefined;
  }

  /** Lists matching tasks, most recently changed first. */
  list(where: string, query: ListTasksRequest, pageSize: number): TaskPage {
    const { contextId, status, statusTimestampAfter, pageToken } = query;
    const afterMs = statusTimestampAfter === undefined ? 0 : Date.parse(statusTimestampAfter);
    const fitting = [...this.#tasks.values()]
      .reverse()
      .filter(
        (task) =>
          task.where === where &&
          (!contextId || task.contextId === contextId) &&
          (!status || task.state === status) &&
          !(Date.parse(task.changedAt) <= afterMs),
      );
    const left = pageToken === "" ? fitting : fitting.filter((t) => t.changed < Number(pageToken));
    const tasks = left.slice(0, pageSize);
    const next = left.length > tasks.length ? String(tasks.at(-1)?.changed) : "";
    return { tasks, next, total: fitting.length };
  }

  /** Cancels a task and stops waiting for it. Work that already reached an agent is not withdrawn. */
  cancel(task: A2aTask, watch: CommandWatch): void {
    this.#admit({ task: `cancel ${task.id}` }, watch);
    this.#note(task, () => task.become(TASK_STATE.canceled));
    task.abort.abort(new Error("canceled by its client"));
  }

  /**
   * Adds a comment for the person that a task waits for. A client cannot decide the item, because the requester of an
   * approval must not grant it. Returns false if the task is not waiting for a person or its history is full.
   */
  async comment(
    mesh: Mesh,
    task: A2aTask,
    message: Message,
    watch: CommandWatch,
  ): Promise<boolean> {
    if (task.history.some(({ messageId }) => messageId === message.messageId)) return true;
    const { itemId: id } = task;
    if (task.state !== TASK_STATE.inputRequired || id === undefined) return false;
    if (task.history.length >= MAX_HISTORY) return false;
    const args = { action: "comment", id, comment: textIn(message.parts), by: watch.caller.who };
    await runOnMesh(this.#commands, mesh, "inbox", args, task.abort.signal, undefined, watch);
    this.#note(task, () => task.hear(message));
    return true;
  }

  /** Cancels all running tasks. */
  close(): void {
    this.#stopListening?.();
    for (const task of this.#tasks.values()) task.abort.abort(new Error("the mesh is stopping"));
  }

  /** Validates the arguments and the caller's role before a task is created. */
  #admit(
    given: Record<string, unknown>,
    { authorizer, caller }: CommandWatch,
  ): Record<string, unknown> {
    const command = meshCommandNamed(this.#commands, "delegate");
    const args = checkArguments(command, given);
    authorizer.admit(caller, {
      command: "delegate",
      args,
      need: command.needOf(args),
      changes: true,
    });
    return args;
  }

  async #run(
    mesh: Mesh,
    task: A2aTask,
    args: Record<string, unknown>,
    watch: CommandWatch,
  ): Promise<void> {
    const { signal } = task.abort;
    try {
      const run = runOnMesh(this.#commands, mesh, "delegate", args, signal, undefined, watch);
      const result = (await run) as DelegationResult;
      this.#note(task, () => end(task, result));
    } catch (error) {
      const failure = REFUSED.has(codeOf(error)) ? TASK_STATE.rejected : TASK_STATE.failed;
      const state = signal.aborted ? TASK_STATE.canceled : failure;
      this.#note(task, () => task.become(state, partsOf(errorMessageOf(error))));
    }
  }

  /** Links a new inbox item to the oldest working task that asks the same question. */
  #asked({ itemId, text, about }: InboxItem): void {
    const { agent } = Object(about) as { agent?: unknown };
    for (const task of this.#tasks.values()) {
      if (task.state !== TASK_STATE.working || !asks(task, itemId, text)) continue;
      if (task.where.startsWith("sector-") && !`${agent}/`.startsWith(`${task.where}/`)) continue;
      task.itemId = itemId;
      this.#note(task, () => task.become(TASK_STATE.inputRequired, partsOf(text)));
      return;
    }
  }

  /** Applies a change to a task and updates the ordering and total size. Ended tasks do not change. */
  #note(task: A2aTask, change: () => void): void {
    if (task.isOver || !this.#tasks.delete(task.id)) return;
    this.#size -= task.size;
    change();
    this.#keep(task);
  }

  #keep(task: A2aTask): void {
    task.changed = ++this.#changes;
    this.#tasks.set(task.id, task);
    this.#size += task.size;
  }

  /** Evicts ended tasks until there is capacity. Throws HttpError if all remaining tasks are running. */
  #evictForCapacity(): void {
    for (const task of this.#tasks.values()) {
      if (this.#tasks.size < MAX_TASKS && this.#size < MAX_SIZE) return;
      if (!task.isOver) continue;
      this.#tasks.delete(task.id);
      this.#byMessage.delete(keyOf(task.where, task.messageId));
      this.#size -= task.size;
    }
    if (this.#tasks.size < MAX_TASKS && this.#size < MAX_SIZE) return;
    throw busy(`${this.#tasks.size} tasks are in progress`, 5);
  }
}

/** Ends a task according to the agent's answer. */
function end(task: A2aTask, { agent, answer, elapsedMs }: DelegationResult): void {
  const outcome = { state: answer.state, agent, elapsedMs: Math.round(elapsedMs) };
  if (answer.state === 1) task.end(TASK_STATE.completed, outcome, answer.value);
  else if (answer.state === 0) {
    const seconds = (elapsedMs / 1_000).toFixed(1);
    task.end(TASK_STATE.failed, outcome, undefined, partsOf(`no result in ${seconds} s`));
  } else {
    const { conflict } = answer;
    const state = conflict.type === "CAPABILITY_MISMATCH" ? TASK_STATE.rejected : TASK_STATE.failed;
    const said = [...partsOf(conflict.type), ...partsOf(conflict)];
    task.end(state, { ...outcome, conflict }, undefined, said);
  }
}

/** The `delegate` arguments for a message. */
function argumentsOf(where: string, { parts, metadata }: Message): Record<string, unknown> {
  const { skill, timeoutMs = DAY_MS } = metadata ?? {};
  return {
    task: valueIn(parts),
    timeout: typeof timeoutMs === "number" ? Math.min(timeoutMs, DAY_MS) : timeoutMs,
    ...(where !== "" && { to: where }),
    ...(skill !== undefined && { requires: [skill].flat() }),
  };
}

/**
 * Whether a task's first message is this question: the same text, or an object with that text and optionally the id.
 */
function asks(task: A2aTask, itemId: string, text: string): boolean {
  const said = valueIn(task.history[0].parts);
  if (typeof said === "string") return said === text;
  const question = Object(said) as { text?: unknown; id?: unknown };
  return question.text === text && (question.id ?? itemId) === itemId;
}

function keyOf(where: string, messageId: string): string {
  return `${where} ${messageId}`;
}
