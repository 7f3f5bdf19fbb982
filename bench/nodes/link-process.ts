// The second node of the `link` benchmarks, or the second client of their peer. Runs until its parent disconnects.
import { connect } from "@nats-io/transport-node";
import { question } from "../harness/processes.ts";
import type { TaskMessage } from "../messages/payload.ts";
import { verifyTask } from "../messages/payload.ts";
import { type LinkNode, linkMesh } from "./link-mesh.ts";

/** What to run: a node with these agents, or a bare client. */
export type LinkQuestion =
  | (Omit<LinkNode, "name"> & { readonly agent: "agents/agent-tell" | "agents/agent-count" })
  | { readonly url: string; readonly agent: "none" };

const asked = question<LinkQuestion>();
/** The parent may disconnect before start-up has finished, and nothing else would end this process. */
let stop = async (): Promise<unknown> => undefined;
process.once("disconnect", () => stop().then(() => process.exit(0)));
if (asked.agent !== "none") {
  // Each waits for the other to begin.
  process.send?.("ready");
  const mesh = await linkMesh(asked.agent, { ...asked, name: "two" });
  stop = () => mesh.stop({ deadlineMs: 0 });
} else {
  const connection = await connect({ servers: asked.url });
  let handled = 0;
  connection.subscribe("bench", {
    callback: (_error, message) => verifyTask(message.json<TaskMessage>(), handled++),
  });
  connection.subscribe("handled", {
    callback: (_error, message) => void message.respond(JSON.stringify(handled)),
  });
  await connection.flush();
  process.send?.("ready");
  stop = () => connection.close();
}
