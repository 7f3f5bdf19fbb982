/** A node's on-disk record of key revocations and renewals, so that it enforces them even as the last node left. */

import { existsSync } from "node:fs";
import { MeshError } from "../../api/actor/errors.ts";
import type { KeyOrder } from "../../api/services/trust-types.ts";
import { replaceFile } from "../../platform/files/atomic-write.ts";
import { whileLocked } from "../../platform/locks/directory-lock.ts";
import { readCertificate } from "../crypto/certificate.ts";
import { checkUnderRoot } from "../crypto/certificate-chain.ts";
import { joinKeyOrders } from "../crypto/key-orders.ts";
import { isSignedBy, readWord, signWord, type WordKey } from "../crypto/signed-message.ts";
import type { Identities } from "./identity-file.ts";
import { type KeyPaths, readKeys } from "./key-files.ts";

const ABOUT = "keys/orders";

type OfMesh = Pick<Identities, "meshId" | "root">;

/** Reads the recorded key commands. Throws MESH_KEYS unless a conductor of this mesh signed them. */
export function readKeyOrders({ orders: path }: KeyPaths, mesh: OfMesh): readonly KeyOrder[] {
  if (!existsSync(path)) return [];
  const bytes = signedBytes(readKeys(path), mesh);
  if (bytes !== undefined) return JSON.parse(Buffer.from(bytes).toString());
  throw new MeshError("MESH_KEYS", `${path}: expected key orders signed by a node of this mesh`);
}

/** Merges key commands into the file. */
export function addKeyOrders(
  paths: KeyPaths,
  mesh: OfMesh,
  conductor: WordKey,
  orders: readonly KeyOrder[],
): void {
  whileLocked(paths.ordersLock, () => {
    const joined = joinKeyOrders(readKeyOrders(paths, mesh), orders);
    const word = { about: ABOUT, number: 1, bytes: Buffer.from(JSON.stringify(joined)) };
    replaceFile(paths.orders, signWord(conductor, mesh.meshId, word));
  });
}

function signedBytes(signed: Uint8Array, { meshId, root }: OfMesh): Uint8Array | undefined {
  const word = readWord(signed, ABOUT);
  const last = readCertificate(word?.certificates.at(-1) ?? new Uint8Array(0));
  if (word === undefined || typeof last === "string" || last.kind !== "conductor") return undefined;
  // The signing conductor's certificate may have expired since.
  const chain = checkUnderRoot({ meshId, root }, word.certificates, last.notBeforeMs);
  if (typeof chain === "string" || !isSignedBy(chain.verifier, meshId, word)) return undefined;
  return word.bytes;
}
