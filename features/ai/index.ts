/** `mesh-30k/ai`: durable agents and chats on the AI SDK. The chats' hook for React is in `mesh-30k/ai/react`. */
export { addMessage } from "./actions.ts";
export type { AnswerEnd, RespondRequest } from "./answer.ts";
export {
  CHAT_ACTIONS,
  type ChatActions,
  type ChatDefinition,
  type ClientToolActions,
  defineChat,
} from "./define-chat.ts";
export { durable } from "./durable.ts";
export type { RespondOptions } from "./generation.ts";
export type {
  ApproveRequest,
  ChatView,
  RegenerateRequest,
  SendRequest,
  ToolOutputRequest,
  ViewRequest,
} from "./protocol.ts";
export type { DurableContext } from "./step-runner.ts";
export type { ChatFields } from "./thread.ts";
export type { AnswerUsage } from "./transcript.ts";
