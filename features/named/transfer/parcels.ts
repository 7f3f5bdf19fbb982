/**
 * A parcel is import data on its way to a worker. Data too large for a message goes through the store, as a record with
 * a reserved name.
 */
import { MeshError } from "../../../base/api/actor/errors.ts";
import { type AgentStore, RESERVED_PREFIX, type StoreAccess } from "../stores/store.ts";

/** The reserved kind under which parcels are stored. */
export const PARCELS: string = `${RESERVED_PREFIX}import`;

/** Bytes, or the name under which the store has them. */
export type Parcel = Uint8Array | string;

/** The bytes of a parcel. Rejects with MESH_IMPORT if the store no longer has the parcel. */
export async function openParcel(store: StoreAccess, parcel: Parcel): Promise<Uint8Array> {
  const bytes = typeof parcel === "string" ? (await store.load([parcel]))[0]?.record : parcel;
  if (bytes !== undefined) return bytes;
  throw new MeshError(
    "MESH_IMPORT",
    "compact removed the import's temporary copy of this agent; import the agent again",
  );
}

/** Deletes a parcel from the store, if it is there. Rejects with the store's error. */
export async function removeParcel(store: AgentStore, name: string): Promise<void> {
  const [stored] = await store.load([name]);
  if (stored !== undefined)
    await store.swap([{ name, expected: stored.record, record: undefined }]);
}

/** Removes the parcels that an interrupted import has left. */
export async function removeAllParcels(store: AgentStore): Promise<void> {
  let names = await store.names(PARCELS, undefined, 64);
  for (; names.length > 0; names = await store.names(PARCELS, names.at(-1), 64))
    for (const name of names) await removeParcel(store, name);
}
