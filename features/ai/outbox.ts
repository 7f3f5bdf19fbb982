/** A page's requests to one chat, and what it shows of them until the server does. */
import {
  type ApproveRequest,
  type ChatView,
  fileUrlOf,
  PAGE_MESSAGES,
  type RegenerateRequest,
  type SendRequest,
  type ToolOutputRequest,
} from "./protocol.ts";
import type { FileUIPart, TextUIPart, UIMessage } from "./sdk.ts";

/** The first argument of `sendMessage`: `text` and `files`, or `parts`. */
export interface MessageToSend {
  readonly text?: string | undefined;
  /** A `FileList`, or a list of files or of file parts with data URLs. */
  readonly files?: ArrayLike<File | FileUIPart> | null | undefined;
  readonly parts?: readonly (TextUIPart | FileUIPart)[] | undefined;
  readonly role?: "user" | undefined;
  readonly id?: string | undefined;
  readonly metadata?: unknown;
  /** The id of a user's message that this one replaces. All later messages are deleted. */
  readonly messageId?: string | undefined;
}

/** Options of a request that starts an answer. */
export interface ChatRequestOptions {
  /** Given to `respond`. */
  readonly body?: unknown;
}

/** The argument of `addToolOutput`, as in the AI SDK. `tool` and `state` are accepted, but not needed. */
export interface ToolOutputToAdd extends Omit<ToolOutputRequest, "body"> {
  readonly tool?: string | undefined;
  readonly state?: "output-available" | "output-error" | undefined;
  readonly options?: ChatRequestOptions | undefined;
}

/** A handle of a chat. */
export interface ChatHandle {
  send(request: SendRequest): Promise<unknown>;
  regenerate(request: RegenerateRequest): Promise<unknown>;
  approve(request: ApproveRequest): Promise<unknown>;
  addToolOutput(request: ToolOutputRequest): Promise<unknown>;
  stop(): Promise<unknown>;
  file(url: string): Promise<string>;
}

/** What a page knows of a chat besides its view. */
export interface LocalState {
  /** The messages that are on their way, or have failed. */
  readonly unsent: readonly UIMessage[];
  /** Requests that will start an answer. */
  readonly openRequests: number;
  readonly error: Error | undefined;
  /** The revision whose error has been cleared. */
  readonly clearedRevision: number | undefined;
  /** Data URLs, by the `url` of their stored parts. */
  readonly files: ReadonlyMap<string, string>;
  readonly limit: number;
}

/** Like those of the AI SDK, its methods do not reject, but set `error`. */
export class ChatOutbox {
  state: LocalState = {
    unsent: [],
    openRequests: 0,
    error: undefined,
    clearedRevision: undefined,
    files: new Map(),
    limit: PAGE_MESSAGES,
  };
  /** The latest that the page has shown. */
  view: ChatView | undefined;
  readonly #chat: ChatHandle;
  readonly #listeners = new Set<() => void>();
  readonly #askedFiles = new Set<string>();
  #failed: SendRequest[] = [];
  /** Resolves when the files of all messages so far have been read. The next message waits for that, to keep the order. */
  #reading: Promise<void> = Promise.resolve();

  constructor(chat: ChatHandle) {
    this.#chat = chat;
  }

  readonly subscribe = (listener: () => void): (() => void) => {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  };

