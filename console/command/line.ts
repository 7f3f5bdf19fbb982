/**
 * A connection from a front end to a mesh, either in this process or through the control socket. Both kinds run the
 * same commands and return the same data.
 */

import { randomUUID } from "node:crypto";
import { UnknownActorError } from "../../base/api/actor/errors.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { didYouMean } from "../../base/coordination/nearest.ts";
import { withTreeName } from "../../base/coordination/topology/address.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import { applyMemberChanges } from "../dashboard/tree-names.ts";
import { visibleTo } from "../operator/error-visibility.ts";
import { operatorOf, RefusedError } from "../operator/role.ts";
import { declaredNamesOf, MemberFollower } from "../process/member-follower.ts";
import { UsageError } from "../terminal/exit.ts";
import { toPlain } from "../terminal/plain.ts";
import {
  type Command,
  type CommandWatch,
  checkArguments,
  type MeshCommand,
  type MeshSession,
} from "./command.ts";
import { isFreePlace } from "./free-place.ts";
import type { CommandStreams, LaterResult, MeshConnection, Size } from "./mesh-connection.ts";
import { checkNamedFiles } from "./named-file.ts";
import { actOf, withNearAlarm } from "./operator-acts.ts";
import { followed } from "./undo-entries.ts";

/** The error message for a CLI-only command that was sent to a mesh. */
export function elsewhere({ name }: Command): string {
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
  streams?: CommandStreams,
  onLater?: (later: LaterResult) => void,
): Promise<unknown> {
  const command = meshCommandNamed(commands, name);
  if (command.streams !== undefined && streams === undefined)
    throw new UsageError(elsewhere(command));
  const args = checkArguments(command, given);
  signal.throwIfAborted();
  const onPlainLater: MeshSession["onLater"] =
    onLater && (({ title, data }) => onLater({ title, data: data.then(toPlain) }));
  const running = throughAuthorizer({ mesh, watch }, command, args, async () => {
    // The caller may have disconnected while asked for a step-up.
    signal.throwIfAborted();
    const request = { commands, mesh, signal, tell, watch, streams, onLater: onPlainLater };
    return performOnMesh(request, command, args, order);
  });
  // Do not make the caller wait for work that cannot be cancelled: its worker may hang.
  return untilAborted(watch ? visibleTo(watch.caller.role, running) : running, [signal]);
}

/** Runs `stop` while there is no mesh yet: validates and authorizes it as {@link runOnMesh} does, and calls `abort`. */
export function stopStartingMesh(
  commands: readonly Command[],
  given: Readonly<Record<string, unknown>>,
  watch: CommandWatch | undefined,
  abort: () => void,
): Promise<unknown> {
  const command = meshCommandNamed(commands, "stop");
  return throughAuthorizer({ watch }, command, checkArguments(command, given), async () => {
    // The request is answered first.
    setImmediate(abort);
    return { stopping: true, pid: process.pid };
  });
}

async function throughAuthorizer(
  { mesh, watch }: Partial<Pick<MeshSession, "mesh" | "watch">>,
  command: MeshCommand,
  args: Record<string, unknown>,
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
    checkNamedFiles(command, args, caller, mesh?.dataDir);
  } catch (error) {
    throw error instanceof RefusedError ? authorizer.refuseCommand(error, caller, step) : error;
  }
  return authorizer.run(caller, step, act, (data) => command.failed(data));
}

