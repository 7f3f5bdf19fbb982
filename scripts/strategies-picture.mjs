// Draws docs/strategies.svg: the agents that each strategy restarts, from a crash in a test mesh. Needs the build.
//   node scripts/strategies-picture.mjs [FILE]
import { writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { defineAgent } from "../dist/index.js";
import { testMesh } from "../dist/testing/index.js";
import { rule, sheet, text } from "./chart.mjs";

const [file = fileURLToPath(new URL("../docs/strategies.svg", import.meta.url))] =
  process.argv.slice(2);
const STRATEGIES = ["one-for-one", "rest-for-one", "one-for-all"];
const FAILING = "line/pump-1";
const PANEL_WIDTH = 270;
const AGENT_WIDTH = 60;
const AGENT_Y = 90;

const failing = defineAgent({
  init: () => ({}),
  receive() {
    throw new Error("failed");
  },
});

/** The agents of one cluster, in their order, after one of them has failed. */
async function agentsAfterCrash(strategy) {
  const mesh = await testMesh({
    agent: { gateway: failing, pump: failing, meter: failing },
    tree: { line: { strategy, agents: { gateway: 1, pump: 2, meter: 1 } } },
    log: "silent",
  });
  mesh.tell(FAILING, {});
  await mesh.settle();
  const agents = await mesh.listAgents({ within: "line" });
  await mesh.stop();
  return agents;
}

/** The word for what an agent did, and the class of its colour. */
function fateOf({ agentId, restarts }) {
  if (agentId === FAILING) return ["fails", "b"];
  return restarts > 0 ? ["restarts", "a"] : ["continues", "e"];
}

function panel(strategy, agents, middle) {
  const drawn = agents.flatMap((agent, place) => {
    const x = middle + (place - (agents.length - 1) / 2) * AGENT_WIDTH;
    const [fate, colour] = fateOf(agent);
    const filling = agent.restarts > 0 ? "" : " line";
    return [
      rule(middle, 32, x, AGENT_Y - 14, "axis"),
      `<circle class="${colour}${filling}" cx="${x}" cy="${AGENT_Y}" r="13"/>`,
      text(x, AGENT_Y + 32, agent.agentId.split("/")[1], { anchor: "middle" }),
      text(x, AGENT_Y + 48, fate, { anchor: "middle", kind: "small" }),
    ];
  });
  return [text(middle, 22, strategy, { anchor: "middle" }), ...drawn];
}

const parts = [];
for (const [place, strategy] of STRATEGIES.entries())
  parts.push(panel(strategy, await agentsAfterCrash(strategy), (place + 0.5) * PANEL_WIDTH));
const title = "The agents that each strategy restarts when pump-1 fails";
writeFileSync(file, sheet({ width: STRATEGIES.length * PANEL_WIDTH, height: 150, title, parts }));
