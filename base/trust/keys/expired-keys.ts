import { MeshError } from "../../api/actor/errors.ts";
import type { KeyEnvironment } from "./key-files.ts";
import { KeyStore } from "./key-store.ts";

/**
 * Renews a data directory's identities if they expired while no mesh was running. With expired keys no thread would
 * trust another, and every message would be lost. Throws MESH_KEYS if they cannot be renewed.
 */
export async function renewEndedKeys(
  dataDir: string,
  env: KeyEnvironment,
  nowMs: number,
): Promise<void> {
  const store = KeyStore.open(dataDir, env);
  if (nowMs < store.endMs) return;
  try {
    await store.renew({ from: 0, to: store.identities.agents.length }, () => {}, nowMs);
  } catch (error) {
    throw new MeshError(
      "MESH_KEYS",
      `keys: expired on ${new Date(store.endMs).toISOString()}, and cannot be renewed: ${(error as Error).message}`,
      { cause: error },
    );
  }
}
