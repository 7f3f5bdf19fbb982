import { whenFree } from "../../base/platform/deploys.ts";
import type { MeshCommand, OfflineSession } from "../command/command.ts";
import { dataFolder, type FrontEnd } from "../command/front-end.ts";
import type { CommandStreams } from "../command/mesh-connection.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { ownerOf } from "../operator/role.ts";
import type { NoMeshError } from "../terminal/exit.ts";
import { toPlain } from "../terminal/plain.ts";
import { Ticker } from "../terminal/progress.ts";
import { hasAudit } from "./audit/audit-file.ts";
import { AuditLog } from "./audit/audit-log.ts";
import { readLog } from "./data/stored-conflicts.ts";

/** How long an offline command waits for the audit log's lock, ms. */
const LOCK_WAIT_MS = 10_000;

/** The command's data. Rejects with `noMesh` if it requires a running mesh with these arguments. */
export async function runOffline(
  frontEnd: FrontEnd,
  command: MeshCommand,
  args: Record<string, unknown>,
  noMesh: NoMeshError,
  streams?: CommandStreams,
): Promise<unknown> {
  const ticker = frontEnd.stderr.isTTY === true ? new Ticker(frontEnd.stderr) : undefined;
  const { env } = frontEnd;
  const dataDir = dataFolder(frontEnd, frontEnd.data);
  const session: OfflineSession = {
    env,
    cwd: frontEnd.cwd,
    streams,
    readLog: (read) => readLog(dataDir, env, read),
    tell: ticker && ((progress) => ticker.show(progress)),
  };
  const act = async (): Promise<unknown> => {
    const offline = command.withoutMesh?.(dataDir, args, session);
    if (offline === undefined) throw noMesh;
    return toPlain(await offline);
  };
  let authorizer: Authorizer | undefined;
  try {
    // A change is recorded in the audit log, if the data directory has one.
    if (!command.changesWith(args) || !hasAudit(dataDir)) return await act();
    authorizer = new Authorizer({ dataDir });
    const audit = { dataDir, env, nowMs: authorizer.wallMs };
    authorizer.auditLog = await whenFree(
      () => AuditLog.open(audit),
      "MESH_DATA_IN_USE",
      LOCK_WAIT_MS,
    );
    const step = { command: command.name, args, need: command.needOf(args), changes: true };
    return await authorizer.run(ownerOf("offline"), step, act, (data) => command.failed(data));
  } finally {
    authorizer?.closeLog();
    ticker?.done();
  }
}
