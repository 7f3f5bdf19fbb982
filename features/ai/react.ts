/** `mesh-30k/ai/react`: the hook for a chat. It is apart from `mesh-30k/ai`, so that a server needs no React. */
import { useEffect, useMemo, useSyncExternalStore } from "react";
import type { KindName, UntypedKinds } from "../../base/api/named/handle.ts";
import type { MeshHooks } from "../client/react.ts";
import {
  type ChatHandle,
  ChatOutbox,
  type ChatRequestOptions,
  type LocalState,
  type MessageToSend,
  type ToolOutputToAdd,
} from "./outbox.ts";
import {
  type ApproveRequest,
  type ChatView,
  isStoredFile,
  PAGE_MESSAGES,
  type RegenerateRequest,
} from "./protocol.ts";
import type { ChatStatus, UIMessage } from "./sdk.ts";

export type { ChatRequestOptions, MessageToSend, ToolOutputToAdd };

/** What `useChat` returns: the members of the AI SDK's hook that UI kits need. No function rejects; each sets `error`. */
export interface ChatHelpers<Message extends UIMessage = UIMessage> {
  /** The chat's key. */
  readonly id: string;
  /** The latest stored messages, the answer so far, and this page's messages that are on their way. */
  readonly messages: Message[];
  readonly status: ChatStatus;
  /** Of the last answer, of this page's last request, or of the watch. */
  readonly error: Error | undefined;
  /** True until the server has sent the messages. */
  readonly isLoading: boolean;
  readonly hasEarlier: boolean;
  /** Resolves when the message is stored. During an answer, that is after its end. */
  sendMessage(message: MessageToSend, options?: ChatRequestOptions): Promise<void>;
  /** Ends the answer in every tab, and keeps its text so far. */
  stop(): Promise<void>;
  /** Answers the last message again, or that of `messageId`. If a message could not be sent, it sends that again. */
  regenerate(request?: RegenerateRequest): Promise<void>;
  addToolApprovalResponse(
    response: Omit<ApproveRequest, "body"> & { readonly options?: ChatRequestOptions },
  ): Promise<void>;
  /** Gives a call of one of the chat's `clientTools` its result. */
  addToolOutput(result: ToolOutputToAdd): Promise<void>;
  /** Hides the error in this page, and drops a message that could not be sent. */
  clearError(): void;
  /** Adds up to 100 earlier messages. */
  loadEarlier(): void;
}

/** The hook for the chats among these kinds. */
export interface ChatHooks<Kinds> {
  /**
   * A thread of a kind that `defineChat` has made. It needs the `MeshProvider` of the same hooks above it.
   *
   * @example
   * const { messages, sendMessage } = useChat("thread", "ada.1");
   * const onSubmit = (text: string) => sendMessage({ text });
   */
  useChat<Message extends UIMessage = UIMessage>(
    kind: KindName<Kinds>,
    key: string,
  ): ChatHelpers<Message>;
}

/** A call waits behind the running answer. This is the most that a server allows by default, ms. */
const CALL_MS = 600_000;
const NO_MESSAGES: readonly UIMessage[] = [];

/**
 * Makes `useChat` from what `meshHooks` has returned.
 *
 * @example
 * const hooks = meshHooks<typeof kinds>();
 * export const { useChat } = chatHooks(hooks);
 */
export function chatHooks<Kinds = UntypedKinds>(hooks: MeshHooks<Kinds>): ChatHooks<Kinds> {
  const { useAgent, useWatch } = hooks as unknown as MeshHooks<UntypedKinds>;

  function useChat(kind: string, key: string): ChatHelpers {
    const chat = useAgent(kind, key, { timeoutMs: CALL_MS }) as unknown as ChatHandle;
    const outbox = useMemo(() => new ChatOutbox(chat), [chat]);
    const latest = (): LocalState => outbox.state;
    const local = useSyncExternalStore(outbox.subscribe, latest, latest);
    // Without arguments at first, so that the provider's `initial` can name the watch.
    const args = local.limit === PAGE_MESSAGES ? [] : [{ limit: local.limit }];
    const watch = useWatch(kind, key, "view", ...args);
    // After `loadEarlier`, the shorter list stays until the longer one has come.
    const view = (watch.value as ChatView | undefined) ?? outbox.view;
    const stored = view?.messages ?? NO_MESSAGES;
    useEffect(() => {
      outbox.view = view;
    }, [outbox, view]);
    useEffect(() => {
      for (const part of stored.flatMap(({ parts }) => parts))
        if (isStoredFile(part) && watch.status === "live") outbox.loadFile(part.url);
    }, [outbox, stored, watch.status]);
    const messages = useMessages(stored, view?.draft, local);
    const failure = view?.revision === local.clearedRevision ? undefined : view?.error;
    const answerError = useMemo(() => (failure ? new Error(failure) : undefined), [failure]);
    const error = local.error ?? watch.error ?? answerError;
    const { sendMessage, stop, regenerate, addToolApprovalResponse, clearError, loadEarlier } =
      outbox;
    return {
      id: key,
      messages,
      error,
      status: statusOf(view, local, error),
      isLoading: view === undefined && !watch.error,
      hasEarlier: view?.hasEarlier === true,
      sendMessage,
      stop,
      regenerate,
      addToolApprovalResponse,
      addToolOutput: outbox.addToolOutput,
      clearError,
      loadEarlier,
    };
  }

  return { useChat } as ChatHooks<Kinds>;
}

/** Only the last step runs for a token, and the other messages keep their identity. */
function useMessages(
  stored: readonly UIMessage[],
  draft: UIMessage | undefined,
  { files, unsent }: LocalState,
): UIMessage[] {
  const draftId = draft?.id;
  const [before, after] = useMemo(() => {
    const shown = stored.map((message) => withFiles(message, files));
    const waiting = unsent.filter(({ id }) => !stored.some((message) => message.id === id));
    const at = shown.findIndex(({ id }) => id === draftId);
    return at < 0 ? [shown, waiting] : [shown.slice(0, at), [...shown.slice(at + 1), ...waiting]];
  }, [stored, files, unsent, draftId]);
  return useMemo(
    () => before.concat(draft === undefined ? [] : withFiles(draft, files), after),
    [before, draft, files, after],
  );
}

/** A file is left out until its data has come. */
function withFiles(message: UIMessage, files: LocalState["files"]): UIMessage {
  if (!message.parts.some(isStoredFile)) return message;
  const parts = message.parts.flatMap((part): UIMessage["parts"] => {
    if (!isStoredFile(part)) return [part];
    const url = files.get(part.url);
    return url === undefined ? [] : [{ ...part, url }];
  });
  return { ...message, parts };
}

function statusOf(view: ChatView | undefined, local: LocalState, error: unknown): ChatStatus {
  if (view?.status === "streaming") return "streaming";
  if (view?.status === "submitted" || local.openRequests > 0) return "submitted";
  return error === undefined ? "ready" : "error";
}
