// Adapter for NATS agents. Each message is a timed request on the agent's subject, retried with the same id until it is
// answered. Any process that serves the subjects can be the responder. While the server or the responder is down, the
// agents wait and do not fail.

import { type Behavior, defineAgent } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import type { AgentHost, NatsAgentOptions } from "../../../../base/api/mesh/agent-api.ts";
import { classifyResponse } from "../../../../base/platform/http/http-answer.ts";
import { isBusyStatus } from "../../../../base/platform/http/http-retry.ts";
import { KindOptions, REQUEST_OPTIONS } from "../../../../base/platform/kind-options.ts";
import { withoutLogin } from "../../../../base/platform/nats-login.ts";
import { refuseWebSocket, requireNatsClient } from "../../../../base/platform/nats-transport.ts";
import { probeTimeoutMs } from "../shared/http-probes.ts";
import { RemoteAgents } from "../shared/remote-agents.ts";
import { type RemoteTransport, remoteTurns } from "../shared/remote-turns.ts";
import { NatsClient, type NatsReply } from "./nats-client.ts";
import { NatsPresence } from "./nats-presence.ts";
import { natsProbe } from "./nats-probes.ts";

const MEMBERS: readonly (keyof NatsAgentOptions)[] = [
  "url",
  "prefix",
  "presenceMs",
  "probe",
  ...REQUEST_OPTIONS,
  "credentials",
  "user",
  "password",
  "token",
  "tls",
  "capabilities",
];

/** Maximum polls of an accepted but unfinished message that has no deadline. */
const MAX_POLLS = 1000;
const HOUR_MS = 3_600_000;
const SERVER = /^(?:nats|tls):\/\/[^\s,]+$/i;
const PREFIX = /^[\w-]+(?:\.[\w-]+)*$/;

/** Creates the NATS behavior. Throws InvalidOptionError for a bad option, or MESH_NO_NATS if the client is missing. */
export function createAgent(options: NatsAgentOptions, host: AgentHost): Behavior {
  const read = new KindOptions("agent.nats", options, MEMBERS);
  const { clock } = host;
  const prefix = prefixOf(read);
  const presenceMs =
    read.raw("presenceMs") === undefined ? undefined : read.number("presenceMs", 0, 10, HOUR_MS);
  const { timeoutMs, attempts, backOff } = read.retries(10_000);
  const tls = read.within("tls", ["ca", "cert", "key"]);
  const agents = new RemoteAgents("unknown");
  const presence =
    presenceMs === undefined ? undefined : new NatsPresence(presenceMs, agents, clock);
  const line = new NatsClient(
    {
      servers: serversOf(read),
      access: {
        credentials: read.text("credentials"),
        user: read.text("user"),
        password: read.secret("password"),
        token: read.secret("token"),
        tls: tls && { ca: tls.text("ca"), cert: tls.text("cert"), key: tls.text("key") },
      },
      maxResponseBytes: read.number("maxResponseBytes", 65_536, 1, 67_108_864),
      presence: presence && {
        subject: `${prefix}.here`,
        heard: (place, body) => presence.heard(place, body),
      },
      onServer: (isUp) => {
        if (presence !== undefined) return;
        if (isUp) agents.changeAll("unconfirmed", "present");
        else agents.changeAll("present", "unconfirmed");
      },
    },
    host.log,
  );
  const isProbed = read.flag("probe");
  requireNatsClient("agent.nats", "@nats-io/transport-node");
  const probe = natsProbe({
    subject: `${prefix}.probe`,
    timeoutMs: probeTimeoutMs(timeoutMs, host),
    showPresence: presence === undefined,
    line,
    agents,
    clock,
  });
  /** Without announcements, requests show whether an agent is there. */
  const notePresence = ({ kind }: NatsReply, ctx: ActorContext): void => {
    if (kind === "reply") agents.reached(ctx);
    else if (kind !== "refused" && line.trouble === undefined) agents.missed(ctx);
  };
  const transport: RemoteTransport = {
    backOff,
    isSpent: (failed, polls) => failed >= attempts || polls >= MAX_POLLS,
    async attempt({ body, isRepeated }, ctx) {
      if (presence?.isHere(ctx) === false) {
        const silence = `no presence announcement on ${prefix}.here for ${presenceMs} ms`;
        return { kind: "away", why: line.trouble ?? silence, notBegun: true };
      }
      const subject = `${prefix}.ask.${placeOf(ctx.address)}`;
      const sentMs = ctx.clock.nowMs();
      const reply = await line.request({ subject, body, timeoutMs, signal: ctx.signal });
      if (presence === undefined) notePresence(reply, ctx);
      if (reply.kind === "silent") return { kind: "retry", why: reply.why };
      if (reply.kind !== "reply") return reply;
      const outcome = classifyResponse({ ...reply, retryAfter: undefined });
      if (outcome.kind === "result")
        return { ...outcome, sentMs, heardMs: ctx.clock.nowMs(), isRepeated };
      const why = outcome.kind === "refused" ? outcome.why : `status ${reply.status}`;
      return {
        kind: outcome.kind,
        why: `${subject}: ${why}`,
        status: reply.status,
        notBegun: isBusyStatus(reply.status),
      };
    },
  };
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["nats"]),
    init(ctx) {
      if (presence === undefined) agents.add(ctx, "present");
      else presence.add(ctx, placeOf(ctx.address));
      line.open();
      return null;
    },
    ...remoteTurns(transport, agents),
    ...(isProbed && { probe: (_state, ctx) => probe(ctx, placeOf(ctx.address)) }),
  }) as Behavior;
}

function serversOf(read: KindOptions): readonly string[] {
  const value = read.raw("url");
  const servers = typeof value === "string" ? value.split(",") : value;
  if (Array.isArray(servers)) refuseWebSocket("agent.nats.url", servers.map(String));
  if (
    Array.isArray(servers) &&
    servers.length > 0 &&
    servers.every((server) => typeof server === "string" && SERVER.test(server))
  )
    return servers;
  const expected = "URLs of NATS servers: nats://host:4222, or tls://…";
  const shown = Array.isArray(servers) ? servers.map((url) => withoutLogin(String(url))) : value;
  throw new InvalidOptionError("agent.nats.url", shown, expected);
}

function prefixOf(read: KindOptions): string {
  const prefix = read.text("prefix") ?? "mesh.agents";
  if (prefix.length <= 200 && PREFIX.test(prefix)) return prefix;
  const expected =
    "names of letters, digits, - and _ with dots between them, at most 200 characters";
  throw new InvalidOptionError("agent.nats.prefix", prefix, expected);
}

/** Converts `sector-1/cluster-2/agent-3` to the subject suffix `1.2.3`. */
function placeOf(address: string): string {
  return (address.match(/\d+/g) ?? []).join(".");
}
