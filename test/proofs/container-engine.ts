// A container engine, and a shell whose `docker` command uses it: the machine's Docker, or else Podman, which accepts
// the same commands and keeps its images and containers in a temporary directory.
import { type ChildProcess, execFile, spawn, spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "../support/mesh.ts";
import { BIN } from "../support/program.ts";
import { makeImages } from "./container-images.ts";

const NEEDED = ["podman", "crun", "debootstrap", "docker-compose", "unshare"];

const answers = (program: string, ...words: string[]): boolean =>
  spawnSync(program, words, { stdio: "ignore" }).status === 0;

/**
 * Runs for the engine's lifetime. It has its own PID namespace, so everything Podman leaves running ends with it, and
 * its own mount namespace, because crun does not support two cgroup versions at once.
 */
const SERVICE = `
umount /sys/fs/cgroup/unified 2>/dev/null
podman --root "$1/images" --runroot "$1/run" system service --time=0 "$DOCKER_HOST" &
# Where no systemd does it, somebody has to ask the containers for their health.
while sleep 2; do
  for container in $(docker ps -q); do docker healthcheck run $container; done
done`;

export class ContainerEngine implements AsyncDisposable {
  /** The engine's name in a proof's result row. */
  readonly name: string;
  readonly #folder = mkdtempSync(join(tmpdir(), "mesh-engine-"));
  readonly #env: NodeJS.ProcessEnv = { ...process.env };
  #service: ChildProcess | undefined;

  private constructor() {
    const bin = join(this.#folder, "bin");
    mkdirSync(bin);
    const program = (name: string, text: string): void =>
      writeFileSync(join(bin, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 });
    program("mesh-30k", `exec node ${BIN} "$@"`);
    this.#env.PATH = `${bin}:${process.env.PATH}`;
    if (answers("docker", "info") && answers("docker", "compose", "version")) {
      this.name = "Docker";
      return;
    }
    this.name = "Podman, NATS and PostgreSQL of Debian 12";
    const podman = `exec podman --remote --url "$DOCKER_HOST" "$@"`;
    program("docker", `[ "$1" = compose ] && shift && exec docker-compose "$@"\n${podman}`);
    // No ulimits above the caller's, and no cgroups other than its own.
    const limits = `default_ulimits = ["nofile=4096:4096", "nproc=4096:4096"]\ncgroups = "disabled"`;
    const config = join(this.#folder, "containers.conf");
    const network = `network_backend = "netavark"\nnetwork_config_dir = "${this.#folder}/networks"`;
    writeFileSync(config, `[containers]\n${limits}\n[network]\n${network}\n`);
    Object.assign(this.#env, {
      CONTAINERS_CONF: config,
      DOCKER_HOST: `unix://${join(this.#folder, "socket")}`,
      // Podman builds as Docker did before BuildKit, and keeps health checks only in Docker-format images.
      DOCKER_BUILDKIT: "0",
      BUILDAH_FORMAT: "docker",
      BUILDAH_ISOLATION: "chroot",
      DISABLE_HC_SYSTEMD: "true",
    });
  }

  /** Why no engine is available here, or undefined if one is. */
  static whyNone(): string | undefined {
    if (answers("docker", "info") && answers("docker", "compose", "version")) return undefined;
    const missing = NEEDED.filter((name) => spawnSync("which", [name]).status !== 0);
    if (missing.length === 0 && process.getuid?.() === 0) return undefined;
    return (
      "expected Docker with compose, or root with Podman (apt-get install podman crun netavark aardvark-dns iptables " +
      `debootstrap) and docker-compose 2 or newer on the PATH; not there: ${missing.join(", ") || "root"}`
    );
  }

  static async start(): Promise<ContainerEngine> {
    const engine = new ContainerEngine();
    if (engine.name === "Docker") return engine;
    try {
      const options = { env: engine.#env, detached: true, stdio: "ignore" } as const;
      const room = ["--mount", "--pid", "--fork", "--kill-child", "--mount-proc"];
      const words = [...room, "bash", "-c", SERVICE, "bash", engine.#folder];
      engine.#service = spawn("unshare", words, options);
      await until("Podman", () => spawnSync("docker", ["info"], { env: engine.#env }).status === 0);
      const images = join(engine.#folder, "context");
      mkdirSync(images);
      await makeImages(images, (...lines) => engine.type(images, ...lines));
      return engine;
    } catch (error) {
      await engine[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Runs shell lines in a directory and returns their output. Every line must succeed. */
  type(cwd: string, ...lines: readonly string[]): Promise<string> {
    const options = { cwd, env: this.#env, maxBuffer: 2 ** 26 };
    return new Promise((resolve, reject) => {
      execFile("bash", ["-ec", lines.join("\n")], options, (error, out, talk) => {
        if (error === null) resolve(out + talk);
        else reject(new Error(`${lines.join("\n")}\n${(out + talk).slice(-2_000)}`));
      });
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#service?.pid !== undefined) {
      const ended = new Promise((resolve) => this.#service?.once("close", resolve));
      // Removes what its network created outside the namespaces.
      await this.type(this.#folder, "docker rm -af || true");
      process.kill(-this.#service.pid, "SIGKILL");
      await ended;
    }
    rmSync(this.#folder, { recursive: true, force: true });
  }
}
