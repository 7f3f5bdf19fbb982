/**
 * The tasks that A2A clients have given to a mesh. Each is one run of the command `delegate`, so that roles, audit log
 * and those who watch operators see what they see of any other:
 *
 *     message ──▶ known id? that task ──▶ may they? ──▶ delegate ──▶ READY completed · CONFLICT failed, rejected ·
 *                                                          │         TRANSIT failed
 *                                                          └─ a person is asked: input required, until they decide
 */
import { partsOf, textIn, valueIn } from "../../remote/a2a-parts.ts";
import { type ListTasksRequest, type Message, TASK_STATE } from "../../remote/a2a-sdk.ts";
import type { InboxItem } from "../../runtime/api/conflict-api.ts";
import type { Mesh } from "../../runtime/api/mesh-api.ts";
import type { DelegationResult } from "../../runtime/api/operation-api.ts";
import { type Command, type CommandWatch, checkArguments } from "../command/command.ts";
import { meshCommandNamed, runOnMesh } from "../command/line.ts";
import { DAY_MS } from "../command/message.ts";
import { HttpError } from "../http/http-answer.ts";
import { codeOf, sentenceOf } from "../terminal/exit.ts";
import { A2aTask } from "./a2a-task.ts";

/** Tasks that are remembered, and characters of all of them; who is over longest is forgotten first. */
export const MAX_TASKS = 2_000;
const MAX_SIZE = 67_108_864;
/** Who waits for an answer or follows a task, each over a connection that nobody else can have. */
export const MAX_LISTENERS = 64;
/** Messages of one task. */
const MAX_HISTORY = 100;
/** Refused for what was asked, not for how it went. */
const REFUSED: ReadonlySet<string> = new Set([
  "MESH_INVALID_OPTION",
  "MESH_NO_CAPABLE_AGENT",
  "MESH_PAYLOAD_TOO_LARGE",
]);

/** What a page of the list has. */
export interface TaskPage {
  readonly tasks: readonly A2aTask[];
  /** Where the next page begins; empty after the last. */
  readonly next: string;
  readonly total: number;
}

/**
 * The tasks of all A2A clients. They live in memory: a repeated `messageId` at the same URL returns its task only while
 * that is remembered, and starts a new one after a restart.
 *
 * All holders of the token can see and cancel each other's tasks, at the URL where they were begun; the role `observe`
 * can only read them. A client that disconnects cancels nothing.
 */
export class A2aTasks {
  readonly #commands: readonly Command[];
  readonly #nowMs: () => number;
  /** The one that has changed last stands last. */
  readonly #tasks = new Map<string, A2aTask>();
  readonly #byMessage = new Map<string, A2aTask>();
  #size = 0;
  #changes = 0;
  #listeners = 0;
  #stopListening: (() => void) | undefined;

  /** `nowMs`: since 1970, as people's clocks show it. */
  constructor(commands: readonly Command[], nowMs: () => number) {
    this.#commands = commands;
    this.#nowMs = nowMs;
  }

