// A real nats-server that requires a client certificate from its CA, and a minimal client.
import { type ChildProcess, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { connect as connectTls } from "node:tls";
import { until } from "./mesh.ts";
import { natsProgram } from "./nats-server.ts";

export interface TlsServer extends AsyncDisposable {
  readonly port: number;
  /** Reads its certificates again, while clients stay connected. */
  reload(): Promise<void>;
}

/** Starts the server on a port that it chooses; `certs` is the certificate directory. */
export async function startTlsServer(certs: string, folder: string): Promise<TlsServer> {
  const config = join(folder, "nats.conf");
  // The deployment's configuration, with this test's directories and port.
  const deployed = readFileSync(new URL("../../deploy/nats.conf", import.meta.url), "utf8");
  const places = [
    ["0.0.0.0:4222", "127.0.0.1:-1"],
    ["/etc/nats/certs", certs],
    // Debian 12 has nats-server 2.9, which refuses it.
    ["sync_interval: always", ""],
    ['"/data"', JSON.stringify(join(folder, "jetstream"))],
  ] as const;
  writeFileSync(
    config,
    places.reduce((text, [from, to]) => text.replaceAll(from, to), deployed),
  );
  const server: ChildProcess = spawn(natsProgram(), ["-c", config], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  let said = "";
  server.stderr?.setEncoding("utf8").on("data", (text) => {
    said += text;
  });
  const seen = await until("nats-server", () =>
    server.exitCode !== null
      ? "ended"
      : /Server is ready/.test(said) &&
        /Listening for client connections on [^ ]*:(\d+)/.exec(said)?.[1],
  );
  if (seen === "ended") throw new Error(`nats-server ended: ${said}`);
  return {
    port: Number(seen),
    reload: async () => {
      const before = said.split("Reloaded server configuration").length;
      server.kill("SIGHUP");
      await until("reloaded", () => said.split("Reloaded server configuration").length > before);
    },
    [Symbol.asyncDispose]: async () => {
      const gone = new Promise((resolve) => server.once("exit", resolve));
      if (server.exitCode === null && server.kill("SIGKILL")) await gone;
    },
  };
}

/** A client's credentials and its trusted CA, as PEM files. */
export interface Shown {
  readonly own?: string;
  readonly ca: string;
  /** The server name that the client expects; default localhost. */
  readonly host?: string;
  /** The newest TLS version that the client supports; default: all. */
  readonly newest?: "TLSv1.2";
}

/** Connects with the real protocol: INFO in plaintext, then TLS, CONNECT and PING. Resolves on PONG. */
export async function pingServer(
  port: number,
  { own, ca, host = "localhost", newest }: Shown,
): Promise<void> {
  const plain = connect(port, "127.0.0.1");
  try {
    await new Promise<void>((resolve, reject) => {
      plain.once("error", reject);
      plain.once("data", () => resolve());
    });
    const mine = own === undefined ? {} : { cert: readFileSync(own), key: readFileSync(own) };
    const version = newest && { maxVersion: newest };
    const trusted = { ca: readFileSync(ca), servername: host };
    const secure = connectTls({ socket: plain, ...trusted, ...mine, ...version });
    await new Promise<void>((resolve, reject) => {
      let heard = "";
      secure.once("error", reject);
      secure.once("close", () => reject(new Error(`closed after ${JSON.stringify(heard)}`)));
      secure.once("secureConnect", () =>
        secure.write('CONNECT {"verbose":false,"tls_required":true,"lang":"node"}\r\nPING\r\n'),
      );
      secure.on("data", (bytes) => {
        heard += bytes;
        if (heard.includes("PONG")) resolve();
      });
    });
  } finally {
    plain.destroy();
  }
}
