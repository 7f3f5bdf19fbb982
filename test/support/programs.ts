// The programs besides Node that service tests need.
import { spawnSync } from "node:child_process";
import { type TestAPI, test } from "vitest";
import { findChromium } from "../../bench/harness/browser.ts";
import { MOSQUITTO } from "./mosquitto.ts";
import { natsProgram } from "./nats-server.ts";
import { pgbouncerProgram } from "./pgbouncer.ts";
import { postgresDirectory } from "./postgres-server.ts";
import { NGINX } from "./real-servers.ts";

export type ProgramName =
  | "bun"
  | "chromium"
  | "curl"
  | "deno"
  | "mosquitto"
  | "nats-server"
  | "nginx"
  | "openssl"
  | "pgbouncer"
  | "postgresql"
  | "ps"
  | "python3"
  | "python3-websockets"
  | "strace"
  | "systemd-analyze";

function onPath(program: string, name: string, installer = "apt-get install"): () => void {
  return () => {
    if (spawnSync(program, ["--help"]).error !== undefined)
      throw new Error(`no ${program}: ${installer} ${name}`);
  };
}

/** A Python that has the packages of `client/python`. Debian's may not be the first on the PATH. */
export function devicePython(): string {
  const found = ["python3", "/usr/bin/python3"].find(
    (python) =>
      spawnSync(python, ["-c", "import websockets, cryptography, setuptools, wheel, pip"])
        .status === 0,
  );
  if (found !== undefined) return found;
  throw new Error(
    "no Python with websockets: apt-get install python3-websockets python3-cryptography python3-pip",
  );
}

/** Each throws an error that names the package to install when its program is missing. */
const FINDERS: Readonly<Record<ProgramName, () => unknown>> = {
  bun: onPath("bun", "bun", "npm install --global"),
  chromium: findChromium,
  curl: onPath("curl", "curl"),
  deno: onPath("deno", "deno", "npm install --global"),
  mosquitto: onPath(MOSQUITTO, "mosquitto"),
  "nats-server": natsProgram,
  nginx: onPath(NGINX, "nginx"),
  openssl: onPath("openssl", "openssl"),
  pgbouncer: pgbouncerProgram,
  postgresql: postgresDirectory,
  ps: onPath("ps", "procps"),
  python3: onPath("python3", "python3"),
  "python3-websockets": devicePython,
  rclone: onPath("rclone", "rclone"),
  strace: onPath("strace", "strace"),
  "systemd-analyze": onPath("systemd-analyze", "systemd"),
};

/**
 * Vitest's `test` for tests that need these programs. If one is missing, the tests are skipped and the package to
 * install is printed. Under `CI` it throws instead, so that a skipped test is never taken for a passed one.
 */
export function testWith(...programs: ProgramName[]): TestAPI {
  for (const program of programs) {
    try {
      FINDERS[program]();
    } catch (error) {
      if (process.env.CI) throw error;
      process.stderr.write(`skipped: ${(error as Error).message}\n`);
      return test.skipIf(true) as TestAPI;
    }
  }
  return test;
}
