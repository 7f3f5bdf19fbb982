import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { refuse } from "../../base/api/actor/refusal.ts";
import type { PlainAction } from "../../base/api/named/action-types.ts";
import { BUILT_IN } from "../../base/api/named/ai-port.ts";
import { type ActionsOf, defineKind, type Kind } from "../../base/api/named/kind.ts";
import type { Declarations, KindContext } from "../../base/api/named/kind-context.ts";
import type { IndexFields } from "../../base/api/named/queries.ts";
import { table } from "../../base/api/named/tables.ts";
import { addToolOutput, approve, regenerate, send, stop } from "./actions.ts";
import {
  ABANDON,
  ANSWER,
  type Answering,
  abandonAnswer,
  abandonIfFailed,
  answer,
  type OnAnswer,
  type Respond,
} from "./answer.ts";
import { actionKeepingChat, keepingChat } from "./keep-chat.ts";
import type {
  ApproveRequest,
  ChatView,
  RegenerateRequest,
  SendRequest,
  ToolOutputRequest,
  ViewRequest,
} from "./protocol.ts";
import type { ChatFields, ChatTables, ThreadContext } from "./thread.ts";
import { file, view } from "./view.ts";

/** The actions that every chat has. They refuse with MESH_INVALID_INPUT or MESH_CHAT_NOT_FOUND. */
export interface ChatActions {
  /** The latest messages, and the answer so far. Watch it. */
  view: { read(ctx: never, request?: ViewRequest): Promise<ChatView> };
  /** The data URL of a stored file. */
  file: { read(ctx: never, url: string): Promise<string> };
  /** Stores a user's message and returns its id; the answer follows. During an answer it waits for that to end. */
  send(ctx: never, request: SendRequest): Promise<string>;
  /** Deletes an answer and all after it, and answers again. Without `messageId`, a failed or stopped one continues after its tools. */
  regenerate(ctx: never, request?: RegenerateRequest): Promise<void>;
  /** Approves or denies a tool call. Repeating a decision changes nothing. */
  approve(ctx: never, request: ApproveRequest): Promise<void>;
  /**
   * Ends the answer, and keeps its text so far. A running tool's `abortSignal` aborts, but the stop waits for a tool
   * that the user has approved. Like any interrupting action, it also cancels a run of the kind's further actions.
   */
  stop(ctx: never): Promise<void>;
}

/** The further action of a chat with `clientTools`. */
export interface ClientToolActions {
  /** Gives a call of a client tool its result. A call that has one already keeps it. */
  addToolOutput(ctx: never, request: ToolOutputRequest): Promise<void>;
}

/** The names of {@link ChatActions}, for an `allow` that lists what is allowed. */
export const CHAT_ACTIONS: readonly string[] = Object.freeze([
  "view",
  "file",
  "send",
  "regenerate",
  "approve",
  "stop",
]);

/** The state of a chat: its own fields, and `chat`. */
export type ChatState<State> = State & { chat: ChatFields };

/** What `defineChat` takes besides the optional fields of a kind. */
export interface ChatDefinition<State, Actions, Tables, Events, Fields, ClientTool = string>
  extends Omit<
    Kind<ChatState<NoInfer<State>>, unknown, NoInfer<Tables> & ChatTables, Events, Fields>,
    "state" | "actions" | "tables" | "migrate"
  > {
  /** Creates the chat's own fields, as an object. The field `chat` is added. */
  readonly state?: (key: string) => State;
  /**
   * Returns the options of the AI SDK's `streamText`. It is called for each answer, after each approval, and again in a
   * replay. `ctx.caller.user` is the user who has asked. The message of a refusal that it throws is shown as the error.
   */
  readonly respond: Respond<
    NoInfer<KindContext<ChatState<State>, string, Declarations<Tables & ChatTables, Events>>>
  >;
  /**
   * Awaited when an answer has finished, failed, been stopped or begun to wait for the user. Its changes commit with the
   * answer, and a stop does not interrupt it. What it throws is logged. A replay runs it again, so put outside effects
   * into `ctx.step`.
   */
  readonly onAnswer?: OnAnswer<
    NoInfer<KindContext<ChatState<State>, string, Declarations<Tables & ChatTables, Events>>>
  >;
  /** The names of tools without `execute` that the page runs. The answer waits for their results, from the action `addToolOutput`. */
  readonly clientTools?: readonly ClientTool[];
  /** Further actions. */
  readonly actions?: Actions;
  /** Further tables. */
  readonly tables?: Tables;
  /** As a kind's. The field `chat` is kept. */
  // biome-ignore lint/suspicious/noExplicitAny: the types of earlier versions no longer exist
  readonly migrate?: (old: any, from: number) => NoInfer<State>;
}

/**
 * Declares a kind whose agents are chat threads, answered through the AI SDK. Each answer is a run, whose model requests
 * and tools are steps. Throws InvalidOptionError for an invalid definition.
 *
 * @example
 * export const thread = defineChat({
 *   respond: () => ({ model: anthropic("claude-sonnet-4-5"), tools: { weather } }),
 * });
 */
