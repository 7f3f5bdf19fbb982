/** `tokens`: issues, narrows and shows short-lived capability tokens for calling guarded actions. */

import type { ReadToken, Trust } from "../../base/api/services/trust-api.ts";
import { MAX_TOKEN_NAMES, TOKEN_LIFETIME_MS } from "../../base/api/services/trust-types.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { type MeshCommand, meshCommand } from "../command/command.ts";
import { NO_IDENTITY } from "../command/name-sorts.ts";
import {
  addressArgument,
  addressOption,
  argument,
  durationOption,
  option,
} from "../command/parameters.ts";
import { choice, text, words } from "../command/values.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { formatMoment } from "../terminal/format.ts";
import type { Style } from "../terminal/style.ts";
import { facts } from "../terminal/table.ts";
import { escapeControls } from "../terminal/text-width.ts";

const ACTIONS = ["grant", "narrow", "show"] as const;

/** What `tokens --json` prints. */
interface Outcome {
  /** The encoded token, base64url. */
  readonly written: string;
  readonly token: ReadToken;
}

/** `tokens grant AGENT | narrow TOKEN AGENT | show TOKEN`. */
export const tokensCommand: MeshCommand = meshCommand({
  name: "tokens",
  help: "Grant an agent a token for guarded capabilities, narrow a token for another agent, or show one.",
  details:
    "A token is not secret: only its holder can use it, and only for the agents, capabilities and period that it " +
    "names. Send it to the holder in a message; the holder attaches it to what it sends (docs/tokens-and-isolation.md). narrow " +
    "passes a subset of it to another agent, as its holder could, at most three times. A token ends when it " +
    "expires, or immediately when `keys revoke` revokes any of its holders. Needs keys in the data directory (`keys " +
    "init`) and a trust level other than off. Exit code 1 if the token shown is not valid.",
  parameters: {
    action: { ...argument(choice(ACTIONS), "grant, narrow or show"), complete: ACTIONS },
    subject: addressArgument(
      text("an agent, or a token"),
      "grant: the agent that will hold the token; otherwise the token",
      NO_IDENTITY,
    ),
    to: addressOption(
      "the address of an agent",
      "narrow: the agent that will hold the narrowed token",
      NO_IDENTITY,
    ),
    capabilities: option(
      "name,…",
      words("names of guarded actions, separated by commas", MAX_TOKEN_NAMES),
      "capabilities that the token allows; narrow: the same or fewer",
    ),
    audience: addressOption(
      "all, or an address",
      "where the token is valid: an agent, cluster, sector or all (default: all; narrow: unchanged)",
      NO_IDENTITY,
    ),
    ttl: durationOption(
      1,
      TOKEN_LIFETIME_MS,
      "lifetime, up to 15m (default: 5m; narrow: the remaining lifetime)",
    ),
  },
  examples: [
    "tokens grant sector-1/cluster-1/agent-1 --capabilities refund --audience sector-2",
    "tokens narrow TOKEN --to sector-1/cluster-1/agent-2 --capabilities refund",
    "tokens show TOKEN",
  ],
  changes: ({ action }) => action !== "show",
  destroys: true,
  touches: () => null,
  check: ({ action, to, capabilities, audience, ttl }, refuse) => {
    if (action === "narrow" && to === undefined) refuse("narrow needs --to, the next holder", "to");
    if (action !== "narrow" && to !== undefined) refuse("--to applies only to narrow", "to");
    if (action !== "show" && capabilities === undefined)
      refuse(`${action} needs --capabilities`, "capabilities");
    if (action === "show" && capabilities !== undefined)
      refuse("show takes only a token", "capabilities");
    if (action === "show" && (audience ?? ttl) !== undefined)
      refuse("show takes no --audience and no --ttl");
  },
  run: ({ mesh }, { action, subject, to = "", capabilities = [], audience, ttl }): Outcome => {
    const { trust } = mesh;
    if (trust === undefined)
      throw new ConsoleError("MESH_TOKEN", "tokens need a trust level other than off");
    const held = Buffer.from(subject, "base64url");
    if (action === "show") return outcomeOf(trust, held);
    const request = { capabilities, ...defined({ audience, ttlMs: ttl }) };
    if (action === "grant") return outcomeOf(trust, trust.grant({ to: subject, ...request }));
    return outcomeOf(trust, trust.narrow(held, { to, ...request }));
  },
  render: ({ written, token }, style) => renderToken(written, token, style),
  failed: ({ token }) => token.fault !== undefined,
});

function outcomeOf(trust: Trust, token: Uint8Array): Outcome {
  return { written: Buffer.from(token).toString("base64url"), token: trust.read(token) };
}

function renderToken(written: string, token: ReadToken, style: Style): string {
  const { fault, holder, capabilities, audience, notBeforeMs, notAfterMs, from } = token;
  const pairs: (readonly [string, string])[] = [
    ["holds", fault === undefined ? style.green("yes") : style.red(`no: ${escapeControls(fault)}`)],
  ];
  if (holder !== undefined)
    pairs.push(
      ["holder", holder],
      ["may ask for", capabilities.map(escapeControls).join(", ")],
      ["of", audience],
      ["from", formatMoment(notBeforeMs)],
      ["until", formatMoment(notAfterMs)],
    );
  if (from !== undefined) pairs.push(["granted by", from.join(", delegated by ")]);
  return `${facts(pairs, style)}\n${written}`;
}
