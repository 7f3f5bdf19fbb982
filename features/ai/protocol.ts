/** What a chat's actions take and return. Browsers load this file too. */
import type { ChatStatus, FileUIPart, TextUIPart, UIMessage } from "./sdk.ts";

/** The start of a stored file's `url`, which the read `file` turns into a data URL. */
const FILE_URL = "mesh-file:";
/** The messages that `view` returns by default. */
export const PAGE_MESSAGES = 100;

/** The `url` under which a part of a message is stored. */
export function fileUrlOf(messageId: string, partIndex: number): string {
  return `${FILE_URL}${messageId}/${partIndex}`;
}

/** Whether a part is a file whose data is in a row of its own. */
export function isStoredFile(part: UIMessage["parts"][number]): part is FileUIPart {
  return part.type === "file" && part.url.startsWith(FILE_URL);
}

/** What starts an answer may carry a value for `respond`, such as the model that the user has picked. */
export interface AnswerRequest {
  /** At most 16 KiB as JSON. It comes from a client, so check it. */
  readonly body?: unknown;
}

/** The argument of a chat's action `send`: `text`, `parts`, or both. */
export interface SendRequest extends AnswerRequest {
  readonly text?: string | undefined;
  /** The `url` of a file must be a base64 data URL. */
  readonly parts?: readonly (TextUIPart | FileUIPart)[] | undefined;
  /** Default: a new one. A message that is sent again with its id is stored once. */
  readonly id?: string | undefined;
  readonly metadata?: unknown;
  /**
   * The id of a user's message that this one replaces. All later messages are deleted. To keep a file of the replaced
   * message, send its data URL again.
   */
  readonly messageId?: string | undefined;
}

/** The argument of a chat's action `regenerate`. */
export interface RegenerateRequest extends AnswerRequest {
  /** An answer, or the user's message to answer again. Default: the last. All later messages are deleted. */
  readonly messageId?: string | undefined;
}

/** The argument of a chat's action `approve`. */
export interface ApproveRequest extends AnswerRequest {
  /** The `approval.id` of a tool's part. */
  readonly id: string;
  readonly approved: boolean;
  /** For the model. */
  readonly reason?: string | undefined;
}

/** The argument of a chat's action `addToolOutput`: `output`, or `errorText` if the tool has failed. */
export interface ToolOutputRequest extends AnswerRequest {
  readonly toolCallId: string;
  /** At most 512 KiB as JSON. Default null. */
  readonly output?: unknown;
  readonly errorText?: string | undefined;
}

/** The argument of a chat's read `view`. */
export interface ViewRequest {
  /** The most messages, up to 10,000. Default 100. They are fewer if they exceed 8 MiB. */
  readonly limit?: number | undefined;
  /** The id of a message: only earlier ones are returned. */
  readonly before?: string | undefined;
}

/** The result of a chat's read `view`. */
export interface ChatView {
  /** The latest stored messages, oldest first. The `url` of a file is an argument for the read `file`. */
  readonly messages: readonly UIMessage[];
  readonly hasEarlier: boolean;
  /** The answer so far. After an approval it continues, and so replaces, the stored message with its id. */
  readonly draft: UIMessage | undefined;
  readonly status: ChatStatus;
  /** Why the last answer has failed. */
  readonly error: string | undefined;
  /** Grows with each change of the stored messages, and with each answer that begins. */
  readonly revision: number;
}