  readonly sendMessage = (message: MessageToSend, options?: ChatRequestOptions): Promise<void> => {
    const { text, files, parts = [], id = randomId(), metadata, messageId } = message;
    // Now, because a form that is reset empties its FileList.
    const reading = Promise.all(Array.from(files ?? [], filePartOf));
    const texts: TextUIPart[] = text?.trim() ? [{ type: "text", text }] : [];
    const request = { id, metadata, messageId, body: options?.body };
    return this.#send(
      reading.then((read) => ({ ...request, parts: [...read, ...parts, ...texts] })),
    );
  };

  readonly regenerate = async ({ messageId, body }: RegenerateRequest = {}): Promise<void> => {
    const failed = this.#failed;
    // UI kits retry a failed message in this way.
    if (failed.some(({ id }) => (messageId ?? id) === id))
      await Promise.all(failed.map((request) => this.#send(Promise.resolve(request))));
    else await this.#start(() => this.#chat.regenerate({ messageId, body }));
  };

  readonly addToolApprovalResponse = (
    response: Omit<ApproveRequest, "body"> & { readonly options?: ChatRequestOptions },
  ): Promise<void> => {
    const { id, approved, reason, options } = response;
    const request = { id, approved, reason, body: options?.body };
    return this.#start(() => this.#chat.approve(request));
  };

  readonly addToolOutput = (result: ToolOutputToAdd): Promise<void> => {
    const { toolCallId, output, errorText, options } = result;
    const request = { toolCallId, output, errorText, body: options?.body };
    return this.#start(() => this.#chat.addToolOutput(request));
  };

  readonly stop = async (): Promise<void> => {
    await this.#chat.stop().catch((error) => this.#set({ error }));
  };

  readonly clearError = (): void => {
    const unsent = this.state.unsent.filter(({ id }) => !this.#failed.some((it) => it.id === id));
    this.#failed = [];
    this.#set({ unsent, error: undefined, clearedRevision: this.view?.revision });
  };

  readonly loadEarlier = (): void => this.#set({ limit: this.state.limit + PAGE_MESSAGES });

  /** Fetches a stored file, once. */
  loadFile(url: string): void {
    if (this.state.files.has(url) || this.#askedFiles.has(url)) return;
    this.#askedFiles.add(url);
    this.#chat.file(url).then(
      (data) => this.#set({ files: new Map(this.state.files).set(url, data) }),
      (error) => {
        this.#askedFiles.delete(url);
        // Another tab may have deleted its message meanwhile.
        if (error.code !== "MESH_CHAT_NOT_FOUND") this.#set({ error });
      },
    );
  }

  #send(reading: Promise<SendRequest>): Promise<void> {
    const earlier = this.#reading;
    this.#reading = Promise.allSettled([earlier, reading]).then(() => {});
    return this.#start(async () => {
      const [request] = await Promise.all([reading, earlier]);
      const message = { ...request, role: "user" } as UIMessage;
      this.#show(message);
      try {
        await this.#chat.send(request);
      } catch (error) {
        this.#failed.push(request);
        throw error;
      }
      this.#set({ unsent: this.state.unsent.filter((each) => each.id !== message.id) });
    });
  }

  #show({ id, role, parts, metadata }: UIMessage): void {
    const files = new Map(this.state.files);
    for (const [index, part] of parts.entries())
      if (part.type === "file") files.set(fileUrlOf(id, index), part.url);
    const others = this.state.unsent.filter((each) => each.id !== id);
    this.#set({ files, unsent: [...others, { id, role, parts, metadata }] });
  }

  async #start(request: () => Promise<unknown>): Promise<void> {
    this.clearError();
    this.#set({ openRequests: this.state.openRequests + 1 });
    try {
      await request();
    } catch (error) {
      this.#set({ error: error as Error });
    }
    this.#set({ openRequests: this.state.openRequests - 1 });
  }

  #set(change: Partial<LocalState>): void {
    this.state = { ...this.state, ...change };
    for (const listener of this.#listeners) listener();
  }
}

/** Not `randomUUID`, which a page without HTTPS lacks. */
function randomId(): string {
  return Array.from(crypto.getRandomValues(new Uint32Array(3)), (n) => n.toString(36)).join("");
}

async function filePartOf(file: File | FileUIPart): Promise<FileUIPart> {
  if ("url" in file) return file;
  const bytes = new Uint8Array(await file.arrayBuffer());
  const mediaType = file.type.split(";")[0] || "application/octet-stream";
  let binary = "";
  // In pieces, because the arguments of a call are limited.
  for (let at = 0; at < bytes.length; at += 8192)
    binary += String.fromCharCode(...bytes.subarray(at, at + 8192));
  const url = `data:${mediaType};base64,${btoa(binary)}`;
  return { type: "file", mediaType, filename: file.name, url };
}
