import { patchedState, withState } from "../state/patches.ts";
import { isPatched, readHead, withBody } from "../state/record.ts";
import { agentDamaged, isDamaged } from "../stores/damage.ts";
import type { StoreAccess } from "../stores/store.ts";
import type { WorkerParts } from "../worker-parts.ts";

/**
 * Reads from the store what a record lacks: its body, or the state that its patches apply to. Rejects with the store's
 * error. Resolves to a function that returns the whole record, or throws if the store did not have that data.
 */
export async function completed(
  { store, codec }: Pick<WorkerParts, "store" | "codec">,
  record: Uint8Array,
): Promise<() => Buffer> {
  const { name, revision, isBodyInStore, stateAt } = readHead(record);
  const own = Buffer.from(record.buffer, record.byteOffset, record.length);
  const lacks = (): never => {
    throw new Error(`the store lacks the state of ${name} for revision ${revision}`);
  };
  const damaged = (): never => {
    throw agentDamaged(name);
  };
  if (isBodyInStore) {
    const body = await store.loadBody(name, revision);
    if (isDamaged(body)) return damaged;
    return () => (body === undefined ? lacks() : withBody(own, body));
  }
  if (!isPatched(record)) return () => own;
  const stored = await storedRecord(store, name);
  if (isDamaged(stored)) return damaged;
  return () => {
    const base = readHead(stored ?? lacks());
    const state = (stored as Uint8Array).subarray(base.stateAt);
    const patched = patchedState(codec, state, base.revision, own.subarray(stateAt));
    return withState(own, codec.view(codec.encode(patched, "state")));
  };
}

/**
 * Reads an agent's whole record from the store. A concurrent save deletes the earlier body, so if the body is missing,
 * the record is read again. Resolves to `DAMAGED` if either part is.
 */
export async function storedRecord(
  store: StoreAccess,
  name: string,
): Promise<Uint8Array | undefined> {
  for (let missing = -1; ;) {
    const record = (await store.load([name]))[0]?.record;
    if (isDamaged(record)) return record;
    const head = record && readHead(record);
    if (!record || !head?.isBodyInStore) return record;
    if (head.revision === missing) return undefined;
    const body = await store.loadBody(name, head.revision);
    if (body !== undefined) return isDamaged(body) ? body : withBody(record, body);
    missing = head.revision;
  }
}
