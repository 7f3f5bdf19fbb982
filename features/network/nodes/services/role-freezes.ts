/** Freezes a role or a group on all nodes. No one sector has it, so its entry in the shared configuration is for whichever arrives. */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type {
  FreezeOptions,
  FreezeResult,
  ThawResult,
} from "../../../../base/api/services/freeze-api.ts";
import { isTreeSelection } from "../../../../base/coordination/topology/address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import type { Freezer } from "../../../../storage/freeze/freezer.ts";
import { thawedTogether } from "../../../../storage/freeze/paused-parts.ts";
import { answered, type NodeClient } from "./node-client.ts";

/** Freezes and thaws of roles and groups. `waitsMs` is the time that another node has to answer. */
export interface RoleFreezes {
  /** A node that does not answer is late. Rejects with MESH_FROZEN if the role is frozen already. */
  freeze(scope: string, options: FreezeOptions, waitsMs: number): Promise<FreezeResult>;
  /** Rejects with MESH_NOT_FROZEN, or with MESH_NODE_SILENT if a node stays frozen. It can be repeated then. */
  thaw(scope: string, waitsMs: number): Promise<ThawResult>;
  /** Keeps arriving sectors from inheriting the freeze of a role, or of any. */
  unpublish(scope?: string): Promise<void>;
}

/** Creates them, and handles the other nodes' calls. */
export function roleFreezes(freezer: Freezer, nodes: NodeClient, topology: Topology): RoleFreezes {
  const isHeld = (scope: string): boolean => freezer.frozen.some((part) => part.scope === scope);
  nodes.handle({
    // A sector that has just arrived has brought the freeze along.
    "freeze.role": (scope, options) => (isHeld(scope) ? null : freezer.freeze(scope, options)),
    "freeze.thaw-role": (scope) => (isHeld(scope) ? freezer.thaw(scope) : null),
  });

  async function unpublish(scope?: string): Promise<void> {
    await nodes.joined.updateConfig(({ paused }) => {
      const staying = paused.filter(({ subject }) =>
        scope === undefined ? !isTreeSelection(topology, subject) : subject !== scope,
      );
      return staying.length === paused.length ? undefined : { paused: staying };
    });
  }

  return {
    unpublish,

    async freeze(scope, options, waitsMs): Promise<FreezeResult> {
      const own = await freezer.freeze(scope, options);
      const entry = { subject: scope, sinceMs: own.sinceMs, agents: own.agents };
      await nodes.joined.updateConfig(({ paused }) => ({
        paused: [...paused.filter(({ subject }) => subject !== scope), entry],
      }));
      const replies = await nodes.askOthers("freeze.role", [scope, options], waitsMs);
      const late = replies.flatMap(({ node, value, error }) =>
        error === undefined
          ? (value?.late ?? []).map((each) => ({ ...each, worker: `${node}/${each.worker}` }))
          : { worker: node, sinceMs: waitsMs },
      );
      const sum = (field: "suspended" | "unstopped"): number =>
        replies.reduce((total, { value }) => total + (value?.[field] ?? 0), own[field] ?? 0);
      const unstopped = sum("unstopped");
      const result = { ...own, late: [...own.late, ...late], suspended: sum("suspended") };
      return { ...result, ...(unstopped > 0 && { unstopped }) };
    },

    async thaw(scope, waitsMs): Promise<ThawResult> {
      await unpublish(scope);
      const replies = await nodes.askOthers("freeze.thaw-role", [scope], waitsMs);
      const thawed = answered(replies).flatMap(({ value }) => value ?? []);
      // A node that has left meanwhile keeps no agent frozen.
      const silent = replies.find(
        ({ node, error }) => error !== undefined && nodes.others.includes(node),
      );
      // If no node has it, the local thaw says so.
      if (isHeld(scope) || (thawed.length === 0 && silent === undefined))
        thawed.push(await freezer.thaw(scope));
      if (silent !== undefined)
        throw new MeshError(
          "MESH_NODE_SILENT",
          `thaw: ${silent.node} did not thaw ${scope}; thaw it again when that node answers`,
        );
      const agents = thawed.reduce((total, each) => total + each.agents, 0);
      return { ...thawedTogether(thawed, agents), scope };
    },
  };
}
