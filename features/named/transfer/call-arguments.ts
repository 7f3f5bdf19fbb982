import { isCall } from "../../../base/api/named/call.ts";
import { removeArguments } from "../arguments/argument-store.ts";
import { fieldsOf, headerOf } from "../calls/call-header.ts";
import type { AgentStore } from "../stores/store.ts";

/** Deletes the large arguments that the store has for these messages. Rejects with the store's error. */
export async function removeArgumentsOf(
  store: AgentStore,
  messages: readonly unknown[],
): Promise<void> {
  for (const message of messages) {
    const id = isCall(message) ? fieldsOf(headerOf(message)).storedArguments : undefined;
    if (id === undefined) continue;
    await removeArguments(store, id, (name, expected) =>
      store.swap([{ name, expected, record: undefined }]),
    );
  }
}
