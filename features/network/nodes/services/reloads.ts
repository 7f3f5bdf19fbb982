import { basename } from "node:path";
import type { MeshServices } from "../../../../base/api/mesh/mesh-services.ts";
import type { ReloadOptions, ReloadResult } from "../../../../base/api/services/reload-api.ts";
import { Deferred } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { TrialResult } from "./calls.ts";
import type { LocalReloads } from "./local-services.ts";
import type { NodeClient } from "./node-client.ts";

const WINDOW_MS = 2_000;
/**
 * Time allowed for a node to load and switch to a new version, in addition to the trial window, ms. Also how long a
 * node waits for the decision to keep or roll back the version.
 */
const GRACE_MS = 30_000;

/** A version on trial here, until all nodes have tried it. */
interface Trial {
  readonly results: Promise<readonly ReloadResult[]>;
  readonly decide: (why: string | undefined) => void;
}

/**
 * Reloads modules on all nodes, each from its own file of that name. All nodes switch and watch the new version for the
 * same window, and it stays only if it failed on none.
 */
export function distributedReloads(
  local: LocalReloads,
  nodes: NodeClient,
  later: Scheduler,
): MeshServices["reloads"] {
  const trials = new Map<string, Trial>();
  let number = 0;
  nodes.handle({
    "reload.try": (trial, name, position, options) =>
      tryVersion(trial, local.filesOf(name)[position] ?? name, options),
    "reload.end": (trial, why) => end(trial, why ?? undefined),
  });

  async function reloadFile(file: string, options: ReloadOptions): Promise<ReloadResult> {
    const { name, others } = nodes;
    const trial = `${name} ${++number}`;
    const waitMs = (options.windowMs ?? WINDOW_MS) + GRACE_MS;
    // Directories may differ between nodes, so files with the same name are matched by position.
    const position = local.filesOf(basename(file)).indexOf(file);
    const tried = await Promise.all([
      tryVersion(trial, file, options),
      ...others.map((node) =>
        nodes.ask(node, "reload.try", [trial, basename(file), position, options], waitMs).then(
          (value) => withNodeName(node, value),
          (error: Error): TrialResult => (hasLeft(node) ? {} : { why: error.message }),
        ),
      ),
    ]);
    const why = tried.find((one) => one.why !== undefined)?.why;
    const ended = await Promise.all([
      end(trial, why),
      ...others.map((node) =>
        nodes.ask(node, "reload.end", [trial, why ?? null], GRACE_MS).catch(() => []),
      ),
    ]);
    const all = ended.flat();
    const outcome = (["reverted", "refused", "reloaded"] as const).find((one) =>
      all.some((result) => result.outcome === one),
    );
    return {
      module: all[0]?.module ?? file,
      outcome: why === undefined ? "reloaded" : outcome === "reverted" ? outcome : "refused",
      agents: all.reduce((sum, { agents }) => sum + agents, 0),
      ...(why !== undefined && { why }),
    };
  }

  /** Whether a node left gracefully. Its agents then try the version on their new node. */
  function hasLeft(node: string): boolean {
    const status = nodes.joined.status();
    return ![...status.nodes, ...status.lost].some(({ name }) => name === node);
  }

  /** Switches to the new version, and reports when the window ends. Both versions are kept until the verdict. */
  function tryVersion(trial: string, module: string, options: ReloadOptions): Promise<TrialResult> {
    return new Promise((resolve, reject) => {
      const { promise: decided, resolve: decide } = new Deferred<string | undefined>();
      let cancel = (): void => {};
      const results = local.reload(module, options, async (why) => {
        resolve(why === undefined ? {} : { why });
        cancel = later(GRACE_MS, () =>
          decide("the node that started the reload stopped responding"),
        );
        return why ?? (await decided);
      });
      trials.set(trial, { results, decide });
      results
        .then(([{ why }]) => resolve(why === undefined ? {} : { why }), reject)
        .finally(() => cancel());
    });
  }

  async function end(trial: string, why: string | undefined): Promise<readonly ReloadResult[]> {
    const found = trials.get(trial);
    trials.delete(trial);
    found?.decide(why);
    return (await found?.results.catch(() => [])) ?? [];
  }

  return {
    async reload(module, options = {}) {
      const results: ReloadResult[] = [];
      for (const file of local.filesOf(module)) results.push(await reloadFile(file, options));
      return results;
    },
  };
}

function withNodeName(node: string, { why }: TrialResult): TrialResult {
  return why === undefined ? {} : { why: `node ${node}: ${why}` };
}
