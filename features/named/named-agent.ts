/**
 * The built-in agent module that runs named agents. It imports the user's kinds itself, so the journal never records
 * their file name.
 */

import type { Behavior } from "../../base/api/actor/behavior.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { AgentHost, ConfigureContext } from "../../base/api/mesh/agent-api.ts";
import { trackImport } from "../../base/platform/lazy-imports.ts";
import { loadErrorText } from "../../base/platform/modules/load-error.ts";
import { importUserModule } from "../../base/platform/modules/user-module.ts";
import { NamedHost } from "./host.ts";
import type { ThreadLimits } from "./llm/limited-request.ts";
import type { ModelPorts } from "./llm/thread-model.ts";
import { MAIN_BEHAVIOR, type ModelCode, type NamedModuleOptions } from "./module-options.ts";
import { bypassMain, remoteStore, type StoreCall } from "./stores/store-rpc.ts";
import type { TestChecks } from "./worker-components.ts";

let imported: object | undefined;
let importedModel: ModelCode | undefined;

/** Imports the kinds, and the model's client if there is a model; only workers do. */
export async function configure(options: unknown, context: ConfigureContext): Promise<void> {
  // Marks this thread as a worker. The mark is global, so `createMesh` sees it even if the kinds import another copy of
  // the package.
  Reflect.set(globalThis, Symbol.for("mesh-30k.worker"), true);
  const { kinds, llm, agentOptions } = options as NamedModuleOptions;
  if (llm !== undefined) importedModel = await trackImport(import("./llm/thread-model.ts"));
  if (kinds !== undefined) imported = await importUserModule(kinds, "kinds");
  await configureKinds(imported, agentOptions, context);
}

/**
 * Passes `agentOptions`, if given, to the function `configure` that the kinds' module exports. Rejects with
 * MESH_KINDS_MODULE.
 */
export async function configureKinds(
  kinds: object | undefined,
  options: unknown,
  context: ConfigureContext,
): Promise<void> {
  const { configure: own } = Object(kinds);
  try {
    if (options !== undefined && typeof own === "function") await own(options, context);
  } catch (cause) {
    const text = `kinds: configure threw: ${loadErrorText(cause)}`;
    throw new MeshError("MESH_KINDS_MODULE", text, { cause });
  }
}

/** The behavior of the imported kinds. */
export function createAgent(options: unknown, host: AgentHost): Behavior {
  // Frees the model slots of this thread's predecessor. With `llm`, opening the model does that.
  if (host.thread !== 0 && importedModel === undefined)
    host.call({ slot: "reset", thread: host.thread }).catch(() => {});
  const callStore = bypassMain((request) => host.call(request));
  return namedBehavior(
    imported,
    { ...host, callStore },
    options as NamedModuleOptions,
    importedModel,
  );
}

/** The behavior of named rows on one thread. */
export function namedBehavior(
  kinds: object | undefined,
  host: AgentHost & ModelPorts & { readonly callStore?: StoreCall },
  { remoteKinds, llm }: Partial<NamedModuleOptions> = {},
  modelCode?: ModelCode,
  checks?: TestChecks,
): Behavior {
  if (host.thread === 0) return MAIN_BEHAVIOR;
  const model = llm && modelCode?.openThreadModel(llm, host);
  const openLimits = async (): Promise<ThreadLimits> => {
    const code = modelCode ?? (await trackImport(import("./llm/thread-model.ts")));
    return { slots: model?.slots ?? code.openSlots(host), request: code.limitedRequest };
  };
  let opened: Promise<ThreadLimits> | undefined;
  const modelLimits = (): Promise<ThreadLimits> => {
    opened ??= openLimits();
    return opened;
  };
  const callMain = (request: unknown): Promise<unknown> => host.call(request);
  const store = remoteStore(host.callStore ?? callMain);
  const table = host.shared;
  return new NamedHost({
    kinds,
    remoteKinds,
    model,
    modelLimits,
    store,
    table,
    callMain,
    ...checks,
  }).behavior;
}
