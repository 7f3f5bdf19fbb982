import { setTimeout } from "node:timers/promises";
import type { MeshError } from "../../api/actor/errors.ts";
import type { Invocation } from "../command/arguments.ts";
import { checkArguments, type MeshCommand, type OfflineSession } from "../command/command.ts";
import { dataFolder, type FrontEnd } from "../command/front-end.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { ownerOf } from "../operator/role.ts";
import type { NoMeshError } from "../terminal/exit.ts";
import { toPlain } from "../terminal/plain.ts";
import { Ticker } from "../terminal/ticker.ts";
import { hasAudit } from "./audit/audit-file.ts";
import { AuditLog, type AuditLogOptions } from "./audit/audit-log.ts";
import { readLog } from "./data/stored-conflicts.ts";

/** How long an offline command waits for the audit log's lock, and (below) the polling interval, ms. */
const LOCK_WAIT_MS = 10_000;
const POLL_MS = 50;

/** The command's data. Rejects with `noMesh` if it requires a running mesh with these arguments. */
export async function runOffline(
  frontEnd: FrontEnd,
  command: MeshCommand,
  invocation: Invocation,
  noMesh: NoMeshError,
): Promise<unknown> {
  const args = checkArguments(command, invocation.args);
  const ticker = frontEnd.stderr.isTTY === true ? new Ticker(frontEnd.stderr) : undefined;
  const { env } = frontEnd;
  const dataDir = dataFolder(frontEnd, frontEnd.data);
  const session: OfflineSession = {
    env,
    readLog: (read) => readLog(dataDir, env, read),
    ...(ticker && { tell: (progress) => ticker.show(progress) }),
  };
  const act = async (): Promise<unknown> => {
    const offline = command.withoutMesh(dataDir, args, session);
    if (offline === undefined) throw noMesh;
    return toPlain(await offline);
  };
  try {
    return await audited(command, args, { dataDir, env }, act);
  } finally {
    ticker?.done();
  }
}

/** Records an offline change in the audit log, if the data directory has one. */
async function audited(
  command: MeshCommand,
  args: Record<string, unknown>,
  { dataDir, env }: { readonly dataDir: string; readonly env: FrontEnd["env"] },
  act: () => Promise<unknown>,
): Promise<unknown> {
  if (!command.changesWith(args) || !hasAudit(dataDir)) return act();
  const authorizer = new Authorizer({ dataDir });
  authorizer.useLog(await openWhenFree({ dataDir, env, nowMs: authorizer.wallMs }));
  try {
    const step = { command: command.name, args, need: command.needOf(args), changes: true };
    return await authorizer.run(ownerOf("offline"), step, act, (data) => command.failed(data));
  } finally {
    authorizer.closeLog();
  }
}

/** Opens the audit log, retrying while another command holds it. */
async function openWhenFree(options: AuditLogOptions): Promise<AuditLog> {
  for (let waitedMs = 0; ; waitedMs += POLL_MS) {
    try {
      return AuditLog.open(options);
    } catch (error) {
      if ((error as MeshError).code !== "MESH_DATA_IN_USE" || waitedMs >= LOCK_WAIT_MS) throw error;
      await setTimeout(POLL_MS);
    }
  }
}
