// Stops, kills and redeploys at each point of an answer with tools and a sub-agent, on the AI SDK's real providers against a
// local server. The seed chooses the form of each fault, and how far the answer gets beyond the point before it.
import { setTimeout as delay } from "node:timers/promises";
import { generateText, stepCountIs, tool } from "ai";
import { expect, onTestFinished, test } from "vitest";
import { z } from "zod";
import { seededRandom } from "../../base/platform/clock.ts";
import { defineChat, durable } from "../../dist/features/ai/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { gate, MODELS, serveProviders } from "../support/chat-providers.ts";
import { call } from "../support/test-chat.ts";

const SEED = Number(process.env.SEED ?? 1);
const POINTS = [
  ...["respond", "request 1", "mail", "look", "callback"],
  ...["request 2", "sub-request 1", "file", "sub-request 2", "ask"],
  ...["request 3", "onAnswer"],
];
const TOOLS = ["mail", "look", "file", "ask"];

/** One answer, which waits at one point until the test lets it continue. */
class Trial {
  readonly resumed = gate();
  readonly point: string;
  isAtPoint = false;
  isChanged = false;
  /** The tools that have begun, and those whose results a model or the page has got. */
  readonly begun = new Set<string>();
  readonly finished = new Set<string>();
  readonly repeated: string[] = [];

  constructor(point: string) {
    this.point = point;
  }

  async pass(point: string): Promise<void> {
    if (point !== this.point || this.isAtPoint) return;
    this.isAtPoint = true;
    await this.resumed.opened;
  }

  noteResults(json: string): void {
    for (const name of TOOLS) if (json.includes(`${name} done`)) this.finished.add(name);
  }

  tool(name: string, fields = {}, work = async () => {}) {
    const execute = async () => {
      if (this.finished.has(name)) this.repeated.push(name);
      this.begun.add(name);
      await work();
      await this.pass(name);
      return `${name} done`;
    };
    return tool({ inputSchema: z.object(fields), execute });
  }
}

/** Like a real model, it calls each tool again unless the conversation has that call. */
function replyTo(trial: Trial, { text, results, body }) {
  trial.noteResults(body);
  const words = (point) => ["One ", () => trial.pass(point), "moment."];
  if (text === "Next") return { words: ["Fine."] };
  if (text === "File it")
    return results.length === 0
      ? { words: words("sub-request 1"), calls: [call("file")] }
      : { words: words("sub-request 2") };
  const calls = { 0: [call("mail"), call("look")], 2: [call("ask")] }[results.length] ?? [];
  return { words: words(`request ${Math.max(1, results.length)}`), calls };
}

function chatOf(model, trials: Map<string, Trial>) {
  return defineChat({
    state: () => ({ endings: 0 }),
    async respond(ctx) {
      const trial = trials.get(ctx.key) as Trial;
      await ctx.step("prepare", () => trial.pass("respond"));
      const tools = { file: trial.tool("file") };
      const subAgent = () =>
        generateText(durable(ctx, { model, tools, prompt: "File it", stopWhen: stepCountIs(3) }));
      return {
        model,
        tools: {
          mail: trial.tool("mail"),
          look: trial.tool("look", trial.isChanged ? { unit: z.string() } : {}),
          ask: trial.tool("ask", {}, subAgent),
        },
        onStepFinish: ({ stepNumber }) =>
          stepNumber === 0 && ctx.step("bill", () => trial.pass("callback")),
      };
    },
    async onAnswer(ctx) {
      await ctx.step("report", () => trials.get(ctx.key)?.pass("onAnswer"));
      ctx.state.endings++;
    },
    actions: { endings: { read: ({ state }) => state.endings } },
  });
}

const CASES = ["OpenAI Responses", "Anthropic"].flatMap((provider) =>
  ["stop", "kill", "redeploy"].map((fault) => [provider, fault]),
);

test.each(CASES)(
  "with %s, a %s repeats no finished tool and leaves a valid thread",
  async (provider, fault) => {
    const { next: chance } = seededRandom(
      SEED + CASES.findIndex((it) => `${it}` === `${[provider, fault]}`),
    );
    const trials = new Map<string, Trial>();
    let trial: Trial;
    const models = await serveProviders((asked) => replyTo(trial, asked));
    onTestFinished(models.close);
    const thread = chatOf(MODELS[provider](models.url), trials);
    await using mesh = await testMesh({
      kinds: { thread },
      seed: SEED,
      log: "silent",
      realWaitMs: 2,
    });
    const until = async (isDone) => {
      while (!(await isDone())) await Promise.all([mesh.advance(50), delay(1)]);
    };

    for (const point of POINTS) {
      trial = new Trial(point);
      const key = point.replace(" ", "-");
      trials.set(key, trial);
      const chat = () => mesh.get("thread", key, { timeoutMs: 600_000 });
      const view = async () => {
        const value = await chat().view();
        trial.noteResults(JSON.stringify(value));
        return value;
      };
      const ended = async () => {
        await until(async () => /ready|error/.test((await view()).status));
        return view();
      };
      const kill = () => (chance() < 0.5 ? mesh.crash() : mesh.crashWorker(`thread:${key}`));

      await chat().send({ text: "Go" });
      await until(() => trial.isAtPoint);
      await view();
      const isBeyond = chance() < 0.4;
      if (isBeyond) {
        trial.resumed.open();
        await mesh.advance(Math.floor(4 * chance()));
      }
      trial.isChanged = fault === "redeploy" && chance() < 0.6;
      if (fault === "kill") await kill();
      if (fault === "redeploy") await mesh.redeploy();
      const isStopped = fault === "stop" || chance() < 0.25;
      if (isStopped) {
        const stopped = chat()
          .stop()
          .catch(() => {});
        await mesh.advance(Math.floor(8 * chance()));
        if (chance() < 0.25) await kill();
        trial.resumed.open();
        await stopped;
      }
      trial.resumed.open();

      const facts = JSON.stringify({ point, isBeyond, isStopped, isChanged: trial.isChanged });
      let { status, messages } = await ended();
      const hasFailed = status === "error";
      expect(hasFailed && !trial.isChanged, facts).toBe(false);
      expect(await chat().endings(), facts).toBe(1);
      if (hasFailed) {
        await chat().regenerate();
        ({ status, messages } = await ended());
      }
      const parts = messages[1]?.parts ?? [];
      for (const name of ["mail", "look", "ask"].filter((each) => trial.begun.has(each))) {
        const { output, errorText } = parts.find(({ type }) => type === `tool-${name}`) ?? {};
        const kept = trial.finished.has(name) ? / done$/ : / done$|may have had its effect/;
        expect(output ?? errorText, `${name} ${facts}`).toMatch(kept);
      }
      if (!isStopped) expect([status, parts.at(-1).text], facts).toEqual(["ready", "One moment."]);

      await chat().send({ text: "Next" });
      expect((await ended()).messages.at(-1).parts.at(-1).text, facts).toBe("Fine.");
      expect(trial.repeated, facts).toEqual([]);
    }
  },
  240_000,
);
