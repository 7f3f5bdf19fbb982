// A chat in a test mesh, with the AI SDK's real providers against a local server.
import { setTimeout as delay } from "node:timers/promises";
import { tool } from "ai";
import { onTestFinished } from "vitest";
import { z } from "zod";
import { addMessage, defineChat } from "../../dist/features/ai/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { MODELS, type Reply, serveProviders } from "./chat-providers.ts";

/** A promise for words or tools that never end. */
export const NEVER = new Promise(() => {});
/** A tool call of a reply. */
export const call = (name, input = {}) => ({ name, input });

/** A message as one line, with its tools' states. */
export const lineOf = ({ role, parts }) =>
  `${role}: ${parts
    .filter(({ type }) => type !== "step-start" && type !== "custom")
    .map((part) => part.text ?? `<${part.type} ${part.state ?? part.url}>`)
    .join("")}`;

/** The model gives `replies` in order. `work` is what the tools do. `respond` adds options, and `ownRespond` gives all. */
export async function start(
  replies: Reply[],
  { provider = "Anthropic", work, respond, ownRespond, log = "silent", ...more } = {},
) {
  const models = await serveProviders(() => replies.shift() ?? { words: ["ok"] });
  onTestFinished(models.close);
  const ran: string[] = [];
  const counted = (name, fields = {}) =>
    tool({
      inputSchema: z.object({}),
      ...fields,
      async execute(_, options) {
        ran.push(name);
        return (await work?.(name, options)) ?? `${name} done`;
      },
    });
  const thread = defineChat({
    state: (key) => ({ owner: key }),
    allow: (ctx) => ctx.caller.user.id === ctx.state.owner,
    respond: async (ctx, request) => ({
      model: MODELS[provider](models.url),
      tools: {
        look: counted("look"),
        slow: counted("slow"),
        pay: counted("pay", { needsApproval: true }),
      },
      ...(await respond?.(ctx, request)),
    }),
    actions: {
      note: (ctx, text) => addMessage(ctx, text),
      remove: { interrupts: true, run: (ctx) => ctx.destroy() },
    },
    ...(ownRespond && { respond: ownRespond }),
    ...more,
  });
  const mesh = await testMesh({ kinds: { thread }, log, realWaitMs: 5 });
  const client = await mesh.connect({ user: { id: "ada" } });
  const watch = await client.watch("thread", "ada").view();
  /** The model works in real time, and the mesh in virtual time. */
  const until = async (isDone: () => unknown): Promise<void> => {
    while (!isDone()) await Promise.all([mesh.advance(20), delay(1)]);
  };
  return {
    mesh,
    client,
    watch,
    ran,
    url: models.url,
    until,
    asked: models.asked,
    chat: client.get("thread", "ada"),
    lines: () => watch.value.messages.map(lineOf),
    ended: () => until(() => ["ready", "error"].includes(watch.value.status)),
    drafted: (text) => until(() => watch.value.draft && lineOf(watch.value.draft).endsWith(text)),
    approvals: () =>
      watch.value.messages.flatMap(({ parts }) => parts.flatMap((it) => it.approval ?? [])),
  };
}
