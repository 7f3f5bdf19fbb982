// A planner that splits a question among workers, and workers that answer with tools.
import { actionTool, defineKind } from "mesh-30k";
import { z } from "zod";

/** Made-up data, in place of a database. */
const CITIES = new Map([
  ["lisbon", { forecast: "sunny, 24 °C", eurosPerNight: 90 }],
  ["oslo", { forecast: "rain, 11 °C", eurosPerNight: 150 }],
]);

function cityNamed(name) {
  const city = CITIES.get(name.toLowerCase());
  // The model gets this message, and can correct itself.
  if (city === undefined) throw new Error(`no data for ${name}; try ${[...CITIES.keys()]}`);
  return city;
}

const weather = {
  description: "The weather forecast for a city",
  input: z.object({ city: z.string() }),
  run: ({ city }) => cityNamed(city).forecast,
};

const hotelPrice = {
  description: "The price of a hotel stay, in euros",
  input: z.object({ city: z.string(), nights: z.number().int().min(1) }),
  run: ({ city, nights }) => cityNamed(city).eurosPerNight * nights,
};

/** One for each city, so that they work in parallel. */
export const worker = defineKind({
  state: () => ({ reports: 0 }),
  actions: {
    research: {
      input: z.object({ city: z.string(), nights: z.number().int().min(1) }),
      async run(ctx, { city, nights }) {
        const { output } = await ctx.llm.complete({
          system: "Look up the weather and the hotel price with your tools, then report as JSON.",
          prompt: `${nights} nights in ${city}`,
          tools: { weather, hotelPrice },
          output: z.object({ weather: z.string(), euros: z.number() }),
        });
        ctx.state.reports++;
        return { city, ...output };
      },
    },
  },
});

const research = actionTool(worker, "research", {
  description: "Has a worker find the weather and the hotel price for a stay in one city",
  key: ({ city }) => city.toLowerCase(),
});

/** One for each conversation. */
export const planner = defineKind({
  state: () => ({ messages: [] }),
  actions: {
    async *plan(ctx, question) {
      const earlier = ctx.state.messages.length;
      const { messages, steps, usd } = yield* ctx.llm.stream({
        system: "You plan trips. Research each city, then recommend one in two sentences.",
        messages: ctx.state.messages,
        prompt: question,
        tools: { research },
      });
      // Another question may have been answered meanwhile.
      ctx.state.messages.push(...messages.slice(earlier));
      yield { type: "done", steps, usd };
    },
  },
});