export function defineChat<
  State extends object = object,
  Schemas = unknown,
  Actions = unknown,
  Tables = unknown,
  Events = unknown,
  Fields extends IndexFields = IndexFields,
  ClientTool extends string = never,
>(
  definition: ChatDefinition<
    State,
    Actions &
      ActionsOf<
        ChatState<NoInfer<State>>,
        Schemas,
        string,
        unknown,
        Declarations<NoInfer<Tables> & ChatTables, NoInfer<Events>>
      >,
    Tables,
    Events,
    Fields,
    ClientTool
  >,
): Kind<
  ChatState<State>,
  ChatActions &
    ([ClientTool] extends [never] ? unknown : ClientToolActions) & {
      [Each in keyof Actions]: PlainAction<Actions[Each]>;
    },
  Tables & ChatTables,
  Events,
  Fields
>;
export function defineChat(
  definition: ChatDefinition<object, object, object, unknown, unknown>,
): Kind {
  if (typeof definition?.respond !== "function")
    throw invalid("respond", definition?.respond, "a function, such as () => ({ model })");
  const {
    respond,
    onAnswer,
    clientTools = [],
    state = () => ({}),
    actions,
    tables,
    migrate,
    ...rest
  } = definition;
  for (const [field, value] of Object.entries({ state, migrate }))
    if (value !== undefined && typeof value !== "function")
      throw invalid(field, value, "a function that returns an object");
  if (onAnswer !== undefined && typeof onAnswer !== "function")
    throw invalid("onAnswer", onAnswer, "a function of ctx and { message, usage, error }");
  if (!Array.isArray(clientTools) || clientTools.some((name) => typeof name !== "string"))
    throw invalid("clientTools", clientTools, 'a list of names, such as ["locate"]');
  const answering: Answering = { respond, onAnswer, clientTools: new Set(clientTools) };
  const afterFailure =
    <Result>(action: (ctx: ThreadContext, request: unknown) => Promise<Result>) =>
    async (ctx: ThreadContext, request: unknown): Promise<Result> => {
      await abandonIfFailed(keepingChat(ctx), answering);
      return action(ctx, request);
    };
  const ownActions = {
    view: { read: view },
    file: { read: file },
    send: afterFailure(send),
    regenerate: afterFailure(regenerate),
    approve: (ctx: ThreadContext, request: unknown) => approve(ctx, request, answering.clientTools),
    ...(clientTools.length > 0 && { addToolOutput }),
    stop: { interrupts: true, run: afterFailure(stop) },
    [ANSWER]: (ctx: ThreadContext, id: string) =>
      answer(keepingChat(withoutUser(ctx)), answering, id),
    [ABANDON]: (ctx: ThreadContext) => abandonAnswer(keepingChat(withoutUser(ctx)), answering),
  };
  for (const action of Object.values(ownActions)) Object.assign(action, { [BUILT_IN]: true });
  const ownTables = { messages: table(), messageIds: table(), messageFiles: table() };
  return defineKind({
    ...rest,
    state: (key: string) => withChat("state", state(key), newChat()),
    actions: joined("actions", actions, ownActions, actionKeepingChat),
    tables: joined("tables", tables, ownTables),
    ...(migrate && {
      migrate({ chat = newChat(), ...old }, from: number) {
        return withChat("migrate", migrate(old, from), chat);
      },
    }),
  } as never);
}

function newChat(): ChatFields {
  return { title: "", updatedMs: 0, revision: 0, lastPosition: 0 };
}

function withChat(field: string, state: unknown, chat: ChatFields): object {
  if (typeof state !== "object" || state === null || Array.isArray(state) || "chat" in state)
    throw invalid(`the result of ${field}`, state, "an object without the field chat");
  return { ...state, chat };
}

function joined(
  field: string,
  given: object = {},
  own: object,
  adapt = (member: unknown): unknown => member,
): object {
  if (typeof given !== "object" || given === null) throw invalid(field, given, "an object");
  const taken = Object.keys(given).find((name) => Object.hasOwn(own, name));
  if (taken !== undefined)
    throw invalid(field, taken, `a name other than ${Object.keys(own).join(", ")}`);
  const adapted = Object.entries(given).map(([name, member]) => [name, adapt(member)]);
  return { ...own, ...Object.fromEntries(adapted) };
}

/** A user's call would make the answer depend on that user's connection. */
function withoutUser(ctx: ThreadContext): ThreadContext {
  if (ctx.caller.user === undefined) return ctx;
  throw refuse("MESH_FORBIDDEN", "only the chat itself calls this action; use send or regenerate");
}

function invalid(field: string, value: unknown, expected: string): InvalidOptionError {
  return new InvalidOptionError(`defineChat: ${field}`, value, expected);
}