  /** The task of a message: a new one, or that which a message of this id has begun. */
  open(mesh: Mesh, where: string, message: Message, watch: CommandWatch): A2aTask {
    const key = keyOf(where, message.messageId);
    const known = this.#byMessage.get(key);
    if (known !== undefined) return known;
    const args = this.#admit(argumentsOf(where, message), watch);
    this.#makeRoom();
    const task = new A2aTask({ where, message, nowMs: this.#nowMs });
    this.#byMessage.set(key, task);
    this.#keep(task);
    this.#stopListening ??= mesh.inbox.on("opened", (item) => this.#asked(item));
    void this.#run(mesh, task, args, watch);
    return task;
  }

  /** Takes a place among those who wait, until `signal` aborts; HttpError when there is none. */
  listen(signal: AbortSignal): void {
    if (signal.aborted) return;
    if (this.#listeners >= MAX_LISTENERS)
      throw busy(`${MAX_LISTENERS} clients wait for tasks, and no more can: ask for it later`);
    this.#listeners++;
    signal.addEventListener("abort", () => this.#listeners--, { once: true });
  }

  /** The task of this id at this place; undefined when there is none, or none any more. */
  find(where: string, id: string): A2aTask | undefined {
    const task = this.#tasks.get(id);
    return task?.where === where ? task : undefined;
  }

  /** Those that were changed last come first. */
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

  /** Calls a task off: nobody waits for it any more; what has reached an agent stays there. */
  cancel(task: A2aTask, watch: CommandWatch): void {
    this.#admit({ task: `cancel ${task.id}` }, watch);
    this.#note(task, () => task.become(TASK_STATE.canceled));
    task.abort.abort(new Error("canceled by its client"));
  }

  /**
   * Says something to the person whom a task waits for. Deciding is theirs: who asks for consent is not to give it.
   * False when it waits for nobody.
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

  /** Calls off all that is under way. */
  close(): void {
    this.#stopListening?.();
    for (const task of this.#tasks.values()) task.abort.abort(new Error("the mesh stops"));
  }

  /** Checks arguments and caller before there is a task; throws what is wrong. */
  #admit(given: Record<string, unknown>, { gate, caller }: CommandWatch): Record<string, unknown> {
    const command = meshCommandNamed(this.#commands, "delegate");
    const args = checkArguments(command, given);
    gate.admit(caller, { command: command.name, args, need: command.needOf(args), changes: true });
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
      const isRefused = REFUSED.has(codeOf(error));
      const state = signal.aborted
        ? TASK_STATE.canceled
        : isRefused
          ? TASK_STATE.rejected
          : TASK_STATE.failed;
      this.#note(task, () => task.become(state, partsOf(sentenceOf(error))));
    }
  }

  /** A person is asked: by the oldest task with this question that waits for nobody yet. */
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

  /** Keeps order and size true over a change of a task; nothing changes when it is over. */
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

  /** Forgets tasks that are over while there are too many; HttpError when all are under way. */
  #makeRoom(): void {
    for (const task of this.#tasks.values()) {
      if (this.#tasks.size < MAX_TASKS && this.#size < MAX_SIZE) return;
      if (!task.isOver) continue;
      this.#tasks.delete(task.id);
      this.#byMessage.delete(keyOf(task.where, task.messageId));
      this.#size -= task.size;
    }
    if (this.#tasks.size < MAX_TASKS && this.#size < MAX_SIZE) return;
    throw busy(`${this.#tasks.size} tasks are under way, and no more are taken`);
  }
}

/** How the answer of an agent ends its task. */
function end(task: A2aTask, { agent, answer, elapsedMs }: DelegationResult): void {
  const outcome = { state: answer.state, agent, elapsedMs: Math.round(elapsedMs) };
  switch (answer.state) {
    case 1:
      task.end(TASK_STATE.completed, outcome, answer.value);
      return;
    case 0: {
      const seconds = (elapsedMs / 1_000).toFixed(1);
      task.end(TASK_STATE.failed, outcome, undefined, partsOf(`no result in ${seconds} s`));
      return;
    }
    case -1: {
      const { conflict } = answer;
      const isUnable = conflict.type === "CAPABILITY_MISMATCH";
      const state = isUnable ? TASK_STATE.rejected : TASK_STATE.failed;
      const said = [...partsOf(conflict.type), ...partsOf(conflict)];
      task.end(state, { ...outcome, conflict }, undefined, said);
    }
  }
}

/** What `delegate` is told by a message. */
function argumentsOf(where: string, { parts, metadata }: Message): Record<string, unknown> {
  const { skill, timeoutMs = DAY_MS } = metadata ?? {};
  const requires = skill === undefined ? undefined : [skill].flat();
  return {
    task: valueIn(parts),
    timeout: typeof timeoutMs === "number" ? Math.min(timeoutMs, DAY_MS) : timeoutMs,
    ...(where !== "" && { to: where }),
    ...(requires !== undefined && { requires }),
  };
}

/** Whether a task is this question: text, or an object with it that may name the item. */
function asks(task: A2aTask, itemId: string, text: string): boolean {
  const said = valueIn(task.history[0].parts);
  if (typeof said === "string") return said === text;
  const question = Object(said) as { text?: unknown; id?: unknown };
  return question.text === text && (question.id ?? itemId) === itemId;
}

function busy(sentence: string): HttpError {
  return new HttpError(503, "CONSOLE_BUSY", sentence, undefined, { "retry-after": "5" });
}

function keyOf(where: string, messageId: string): string {
  return `${where} ${messageId}`;
}
