import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { ControlClient } from "../control/control-client.ts";
import { LineReader } from "../terminal/lines.ts";
import { serveControl } from "./embedded-control.ts";

// A console that never finishes loading.
vi.mock("./embedded-console.ts", () => new Promise(() => {}));

test("a command waits two minutes for an app that is loading its console", async () => {
  const dataDir = mkdtempSync(join(tmpdir(), "mesh-loading-"));
  const on = vi.fn();
  onTestFinished(() => {
    vi.useRealTimers();
    vi.restoreAllMocks();
    on.mock.calls[0][1]("stopping");
    rmSync(dataDir, { recursive: true, force: true });
  });
  await serveControl(
    { dataDir, on, status: () => ({ state: "running" }) } as unknown as Mesh,
    true,
  );
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const received = vi.spyOn(LineReader.prototype, "push");
  const failed = vi.fn();
  ControlClient.connect(dataDir, process.env).catch(failed);
  while (received.mock.calls.length === 0) await new Promise(setImmediate);

  await vi.advanceTimersByTimeAsync(119_000);
  expect(failed).not.toHaveBeenCalled();
  await vi.advanceTimersByTimeAsync(1000);
  expect(failed).toHaveBeenCalledWith(expect.objectContaining({ code: "CONSOLE_SILENT" }));
});
