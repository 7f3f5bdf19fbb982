// `mesh-30k/ai` as a compiler, a bundler and a rendering server see it.
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { createElement } from "react";
import { renderToString } from "react-dom/server";
import { build } from "rolldown";
import { expect, test } from "vitest";
import { chatHooks } from "../../dist/features/ai/react.js";
import { meshHooks } from "../../dist/features/client/react.js";
import { projectWith, ROOT } from "../support/project.ts";

test("types flow from a chat's state to its hooks, and from its actions to their callers", async () => {
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    types: ["node"],
    module: "nodenext",
  };
  const { directory, node } = projectWith({
    "tsconfig.json": JSON.stringify({ compilerOptions }),
    "app.ts": `
import { generateText, type LanguageModel, Output, stepCountIs, streamText, ToolLoopAgent, tool, type UIMessage } from "ai";
import { createMesh, defineKind, table } from "mesh-30k";
import { addMessage, defineChat, durable } from "mesh-30k/ai";
import { chatHooks } from "mesh-30k/ai/react";
import { meshHooks } from "mesh-30k/react";
import { z } from "zod";

declare const model: LanguageModel;
const weather = tool({ inputSchema: z.object({ city: z.string() }), execute: ({ city }) => city });
const plain = defineChat({ respond: async () => ({ model }) });
const thread = defineChat({
  state: (key) => ({ owner: key, tokens: 0 }),
  tables: { notes: table<number, string>() },
  index: ({ owner, chat }) => ({ owner, title: chat.title }),
  allow: (ctx) => ctx.state.owner === ctx.caller.user.id,
  respond: (ctx, { messages }) => ({
    model,
    tools: { weather },
    temperature: messages.length,
    stopWhen: stepCountIs(3),
    onFinish: ({ totalUsage }) => void (ctx.state.tokens += totalUsage.totalTokens ?? 0),
  }),
  actions: {
    note: (ctx, text: string) => addMessage(ctx, text + ctx.state.owner),
    checked: { input: z.number(), run: (ctx, n) => ctx.tables.notes.set(n, "") },
    tokens: { read: (ctx) => ctx.state.tokens },
  },
});
// @ts-expect-error: it has no model
defineChat({ respond: () => ({}) });

const paged = defineChat({
  state: () => ({ tokens: 0 }),
  clientTools: ["locate"],
  respond: () => ({ model }),
  onAnswer: (ctx, { usage }) => void (ctx.state.tokens += usage.totalTokens),
});
const researcher = defineKind({
  state: () => ({}),
  actions: {
    async research(ctx, prompt: string) {
      const output = Output.object({ schema: z.object({ score: z.number() }) });
      const result = await generateText(durable(ctx, { model, tools: { weather }, output, prompt }));
      const city: string = result.staticToolResults[0].output;
      await streamText(durable(ctx, { model, messages: [{ role: "user", content: city }] })).text;
      await generateText(durable(ctx, { model, prompt, onStepFinish: ({ usage }) => void usage.totalTokens }));
      await generateText({ ...durable(ctx, { model, tools: { weather } }), prompt, onStepFinish: ({ staticToolCalls }) => void staticToolCalls[0].input.city });
      await new ToolLoopAgent(durable(ctx, { model, tools: { weather }, stopWhen: stepCountIs(3) })).generate({ prompt });
      // @ts-expect-error: it has no model
      durable(ctx, { prompt });
      return result.output.score;
    },
  },
});

const kinds = { plain, thread, paged, researcher };
const mesh = await createMesh<typeof kinds>({ kinds: "" });
const id: string = await mesh.get("plain", "a").send({ text: "hi" });
const tokens: number = await mesh.get("thread", "a").tokens();
const stored: readonly UIMessage[] = (await mesh.watch("thread", "a").view()).value.messages;
await mesh.get("thread", "a").stop();
// @ts-expect-error: its argument is text
await mesh.get("thread", "a").note(1);
const score: number = await mesh.get("researcher", "a").research("");
await mesh.get("paged", "a").addToolOutput({ toolCallId: "1", output: "Paris" });
// @ts-expect-error: it has no client tools
await mesh.get("plain", "a").addToolOutput({ toolCallId: "1" });
// @ts-expect-error: no such action
await mesh.get("plain", "a").note("");
for await (const { fields } of mesh.find("thread", { owner: "a" })) fields.title.trim();
const { useChat } = chatHooks(meshHooks<typeof kinds>());
const shown: UIMessage[] = useChat("thread", "a").messages;
// @ts-expect-error: no such kind
useChat("other", "a");`,
  });
  for (const name of ["ai", "zod"])
    symlinkSync(join(ROOT, "node_modules", name), join(directory, "node_modules", name));
  expect(await node(join(ROOT, "node_modules/typescript/bin/tsc"))).toMatchObject({
    code: 0,
    stdout: "",
  });
}, 60_000);

test("the hook imports only React, and a server renders the view that it is given", async () => {
  const { output } = await build({
    input: join(ROOT, "dist/features/ai/react.js"),
    external: /^\w/,
    write: false,
  });
  expect(output[0].imports).toEqual(["react"]);
  const hooks = meshHooks();
  const { useChat } = chatHooks(hooks);
  const Chat = () => {
    const { messages, status } = useChat("thread", "a");
    return `${messages.map(({ parts }) => parts[0].text)} ${status}`;
  };
  const message = (id, text) => ({ id, role: "assistant", parts: [{ type: "text", text }] });
  const messages = [message("1", "asks"), message("2", "reminder")];
  const value = { messages, draft: message("1", "continues"), status: "streaming" };
  const initial = [{ watch: ["thread", "a", "view"], value }];
  expect(renderToString(createElement(hooks.MeshProvider, { initial }, createElement(Chat)))).toBe(
    "continues,reminder streaming",
  );
});
