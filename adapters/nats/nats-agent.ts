// Adapter for NATS agents. Each message is a timed request on the agent's subject, retried with the same id until it is
// answered. Any process that serves the subjects can be the responder. While the server or the responder is down, the
// agents wait and do not fail.
import { type Behavior, defineAgent, type Probe } from "../../api/actor/behavior.ts";
import type { ActorContext } from "../../api/actor/context.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import type { Result } from "../../api/actor/result.ts";
import type { AgentHost, NatsAgentOptions } from "../../api/mesh/agent-api.ts";
import { type BackOff, backOffMs } from "../../platform/back-off.ts";
import { KindOptions } from "../../platform/kind-options.ts";
import { withoutLogin } from "../../platform/nats-login.ts";
import { refuseWebSocket, requireNatsClient } from "../../platform/nats-transport.ts";
import { understand } from "../shared/http-answer.ts";
import { messageBody } from "../shared/message-body.ts";
import { messageKey } from "../shared/message-key.ts";
import { OneWayTimes } from "../shared/one-way.ts";
import { NatsClient } from "./nats-client.ts";

const MEMBERS: readonly (keyof NatsAgentOptions)[] = [
  "url",
  "prefix",
  "presenceMs",
  "probe",
  "timeoutMs",
  "attempts",
  "backoffMs",
  "maxBackoffMs",
  "maxResponseBytes",
  "credentials",
  "user",
  "password",
  "token",
  "tls",
  "capabilities",
];

/** Maximum polls of an accepted but unfinished message that has no deadline. */
const MAX_POLLS = 1000;
/** How long the agents of a thread share one probe result, ms. */
const PROBE_MS = 1000;
const HOUR_MS = 3_600_000;
const SERVER = /^(?:nats|tls):\/\/[^\s,]+$/i;
const PREFIX = /^[\w-]+(?:\.[\w-]+)*$/;

/** The outcome of one attempt. */
type Heard =
  | { readonly kind: "result"; readonly result: Result }
  | { readonly kind: "refused" | "again" | "transit" | "away"; readonly why: string };

interface NatsSettings {
  readonly prefix: string;
  readonly presenceMs: number | undefined;
  readonly timeoutMs: number;
  readonly attempts: number;
  readonly backOff: BackOff;
}

/** The endpoint shared by a thread's agents. Keeps no per-message state, so any thread can take a message over. */
class NatsEndpoint {
  readonly #settings: NatsSettings;
  readonly #line: NatsClient;
  readonly #times = new OneWayTimes();
  #probed: { readonly atMs: number; readonly probe: Promise<Probe | undefined> } | undefined;

  constructor(settings: NatsSettings, line: NatsClient) {
    this.#settings = settings;
    this.#line = line;
  }

  /** Retries until the message is answered. Rejects at the deadline, which the caller sees as TRANSIT. */
  async exchange(message: unknown, ctx: ActorContext): Promise<Result> {
    const { attempts, backOff } = this.#settings;
    const place = placeOf(ctx.address);
    const body = messageBody(messageKey(ctx), message, ctx);
    const isBound = Number.isFinite(ctx.envelope.deadlineMs);
    for (let attempt = 1, failed = 0, polls = 0; ; attempt++) {
      const heard = await this.#attempt(place, body, ctx);
      if (heard.kind === "result") return heard.result;
      if (heard.kind === "refused") throw new MeshError("MESH_REMOTE_REFUSED", heard.why);
      if (heard.kind === "again") failed++;
      if (heard.kind === "transit") polls++;
      if (!isBound && (failed >= attempts || polls >= MAX_POLLS)) {
        const text = `failed after ${failed + polls} attempts: ${heard.why}`;
        throw new MeshError("MESH_REMOTE_UNAVAILABLE", text);
      }
      ctx.waitsFor(heard.why);
      // A sleep past the deadline ends the turn at the deadline, as TRANSIT.
      await ctx.timers.sleep(backOffMs(backOff, attempt, ctx.random.next()));
    }
  }

