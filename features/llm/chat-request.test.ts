import { assert, test } from "vitest";
import { amountOf, type ChatDefaults, chatRequest } from "./chat-request.ts";

const DEFAULTS: ChatDefaults = {
  model: "m",
  system: undefined,
  fields: {},
  maxTokens: 200,
  maxTokensField: "max_completion_tokens",
  inputNanoUsd: 2,
  outputNanoUsd: 10,
  promptCost: 0.05,
};

test("a message's weight is its expected answer length, plus a little for its prompt", () => {
  const weightOf = (message: unknown): number => chatRequest(message, DEFAULTS).weight;
  assert.approximately(weightOf("four"), 1.25, 0.001);
  assert.approximately(weightOf({ prompt: "four", expectedTokens: 50 }), 0.75, 0.001);
  // 40,000 bytes are about 10,000 tokens, each weighted one twentieth.
  assert.approximately(weightOf({ prompt: "x".repeat(40_000), expectedTokens: 50 }), 5.75, 0.001);
  assert.approximately(weightOf({ prompt: "four", expectedTokens: 900 }), 2.25, 0.001, "at most");
});

test("the prompt's token bound comes from its bytes, and the answer's bound is sent in the request", () => {
  const { body, mostPromptTokens, maxTokens } = chatRequest("äöü", DEFAULTS);
  assert.equal(mostPromptTokens, 6 + "user".length + 2 * 16);
  assert.equal(body(maxTokens, new Set()).max_completion_tokens, 200);
  assert.deepEqual(amountOf(DEFAULTS, 5, 4), { nanoUsd: 50, tokens: 9 });
});

test("an invalid prompt is reported", () => {
  assert.throws(
    () => chatRequest({ messages: [] }, DEFAULTS),
    /^messages: expected a non-empty list/,
  );
  assert.throws(() => chatRequest({ prompt: "x", maxTokens: 0 }, DEFAULTS), /^maxTokens: expected/);
  assert.throws(
    () => chatRequest({ prompt: "x", max_tokens: "x" }, DEFAULTS),
    /^max_tokens: expected/,
  );
  assert.throws(() => chatRequest(undefined, DEFAULTS), /^prompt: expected text, got undefined/);
});
