/** What chats and `durable` use of the AI SDK, which is an optional peer. All of it is in both release 6 and 7. */
export type {
  ChatStatus,
  FileUIPart,
  LanguageModel,
  LanguageModelMiddleware,
  ModelMessage,
  TextUIPart,
  ToolSet,
  UIMessage,
  UIMessageChunk,
} from "ai";
export {
  APICallError,
  convertToModelMessages,
  gateway,
  getToolName,
  isToolUIPart,
  readUIMessageStream,
  streamText,
  wrapLanguageModel,
} from "ai";
