/** The console of an embedded mesh, which is loaded at the first connection to its control socket. */
import type { Socket } from "node:net";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { rootSecretFault } from "../../base/trust/keys/root-proof.ts";
import type { Command, MeshSession } from "../command/command.ts";
import { sizeOf } from "../command/line.ts";
import { serveConnection } from "../control/control-connection.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { AuditLog } from "./audit/audit-log.ts";
import { COMMANDS } from "./commands.ts";

/** Serves the commands of one mesh. */
export interface EmbeddedConsole {
  /** Returns a function that closes the connection. */
  serve(socket: Socket): () => void;
  /** Closes the audit log. */
  close(): void;
}

/** Opens the audit log. If that fails, as on a full disk, it calls `warn` and keeps the entries in memory. */
export function openEmbeddedConsole(
  mesh: Mesh,
  warn: (problem: string, error: unknown) => void,
): EmbeddedConsole {
  const dataDir = mesh.dataDir as string;
  const authorizer = new Authorizer({ dataDir, rootSecretFault });
  try {
    authorizer.auditLog = AuditLog.open({ dataDir, env: process.env, nowMs: authorizer.wallMs });
    authorizer.shareWith(mesh.audits);
  } catch (error) {
    warn("commands are audited in memory only", error);
  }
  const commands = COMMANDS.map(withoutStop);
  const shared =
    mesh.nodes &&
    authorizer.credentials.share(mesh.nodes.credentials, (text) =>
      warn("the console has a problem", text),
    );
  const ready = Promise.resolve(shared).then(() => mesh);
  const options = { commands, mesh: ready, authorizer };
  return {
    serve: (socket) => serveConnection(socket, { ...options, size: sizeOf(mesh) }),
    close: () => authorizer.closeLog(),
  };
}

/** The program would be left serving requests without its mesh. */
function withoutStop(command: Command): Command {
  if (command.needs !== "mesh" || command.endsMesh === undefined) return command;
  return {
    ...command,
    async run(session: MeshSession, args: Record<string, unknown>) {
      if (!command.endsMesh?.(args)) return command.run(session, args);
      throw new ConsoleError(
        "CONSOLE_EMBEDDED",
        `${command.name}: this mesh belongs to the program in process ${process.pid}; ` +
          `${command.name === "backup" ? "for a final backup, run freeze and backup, and then " : ""}stop that program, such as with: kill ${process.pid}`,
      );
    },
  };
}
