// Several nodes in shared virtual time, without faults: the traffic between them adds up.
import { expect, test } from "vitest";
import { shapeOf } from "../../testing/simulator/shape.ts";
import { LoadAgents, loadTask } from "../support/load-agents.ts";
import { NodeFleet } from "../support/node-fleet.ts";

const NODES = 3;
const AGENTS = 90;
const SECTORS = shapeOf(AGENTS).topology.sectors as number;
const TOLD = 600;

async function joined(): Promise<{ fleet: NodeFleet; errands: LoadAgents }> {
  const loadTasks = new LoadAgents(AGENTS);
  const { behavior } = loadTasks;
  const fleet = new NodeFleet({ seed: 1, nodes: NODES, shape: shapeOf(AGENTS), behavior });
  await fleet.join();
  return { fleet, errands: loadTasks };
}

test("nodes receive what was sent, and each message is handled once", async () => {
  const { fleet, errands: loadTasks } = await joined();
  for (let sector = 0; sector < SECTORS; sector++)
    expect(fleet.nodes.filter((node) => node.runs(sector))).toHaveLength(1);
  await fleet.pass(5_000);
  fleet.traffic();

  const [{ mesh }] = fleet.nodes;
  mesh.inside(() => {
    for (let i = 0; i < TOLD; i++) mesh.mainServices.tell(loadTasks.next(), loadTask(0));
  });
  await fleet.pass(30_000);
  expect(loadTasks.handled).toBe(TOLD);
  const statuses = fleet.nodes.map((node) => node.mesh.mainServices.status());
  expect(statuses.map(({ messages }) => messages.inFlight)).toEqual([0, 0, 0]);

  const { said, heard } = fleet.traffic();
  // A link message goes to one node, and agent status goes to all the others.
  expect(heard.link).toEqual(said.link);
  expect(heard.rows.messages).toBe(said.rows.messages * (NODES - 1));
  expect(heard.rows.bytes).toBe(said.rows.bytes * (NODES - 1));
  // Two thirds of the messages are for agents of other nodes, about 256 bytes each.
  expect(said.link.bytes).toBeGreaterThan((TOLD * 256 * (NODES - 1)) / NODES);
});

test("every node knows the status of all agents, even a node that missed some updates", async () => {
  const { fleet, errands: loadTasks } = await joined();
  await fleet.pass(5_000);
  const [{ mesh }, { line }] = fleet.nodes;
  const work = async (): Promise<void> => {
    mesh.inside(() => {
      for (let i = 0; i < TOLD; i++) mesh.mainServices.tell(loadTasks.next(), loadTask(0));
    });
    await fleet.pass(1_500);
  };
  await work();
  line.cut();
  await work();
  line.reconnect();
  // Wait until all work is done, every agent has sent a heartbeat, and the final status has been gossiped.
  await fleet.pass(20_000);
  const known = fleet.nodes.map((node) => {
    const { processingMs, reliability, state } = node.mesh.mainServices.dispatcher.view.registry;
    return [processingMs, reliability, state].map((column) => [...column.subarray(0, AGENTS)]);
  });
  expect(known[0][0].every((ms) => ms > 0)).toBe(true);
  for (const other of known.slice(1)) expect(other).toEqual(known[0]);
});
