import { randomBytes } from "node:crypto";
import { type ActorRef, type Behavior, defineAgent, ready } from "../../index.ts";

/** Gives a document its size in bytes and its neighbor. Without those, the message is an edit. */
export type DocumentMessage = { readonly bytes: number; readonly next: number } | undefined;

interface Document {
  edits: number;
  next: number;
  body: Uint8Array;
}

/** Changes a byte for each edit, and passes the edit on. */
export const document: Behavior<Document, DocumentMessage> = defineAgent({
  init: (): Document => ({ edits: 0, next: 0, body: new Uint8Array(0) }),
  receive(state, message: DocumentMessage, ctx) {
    if (message !== undefined) {
      state.next = message.next;
      state.body = new Uint8Array(randomBytes(message.bytes));
      return;
    }
    state.body[state.edits++ % state.body.length]++;
    ctx.tell(state.next as ActorRef, undefined);
  },
  snapshot: (state) => state,
  restore: (state) => state as Document,
});

/** Answers with the next number, which requires a write. */
export const counter: Behavior<{ last: number }, undefined, number> = defineAgent({
  init: () => ({ last: 0 }),
  receive: (state) => ready(++state.last),
  snapshot: (state) => state,
  restore: (state) => state as { last: number },
});
