import { expect, test } from "vitest";
import { asCutOff } from "./open-parts.ts";

const summary = {
  type: "text",
  text: "So far",
  providerMetadata: { anthropic: { type: "compaction" } },
};

test("a request that was cut off keeps its parts' provider metadata, without the ids of items", () => {
  const call = { type: "tool-look", state: "output-available", toolCallId: "c" };
  const signed = { google: { thoughtSignature: "s" } };
  expect(
    asCutOff([
      { ...summary, state: "done" },
      { ...call, callProviderMetadata: { ...signed, openai: { itemId: "fc_1" } } },
      {
        type: "text",
        text: "Half",
        state: "streaming",
        providerMetadata: { openai: { itemId: "m" } },
      },
    ]),
  ).toEqual([
    { ...summary, state: "done" },
    { ...call, callProviderMetadata: signed },
    { type: "text", text: "Half", state: "done" },
  ]);
});

test("half a summary is dropped", () => {
  expect(asCutOff([{ ...summary, state: "streaming" }])).toEqual([]);
});
