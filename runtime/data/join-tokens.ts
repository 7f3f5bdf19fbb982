/** The join tokens of remote kinds that were given none. */
import { randomBytes } from "node:crypto";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { RemoteKind } from "../../base/api/named/devices.ts";
import { makeFile, replaceFile } from "../../base/platform/files/atomic-write.ts";
import { decodeTextFile } from "../../base/platform/files/text-file.ts";
import { acceptsJoins, type RemoteKindPlan } from "../config/remote-kinds.ts";

const TOKEN_BYTES = 24;

/** The file that has a kind's generated token. */
export function joinTokenFile(dataDir: string, kind: string): string {
  return join(dataDir, `join-token-${kind}`);
}

/** Whether a kind's devices join with a token that the mesh generates, and so has to keep. */
export function needsStoredToken(kind: RemoteKindPlan): boolean {
  return kind.joinToken === undefined && acceptsJoins(kind);
}

/** The kinds by name. A missing token is read from the data directory, or generated and kept there. */
export function withJoinTokens(
  kinds: readonly RemoteKindPlan[],
  dataDir: string | undefined,
): Map<string, RemoteKind> {
  const tokenOf = (kind: RemoteKindPlan): string => {
    if (dataDir === undefined || !needsStoredToken(kind)) return kind.joinToken ?? newToken();
    return storedToken(joinTokenFile(dataDir, kind.name));
  };
  return new Map(kinds.map((kind) => [kind.name, { ...kind, joinToken: tokenOf(kind) }]));
}

/** Writes the tokens that all nodes share to the data directory. A database without one takes that of the directory. */
export async function shareJoinTokens(
  kinds: readonly RemoteKindPlan[],
  dataDir: string,
  database: { addSecret(name: string, secret: string): Promise<string> },
): Promise<void> {
  for (const { name } of kinds.filter(needsStoredToken)) {
    const path = joinTokenFile(dataDir, name);
    const token = await database.addSecret(
      `join-token-${name}`,
      existsSync(path) ? storedToken(path) : newToken(),
    );
    if (!existsSync(path) || storedToken(path) !== token)
      replaceFile(path, Buffer.from(`${token}\n`));
  }
}

function newToken(): string {
  // Hexadecimal, because a leading dash would read as a flag.
  return randomBytes(TOKEN_BYTES).toString("hex");
}

/** Reads a token's file, or creates it. Throws an error that names the file. */
export function storedToken(path: string): string {
  if (!existsSync(path)) makeFile(path, Buffer.from(`${newToken()}\n`));
  const token = decodeTextFile(readFileSync(path), path).trim();
  if (token !== "") return token;
  throw new MeshError("MESH_JOIN_TOKEN", `${path} is empty; delete it to get a new join token`);
}
