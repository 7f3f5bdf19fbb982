/** `set-secret`: gives a stopped mesh in PostgreSQL another join secret. */
import { systemClock } from "../../../base/platform/clock.ts";
import { readStore } from "../../../base/platform/databases/store-plan.ts";
import { type FrontEndCommand, frontEndCommand } from "../../command/command.ts";
import { textOption } from "../../command/parameters.ts";
import { usageError } from "../../terminal/exit.ts";

/** What `set-secret --json` prints. */
interface Outcome {
  readonly mesh: string;
  /** False if the mesh had this secret already. */
  readonly replaced: boolean;
}

/** `set-secret [--store URL] [--mesh-name NAME]`. */
export const setSecretCommand: FrontEndCommand = frontEndCommand({
  name: "set-secret",
  help: "Give a stopped mesh in PostgreSQL the join secret in MESH_JOIN_SECRET.",
  details:
    "Stop all nodes first. The earlier secret is not needed, and all data is kept. Afterwards, a node with the " +
    "earlier secret and a new data directory is refused.",
  parameters: {
    store: textOption("url", "a URL", "the mesh's PostgreSQL database (default: MESH_STORE)"),
    meshName: textOption("name", "a name", "name of the mesh (default: MESH_MESH_NAME, or mesh)"),
  },
  examples: ["set-secret --store postgres://mesh@127.0.0.1/mesh"],
  run: async (
    { env },
    { store = env.MESH_STORE, meshName: mesh = env.MESH_MESH_NAME ?? "mesh" },
  ): Promise<Outcome> => {
    const plan = readStore(store, env);
    if (plan === undefined)
      throw usageError("set-secret", "expected the database's URL in --store or MESH_STORE");
    const secret = env.MESH_JOIN_SECRET;
    if (!secret)
      throw usageError(
        "set-secret",
        "expected the new secret in MESH_JOIN_SECRET: openssl rand -hex 32",
      );
    const { replaceSecret } = await import(
      "../../../features/network/nodes/postgres/mesh-secret.ts"
    );
    return { mesh, replaced: await replaceSecret(plan, mesh, secret, systemClock.dateMs()) };
  },
  render: ({ mesh, replaced }: Outcome) =>
    replaced
      ? `Replaced the join secret of ${mesh}. Start its nodes with this MESH_JOIN_SECRET`
      : `${mesh} already has this join secret`,
});
