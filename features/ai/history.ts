import { isStoredFile } from "./protocol.ts";
import type { UIMessage } from "./sdk.ts";
import { jsonBytes, newestFirst, type ThreadReader } from "./thread.ts";

/** What a model gets of a chat at most: messages as JSON, and files as data URLs, bytes. */
const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;
const MAX_FILE_BYTES = 16 * 1024 * 1024;

/** The messages up to a position, oldest first and with their files. Beyond the limits, the oldest are left out. */
export async function historyUpTo(ctx: ThreadReader, position: number): Promise<UIMessage[]> {
  const messages: UIMessage[] = [];
  let [messageBytes, fileBytes] = [0, 0];
  for await (const [, message] of newestFirst(ctx, position + 1)) {
    messageBytes += jsonBytes(message);
    if (messageBytes > MAX_MESSAGE_BYTES && messages.length > 0) break;
    for (const [index, part] of message.parts.entries()) {
      if (!isStoredFile(part)) continue;
      const url =
        fileBytes > MAX_FILE_BYTES ? undefined : await ctx.tables.messageFiles.get(part.url);
      fileBytes += url?.length ?? 0;
      message.parts[index] =
        url !== undefined && fileBytes <= MAX_FILE_BYTES
          ? { ...part, url }
          : {
              type: "text",
              text: `[An earlier file is left out: ${part.filename ?? part.mediaType}]`,
            };
    }
    messages.push(message);
  }
  return messages.reverse();
}