  async #attempt(place: string, body: string, ctx: ActorContext): Promise<Heard> {
    const { prefix, presenceMs, timeoutMs } = this.#settings;
    if (presenceMs !== undefined && !this.#line.isHere(place, presenceMs)) {
      const silence = `no presence announcement on ${prefix}.here for ${presenceMs} ms`;
      return { kind: "away", why: this.#line.trouble ?? silence };
    }
    const subject = `${prefix}.ask.${place}`;
    const sentMs = ctx.clock.nowMs();
    const reply = await this.#line.request({ subject, body, timeoutMs, signal: ctx.signal });
    if (reply.kind === "silent") return { kind: "again", why: reply.why };
    if (reply.kind !== "reply") return reply;
    const understood = understand({ ...reply, retryAfter: undefined });
    switch (understood.kind) {
      case "result": {
        const { result, stamps } = understood;
        const times = this.#times.measure(0, sentMs, ctx.clock.nowMs(), stamps);
        ctx.measured(times.rttMs, times.processingMs);
        return { kind: "result", result };
      }
      case "refused":
        return { kind: "refused", why: `${subject}: ${understood.why}` };
      default:
        return { kind: understood.kind, why: `${subject}: status ${reply.status}` };
    }
  }

  /** Measures the latency to the responder, once for all agents. No reply gives undefined and is not a failure. */
  probe(ctx: ActorContext): Promise<Probe | undefined> {
    const nowMs = ctx.clock.nowMs();
    if (this.#probed === undefined || nowMs - this.#probed.atMs > PROBE_MS)
      this.#probed = { atMs: nowMs, probe: this.#probe(ctx) };
    return this.#probed.probe;
  }

  async #probe({ clock }: ActorContext): Promise<Probe | undefined> {
    const { prefix, timeoutMs } = this.#settings;
    const sentMs = clock.nowMs();
    const { signal } = new AbortController();
    const asked = { subject: `${prefix}.probe`, body: "", timeoutMs, signal };
    const reply = await this.#line.request(asked);
    const heard =
      reply.kind === "reply" ? understand({ ...reply, retryAfter: undefined }) : undefined;
    if (heard?.kind !== "result") return undefined;
    const times = this.#times.measure(0, sentMs, clock.nowMs(), heard.stamps);
    return heard.stamps === undefined
      ? { rttMs: times.processingMs }
      : { ...times, clockMs: heard.stamps.receivedMs };
  }
}

/** Creates the NATS behavior. Throws InvalidOptionError for a bad option, or MESH_NO_NATS if the client is missing. */
export function createAgent(options: NatsAgentOptions, host: AgentHost): Behavior {
  const read = new KindOptions("agent.nats", options, MEMBERS);
  const { topology, clock } = host;
  const prefix = prefixOf(read);
  const presenceMs =
    read.raw("presenceMs") === undefined ? undefined : read.number("presenceMs", 0, 10, HOUR_MS);
  const settings: NatsSettings = {
    prefix,
    presenceMs,
    timeoutMs: read.number("timeoutMs", 10_000, 1, HOUR_MS),
    attempts: read.number("attempts", 10, 1, 1000),
    backOff: {
      firstMs: read.number("backoffMs", 100, 1, HOUR_MS),
      mostMs: read.number("maxBackoffMs", 5_000, 1, HOUR_MS),
    },
  };
  const tls = read.within("tls", ["ca", "cert", "key"]);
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
      presence: presenceMs === undefined ? undefined : `${prefix}.here`,
      // Upper bound on the number of agents, clusters and sectors, plus the whole mesh.
      places: 3 * topology.agents + 1,
    },
    clock,
    host.log,
  );
  const isProbed = isTrue(read, "probe");
  requireNatsClient("agent.nats", "@nats-io/transport-node");
  const endpoint = new NatsEndpoint(settings, line);
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["nats"]),
    init: () => null,
    receive: (_state, message, ctx) => endpoint.exchange(message, ctx),
    ...(isProbed && { probe: (_state, ctx) => endpoint.probe(ctx) as Promise<Probe> }),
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

function isTrue(read: KindOptions, name: string): boolean {
  const value = read.raw(name) ?? false;
  if (typeof value === "boolean") return value;
  throw new InvalidOptionError(`agent.nats.${name}`, value, "true or false");
}

/** Converts `sector-1/cluster-2/agent-3` to the subject suffix `1.2.3`. */
function placeOf(address: string): string {
  return (address.match(/\d+/g) ?? []).join(".");
}
