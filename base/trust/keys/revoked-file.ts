import { existsSync } from "node:fs";
import { MeshError } from "../../api/actor/errors.ts";
import { type Certificate, readCertificate } from "../crypto/certificate.ts";
import { NOTHING_REVOKED, type RevocationList, readRevocations } from "../crypto/revocation.ts";
import { verifierOf } from "../crypto/signatures.ts";
import type { Identities } from "./identity-file.ts";
import { readKeys } from "./key-files.ts";

/** Reads the revocation list of these identities. Throws MESH_KEYS unless their root signed it. */
export function readRevokedFile(
  path: string,
  { meshId, root }: Pick<Identities, "meshId" | "root">,
): RevocationList {
  if (!existsSync(path)) return NOTHING_REVOKED;
  const verifier = verifierOf((readCertificate(root) as Certificate).publicKey);
  const list =
    verifier === undefined ? "signature" : readRevocations(readKeys(path), meshId, verifier);
  if (typeof list !== "string") return list;
  throw new MeshError("MESH_KEYS", `${path}: expected a list that the root signed: ${list}`);
}
