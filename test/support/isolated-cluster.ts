import type { Cut, MeshOptions, Threat } from "../../index.ts";
import { startMesh } from "./mesh.ts";

/** The id of the threat in {@link isolatingCut}. */
export const THREAT = "threat-7";

/** The cut of a new mesh, with an open threat that isolates `cluster`. Messages from outside to its agents are then dropped. */
export async function isolatingCut(
  agent: string,
  cluster: string,
  options: Partial<MeshOptions> = {},
): Promise<Cut> {
  const mesh = await startMesh(agent, options);
  await mesh.freeze();
  const cut = mesh.cut();
  await mesh.stop({ deadlineMs: 0 });
  const threat: Threat = {
    id: THREAT,
    kind: "cluster_compromise",
    subject: cluster,
    detectedMs: 1000,
    evidence: ["BYZANTINE_BEHAVIOR: three of its agents"],
    responses: [],
    state: "open",
  };
  return { ...cut, guards: { ...(cut.guards as NonNullable<Cut["guards"]>), threats: [threat] } };
}
