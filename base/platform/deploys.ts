/** Cooperation with pm2, systemd and load balancers. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Mesh } from "../api/mesh/mesh-api.ts";
import { trackImport } from "./lazy-imports.ts";

/** `pm2 reload` starts the new process before it stops the old one. */
const PM2_WAIT_MS = 60_000;
const RETRY_MS = 50;

/**
 * Tells pm2 (`wait_ready`) or systemd (`Type=notify` with `NotifyAccess=all`) that this process serves requests. Does
 * nothing under neither. Rejects if `systemd-notify` fails.
 */
export async function notifyReady(): Promise<void> {
  if (process.env.pm_id !== undefined) process.send?.("ready");
  if (process.env.NOTIFY_SOCKET === undefined) return;
  // Node has no Unix datagram sockets.
  const { execFile } = await trackImport(import("node:child_process"));
  await new Promise<void>((resolve, reject) => {
    execFile("systemd-notify", ["--ready"], (error) => (error ? reject(error) : resolve()));
  });
}

/**
 * Whether a load balancer should send requests to this process: the mesh is running, and this node can serve. It is
 * false while a node has lost its database, for example. `/readyz` of `mesh-30k start` gives the same answer.
 *
 * @example
 * app.get("/readyz", (_request, response) => response.sendStatus(isReady(mesh) ? 200 : 503));
 */
export function isReady(mesh: Pick<Mesh, "status">): boolean {
  const { state, nodes } = mesh.status();
  return state === "running" && nodes?.outage === undefined;
}

/** How long a start waits for its data directory by default, ms. */
export function defaultDataWaitMs(): number {
  return process.env.pm_id === undefined ? 0 : PM2_WAIT_MS;
}

/** Repeats `open` for `waitMs` while it fails with the error `code`. Rejects with the signal's reason if that aborts. */
export async function whenFree<T>(
  open: () => T | Promise<T>,
  code: string,
  waitMs: number,
  signal?: AbortSignal,
): Promise<T> {
  for (const timeout = AbortSignal.timeout(Math.ceil(waitMs)); ; await sleep(RETRY_MS)) {
    try {
      return await open();
    } catch (error) {
      if (Object(error).code !== code || waitMs === 0 || timeout.aborted) throw error;
    }
    signal?.throwIfAborted();
  }
}
