// A real PgBouncer in transaction mode, in front of a test's PostgreSQL.
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "./mesh.ts";
import { freePort } from "./nats-server.ts";
import { OWNER, OWNER_PASSWORD, otherUser, type PostgresServer } from "./postgres-server.ts";

/** The program on the PATH or in Debian's location. The error names what to install. */
export function pgbouncerProgram(): string {
  for (const name of ["pgbouncer", "/usr/sbin/pgbouncer"])
    if (spawnSync(name, ["--version"]).status === 0) return name;
  throw new Error("no pgbouncer: apt-get install pgbouncer");
}

/** Starts a pooler for the server's owner. It hands out its server connections in turn, as it does under load. */
export async function startPgBouncer(server: PostgresServer) {
  const folder = mkdtempSync(join(tmpdir(), "mesh-pgbouncer-"));
  chmodSync(folder, 0o755);
  const port = await freePort();
  writeFileSync(join(folder, "users.txt"), `"${OWNER}" "${OWNER_PASSWORD}"\n`);
  writeFileSync(
    join(folder, "pool.ini"),
    `[databases]
single = host=127.0.0.1 port=${server.port} pool_size=1
* = host=127.0.0.1 port=${server.port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = ${port}
unix_socket_dir =
auth_type = scram-sha-256
auth_file = users.txt
pool_mode = transaction
server_round_robin = 1
`,
  );
  const child = spawn(pgbouncerProgram(), ["pool.ini"], { ...otherUser(), cwd: folder });
  const exited = once(child, "exit");
  let said = "";
  child.stderr.on("data", (text) => {
    said += text;
  });
  await until("PgBouncer", () => said.includes("process up"), 20_000);
  return {
    url: (database = "postgres") => `postgres://${OWNER}@127.0.0.1:${port}/${database}`,
    async stop() {
      child.kill("SIGKILL");
      await exited;
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
