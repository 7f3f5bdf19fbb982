/**
 * What main needs to know of the agent modules before the workers start. A user's module is read on a short-lived
 * thread: on main, its timers and sockets would keep the process alive after the mesh has stopped, and importing the
 * program's own file would wait for its top-level await, which waits for the mesh.
 */

import { realpathSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { RoleBehaviors } from "../../actors/cell/role-behaviors.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import type { Topology, TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { withDeadline } from "../../base/platform/promises.ts";
import {
  MAIN_BEHAVIOR,
  type NamedModuleOptions,
  namedBytes,
} from "../../features/named/module-options.ts";
import { isReadyMade, namedUrl } from "../config/agent-modules.ts";
import type { Settings } from "../config/options.ts";
import { type MainModule, readBehavior } from "./behavior-modules.ts";
import { type ModuleOutline, tryModules } from "./reload-preflight.ts";

/** If the program's own file has not finished evaluating after this long, it is awaiting the mesh, ms. */
const PROGRAM_MS = 2_000;

/** The modules by index. Rejects with MeshError when one cannot be loaded or has no behavior. */
export async function surveyModules(
  { modules, moduleOptions, moduleRoles, topology, workers }: Settings,
  shape: TopologyOptions,
  signal?: AbortSignal,
): Promise<readonly MainModule[]> {
  const threads = workers + 1;
  const all = modules.map((url, place) => ({
    url,
    options: moduleOptions[place],
    roles: moduleRoles?.[place],
  }));
  const users = all.filter(({ url }) => !isReadyMade(url));
  const outlines =
    users.length === 0
      ? []
      : await tryModules({ modules: users, topology: shape, threads }, signal);
  const outlineOf = new Map(users.map((module, i) => [module, outlines[i]]));
  return Promise.all(
    all.map((module) => {
      const { url, options } = module;
      if (url === namedUrl()) return namedModule(options as NamedModuleOptions, topology, threads);
      const outline = outlineOf.get(module);
      if (outline === undefined) return readBehavior(module, topology, threads);
      const hook = outline.attends ? "attend" : outline.hooks.find((name) => name === "weigh");
      const isProgram = isProgramFile(url);
      // An OpenTelemetry SDK belongs to its thread, so main has to import a module that registers one.
      if (hook === undefined && (isProgram || !outline.registersTelemetry))
        return placeholderModule(outline);
      const read = readBehavior(module, topology, threads);
      return isProgram ? unlessAwaiting(read, url, hook) : read;
    }),
  );
}

async function namedModule(
  options: NamedModuleOptions,
  topology: Topology,
  threads: number,
): Promise<MainModule> {
  const model = options.llm && (await import("../../features/named/llm/thread-model.ts"));
  const shared = new SharedArrayBuffer(namedBytes(options, topology, threads, model));
  return { module: {}, behavior: MAIN_BEHAVIOR, shared };
}

function placeholderModule(outline: ModuleOutline): MainModule {
  const roles = outline.roles?.map(
    ([role, members]) => [role, placeholderBehavior(members)] as const,
  );
  return {
    module: {},
    behavior:
      roles === undefined ? placeholderBehavior(outline) : new RoleBehaviors(new Map(roles)),
    shared: new SharedArrayBuffer(outline.sharedBytes),
  };
}

/** A stub with the outline's settings. Its hooks are present but throw, because they run on workers only. */
function placeholderBehavior({
  settings,
  hooks,
}: Pick<ModuleOutline, "settings" | "hooks">): Behavior {
  const elsewhere = (name: string) => (): never => {
    throw new Error(`the hook ${name} of an agent cannot run on the main thread`);
  };
  const behavior = {
    ...settings,
    ...Object.fromEntries(hooks.map((name) => [name, elsewhere(name)])),
  };
  return behavior as unknown as Behavior;
}

function isProgramFile(url: string): boolean {
  // The module or the program may not be a file.
  return attempt(() => realpathSync(fileURLToPath(url)) === realpathSync(process.argv[1]), false);
}

function unlessAwaiting(
  read: Promise<MainModule>,
  url: string,
  hook?: string,
): Promise<MainModule> {
  const text =
    `agent: ${url} is the program itself and has \`${hook}\`, which the main thread cannot import during its ` +
    "top-level await; move the agent to its own file, or call createMesh from an async function";
  return withDeadline(read, PROGRAM_MS, () => new MeshError("MESH_AGENT_MODULE", text));
}
