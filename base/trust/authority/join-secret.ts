import { hkdfSync } from "node:crypto";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { NodeOptions } from "../../api/mesh/node-api.ts";
import { makeFile } from "../../platform/files/atomic-write.ts";
import { MESH_ID_BYTES } from "../crypto/certificate.ts";
import { signerOf } from "../crypto/identity.ts";
import { SEED_BYTES } from "../crypto/signatures.ts";
import type { KeyEnvironment } from "../keys/key-files.ts";
import { randomSecret, readOwnFile } from "../keys/sealed-file.ts";
import type { PassingRoot } from "./session-issuer.ts";

/** Shortest secret, in random characters. An eavesdropper on node traffic can guess offline without a rate limit. */
const MIN_CHARACTERS = 32;

/** Path of the user's join secret. All nodes on this machine share the file; other machines need a copy. */
export function joinSecretFile(): string {
  return join(homedir(), ".mesh-30k", "join.secret");
}

/**
 * Derives the root key of a multi-node mesh from the nodes' shared secret. The secret comes from the option, from
 * MESH_JOIN_SECRET, or from a file in the user's home directory, which the first node creates.
 */
export function joinedRoot(nodes: NodeOptions, env: KeyEnvironment): PassingRoot {
  const secret = (nodes.secret ?? env.MESH_JOIN_SECRET) || secretOfUser(joinSecretFile());
  if (typeof secret !== "string" || secret.length < MIN_CHARACTERS)
    throw new InvalidOptionError(
      "nodes.secret",
      String(secret).length,
      `at least ${MIN_CHARACTERS} characters: openssl rand -hex 32`,
    );
  const derive = (purpose: string, bytes: number): Uint8Array =>
    new Uint8Array(hkdfSync("sha256", secret, nodes.mesh ?? "mesh", purpose, bytes));
  return {
    meshId: derive("mesh30k/join/mesh/1", MESH_ID_BYTES),
    signer: signerOf(derive("mesh30k/join/root/1", SEED_BYTES)),
  };
}

function secretOfUser(path: string): string {
  try {
    if (!existsSync(path))
      makeFile(path, Buffer.from(`${Buffer.from(randomSecret()).toString("base64url")}\n`));
  } catch (error) {
    throw new MeshError(
      "MESH_JOIN_SECRET",
      `${path}: cannot store the join secret here; fix the path or set MESH_JOIN_SECRET: ${error}`,
    );
  }
  return Buffer.from(readOwnFile(path)).toString().trim();
}
