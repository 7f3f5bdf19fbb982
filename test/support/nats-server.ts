import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";

const START_MS = 10_000;
const LOOK_MS = 20;

/** The path of nats-server: `NATS_SERVER`, the PATH, or Debian's location. Throws if it is missing. */
export function natsProgram(): string {
  for (const name of [process.env.NATS_SERVER, "nats-server", "/usr/sbin/nats-server"])
    if (name && spawnSync(name, ["--version"]).status === 0) return name;
  throw new Error("no nats-server: apt-get install nats-server, or set NATS_SERVER");
}

/** A loopback port that is free at the moment. */
export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.on("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address() as { port: number };
      server.close(() => resolve(port));
    });
  });
}

/** True if a server on this loopback port sends a greeting, as NATS does. */
function answers(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(port, "127.0.0.1");
    socket.once("error", () => resolve(false));
    socket.once("data", () => {
      socket.destroy();
      resolve(true);
    });
  });
}

/** A NATS server with JetStream on a free loopback port, with a temporary data directory. */
export class NatsServer implements AsyncDisposable {
  readonly url: string;
  readonly folder: string;
  readonly port: number;
  #process: ChildProcess | undefined;

  /** Extra command-line options. */
  readonly #options: readonly string[];

  private constructor(port: number, options: readonly string[] = []) {
    this.port = port;
    this.#options = options;
    this.url = `nats://127.0.0.1:${port}`;
    this.folder = mkdtempSync(join(tmpdir(), "mesh-nats-"));
  }

  /** Starts a server and waits until it answers. Throws if the program is missing. */
  static async start(options: readonly string[] = []): Promise<NatsServer> {
    const server = new NatsServer(await freePort(), options);
    await server.start();
    return server;
  }

  /** Starts several servers as one cluster. */
  static async cluster(count: number): Promise<NatsServer[]> {
    // A free port is released again, so the same one may be returned twice.
    const free = new Set<number>();
    while (free.size < 2 * count) free.add(await freePort());
    const ports = [...free];
    const routes = ports.slice(count).map((port) => `nats://127.0.0.1:${port}`);
    const servers = routes.map((route, i) => {
      const own = ["-cluster", route, "-cluster_name", "mesh", "-server_name", `server-${i}`];
      return new NatsServer(ports[i], [...own, "-routes", routes.join(",")]);
    });
    try {
      await Promise.all(servers.map((server) => server.start()));
    } catch (error) {
      await Promise.all(servers.map((server) => server.stop()));
      throw error;
    }
    return servers;
  }

  /** Restarts it on the same port and data, optionally with other options. */
  async start(others: readonly string[] = this.#options): Promise<void> {
    const options = ["-js", "-sd", this.folder, "-a", "127.0.0.1", "-p", String(this.port)];
    this.#process = spawn(natsProgram(), [...options, ...others], { stdio: "ignore" });
    const endMs = performance.now() + START_MS;
    while (!(await answers(this.port))) {
      if (performance.now() > endMs)
        throw new Error(`nats-server did not answer within ${START_MS} ms`);
      await pause(LOOK_MS);
    }
  }

  /** Kills it. With `forget`, also deletes its data. */
  async kill(forget = false): Promise<void> {
    const server = this.#process;
    this.#process = undefined;
    if (server === undefined) return;
    const ended = new Promise((resolve) => server.once("exit", resolve));
    server.kill("SIGKILL");
    await ended;
    if (forget) rmSync(join(this.folder, "jetstream"), { recursive: true, force: true });
  }

  async stop(): Promise<void> {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }
}