/** Nested commands share the order id of the outer command. */
function performOnMesh(
  request: Omit<MeshSession, "perform">,
  outer: MeshCommand,
  outerArgs: Record<string, unknown>,
  order: string = randomUUID(),
): Promise<unknown> {
  const { commands, mesh, signal, watch } = request;
  const who = operatorOf(watch?.caller);
  const isFirst = watch?.authorizer.logins.isEnrolled === false;
  const takesBack = outer.name === "undo";
  const run = async (command: MeshCommand, given: typeof outerArgs, isRecorded: boolean) => {
    const args = withTreeNames(mesh, command, given);
    mesh.threats.act({ ...actOf(mesh, command, args, who, isFirst), order, takesBack });
    const act = (): Promise<unknown> => command.run({ ...request, perform }, args);
    const data = isRecorded ? followed(mesh, command, { args, order }, act, signal) : act();
    return toPlain(withNearAlarm(mesh, command, args, who, await data));
  };
  const perform: MeshSession["perform"] = async (name, given) => {
    const command = meshCommandNamed(commands, name);
    const args = checkArguments(command, given);
    const asked = { mesh, watch: watch && { ...watch, isWatch: false } };
    // The steps of an undo are not recorded as changes.
    return throughAuthorizer(asked, command, args, () => run(command, args, !takesBack));
  };
  // A task of an A2A client is traffic of the mesh, not an operator's change.
  return run(outer, outerArgs, watch?.caller.face !== "a2a");
}

/** The arguments with the tree's names for numeric addresses, so that commands can compare them with what the mesh reports. */
function withTreeNames(
  { topology }: Mesh,
  { parameters }: MeshCommand,
  args: Record<string, unknown>,
): Record<string, unknown> {
  if (topology.tree === undefined) return args;
  const named = (value: unknown): unknown => {
    if (Array.isArray(value)) return value.map(named);
    if (typeof value !== "string") return value;
    // It would get the name of its last member, whose key may be in another place by now.
    if (isFreePlace(topology, value))
      throw new UnknownActorError(value, "an agent or a cluster, but this place is vacant");
    return withTreeName(topology, value);
  };
  const isAddress = (name: string): boolean =>
    ["address", "worker"].includes(String(parameters[name]?.complete));
  return Object.fromEntries(
    Object.entries(args).map(([name, value]) => [name, isAddress(name) ? named(value) : value]),
  );
}

/** The size of a running mesh. */
export function sizeOf(mesh: Mesh): Size {
  const { sectors, startingClusters: clustersPerSector, agentsPerCluster } = mesh.topology;
  const kinds = mesh.named?.kinds.map(({ name }) => name);
  const remoteKinds = [...(mesh.devices?.kinds.keys() ?? [])];
  const workers = mesh.status().workers.length;
  const services = [...(mesh.devices?.kinds.values() ?? [])].flatMap(({ name, http, docker }) =>
    docker === undefined
      ? Object.keys(http?.members ?? {}).map((key) => `${name}:${key}`)
      : [...(mesh.devices?.services?.states().keys() ?? [])].filter((each) =>
          each.startsWith(`${name}:`),
        ),
  );
  return {
    sectors,
    clustersPerSector,
    agentsPerCluster,
    workers,
    ...(mesh.topology.tree && { tree: declaredNamesOf(mesh.topology.tree) }),
    ...(kinds && { kinds }),
    ...(remoteKinds.length > 0 && { remoteKinds }),
    ...(services.length > 0 && { services }),
  };
}

/** A connection to a mesh in this process. */
export function localLine(
  mesh: Mesh,
  commands: readonly Command[],
  watch?: CommandWatch,
): MeshConnection {
  // An in-process connection is never lost.
  const never = new AbortController().signal;
  const call: MeshConnection["call"] = (
    command,
    args,
    signal = never,
    onProgress,
    order,
    streams,
    onLater,
  ) => runOnMesh(commands, mesh, command, args, signal, onProgress, watch, order, streams, onLater);
  const again = watch && { ...watch, isWatch: true };
  const size = sizeOf(mesh);
  const follower = new MemberFollower(mesh.topology.tree);
  return {
    size,
    pid: process.pid,
    gone: never,
    call,
    watch(command, args, everyMs, onData, onFailure) {
      const look = (): Promise<unknown> =>
        runOnMesh(commands, mesh, command, args, never, undefined, again);
      return repeat(look, everyMs, onData, onFailure);
    },
    async updateMembers() {
      const changes = follower.next();
      if (size.tree?.live !== undefined) applyMemberChanges(size.tree, changes);
      return changes.length > 0;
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
