import { addressIn } from "../../actors/thread/addresses.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import type { OperationPlan } from "./operation-plan.ts";
import type { OperationPorts } from "./operation-ports.ts";
import type { Routed } from "./selection.ts";

/** What {@link checkActsAhead} needs to know. */
export interface ActsAheadPorts extends Pick<OperationPorts, "thread" | "selector"> {
  /** Whether a fixed agent runs an adapter. */
  readonly isAdapter: (agent: number) => boolean;
}

/** Throws MESH_UNSUPPORTED if the plan has `aheadMs`, and the mesh could not keep the effects of these agents' acts until T. */
export function checkActsAhead(
  { thread: { view }, selector, isAdapter }: ActsAheadPorts,
  { aheadMs }: OperationPlan,
  { agents, shut }: Routed,
): void {
  if (aheadMs === undefined) return;
  const isOutside = (agent: number): boolean =>
    isNamedRow(view.topology, agent) || isAdapter(agent);
  const agent = agents.find(isOutside) ?? shut.find(isOutside);
  if (agent === undefined) return;
  throw new MeshError(
    "MESH_UNSUPPORTED",
    `aheadMs: the selection has ${selector.nameAt(agent) ?? addressIn(view, agent)}, and named agents, devices and adapters cannot act ahead; ` +
      "select those in a second cascade with the same T and without aheadMs",
  );
}
