// A mesh of services with a webhook that records its messages, and a script in place of Docker.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { onTestFinished } from "vitest";
import { createMesh } from "./mesh.ts";
import { MockService } from "./mock-service.ts";
import { temporaryDirectory } from "./named.ts";

/** A mock that is stopped when the test ends. */
export async function mockService(): Promise<MockService> {
  const service = await new MockService().start();
  onTestFinished(() => service.stop());
  return service;
}

/**
 * As `docker restart` asks its daemon, the script asks this process to start a container, and waits for that. It exits
 * with 1 if `start` throws.
 */
export async function standInDocker(start: (key: string) => unknown) {
  const daemon = await mockService();
  daemon.onPost = async (response, { url }) => {
    const [{ status }] = await Promise.allSettled([(async () => start(url.slice(1)))()]);
    response.writeHead(status === "fulfilled" ? 200 : 500).end();
  };
  const script = join(temporaryDirectory(), "docker.mjs");
  writeFileSync(
    script,
    `const { ok } = await fetch("${daemon.url}/" + process.argv[3], { method: "POST", body: JSON.stringify(process.env) });
    if (!ok) console.error("no such container");
    process.exit(ok ? 0 : 1);`,
  );
  return {
    restart: [process.execPath, script, "restart", "{key}"],
    /** The keys that it was asked to restart, and the environment of the first request. */
    restarted: () => daemon.posts.map(({ url }) => url.slice(1)),
    environment: () => JSON.parse(daemon.posts[0].body),
  };
}

/** A webhook, and the alerts that it has got as `state subject`. */
export async function recordingWebhook() {
  const server = await mockService();
  const alerts = (subject = ""): string[] =>
    server.posts
      .flatMap(({ body }) => JSON.parse(body).alerts)
      .filter((alert) => alert.subject.includes(subject))
      .map((alert) => `${alert.state} ${alert.subject}`);
  return { server, url: `${server.url}/T0/s3cret`, alerts };
}

/** Starts a mesh whose kind `service` has these options. A probe gets long enough for a busy machine. */
export async function startFleet(http: object, options: object = {}) {
  const mesh = await createMesh({
    remoteKinds: { service: { http: { probeTimeoutMs: 20_000, ...http } } },
    heartbeatMs: 300,
    maxActive: 1000,
    workers: 1,
    watchdogMs: 60_000,
    log: "silent",
    ...options,
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  return mesh;
}
