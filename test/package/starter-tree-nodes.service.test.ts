// `init --tree` on several machines, with the variables that the manual names.
import { spawn } from "node:child_process";
import { existsSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { BIN, environmentOf } from "../support/program.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { until } from "../support/waiting.ts";

testWith("postgresql")(
  "the plant's programs share one mesh, and refuse an empty DATABASE_URL",
  async () => {
    const postgres = await PostgresServer.start({ durable: false });
    onTestFinished(() => postgres.stop());
    const { directory, node } = projectWith({});
    symlinkSync(join(ROOT, "node_modules/yaml"), join(directory, "node_modules/yaml"));
    expect(await node(BIN, "init", "--tree")).toMatchObject({ code: 0 });
    const run = (args, variables) => {
      const env = { ...environmentOf(directory), ...variables };
      const child = spawn(process.execPath, args, { cwd: directory, env, stdio: "ignore" });
      onTestFinished(() => void child.kill("SIGKILL"));
      return new Promise((resolve) => child.once("exit", resolve));
    };
    const programs = { one: ["main.js"], two: ["start.js", "--no-http", "--no-repl"] };
    for (const args of Object.values(programs))
      expect(await run(args, { MESH_DATA: "refused", DATABASE_URL: "" })).toBe(1);

    const DATABASE_URL = postgres.url().replace("@", `:${encodeURIComponent(OWNER_PASSWORD)}@`);
    for (const [MESH_DATA, args] of Object.entries(programs))
      void run(args, { MESH_DATA, DATABASE_URL });
    for (const data of Object.keys(programs)) {
      const countNodes = async () => {
        const { stdout } = await node(BIN, "status", "--json", "--data", data);
        return JSON.parse(stdout || "{}").nodes?.nodes.length;
      };
      await until(
        `both nodes in the status of ${data}`,
        async () => (await countNodes()) === 2,
        60_000,
      );
    }
    expect(existsSync(join(directory, ".mesh-30k"))).toBe(false);
  },
  180_000,
);
