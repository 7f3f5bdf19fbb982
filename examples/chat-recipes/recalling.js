// A chat whose model gets the last messages, and the user's three earlier ones that are closest in meaning to the new
// one. It reads all of the thread's embeddings for each answer. To search across threads, use a vector database inside
// a step.
import { convertToModelMessages, cosineSimilarity, embed } from "ai";
import { table } from "mesh-30k";
import { defineChat } from "mesh-30k/ai";
import { embeddingModel, model, tools } from "./models.js";

const RECENT_QUESTIONS = 5;
const textOf = ({ parts }) =>
  parts.flatMap((part) => (part.type === "text" ? part.text : [])).join("\n");

export const thread = defineChat({
  tables: { embeddings: table() },
  async respond(ctx, { messages }) {
    const questions = messages.filter(({ role }) => role === "user");
    const latest = questions.at(-1);
    const value = textOf(latest) || "a file";
    const embedding = await ctx.step(
      "embed",
      async () => (await embed({ model: embeddingModel, value })).embedding,
    );
    ctx.tables.embeddings.set(latest.id, embedding);
    const known = new Map(await ctx.tables.embeddings.list());
    const score = ({ id }) => cosineSimilarity(known.get(id), embedding);
    const earlier = questions.slice(0, -RECENT_QUESTIONS).filter(({ id }) => known.has(id));
    const recalled = earlier.sort((a, b) => score(b) - score(a)).slice(0, 3);
    const recent = messages.slice(
      messages.indexOf(questions.at(-RECENT_QUESTIONS) ?? questions[0]),
    );
    return {
      model,
      tools,
      messages: await convertToModelMessages([...recalled, ...recent], { tools }),
    };
  },
});
