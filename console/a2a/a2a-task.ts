/** A task as A2A clients see it. Its updates go to all subscribers, in order, until it ends. */
import { randomUUID } from "node:crypto";
import { EventEmitter, once } from "node:events";
import { IMPEDANCE_URI, type TaskOutcome } from "../../base/platform/a2a/a2a-impedance.ts";
import { partsOf } from "../../base/platform/a2a/a2a-parts.ts";
import {
  type Message,
  type Part,
  ROLE,
  type StreamResponse,
  TASK_STATE,
  type Task,
} from "../../base/platform/a2a/a2a-sdk.ts";

type TaskState = (typeof TASK_STATE)[keyof typeof TASK_STATE];

const OVER: ReadonlySet<number> = new Set([
  TASK_STATE.completed,
  TASK_STATE.failed,
  TASK_STATE.canceled,
  TASK_STATE.rejected,
]);

/** One task. */
export class A2aTask {
  readonly id: string = randomUUID();
  /** The target, as `delegate` takes it in `to`; empty for the whole mesh. */
  readonly where: string;
  readonly messageId: string;
  readonly contextId: string;
  /** Messages that its client has sent. */
  readonly history: Message[] = [];
  /** Aborts the task's work. */
  readonly abort: AbortController = new AbortController();
  /** Approximate retained size, in characters. */
  size = 0;
  /** Sequence number of the task's last change, counted across all tasks. */
  changed = 0;
  /** The inbox item for which the task awaits a person. */
  itemId: string | undefined;
  readonly #nowMs: () => number;
  readonly #artifacts: Task["artifacts"] = [];
  #status: NonNullable<Task["status"]>;
  #metadata: Task["metadata"];
  readonly #events: StreamResponse[] = [];
  readonly #changes = new EventEmitter().setMaxListeners(0);

  /** `nowMs` is wall-clock time, ms since 1970. */
  constructor(where: string, message: Message, nowMs: () => number) {
    this.where = where;
    this.messageId = message.messageId;
    this.contextId = message.contextId || randomUUID();
    this.#nowMs = nowMs;
    this.hear(message);
    this.#status = this.#statusOf(TASK_STATE.working, []);
  }

  get state(): number {
    return this.#status.state;
  }

  /** When the task entered its current state, ISO 8601. */
  get changedAt(): string {
    return this.#status.timestamp ?? "";
  }

  get isOver(): boolean {
    return OVER.has(this.state);
  }

  /** Appends a client message to the history. */
  hear(message: Message): void {
    this.history.push({ ...message, taskId: this.id, contextId: this.contextId });
    this.size += JSON.stringify(message).length;
  }

  /** Changes the state and notifies subscribers. `said` is the status message. */
  become(state: TaskState, said: readonly Part[] = []): void {
    const { id: taskId, contextId } = this;
    this.#status = this.#statusOf(state, said);
    const value = { taskId, contextId, status: this.#status, metadata: this.#metadata };
    this.#tell({ $case: "statusUpdate", value });
  }

  /** Ends the task. A `value` becomes its result artifact. */
  end(state: TaskState, outcome: TaskOutcome, value: unknown, said: readonly Part[] = []): void {
    const { id: taskId, contextId } = this;
    const parts = partsOf(value);
    this.size += JSON.stringify([parts, said]).length;
    this.#metadata = { [IMPEDANCE_URI]: outcome };
    if (parts.length > 0) {
      const rest = { name: "", description: "", metadata: undefined, extensions: [] };
      const artifact = { artifactId: "result", parts, ...rest };
      this.#artifacts.push(artifact);
      const event = { taskId, contextId, artifact, append: false, lastChunk: true };
      this.#tell({ $case: "artifactUpdate", value: { ...event, metadata: undefined } });
    }
    this.become(state, said);
  }

  /** A snapshot of the task with at most the last `historyLength` messages. */
  shown(historyLength: number | undefined, withArtifacts = true): Task {
    const { id, contextId, history: all } = this;
    const history = historyLength === undefined ? all : all.slice(-historyLength || Infinity);
    const artifacts = withArtifacts ? this.#artifacts : [];
    return { id, contextId, status: this.#status, artifacts, history, metadata: this.#metadata };
  }

  /** Yields the current task and then its updates, until it ends or `signal` aborts. */
  async *follow(signal: AbortSignal): AsyncGenerator<StreamResponse, void, undefined> {
    let next = this.#events.length;
    yield { payload: { $case: "task", value: this.shown(undefined) } };
    while (!signal.aborted) {
      while (next < this.#events.length) yield this.#events[next++];
      if (this.isOver) return;
      await this.#next(signal);
    }
  }

  /** Resolves when the task ends, needs human input, or `signal` aborts. */
  async settled(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && !this.isOver && this.state !== TASK_STATE.inputRequired)
      await this.#next(signal);
  }

  /** Resolves at the next change, or when `signal` aborts. */
  #next(signal: AbortSignal): Promise<unknown> {
    return once(this.#changes, "change", { signal }).catch(() => {});
  }

  #statusOf(state: TaskState, said: readonly Part[]): NonNullable<Task["status"]> {
    const { id: taskId, contextId } = this;
    const rest = { metadata: undefined, extensions: [], referenceTaskIds: [] };
    const message = {
      messageId: randomUUID(),
      contextId,
      taskId,
      role: ROLE.agent,
      parts: [...said],
      ...rest,
    };
    const timestamp = new Date(this.#nowMs()).toISOString();
    return { state, message: said.length > 0 ? message : undefined, timestamp };
  }

  #tell(payload: StreamResponse["payload"]): void {
    this.#events.push({ ...(payload && { payload }) });
    this.#changes.emit("change");
  }
}
