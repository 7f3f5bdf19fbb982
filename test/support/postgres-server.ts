// A real PostgreSQL server for one test, on a free local port. Its data directory is removed with the test.
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import {
  appendFileSync,
  chmodSync,
  chownSync,
  copyFileSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePort } from "./nats-server.ts";
import { pause, until } from "./waiting.ts";

/** The server's user, and that user's password. */
export const OWNER = "mesh_owner";
export const OWNER_PASSWORD = "an owner's secret/1";

/** Debian's directory for the binaries, unless MESH_POSTGRES_BIN overrides it. The error names what to install. */
export function postgresDirectory(): string {
  const named = process.env.MESH_POSTGRES_BIN;
  if (named) return named;
  const root = "/usr/lib/postgresql";
  const versions = existsSync(root)
    ? readdirSync(root)
        .map(Number)
        .sort((a, b) => b - a)
    : [];
  const found = versions.map((version) => join(root, String(version), "bin"));
  const bin = found.find((folder) => existsSync(join(folder, "initdb")));
  if (bin !== undefined) return bin;
  throw new Error(
    "these tests need a PostgreSQL server: apt-get install postgresql-15, or set MESH_POSTGRES_BIN to its bin folder",
  );
}

/** PostgreSQL refuses to run as root, so under root it runs as Debian's user for it, or as `nobody`. */
export function otherUser(): { readonly uid: number; readonly gid: number } | undefined {
  if (process.getuid?.() !== 0) return undefined;
  const lines = readFileSync("/etc/passwd", "utf8").split("\n");
  const line = ["postgres", "nobody"].flatMap((name) =>
    lines.filter((text) => text.startsWith(`${name}:`)),
  )[0];
  const [, , uid, gid] = line.split(":");
  return { uid: Number(uid), gid: Number(gid) };
}

export class PostgresServer {
  readonly port: number;
  readonly #bin: string;
  readonly #folder: string;
  readonly #user = otherUser();
  #process: ChildProcess | undefined;
  #backups = 0;

  readonly #durable: boolean;

