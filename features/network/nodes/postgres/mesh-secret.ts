/** The join secret of a mesh in PostgreSQL: generating one, and replacing it without losing what it has signed. */
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { NodeOptions } from "../../../../base/api/mesh/node-api.ts";
import { parseJson } from "../../../../base/coordination/primitives/values.ts";
import { schemaVersion } from "../../../../base/platform/databases/postgres-migrations.ts";
import type { StorePlan } from "../../../../base/platform/databases/store-plan.ts";
import { joinedRoot, joinSecretFile } from "../../../../base/trust/authority/join-secret.ts";
import { ephemeralConductor } from "../../../../base/trust/authority/session-issuer.ts";
import { readWord, signWord, type WordKey } from "../../../../base/trust/crypto/signed-message.ts";
import { ANYWHERE, keptName, logName, recordName, signedRecord } from "../transport/signed-bus.ts";
import { MeshDatabase } from "./mesh-database.ts";
import { NODES_SCHEMA, SQL } from "./schema.ts";

const JOIN_SECRET = "join-secret";

/** What a node signs stored values with. */
export interface StoreSigner {
  readonly meshId: Uint8Array;
  readonly key: WordKey;
}

/** The public fingerprint of a secret or of keys, as in the mesh's row. Empty if trust is off. */
export function ownerOf(signer: Pick<StoreSigner, "meshId"> | undefined): string {
  return Buffer.from(signer?.meshId ?? []).toString("hex");
}

/**
 * The secret for a node that was given none: the one in the database, which a new mesh generates. Undefined if the file
 * in the home directory applies.
 */
export async function generatedSecret(
  database: MeshDatabase,
  { join, sharedStore }: NodeOptions,
): Promise<string | undefined> {
  const [row] = await database.query(SQL.mesh);
  if (row !== undefined) return database.secret(JOIN_SECRET);
  if (sharedStore === "jetstream" || (join !== undefined && existsSync(joinSecretFile())))
    return undefined;
  return database.addSecret(JOIN_SECRET, randomBytes(32).toString("hex"));
}

/** Whether `owner` is the fingerprint of the secret in the database. */
export async function isGenerated(database: MeshDatabase, owner: string): Promise<boolean> {
  const secret = await database.secret(JOIN_SECRET);
  return secret !== undefined && ownerOf(joinedRoot({ secret, mesh: database.mesh }, {})) === owner;
}

/**
 * Gives a stopped mesh another secret, and resolves with false if it had that one already. Rejects with MESH_STORE if
 * the database is not the mesh's shared store, or like {@link replaceOwner}.
 */
export function replaceSecret(
  plan: StorePlan,
  mesh: string,
  secret: string,
  nowMs: number,
): Promise<boolean> {
  const { meshId, signer, chain } = ephemeralConductor(nowMs, joinedRoot({ secret, mesh }, {}));
  return MeshDatabase.use(plan, mesh, async (database) => {
    const hasTables = (await schemaVersion(database.client, NODES_SCHEMA)) > 0;
    const [row] = hasTables ? await database.query(SQL.mesh) : [];
    if (row?.shared_store !== "postgres")
      throw new MeshError(
        "MESH_STORE",
        `store ${plan.shown} has no leases of a mesh named ${mesh}: check the URL and --mesh-name`,
      );
    await replaceOwner(database, row.owner as string, {
      meshId,
      key: { signer, certificates: [chain[1]] },
    });
    return row.owner !== ownerOf({ meshId });
  });
}

/**
 * Makes `signer` the mesh's owner in place of `formerOwner`, and signs all leases, handoffs and journal copies again,
 * in one transaction. Otherwise nodes would discard them as forged. Rejects with MESH_OTHER_MESH, and changes nothing,
 * if a node runs or another process has set a third owner.
 */
export async function replaceOwner(
  database: MeshDatabase,
  formerOwner: string,
  signer: StoreSigner | undefined,
): Promise<void> {
  const owner = ownerOf(signer);
  const running = await database.runningNode();
  await database.transaction(async () => {
    const [row] = await database.query(`${SQL.mesh} FOR UPDATE`);
    if (row.owner === owner) return;
    if (running !== undefined || row.owner !== formerOwner)
      throw new MeshError(
        "MESH_OTHER_MESH",
        `the mesh named ${database.mesh} is running on ${running?.name ?? "another node"} with another join secret, keys or trust ` +
          "level. To join it, use its keys and its MESH_JOIN_SECRET, or none if it has none. To replace them, stop all its nodes first. Give another mesh its own name (nodes.mesh, --mesh-name)",
      );
    await signRecords(database, signer);
    await signValues(database, formerOwner !== "", signer);
    await database.query(SQL.setOwner, owner);
    await database.query(SQL.deleteSecret, JOIN_SECRET);
  });
}

async function signRecords(database: MeshDatabase, signer: StoreSigner | undefined): Promise<void> {
  for (const row of await database.query(SQL.records, "%")) {
    const stored = parseJson(row.value as string);
    if (stored === undefined) continue;
    const { seal: _, ...record } = Object(stored);
    const [about, number] = [recordName(row.key as string), Number(row.revision) - 1];
    const signed =
      signer &&
      signedRecord(record, (bytes) =>
        signWord(signer.key, signer.meshId, { about, number, bytes }),
      );
    await database.query(SQL.setRecord, row.key as string, JSON.stringify(signed ?? record));
  }
}

async function signValues(
  database: MeshDatabase,
  wereSigned: boolean,
  signer: StoreSigner | undefined,
): Promise<void> {
  function signed(stored: Uint8Array, about: string, number: number): Uint8Array {
    const word = wereSigned ? readWord(stored, about) : { about, number, bytes: stored };
    if (word === undefined) return stored;
    return signer === undefined ? word.bytes : signWord(signer.key, signer.meshId, word);
  }

  for (const row of await database.query(SQL.handoffNames)) {
    const name = row.name as string;
    const [{ bytes }] = await database.query(SQL.kept, [name]);
    const value = signed(bytes as Uint8Array, keptName(name), 0);
    await database.query(SQL.keep, [name], [0], [value.length], value);
  }
  for (const row of await database.query(SQL.logs)) {
    const log = row.log as string;
    for (let next = 1; ;) {
      const page = await database.query(SQL.entries, log, next);
      if (page.length === 0) break;
      const numbers = page.map(({ number }) => Number(number));
      const values = page.map(({ bytes }) => signed(bytes as Uint8Array, logName(log), ANYWHERE));
      await database.query(SQL.setEntries, log, numbers, values);
      next = (numbers.at(-1) as number) + 1;
    }
  }
}
