/** One part of a message's content, such as `{ type: "text", text }` or `{ type: "image_url", image_url }`. */
export interface LlmPart {
  readonly type: string;
  // biome-ignore lint/suspicious/noExplicitAny: unlike unknown, it accepts values whose type is an interface
  readonly [field: string]: any;
}

/** One message of a conversation, in the endpoint's form: with `tool_calls`, `tool_call_id` or any other field. */
export interface LlmChatMessage {
  readonly role: string;
  readonly content?: string | readonly LlmPart[] | null;
  // biome-ignore lint/suspicious/noExplicitAny: see LlmPart
  readonly [field: string]: any;
}
