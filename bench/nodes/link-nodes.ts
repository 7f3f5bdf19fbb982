import type { Mesh } from "../../index.ts";
import { NatsServer } from "../../test/support/nats-server.ts";
import { type LinkNode, linkMesh } from "./link-mesh.ts";
import { otherNode } from "./link-other.ts";

/** Runs a function against a two-node mesh. This process is node `one`, and a child process is `two`. */
export async function onTwoNodes(
  agent: "agents/agent-tell" | "agents/agent-count",
  options: Omit<LinkNode, "url" | "name">,
  act: (mesh: Mesh) => Promise<void>,
): Promise<void> {
  await using server = await NatsServer.start();
  const node = { ...options, url: server.url };
  await using _two = await otherNode({ ...node, agent });
  const mesh = await linkMesh(agent, { ...node, name: "one" });
  try {
    await act(mesh);
  } finally {
    // No node takes over its sectors.
    await mesh.stop({ deadlineMs: 0 });
  }
}
