// What a real mesh reports to the dashboard's event stream and charts.
import { expect, onTestFinished, test } from "vitest";
import { FeedSource } from "../../console/http/feed-source.ts";
import { startMesh, until } from "../support/mesh.ts";

const AGENT = "sector-1/cluster-1/agent-1";

test("a late viewer gets failures, restarts, breakers and missed quorums, then the load", async () => {
  const mesh = await startMesh("counting");
  onTestFinished(() => mesh.stop());
  const source = new FeedSource(mesh, () => performance.now());
  const select = "sector-4";
  await mesh.scatterGather({ payload: "add", at: "now" }, { select, timeoutMs: 60_000 });
  const missed = await mesh.scatterGather(
    { payload: "hang", at: "now" },
    { select, timeoutMs: 300 },
  );
  await mesh.restart("sector-2");
  await mesh.circuits.trip("sector-3", "maintenance");
  await expect(mesh.ask(AGENT, "fail")).rejects.toThrow();

  const messages = [];
  const viewer = { column: undefined, frame() {}, message: (message) => messages.push(message) };
  source.add(viewer);
  onTestFinished(() => source.delete(viewer));
  const events = () => messages.flatMap((message) => message.events ?? []);
  await until("the failure", () => events().some(({ subject }) => subject === AGENT));
  expect(events().filter(({ kind }) => kind === "quorum")).toMatchObject([
    { severity: "failure", subject: missed.operationId },
  ]);
  expect(events()).toEqual(
    expect.arrayContaining([
      expect.objectContaining({ kind: "restart", subject: "sector-2", detail: "10 agents" }),
      expect.objectContaining({ kind: "breaker", subject: "sector-3", severity: "failure" }),
      expect.objectContaining({ kind: "restart", subject: AGENT, severity: "failure" }),
    ]),
  );

  await mesh.ask("sector-2/cluster-1/agent-1", "add");
  const samples = () => messages.flatMap((message) => message.samples ?? []);
  await until("throughput", () => samples().some(({ turnsPerS }) => turnsPerS > 0));
  expect(samples()[0].rssBytes).toBeGreaterThan(10e6);
}, 60_000);
