// Stands in for a model, by fixed rules. It understands only questions like the one in main.js.

/** The reply to a chat request: text, or tool calls. */
export function mockModel({ messages, tools }) {
  const asked = messages.findLastIndex(({ role }) => role === "user");
  const question = messages[asked].content;
  const results = messages.slice(asked).filter(({ role }) => role === "tool");
  const nights = Number(/(\d+) nights/.exec(question)?.[1] ?? 1);
  const cities = Array.from(question.matchAll(/\bin ([A-Z]\w+)/g), ([, city]) => city);
  const isPlanner = tools[0].function.name === "research";
  return (isPlanner ? plan : work)(
    cities,
    nights,
    results.map(({ content }) => content),
  );
}

function plan(cities, nights, results) {
  if (results.length < cities.length)
    return { toolCalls: cities.map((city) => ({ name: "research", input: { city, nights } })) };
  const reports = results.filter((text) => text.startsWith("{")).map((text) => JSON.parse(text));
  const [best] = reports.sort((one, other) => one.euros - other.euros);
  if (best === undefined) return { text: "I know none of those cities." };
  return { text: `Go to ${best.city}: ${best.weather}, and the hotel costs ${best.euros} euros.` };
}

function work([city], nights, [weather, euros]) {
  if (weather?.startsWith("Error")) return { refusal: weather };
  if (weather !== undefined) return { text: JSON.stringify({ weather, euros: Number(euros) }) };
  const toolCalls = [
    { name: "weather", input: { city } },
    { name: "hotelPrice", input: { city, nights } },
  ];
  return { toolCalls };
}
