/** Implements the A2A operations for one request, for any protocol version. */

import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { IMPEDANCE_URI } from "../../platform/a2a/a2a-impedance.ts";
import type {
  A2ARequestHandler,
  A2aServerSdk,
  AgentCard,
  GetTaskRequest,
  ListTasksRequest,
  ListTasksResponse,
  Message,
  SendMessageRequest,
  ServerCallContext,
  StreamResponse,
  Task,
} from "../../platform/a2a/a2a-sdk.ts";
import type { CommandWatch } from "../command/command.ts";
import { HttpError } from "../http/http-answer.ts";
import { RefusedError } from "../operator/role.ts";
import { errorMessageOf, UsageError } from "../terminal/exit.ts";
import type { A2aTask } from "./a2a-task.ts";
import type { A2aTasks } from "./a2a-tasks.ts";

/** Default and maximum page size of the task list. */
const PAGE = 50;
const MAX_PAGE = 100;

/** The context of an A2A request. */
export interface A2aAsked {
  readonly sdk: A2aServerSdk;
  readonly mesh: Mesh;
  readonly tasks: A2aTasks;
  /** An address, a class or a capability; empty for the whole mesh. */
  readonly where: string;
  readonly watch: CommandWatch;
  /** Aborts when the client disconnects. */
  readonly signal: AbortSignal;
  readonly card: AgentCard;
}

/** The protocol's operations, for one request. */
export class A2aRequests implements A2ARequestHandler {
  /** An error to report at the HTTP level instead of in JSON-RPC: access denied, or no capacity. */
  refusal: HttpError | RefusedError | undefined;
  readonly #asked: A2aAsked;
  readonly #errors: A2aServerSdk["errors"];

  constructor(asked: A2aAsked) {
    this.#asked = asked;
    this.#errors = asked.sdk.errors;
  }

  async getAgentCard(): Promise<AgentCard> {
    return this.#asked.card;
  }

  async getAuthenticatedExtendedAgentCard(): Promise<AgentCard> {
    return this.#asked.card;
  }

  async sendMessage(request: SendMessageRequest, context: ServerCallContext): Promise<Task> {
    const { configuration } = request;
    const isWaiting = configuration?.returnImmediately !== true;
    if (isWaiting) this.#listen();
    const task = await this.#taskOf(request, context);
    if (isWaiting) await task.settled(this.#asked.signal);
    return task.shown(configuration?.historyLength);
  }

  async *sendMessageStream(
    request: SendMessageRequest,
    context: ServerCallContext,
  ): AsyncGenerator<StreamResponse, void, undefined> {
    this.#listen();
    const task = await this.#taskOf(request, context);
    yield* task.follow(this.#asked.signal);
  }

  async *resubscribe({ id }: Pick<Task, "id">): AsyncGenerator<StreamResponse, void, undefined> {
    const task = this.#known(id);
    if (task.isOver)
      throw new this.#errors.UnsupportedOperationError(
        `task ${id} has ended: get the task instead of subscribing`,
      );
    this.#listen();
    yield* task.follow(this.#asked.signal);
  }

  async getTask({ id, historyLength }: GetTaskRequest): Promise<Task> {
    return this.#known(id).shown(historyLength);
  }

  async listTasks(request: ListTasksRequest): Promise<ListTasksResponse> {
    const { pageSize = PAGE, pageToken, historyLength, includeArtifacts } = request;
    if (!(pageSize >= 1 && pageSize <= MAX_PAGE))
      throw this.#malformed(`pageSize: expected 1 to ${MAX_PAGE}, got ${pageSize}`);
    if (!/^\d*$/.test(pageToken))
      throw this.#malformed("pageToken: expected the nextPageToken of an earlier page");
    const { tasks, next, total } = this.#asked.tasks.list(this.#asked.where, request, pageSize);
    const shown = tasks.map((task) => task.shown(historyLength, includeArtifacts === true));
    return { tasks: shown, nextPageToken: next, pageSize, totalSize: total };
  }

  async cancelTask({ id }: { readonly id: string }): Promise<Task> {
    const { tasks, watch } = this.#asked;
    const task = this.#known(id);
    if (task.isOver) throw new this.#errors.TaskNotCancelableError(`task ${id} has already ended`);
    this.#passing(() => tasks.cancel(task, watch));
    return task.shown(undefined);
  }

  createTaskPushNotificationConfig: () => Promise<never> = this.#refusePush;
  getTaskPushNotificationConfig: () => Promise<never> = this.#refusePush;
  listTaskPushNotificationConfigs: () => Promise<never> = this.#refusePush;
  deleteTaskPushNotificationConfig: () => Promise<never> = this.#refusePush;

  /** The task for a message: a new one, the one that it already started, or the one that it continues. */
  async #taskOf(
    { message, metadata, configuration }: SendMessageRequest,
    context: ServerCallContext,
  ): Promise<A2aTask> {
    const { mesh, tasks, where, watch } = this.#asked;
    if (!message?.messageId) throw this.#malformed("message.messageId: expected text, got none");
    if (message.parts.length === 0)
      throw this.#malformed("message.parts: expected at least one part, got none");
    if (configuration?.taskPushNotificationConfig !== undefined) return this.#refusePush();
    if (context.requestedExtensions?.includes(IMPEDANCE_URI) === true)
      context.addActivatedExtension(IMPEDANCE_URI);
    if (message.taskId) return this.#resumePending(message);
    const whole = { ...message, metadata: { ...metadata, ...message.metadata } };
    return this.#passing(() => tasks.open(mesh, where, whole, watch));
  }

  async #resumePending(message: Message): Promise<A2aTask> {
    const { mesh, tasks, watch } = this.#asked;
    const task = this.#known(message.taskId);
    if (message.contextId !== "" && message.contextId !== task.contextId)
      throw this.#malformed(`message.contextId: expected the context id of task ${task.id}`);
    const isHeard = await tasks.comment(mesh, task, message, watch).catch((error) => {
      throw this.#toProtocolError(error);
    });
    if (!isHeard)
      throw new this.#errors.UnsupportedOperationError(`task ${task.id} is not waiting for input`);
    return task;
  }

  #listen(): void {
    const { tasks, signal } = this.#asked;
    this.#passing(() => tasks.listen(signal));
  }

  #known(id: string): A2aTask {
    const task = this.#asked.tasks.find(this.#asked.where, id);
    if (task !== undefined) return task;
    const shown = JSON.stringify(id.slice(0, 100));
    throw new this.#errors.TaskNotFoundError(`task ${shown} does not exist or has expired`);
  }

  /** Runs `act` and converts its errors to their A2A or HTTP form. */
  #passing<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      throw this.#toProtocolError(error);
    }
  }

  #toProtocolError(error: unknown): unknown {
    if (error instanceof HttpError || error instanceof RefusedError) this.refusal = error;
    return error instanceof UsageError ? this.#malformed(errorMessageOf(error)) : error;
  }

  #malformed(sentence: string): Error {
    return new this.#errors.RequestMalformedError(sentence);
  }

  async #refusePush(): Promise<never> {
    const sentence = "push notifications are not supported: stream or poll the task";
    throw new this.#errors.PushNotificationNotSupportedError(sentence);
  }
}
