/** How a chat is stored: three tables, and the field `chat` of its state. */
import { refuse } from "../../base/api/actor/refusal.ts";
import type { Declarations, KindContext, ReadContext } from "../../base/api/named/kind-context.ts";
import type { TableType } from "../../base/api/named/tables.ts";
import { fileUrlOf, isStoredFile } from "./protocol.ts";
import type { UIMessage } from "./sdk.ts";

/** The start of the ids that the server gives. */
export const SERVER_ID = "server-";
/** Rows in one read of the store. */
const PAGE_ROWS = 50;

/** The field `chat` of a chat's state. An `index` may use it; only the chat's own actions change it. */
export interface ChatFields {
  /** The start of the first message. An action may assign another. */
  title: string;
  /** When the messages last changed, ms since the epoch; 0 for a new chat. */
  updatedMs: number;
  revision: number;
  /** The highest row key so far. */
  lastPosition: number;
  /** The answer that is due or running: its message, the row of that, and who has asked for it with which `body`. */
  answer?:
    | {
        readonly id: string;
        readonly position: number;
        readonly user: unknown;
        readonly body: unknown;
        /** How often it has been retried after an error in a response. */
        readonly retries?: number;
      }
    | undefined;
  /** Who has sent a message since, and with which `body`, if that answer has approved tools to run first. */
  nextAnswer?: { readonly user: unknown; readonly body: unknown } | undefined;
  /** The `body` of the last answer, which is the default when it continues. */
  lastBody?: unknown;
  /** The row of the answer that waits for an approval, or for the result of a client tool. */
  approvalPosition?: number | undefined;
  /** The id of the last failed run whose steps have been added to their message. */
  abandonedRun?: string | undefined;
  /** Why the last answer has failed. */
  error?: string | undefined;
}

/** The tables that every chat has. */
export interface ChatTables {
  /** By position. */
  readonly messages: TableType<number, UIMessage>;
  /** The position of each message, by its id. */
  readonly messageIds: TableType<string, number>;
  /** Data URLs, by the `url` that their parts have instead. Images would soon make a chat too large to watch. */
  readonly messageFiles: TableType<string, string>;
}

/** The `ctx` of a chat's actions and reads, as far as the chat itself uses it. */
export type ThreadContext = KindContext<{ chat: ChatFields }, string, Declarations<ChatTables>>;
/** What reading its rows needs. */
export type ThreadReader = Pick<ReadContext<unknown, ChatTables>, "tables">;
/** The `ctx` of any of a chat's actions. */
export type ThreadWriter = Pick<ThreadContext, "state" | "tables" | "clock">;

/** A new id for a message. */
export function newId({ state }: ThreadWriter): string {
  return `${SERVER_ID}${++state.chat.revision}`;
}

/** Stores a message, with its files in their own rows. */
export function putMessage(ctx: ThreadWriter, position: number, message: UIMessage): void {
  const parts = message.parts.map((part, index) => {
    if (part.type !== "file" || !part.url.startsWith("data:")) return part;
    const url = fileUrlOf(message.id, index);
    ctx.tables.messageFiles.set(url, part.url);
    return { ...part, url };
  });
  ctx.tables.messages.set(position, { ...message, parts });
  ctx.tables.messageIds.set(message.id, position);
  noteChange(ctx);
}

/** Deletes the messages from a position on. */
export async function deleteFrom(ctx: ThreadWriter, from: number): Promise<void> {
  for await (const [position, { id, parts }] of newestFirst(ctx, undefined, from)) {
    ctx.tables.messages.delete(position);
    ctx.tables.messageIds.delete(id);
    for (const part of parts) if (isStoredFile(part)) ctx.tables.messageFiles.delete(part.url);
  }
  noteChange(ctx);
}

function noteChange({ state, clock }: ThreadWriter): void {
  state.chat.revision++;
  state.chat.updatedMs = Math.round(clock.dateMs());
}

/** The rows below the position `to`, and from `from` on. */
export async function* newestFirst(
  { tables }: ThreadReader,
  to?: number,
  from?: number,
): AsyncGenerator<[position: number, message: UIMessage]> {
  for (let end = to; ;) {
    const rows = await tables.messages.list({ from, to: end, reverse: true, limit: PAGE_ROWS });
    yield* rows;
    if (rows.length < PAGE_ROWS) return;
    [end] = rows[PAGE_ROWS - 1];
  }
}

/** The position of a message. Refuses with MESH_CHAT_NOT_FOUND. */
export async function positionOf({ tables }: ThreadReader, id: string): Promise<number> {
  const position = await tables.messageIds.get(id);
  if (position !== undefined) return position;
  throw refuse("MESH_CHAT_NOT_FOUND", `the chat has no message ${JSON.stringify(id)}`);
}

/** The size of a value as JSON, bytes. */
export function jsonBytes(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value) ?? "");
}
