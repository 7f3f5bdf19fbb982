import { RoleBehaviors } from "../../actors/cell/role-behaviors.ts";
import {
  type BehaviorCatalog,
  behaviorKey,
  type Origin,
} from "../../actors/lifecycle/resource-snapshots.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { checkBehavior } from "../../base/api/actor/behavior-check.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { AgentHost, AgentModule } from "../../base/api/mesh/agent-api.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { createLog } from "../../base/platform/logging/log.ts";
import { loadErrorText } from "../../base/platform/modules/load-error.ts";
import { importUserModule, prepareLoader } from "../../base/platform/modules/user-module.ts";
import { codeUrl } from "../../base/platform/package-files.ts";
import { type ExportedRoles, isReadyMade } from "../config/agent-modules.ts";
import type { TrialModule } from "./reload-preflight.ts";

/** What a module gets of its thread, and for the module of a tree, the roles that it has to export. */
export interface ModuleHost extends AgentHost {
  readonly roles?: ExportedRoles | undefined;
}

/** A module as main sees it: its exports, its behavior's settings and its shared memory. */
export interface MainModule {
  readonly module: AgentModule;
  readonly behavior: Behavior;
  readonly shared: SharedArrayBuffer;
}

/** Loads a module for a thread that runs no agent: `configure` is not called. */
export async function readBehavior(
  { url, options, roles }: TrialModule,
  topology: Topology,
  threads: number,
): Promise<MainModule> {
  const module = await importModule(url);
  const shared = new SharedArrayBuffer(module.sharedBytes?.(options, topology, threads) ?? 0);
  const call = (): Promise<never> =>
    Promise.reject(new MeshError("MESH_NO_DESK", MAIN_CALL_MESSAGE));
  // Silent, because the agents log the same lines on their own threads.
  const log = createLog({ level: "silent", file: undefined, thread: "main" });
  const host = { thread: 0, topology, clock: systemClock, log, shared, call, roles };
  return { module, behavior: behaviorOf(url, module, options, host), shared };
}

const MAIN_CALL_MESSAGE = "the main thread runs no agents and cannot call its own handlers";

/** A `configure` that has not finished after this long is reported, ms. */
export const CONFIGURE_MS = 10_000;

/**
 * Imports and configures a module, and creates its behavior. Calls `onSlow` if `configure` has not finished after
 * {@link CONFIGURE_MS}, and keeps waiting. Rejects with MeshError.
 */
export async function loadBehavior(
  url: string,
  options: unknown,
  host: ModuleHost,
  signal: AbortSignal,
  onSlow: () => void,
): Promise<Omit<MainModule, "shared">> {
  const module = await importModule(url);
  const timer = setTimeout(onSlow, CONFIGURE_MS);
  try {
    await module.configure?.(options, { signal });
  } catch (cause) {
    if (cause instanceof MeshError) throw cause;
    const reason = loadErrorText(cause);
    throw new MeshError("MESH_AGENT_MODULE", `agent: configure of ${url} threw: ${reason}`, {
      cause,
    });
  } finally {
    clearTimeout(timer);
  }
  return { module, behavior: behaviorOf(url, module, options, host) };
}

/** Catalogs every behavior that the modules export, so that a child can be recreated on another thread. */
export function catalogOf(modules: readonly AgentModule[]): BehaviorCatalog {
  const origins = new Map<Behavior, Origin>();
  const behaviors = new Map<string, Behavior>();
  for (const [module, exported] of modules.entries()) {
    for (const [name, value] of Object.entries(exported)) {
      if (!isBehavior(value)) continue;
      behaviors.set(behaviorKey({ module, name }), value);
      // A behavior that several modules export can be loaded from any of them.
      if (!origins.has(value)) origins.set(value, { module, name });
    }
  }
  return { origins, behaviors };
}

/** Loads the package and the loaders that these modules need, but none of their code. {@link loadBehavior} reports errors. */
export async function prepareImports(urls: readonly string[]): Promise<void> {
  if (urls.every(isReadyMade)) return;
  await Promise.allSettled([importModule(codeUrl("index.ts").href), ...urls.map(prepareLoader)]);
}

function importModule(url: string): Promise<AgentModule> {
  return importUserModule(url, "agent");
}

/** A module's behavior for one thread. Throws MESH_AGENT_MODULE if it has none. */
export function behaviorOf(
  url: string,
  module: AgentModule,
  options: unknown,
  host: ModuleHost,
): Behavior {
  if (host.roles !== undefined) return roleBehaviorsOf(url, module, host.roles);
  const behavior = module.createAgent?.(options, host) ?? module.default;
  if (!isBehavior(behavior)) {
    const hint = Object.values(module).some(isBehavior)
      ? "; for the behaviors that it exports by name, set the option tree"
      : "";
    throw new MeshError(
      "MESH_AGENT_MODULE",
      `agent: expected ${url} to export a behavior by default (defineAgent({ init, receive }))${hint}`,
    );
  }
  // A module need not use `defineAgent`.
  checkBehavior(behavior, "the behavior", module.createAgent !== undefined);
  return behavior;
}

function roleBehaviorsOf(url: string, module: AgentModule, roles: ExportedRoles): RoleBehaviors {
  const exported = new Map(Object.entries(module).filter(([, value]) => isBehavior(value)));
  const behaviorOfRole = ([role, path]: [string, string]): [string, Behavior] => {
    const behavior = exported.get(role);
    if (behavior === undefined) {
      const found = exported.size === 0 ? "no behavior" : [...exported.keys()].join(", ");
      throw new MeshError(
        "MESH_AGENT_MODULE",
        `${path}: expected ${url} to have \`export const ${role} = defineAgent({ init, receive })\`, but it exports ${found}`,
      );
    }
    checkBehavior(behavior, `the behavior ${role}`);
    return [role, behavior];
  };
  return new RoleBehaviors(new Map(Object.entries(roles).map(behaviorOfRole)), exported);
}

/** Whether a value has the hooks that every behavior needs. */
export function isBehavior(value: unknown): value is Behavior {
  const { init, receive } = (value ?? {}) as Partial<Behavior>;
  return typeof init === "function" && typeof receive === "function";
}
