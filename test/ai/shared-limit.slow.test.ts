// `durable` and `ctx.llm` on real worker threads, where one model's quota is used up.
import { expect, onTestFinished, test } from "vitest";
import { healthOf } from "../../dist/console/reports/health.js";
import { createMesh } from "../../dist/index.js";
import { serveProviders } from "../support/chat-providers.ts";
import { until } from "../support/mesh.ts";

const kinds = new URL("../agents/durable-kinds.mjs", import.meta.url);
const USED_UP = { status: 429, says: "Limit on tokens per day. Try again in 30m." };

test.each([true, false])(
  "a long pause stops only its model, and shows in health (llm: %s)",
  async (hasLlm) => {
    const isLarge = ({ body }) => JSON.parse(body).model === "large";
    const models = await serveProviders((asked) => (isLarge(asked) ? USED_UP : { words: ["ok"] }));
    onTestFinished(models.close);
    const { url } = models;
    const llm = hasLlm ? { url, model: "small" } : undefined;
    const mesh = await createMesh({ kinds, llm, workers: 1, log: "silent" });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    const get = (key) => mesh.get("asker", key, { timeoutMs: 600_000 });
    const waiting = () => mesh.status().modelPauses?.[0].waiting;

    get("a")
      .generate(url, "large")
      .catch(() => {});
    await until("the pause", () => waiting() === 1);
    (hasLlm ? get("b").complete("large") : get("b").generate(url, "large")).catch(() => {});
    await until("the second request waits", () => waiting() === 2);
    expect(await get("c").generate(url, "small")).toBe("ok");
    const { lines } = await healthOf(mesh, Date.now());
    expect(JSON.stringify(lines.filter(({ grade }) => grade === "attention"))).toMatch(
      /models.*large.* is paused for .*with 2 waiting \(429 Limit on tokens per day/,
    );
  },
  60_000,
);
