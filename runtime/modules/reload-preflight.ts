import { Worker } from "node:worker_threads";
import type { MeshPlan } from "../../actors/thread/memory.ts";
import { type ErrorDetails, reviveError } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { loadErrorText } from "../../base/platform/modules/load-error.ts";
import { codeUrl } from "../../base/platform/package-files.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import { agentThreadFlags } from "../../base/platform/worker-flags.ts";
import type { ExportedRoles } from "../config/agent-modules.ts";

/** An agent module, or a version of one, with its options. */
export interface TrialModule {
  readonly url: string;
  readonly options: unknown;
  /** Only for the module of a tree. */
  readonly roles?: ExportedRoles | undefined;
}

/** Modules to load as a mesh would load them. */
export interface Trial extends Pick<MeshPlan, "topology" | "threads"> {
  readonly modules: readonly TrialModule[];
}

/** What a module and its behavior declare, without their code. */
export interface ModuleOutline {
  /** The behavior's properties that are not functions, such as `capabilities` and `durable`. */
  readonly settings: Readonly<Record<string, unknown>>;
  /** The names of the behavior's functions. */
  readonly hooks: readonly string[];
  /** For the module of a tree: the same two of each role. Its own `hooks` are those of all roles. */
  readonly roles?: readonly (readonly [role: string, Pick<ModuleOutline, "settings" | "hooks">])[];
  readonly sharedBytes: number;
  /** The module exports `attend`. */
  readonly attends: boolean;
  /** An OpenTelemetry SDK was registered while the modules loaded. */
  readonly registersTelemetry: boolean;
}

/** The trial thread's reply. An error loses its class between threads, so the fields to rebuild it are included. */
export type TrialAnswer =
  | { readonly outlines: readonly ModuleOutline[] }
  | {
      readonly error: ErrorDetails;
      /** The whole message of a MeshError; undefined for any other error. */
      readonly message: string | undefined;
      readonly field: string | undefined;
    };

/** A version's capabilities, or the reason it cannot be loaded. */
export type TrialEnd = { readonly capabilities: readonly string[] } | { readonly why: string };

/**
 * Loads modules on a dedicated thread, which then ends: a module that exits, throws later or leaves a timer behind
 * affects no other thread. Rejects with MeshError, or with the reason of `signal`.
 */
export async function tryModules(
  trial: Trial,
  signal?: AbortSignal,
): Promise<readonly ModuleOutline[]> {
  signal?.throwIfAborted();
  const worker = new Worker(codeUrl("runtime/modules/preflight-thread.ts"), {
    workerData: { meshTrial: trial },
    argv: process.argv.slice(2),
    execArgv: agentThreadFlags(),
  });
  const { length } = trial.modules;
  const subject = length === 1 ? trial.modules[0].url : `one of ${length} modules`;
  const failure = (what: string, cause?: unknown): MeshError =>
    new MeshError("MESH_AGENT_MODULE", `agent: ${subject} ${what}`, { cause });
  const answered = new Promise<readonly ModuleOutline[]>((resolve, reject) => {
    worker.on("message", (answer: { readonly meshTrial?: TrialAnswer } | undefined) => {
      // The module may post messages too.
      const end = answer?.meshTrial;
      if (end === undefined) return;
      if ("outlines" in end) resolve(end.outlines);
      else reject(errorOf(reviveError(end.error), end.message, end.field));
    });
    worker.on("error", (error) =>
      reject(failure(`failed when it was loaded: ${loadErrorText(error)}`, error)),
    );
    worker.on("exit", (code) => reject(failure(`exits while loading, with code ${code}`)));
  });
  try {
    return await untilAborted(answered, signal ? [signal] : []);
  } finally {
    await worker.terminate();
  }
}

function errorOf(sent: Error, message: string | undefined, field: string | undefined): Error {
  if (message === undefined) return sent;
  const { code } = sent as MeshError;
  const error =
    field === undefined
      ? new MeshError(code, "", { cause: sent.cause })
      : new InvalidOptionError(field, undefined, "");
  return Object.assign(error, { message, stack: sent.stack ?? message });
}

/** Tries a new version of a module for at most `timeoutMs`. */
export async function tryVersion(
  { url, options, roles, ...mesh }: TrialModule & Omit<Trial, "modules">,
  timeoutMs: number,
): Promise<TrialEnd> {
  const timeout = AbortSignal.timeout(timeoutMs);
  try {
    const [{ settings }] = await tryModules(
      { ...mesh, modules: [{ url, options, roles }] },
      timeout,
    );
    return { capabilities: (settings.capabilities as readonly string[] | undefined) ?? [] };
  } catch (error) {
    if (error === timeout.reason) return { why: `it was not loaded within ${timeoutMs} ms` };
    return { why: (error as Error).message.replace(`agent: ${url} `, "it ") };
  }
}
