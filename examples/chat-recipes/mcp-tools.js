// A chat with the tools of the MCP server at MCP_URL. It needs `npm install @modelcontextprotocol/client`. The user
// approves each tool that the server does not mark as read-only. If you do not trust the server, require approval for
// all.
import { Client, StreamableHTTPClientTransport } from "@modelcontextprotocol/client";
import { dynamicTool, jsonSchema } from "ai";
import { defineChat } from "mesh-30k/ai";
import { model } from "./models.js";

export const thread = defineChat({
  async respond(ctx) {
    const client = new Client({ name: "chat", version: "1.0.0" });
    ctx.local.client = client;
    await client.connect(new StreamableHTTPClientTransport(new URL(process.env.MCP_URL)));
    // In a step, so that a replay gets the same tools even if the server has changed.
    const { tools } = await ctx.step("list tools", () => client.listTools());
    const toolOf = ({ name, description, inputSchema, annotations }) =>
      dynamicTool({
        description,
        inputSchema: jsonSchema(inputSchema),
        needsApproval: annotations?.readOnlyHint !== true,
        execute: (input, { abortSignal }) =>
          client.callTool({ name, arguments: input }, { signal: abortSignal }),
      });
    return { model, tools: Object.fromEntries(tools.map((each) => [each.name, toolOf(each)])) };
  },
  onAnswer: (ctx) => ctx.local.client?.close(),
});
