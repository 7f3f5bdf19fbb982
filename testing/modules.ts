import { MeshError } from "../base/api/actor/errors.ts";
import type { Clock, Log } from "../base/api/actor/ports.ts";
import type { AgentModule } from "../base/api/mesh/agent-api.ts";
import * as model from "../features/named/llm/thread-model.ts";
import { type MainServers, mainServer } from "../features/named/main-requests.ts";
import type { MistakeListener } from "../features/named/mistakes.ts";
import { type NamedModuleOptions, namedBytes } from "../features/named/module-options.ts";
import { namedBehavior } from "../features/named/named-agent.ts";
import type { AgentStore } from "../features/named/stores/store.ts";
import type { Settings } from "../runtime/config/options.ts";
import { behaviorOf, type MainModule } from "../runtime/modules/behavior-modules.ts";
import type { Code } from "./options.ts";
import { sharedObjectCheck } from "./shared-objects.ts";

/** What the modules need of the machine. */
interface ModulePorts {
  readonly settings: Settings;
  readonly time: Clock;
  readonly log: Log;
  readonly store: AgentStore;
  readonly onMistake?: MistakeListener | undefined;
}

/** The user's definitions as the modules of a mesh, in the order of `settings.modules`. `servers` answer named agents. */
export function mainModules(
  { agent, kinds }: Code,
  { settings, time: clock, log, store, onMistake }: ModulePorts,
  servers: Omit<MainServers, "store">,
): readonly MainModule[] {
  const { topology, workers, moduleOptions } = settings;
  const modules = [agent, kinds && namedModule(kinds, store, servers, onMistake)].filter(
    (each) => each !== undefined,
  );
  const call = (): Promise<never> =>
    Promise.reject(new MeshError("MESH_NO_DESK", "the main thread runs no agents"));
  return modules.map((module, place) => {
    const options = moduleOptions[place];
    const shared = new SharedArrayBuffer(module.sharedBytes?.(options, topology, workers + 1) ?? 0);
    const host = {
      thread: 0,
      topology,
      clock,
      log,
      shared,
      call,
      roles: settings.moduleRoles?.[place],
    };
    const behavior = behaviorOf("the module", module, options, host);
    return { module, shared, behavior };
  });
}

function namedModule(
  kinds: object,
  store: AgentStore,
  servers: Omit<MainServers, "store">,
  onMistake: MistakeListener | undefined,
): AgentModule {
  const checks = { inspectState: sharedObjectCheck(), onMistake };
  return {
    sharedBytes: (options, topology, threads) =>
      namedBytes(options as NamedModuleOptions, topology, threads, model),
    createAgent: (options, host) =>
      namedBehavior(kinds, host, options as NamedModuleOptions, model, checks),
    attend: model.attendWithModel(mainServer({ ...servers, store })),
  };
}