  private constructor(port: number, durable: boolean) {
    this.port = port;
    this.#durable = durable;
    this.#bin = postgresDirectory();
    this.#folder = mkdtempSync(join(tmpdir(), "mesh-postgres-"));
    chmodSync(this.#folder, 0o700);
    if (this.#user) chownSync(this.#folder, this.#user.uid, this.#user.gid);
  }

  /** Creates a database cluster and starts it. Unless durable, it does not sync to disk. */
  static async start(options: { readonly durable?: boolean } = {}): Promise<PostgresServer> {
    const server = new PostgresServer(await freePort(), options.durable ?? true);
    const secret = join(server.#folder, "password");
    writeFileSync(secret, OWNER_PASSWORD);
    if (server.#user) chownSync(secret, server.#user.uid, server.#user.gid);
    const made = spawnSync(
      join(server.#bin, "initdb"),
      ["-D", server.#data, "-U", OWNER, "-A", "scram-sha-256", `--pwfile=${secret}`].concat(
        "-E UTF8 --no-locale --no-sync --no-instructions".split(" "),
      ),
      { ...server.#user, cwd: server.#folder, encoding: "utf8" },
    );
    if (made.status !== 0)
      throw new Error(`initdb: ${made.error ?? ""}${made.stdout}${made.stderr}`);
    await server.run();
    return server;
  }

  get #data(): string {
    return join(this.#folder, "data");
  }

  /** Address of a database, without a password. */
  url(database = "postgres", user: string = OWNER): string {
    return `postgres://${user}@127.0.0.1:${this.port}/${database}`;
  }

  /** Starts the server on its existing data; resolves when it accepts connections. */
  async run(): Promise<void> {
    const settings = [
      `port=${this.port}`,
      "listen_addresses=127.0.0.1",
      "unix_socket_directories=",
      "shared_buffers=16MB",
      "max_connections=60",
      ...(this.#durable ? [] : ["fsync=off", "full_page_writes=off"]),
    ];
    for (let tries = 0; ; tries++) {
      const server: ChildProcess = spawn(
        join(this.#bin, "postgres"),
        ["-D", this.#data, ...settings.flatMap((setting) => ["-c", setting])],
        { ...this.#user, cwd: this.#folder, stdio: ["ignore", "ignore", "pipe"] },
      );
      let said = "";
      server.stderr?.setEncoding("utf8").on("data", (text) => {
        said += text;
      });
      this.#process = server;
      const up = await until(
        "PostgreSQL",
        () =>
          server.exitCode !== null ? "ended" : / ready to accept connections/.test(said) && "up",
        20_000,
      );
      if (up === "up") return;
      // Processes left over from a kill may still be exiting.
      if (tries > 50) throw new Error(`PostgreSQL does not start: ${said}`);
      await pause(100);
    }
  }

  /** kill -9 of the server and of all its processes. */
  async kill(): Promise<void> {
    const server = this.#process;
    if (server?.pid === undefined) return;
    const children = readFileSync(`/proc/${server.pid}/task/${server.pid}/children`, "utf8");
    if (server.exitCode !== null || server.signalCode !== null) {
      this.#process = undefined;
      return;
    }
    const gone = new Promise((resolve) => server.once("exit", resolve));
    for (const pid of [server.pid, ...children.split(" ").filter(Boolean).map(Number)]) {
      try {
        process.kill(pid, "SIGKILL");
      } catch {
        // The process has already exited.
      }
    }
    await gone;
    this.#process = undefined;
  }

  /** Dumps the database with `pg_dump`. The result restores it, into a new empty database of the same name. */
  dump(database = "postgres"): () => void {
    const file = join(this.#folder, `dump-${++this.#backups}`);
    this.#runTool("pg_dump", "-d", this.url(database), "-Fc", "-f", file);
    return () => {
      this.sql(`DROP DATABASE ${database} WITH (FORCE)`, "template1");
      this.sql(`CREATE DATABASE ${database}`, "template1");
      this.#runTool("pg_restore", "-d", this.url(database), file);
    };
  }

  /** Takes a base backup. The result returns the server to it in place, as a provider's restore does. */
  baseBackup(): () => Promise<void> {
    const backup = join(this.#folder, `base-${++this.#backups}`);
    this.#runTool("pg_basebackup", "-d", this.url(), "-D", backup, "-c", "fast", "-N");
    return async () => {
      await this.kill();
      rmSync(this.#data, { recursive: true, force: true, maxRetries: 5 });
      execFileSync("cp", ["-a", backup, this.#data]);
      await this.run();
    };
  }

  #runTool(name: string, ...args: string[]): void {
    const env = { ...process.env, PGPASSWORD: OWNER_PASSWORD };
    execFileSync(join(this.#bin, name), args, { ...this.#user, cwd: this.#folder, env });
  }

  /** The path of the server's client program. */
  get client(): string {
    return join(this.#bin, "psql");
  }

  /** Runs statements as the server's owner through its client program; returns their output. */
  sql(statements: string, database = "postgres"): string {
    const done = spawnSync(
      this.client,
      ["-X", "-q", "-t", "-A", "-v", "ON_ERROR_STOP=1", "-d", this.url(database), "-c", statements],
      { encoding: "utf8", env: { ...process.env, PGPASSWORD: OWNER_PASSWORD } },
    );
    if (done.status === 0) return done.stdout.trim();
    throw new Error(`${done.error ?? ""}${done.stderr}`);
  }

  /** Makes the server require TLS and a client certificate from the CA in `folder`, as created by `certs`. */
  requireCertificates(folder: string): void {
    for (const name of ["ca.pem", "server.pem"]) {
      const copy = join(this.#folder, name);
      copyFileSync(join(folder, name), copy);
      if (this.#user) chownSync(copy, this.#user.uid, this.#user.gid);
    }
    const rule = "hostssl all all 127.0.0.1/32 scram-sha-256 clientcert=verify-ca\n";
    writeFileSync(join(this.#data, "pg_hba.conf"), rule);
    const path = (name: string): string => join(this.#folder, name).replaceAll("'", "''");
    for (const setting of [
      `ssl_ca_file = '${path("ca.pem")}'`,
      `ssl_cert_file = '${path("server.pem")}'`,
      `ssl_key_file = '${path("server.pem")}'`,
      "ssl = on",
    ])
      appendFileSync(join(this.#data, "postgresql.conf"), `${setting}\n`);
    this.#process?.kill("SIGHUP");
  }

  /** Restarts the server with these lines as its pg_hba.conf, and with TLS if `pem` has a certificate and its key. */
  async restartWith(rules: string, pem?: string): Promise<void> {
    await this.kill();
    writeFileSync(join(this.#data, "pg_hba.conf"), `${rules}\n`);
    const file = join(this.#data, "own.pem");
    writeFileSync(file, pem ?? "", { mode: 0o600 });
    if (this.#user) chownSync(file, this.#user.uid, this.#user.gid);
    appendFileSync(
      join(this.#data, "postgresql.conf"),
      `ssl = ${pem !== undefined}\nssl_cert_file = 'own.pem'\nssl_key_file = 'own.pem'\n`,
    );
    await this.run();
  }

  async stop(): Promise<void> {
    await this.kill();
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
