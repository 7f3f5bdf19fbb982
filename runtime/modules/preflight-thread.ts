/** The thread on which a module is loaded first, so that its side effects reach no other thread. */
import { parentPort, workerData } from "node:worker_threads";
import { RoleBehaviors } from "../../actors/cell/role-behaviors.ts";
import type { Behavior } from "../../base/api/actor/behavior.ts";
import { memberNames } from "../../base/api/actor/behavior-check.ts";
import { describeError } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { openTelemetry } from "../../base/platform/logging/telemetry.ts";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { readBehavior } from "./behavior-modules.ts";
import type { ModuleOutline, Trial, TrialAnswer } from "./reload-preflight.ts";

async function load({ modules, topology: shape, threads }: Trial): Promise<TrialAnswer> {
  try {
    const topology = createTopology(shape);
    const hadTelemetry = (await openTelemetry()) !== undefined;
    const loaded = await Promise.all(
      modules.map((module) => readBehavior(module, topology, threads)),
    );
    // Let an unhandled rejection in the module end the thread.
    await turnOfEventLoop();
    const registersTelemetry = !hadTelemetry && (await openTelemetry()) !== undefined;
    const outlines = loaded.map(({ module, behavior, shared }) => ({
      ...(behavior instanceof RoleBehaviors ? membersOfRoles(behavior) : membersOf(behavior)),
      sharedBytes: shared.byteLength,
      attends: module.attend !== undefined,
      registersTelemetry,
    }));
    return { outlines };
  } catch (thrown) {
    const field = thrown instanceof InvalidOptionError ? thrown.field : undefined;
    const message = thrown instanceof MeshError ? thrown.message : undefined;
    return { error: describeError(thrown), message, field };
  }
}

function membersOfRoles({
  byRole,
  capabilities,
}: RoleBehaviors): Pick<ModuleOutline, "settings" | "hooks" | "roles"> {
  const roles = Array.from(byRole, ([role, behavior]) => [role, membersOf(behavior)] as const);
  return { settings: { capabilities }, hooks: roles.flatMap(([, { hooks }]) => hooks), roles };
}

/** A behavior's settings and hooks, including those inherited from its class. */
function membersOf(behavior: Behavior): Pick<ModuleOutline, "settings" | "hooks"> {
  const settings: Record<string, unknown> = {};
  const hooks: string[] = [];
  for (const name of memberNames(behavior)) {
    const value: unknown = Reflect.get(behavior, name);
    if (typeof value === "function") hooks.push(name);
    // Only what can be sent to main.
    else if (attempt(() => structuredClone([value]))) settings[name] = value;
  }
  return { settings, hooks };
}

parentPort?.postMessage({ meshTrial: await load(workerData.meshTrial as Trial) });
