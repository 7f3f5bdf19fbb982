/** The reads of a chat. */
import { refuse } from "../../base/api/actor/refusal.ts";
import type { ReadContext } from "../../base/api/named/kind-context.ts";
import { freeze } from "../../base/api/protocol/edits.ts";
import type { ChatView } from "./protocol.ts";
import { checkText, checkView } from "./requests.ts";
import type { ChatStatus, UIMessage } from "./sdk.ts";
import { type ChatFields, type ChatTables, jsonBytes, newestFirst, positionOf } from "./thread.ts";

/** Half of the limit on a result, which leaves room for the draft. */
const MAX_PAGE_BYTES = 8 * 1024 * 1024;
/** Pages with different arguments that are kept during one answer. */
const MAX_KEPT_PAGES = 8;

type ViewContext = ReadContext<{ chat: ChatFields }, ChatTables>;
type Page = Pick<ChatView, "messages" | "hasEarlier">;

/**
 * By the `ctx.local` of an agent, the pages that have been read during its running answer. No row changes meanwhile, and
 * a watch does not look into a frozen page again, so a token costs the same however many messages there are.
 */
const keptPages = new WeakMap<object, { revision: number; pages: Map<string, Page> }>();

/** The read `view`. */
export async function view(ctx: ViewContext, request?: unknown): Promise<ChatView> {
  const { limit, before } = checkView(request);
  const { chat } = ctx.state;
  // The kind's other actions may have progress of their own.
  const isDraft = chat.answer !== undefined && ctx.progress?.id === chat.answer.id;
  const draft: UIMessage | undefined = isDraft ? ctx.progress : undefined;
  if (!isDraft || keptPages.get(ctx.local)?.revision !== chat.revision) keptPages.delete(ctx.local);
  const kept = keptPages.get(ctx.local) ?? { revision: chat.revision, pages: new Map() };
  if (isDraft) keptPages.set(ctx.local, kept);
  const key = `${limit} ${before}`;
  const page = kept.pages.get(key) ?? (await readPage(ctx, limit, before));
  if (kept.pages.size < MAX_KEPT_PAGES) kept.pages.set(key, page);
  const { error, revision } = chat;
  return { ...page, draft, status: statusOf(chat, draft), error, revision };
}

/** The read `file`: the data URL for the `url` of a stored part. */
export async function file(ctx: ViewContext, url: unknown): Promise<string> {
  const data = await ctx.tables.messageFiles.get(checkText("url", url).slice(0, 200));
  if (data !== undefined) return data;
  throw refuse("MESH_CHAT_NOT_FOUND", "the chat has no file with this url");
}

function statusOf({ answer, error }: ChatFields, draft: UIMessage | undefined): ChatStatus {
  if (answer === undefined) return error === undefined ? "ready" : "error";
  return draft === undefined ? "submitted" : "streaming";
}

async function readPage(ctx: ViewContext, limit: number, before?: string): Promise<Page> {
  const to = before === undefined ? undefined : await positionOf(ctx, before);
  const messages: UIMessage[] = [];
  let bytes = 0;
  let hasEarlier = false;
  for await (const [, message] of newestFirst(ctx, to)) {
    bytes += jsonBytes(message);
    hasEarlier = messages.length === limit || (messages.length > 0 && bytes > MAX_PAGE_BYTES);
    if (hasEarlier) break;
    messages.push(message);
  }
  freeze(messages.reverse());
  return { messages, hasEarlier };
}
