/** `mesh-30k/ai`: chats on the AI SDK. Their hook for React is in `mesh-30k/ai/react`. */
export { addMessage } from "./actions.ts";
export type { RespondRequest } from "./answer.ts";
export { CHAT_ACTIONS, type ChatActions, type ChatDefinition, defineChat } from "./define-chat.ts";
export type { RespondOptions } from "./generation.ts";
export type {
  ApproveRequest,
  ChatView,
  RegenerateRequest,
  SendRequest,
  ViewRequest,
} from "./protocol.ts";
export type { ChatFields } from "./thread.ts";
