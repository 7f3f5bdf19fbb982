import { LlmError } from "../../base/api/mesh/llm-api.ts";
import type { Amount, Refusal } from "./llm-budget.ts";
import { NANO_USD } from "./model-settings.ts";

/** The call does not fit into what is left of a budget. */
export class BudgetError extends LlmError {
  /** The budget and what is left of it. */
  readonly expected: string;
  /** The call's maximum cost. */
  readonly received: string;
  readonly left: Amount;

  constructor({ node, left }: Refusal, most: Amount) {
    const expected = `within the budget of ${node}: ${format(left)} left`;
    // Without a price, every call costs 0 USD.
    const nanoUsd = most.nanoUsd || Number.POSITIVE_INFINITY;
    const received = `a call of up to ${format({ ...most, nanoUsd })}`;
    super("MESH_LLM_BUDGET", `${received} is not ${expected}`);
    this.expected = expected;
    this.received = received;
    this.left = left;
  }
}

function format({ nanoUsd, tokens }: Amount): string {
  return [
    ...(Number.isFinite(nanoUsd) ? [`${nanoUsd / NANO_USD} USD`] : []),
    ...(Number.isFinite(tokens) ? [`${tokens} tokens`] : []),
  ].join(" and ");
}
