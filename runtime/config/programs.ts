import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import type { RegistryColumns } from "../../base/coordination/registry/registry.ts";
import { PEOPLE } from "../../base/coordination/topology/impedance-class.ts";
import type { Topology, TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { roleAt } from "../../base/coordination/topology/tree.ts";
import { type AgentModules, canBePeople, isServiceAdapter } from "./agent-modules.ts";

/**
 * Sets `registry.isProgram` for the agents that are not people, whatever label the default class mix gives them.
 * CLASS_F_HUMAN still means a person where the user chose it: through `topology.classes`, with the `human` or `trace`
 * kind, or by giving that class a module of its own.
 */
export function markPrograms(
  registry: RegistryColumns,
  { topology, modules, moduleOf }: AgentModules & { readonly topology: Topology },
  agent: MeshOptions["agent"],
  given: TopologyOptions,
): void {
  if ((given.classes ?? given.classOf ?? given.tree) !== undefined) return;
  const placeOf = (row: number): number => moduleOf?.[row] ?? 0;
  const ofMachines = new Set<string>();
  const byClass = choosesByClass(agent);
  for (let row = 0; byClass && row < topology.agents; row++)
    if (topology.classOf[row] !== PEOPLE) ofMachines.add(modules[placeOf(row)]);
  const isProgram = modules.map((url) => !canBePeople(url) && (!byClass || ofMachines.has(url)));
  if (isProgram.every(Boolean)) registry.isProgram.fill(1, 0, topology.agents);
  else
    for (let row = 0; row < topology.agents; row++)
      if (isProgram[placeOf(row)]) registry.isProgram[row] = 1;
  // A spawned child inherits its parent's label.
  registry.isProgram.fill(1, topology.spawnBase);
}

/**
 * Sets `registry.isUnclassified` for the agents of service adapters that have their labels from the default class mix.
 * The labels themselves stay, because journals and other nodes compare them.
 */
export function markUnclassified(
  registry: RegistryColumns,
  { topology, modules, moduleOf }: AgentModules & { readonly topology: Topology },
  agent: MeshOptions["agent"],
  given: TopologyOptions,
): void {
  const isService = modules.map(isServiceAdapter);
  if (given.classes !== undefined || given.classOf !== undefined || namesClasses(agent)) return;
  for (let row = 0; isService.includes(true) && row < topology.agents; row++)
    if (isService[moduleOf?.[row] ?? 0] && roleAt(topology.tree, row)?.class === undefined)
      registry.isUnclassified[row] = 1;
}

function namesClasses(agent: MeshOptions["agent"]): boolean {
  if (typeof agent === "function") return choosesByClass(agent);
  return typeof agent === "object" && Object.keys(agent).some((key) => key.startsWith("CLASS_"));
}

function choosesByClass(agent: MeshOptions["agent"]): boolean {
  if (typeof agent === "function") return agent.length >= 2;
  return typeof agent === "object" && "CLASS_F_HUMAN" in agent;
}
