// The two-node example of docs/multi-node.md runs, and prints what the page shows.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, onTestFinished } from "vitest";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { testWith } from "../support/programs.ts";
import { blocksOf, consoleOf, shape } from "../support/snippets.ts";
import { placed, Terminal } from "../support/terminal.ts";

const folder = mkdtempSync(join(tmpdir(), "mesh-30k-multi-node-docs-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The text of the page's snippets in one language. */
const blocks = (wanted: string): string[] =>
  blocksOf("docs/multi-node.md")
    .filter(({ language }) => language === wanted)
    .map(({ text }) => text);

testWith("postgresql")(
  "two nodes started as documented form one mesh, and `status` prints the documented output",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const places = {
      "postgres://mesh@127.0.0.1:5432/mesh": postgres.url(),
      "127.0.0.1:7301": "127.0.0.1:0",
    };
    const cwd = mkdtempSync(join(folder, "nodes-"));
    const [config = ""] = blocks("yaml").filter((text) => /^join: /m.test(text));
    writeFileSync(join(cwd, "mesh.yaml"), placed(config, places));
    const small = {
      MESH_CLUSTERS: "1",
      MESH_AGENTS: "1",
      MESH_WORKERS: "1",
      MESH_STORE_PASSWORD: OWNER_PASSWORD,
    };
    await using one = new Terminal(cwd, places, small);
    await using two = new Terminal(cwd, places, small);
    const { typed } = consoleOf("docs/multi-node.md", "mesh-30k start --config mesh.yaml");
    one.type(typed[0]);
    two.type(typed[1]);
    await Promise.all([one.says(/mesh ready/), two.says(/mesh ready/)]);
    const shown = blocks("").find((text) => text.startsWith("│ Node one: ")) ?? "";
    // Until both have their share of the sectors.
    const asking = setInterval(() => one.type("status"), 1_000);
    try {
      // Either node may have started first and become the orchestrator.
      for (const line of shown.trim().split("\n"))
        await one.says(shape(line.replace(/(, orchestrator)? +│$/, "… │")));
    } finally {
      clearInterval(asking);
    }
  },
);
