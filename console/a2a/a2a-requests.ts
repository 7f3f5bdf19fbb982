/** Implements the A2A operations for one request, for any protocol version. */

import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { IMPEDANCE_URI } from "../../base/platform/a2a/a2a-impedance.ts";
import type {
  A2ARequestHandler,
  A2aServerSdk,
  AgentCard,
  Message,
  SendMessageRequest,
  ServerCallContext,
} from "../../base/platform/a2a/a2a-sdk.ts";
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
  /** Gets an error to report at the HTTP level instead of in JSON-RPC: access denied, or no capacity. */
  onRefusal(error: HttpError | RefusedError): void;
}

/** The protocol's operations, for one request. */
export function a2aRequests(asked: A2aAsked): A2ARequestHandler {
  const { mesh, tasks, where, watch, signal, card, onRefusal } = asked;
  const { errors } = asked.sdk;
  const malformed = (sentence: string): Error => new errors.RequestMalformedError(sentence);
  const listen = (): void => passing(() => tasks.listen(signal));

  /** The task for a message: a new one, the one that it already started, or the one that it continues. */
  async function taskOf(
    { message, metadata, configuration }: SendMessageRequest,
    context: ServerCallContext,
  ): Promise<A2aTask> {
    if (!message?.messageId) throw malformed("message.messageId: expected text, got none");
    if (message.parts.length === 0)
      throw malformed("message.parts: expected at least one part, got none");
    if (configuration?.taskPushNotificationConfig !== undefined) return refusePush();
    if (context.requestedExtensions?.includes(IMPEDANCE_URI) === true)
      context.addActivatedExtension(IMPEDANCE_URI);
    if (message.taskId) return resumePending(message);
    const whole = { ...message, metadata: { ...metadata, ...message.metadata } };
    return passing(() => tasks.open(mesh, where, whole, watch));
  }

  async function resumePending(message: Message): Promise<A2aTask> {
    const task = known(message.taskId);
    if (message.contextId !== "" && message.contextId !== task.contextId)
      throw malformed(`message.contextId: expected the context id of task ${task.id}`);
    if (await tasks.comment(mesh, task, message, watch).catch(throwAsProtocolError)) return task;
    throw new errors.UnsupportedOperationError(`task ${task.id} is not waiting for input`);
  }

  function known(id: string): A2aTask {
    const task = tasks.find(where, id);
    if (task !== undefined) return task;
    const shown = JSON.stringify(id.slice(0, 100));
    throw new errors.TaskNotFoundError(`task ${shown} does not exist or has expired`);
  }

  /** Runs `act` and converts its errors to their A2A or HTTP form. */
  function passing<T>(act: () => T): T {
    try {
      return act();
    } catch (error) {
      throwAsProtocolError(error);
    }
  }

  function throwAsProtocolError(error: unknown): never {
    if (error instanceof HttpError || error instanceof RefusedError) onRefusal(error);
    throw error instanceof UsageError ? malformed(errorMessageOf(error)) : error;
  }

  async function refusePush(): Promise<never> {
    const sentence = "push notifications are not supported: stream or poll the task";
    throw new errors.PushNotificationNotSupportedError(sentence);
  }

  return {
    getAgentCard: async () => card,
    getAuthenticatedExtendedAgentCard: async () => card,
    getTask: async ({ id, historyLength }) => known(id).shown(historyLength),

    async sendMessage(request, context) {
      const { configuration } = request;
      const isWaiting = configuration?.returnImmediately !== true;
      if (isWaiting) listen();
      const task = await taskOf(request, context);
      if (isWaiting) await task.settled(signal);
      return task.shown(configuration?.historyLength);
    },

    async *sendMessageStream(request, context) {
      listen();
      const task = await taskOf(request, context);
      yield* task.follow(signal);
    },

    async *resubscribe({ id }) {
      const task = known(id);
      if (task.isOver)
        throw new errors.UnsupportedOperationError(
          `task ${id} has ended: get the task instead of subscribing`,
        );
      listen();
      yield* task.follow(signal);
    },

    async listTasks(request) {
      const { pageSize = PAGE, pageToken, historyLength, includeArtifacts } = request;
      if (!(pageSize >= 1 && pageSize <= MAX_PAGE))
        throw malformed(`pageSize: expected 1 to ${MAX_PAGE}, got ${pageSize}`);
      if (!/^\d*$/.test(pageToken))
        throw malformed("pageToken: expected the nextPageToken of an earlier page");
      const page = tasks.list(where, request, pageSize);
      const shown = page.tasks.map((task) => task.shown(historyLength, includeArtifacts === true));
      return { tasks: shown, nextPageToken: page.next, pageSize, totalSize: page.total };
    },

    async cancelTask({ id }) {
      const task = known(id);
      if (task.isOver) throw new errors.TaskNotCancelableError(`task ${id} has already ended`);
      passing(() => tasks.cancel(task, watch));
      return task.shown(undefined);
    },

    createTaskPushNotificationConfig: refusePush,
    getTaskPushNotificationConfig: refusePush,
    listTaskPushNotificationConfigs: refusePush,
    deleteTaskPushNotificationConfig: refusePush,
  };
}
