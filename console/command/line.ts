/**
 * A connection from a front end to a mesh, either in this process or through the control socket. Both kinds run the
 * same commands and return the same data.
 */

import { randomUUID } from "node:crypto";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { didYouMean } from "../../coordination/nearest.ts";
import { untilAborted } from "../../platform/until-aborted.ts";
import { visibleTo } from "../operator/error-visibility.ts";
import { operatorOf, RefusedError } from "../operator/role.ts";
import { UsageError } from "../terminal/exit.ts";
import { toPlain } from "../terminal/plain.ts";
import {
  type Command,
  type CommandWatch,
  checkArguments,
  type FrontEndCommand,
  type MeshCommand,
} from "./command.ts";
import type { MeshConnection } from "./mesh-connection.ts";
import { checkNamedFiles } from "./named-file.ts";
import { actOf } from "./operator-acts.ts";
import { followed } from "./undo-entries.ts";

/** The error message for a CLI-only command that was sent to a mesh. */
export function elsewhere({ name }: FrontEndCommand): string {
  return `${name}: cannot be sent to a running mesh: run it on the command line`;
}

/** Finds a mesh command by name. Throws UsageError if there is none. */
export function meshCommandNamed(commands: readonly Command[], name: string): MeshCommand {
  const command = commands.find((candidate) => candidate.name === name);
  if (command?.needs === "mesh") return command;
  if (command !== undefined) throw new UsageError(elsewhere(command));
  const names = commands.filter(({ needs }) => needs === "mesh").map((known) => known.name);
  throw new UsageError(`unknown command "${name}"${didYouMean(name, names)}`);
}

/**
 * Validates the arguments and runs a mesh command, unless threat detection refuses it. Returns plain JSON. `watch`
 * gives the caller and the gate that authorizes it. Rejects as soon as `signal` aborts; work that cannot be cancelled
 * is still recorded for `undo` and the audit log when it ends.
 */
export async function runOnMesh(
  commands: readonly Command[],
  mesh: Mesh,
  name: string,
  given: Readonly<Record<string, unknown>>,
  signal: AbortSignal,
  tell?: (progress: string) => void,
  watch?: CommandWatch,
  order?: string,
): Promise<unknown> {
  const command = meshCommandNamed(commands, name);
  const args = checkArguments(command, given);
  signal.throwIfAborted();
  const run = { commands, mesh, command, args, signal, tell, watch, order };
  const running = throughAuthorizer(run, async () => {
    // The caller may have disconnected while asked for a step-up.
    signal.throwIfAborted();
    return performOnMesh(run);
  });
  // Do not make the caller wait for work that cannot be cancelled: its shard may hang.
  return untilAborted(watch ? visibleTo(watch.caller.role, running) : running, [signal]);
}

async function throughAuthorizer(
  { mesh, command, args, watch }: Pick<Run, "mesh" | "command" | "args" | "watch">,
  act: () => Promise<unknown>,
): Promise<unknown> {
  if (watch === undefined) return act();
  const { authorizer, caller, isWatch } = watch;
  const step = {
    command: command.name,
    args,
    need: command.needOf(args),
    changes: command.changesWith(args),
    isWatch,
  };
  try {
    checkNamedFiles(command, args, caller, mesh.dataDir);
  } catch (error) {
    throw error instanceof RefusedError ? authorizer.refuseCommand(error, caller, step) : error;
  }
  return authorizer.run(caller, step, act, (data) => command.failed(data));
}

interface Run {
  readonly commands: readonly Command[];
  readonly mesh: Mesh;
  readonly command: MeshCommand;
  readonly args: Record<string, unknown>;
  readonly signal: AbortSignal;
  readonly tell: ((progress: string) => void) | undefined;
  readonly watch: CommandWatch | undefined;
  readonly order: string | undefined;
}

async function performOnMesh(run: Run): Promise<unknown> {
  const { commands, mesh, command, args, signal, tell, watch, order } = run;
  const who = operatorOf(watch?.caller);
  const isFirst = watch?.authorizer.logins.isEnrolled === false;
  // Nested commands share the order id of the outer command.
  const ordered = { order: order ?? randomUUID(), takesBack: command.name === "undo" };
  mesh.threats.act({ ...actOf(mesh, command, args, who, isFirst), ...ordered });
  const perform = async (other: string, otherArgs: Record<string, unknown>): Promise<unknown> => {
    const found = meshCommandNamed(commands, other);
    const checked = checkArguments(found, otherArgs);
    const act = async (): Promise<unknown> => {
      mesh.threats.act({ ...actOf(mesh, found, checked, who, isFirst), ...ordered });
      const run = async (): Promise<unknown> => toPlain(await found.run(session, checked));
      // The steps of an undo are not recorded as changes.
      if (ordered.takesBack) return run();
      return followed(mesh, found, { args: checked, order: ordered.order }, run, signal);
    };
    const asked = watch && { ...watch, isWatch: false };
    return throughAuthorizer({ mesh, command: found, args: checked, watch: asked }, act);
  };
  const session = { mesh, signal, commands, perform, watch, ...(tell !== undefined && { tell }) };
  const act = (): Promise<unknown> => command.run(session, args);
  // A task of an A2A client is traffic of the mesh, not an operator's change.
  if (watch?.caller.face === "a2a") return toPlain(await act());
  return toPlain(await followed(mesh, command, { args, order: ordered.order }, act, signal));
}

/** A connection to a mesh in this process. */
export function localLine(
  mesh: Mesh,
  commands: readonly Command[],
  watch?: CommandWatch,
): MeshConnection {
  const { sectors, startingClusters: clustersPerSector, agentsPerCluster } = mesh.topology;
  // An in-process connection is never lost.
  const never = new AbortController().signal;
  const call: MeshConnection["call"] = (command, args, signal = never, onProgress, order) =>
    runOnMesh(commands, mesh, command, args, signal, onProgress, watch, order);
  const again = watch && { ...watch, isWatch: true };
  return {
    size: { sectors, clustersPerSector, agentsPerCluster, workers: mesh.status().workers.length },
    pid: process.pid,
    gone: never,
    call,
    watch(command, args, everyMs, onData, onFailure) {
      const look = (): Promise<unknown> =>
        runOnMesh(commands, mesh, command, args, never, undefined, again);
      return repeat(look, everyMs, onData, onFailure);
    },
    close() {},
  };
}

/** Runs `task` now and every `everyMs`, never twice at once; a failure ends it. */
export function repeat(
  task: () => Promise<unknown>,
  everyMs: number,
  onData: (data: unknown) => void,
  onFailure: (error: unknown) => void,
): () => void {
  let running = false;
  let stopped = false;
  const turn = async (): Promise<void> => {
    if (running || stopped) return;
    running = true;
    try {
      const data = await task();
      if (!stopped) onData(data);
    } catch (error) {
      if (!stopped) onFailure(error);
      stop();
    } finally {
      running = false;
    }
  };
  const timer = setInterval(() => void turn(), everyMs);
  const stop = (): void => {
    stopped = true;
    clearInterval(timer);
  };
  void turn();
  return stop;
}
