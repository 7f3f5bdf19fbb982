/**
 * The A2A agent card of a mesh or a part of it. The public card gives the URL and the authentication scheme. Skills
 * (the agents' capabilities) and load figures require the token.
 */

import type { TaskForecast, Tasks } from "../../base/api/mesh/task-api.ts";
import {
  type CardImpedance,
  IMPEDANCE_URI,
  type Impedance,
} from "../../base/platform/a2a/a2a-impedance.ts";
import type { AgentCard } from "../../base/platform/a2a/a2a-sdk.ts";
import { packageVersion } from "../../base/platform/version.ts";
import { formatNumber } from "../terminal/format.ts";

/** Agents accept and return text and JSON. */
const MODES = ["text/plain", "application/json"];
/** Protocol versions, both served at the same URL. */
const VERSIONS = ["1.0", "0.3"];

/** Builds the card of the target `where`, whose JSON-RPC endpoint is `url`. Without a forecast it is the public card. */
export function cardOf(
  where: string,
  url: string,
  forecast: ReturnType<Tasks["forecast"]> | undefined,
): AgentCard {
  const params = forecast && impedanceOf(forecast);
  const agents = forecast?.all.agents;
  const whole = agents === undefined ? "A mesh" : `A mesh of ${formatNumber(agents)} agents`;
  return {
    name: where === "" ? "mesh-30k" : `mesh-30k ${where}`,
    description:
      agents === 1
        ? "An agent of a mesh."
        : `${whole}: each task goes to the agent predicted to finish it first.`,
    version: packageVersion(),
    supportedInterfaces: VERSIONS.map((protocolVersion) => ({
      url,
      protocolBinding: "JSONRPC",
      protocolVersion,
      tenant: "",
    })),
    provider: undefined,
    capabilities: {
      streaming: true,
      pushNotifications: false,
      extendedAgentCard: true,
      extensions: [
        {
          uri: IMPEDANCE_URI,
          description: "How busy the agents are, and how soon a task would be done.",
          required: false,
          params,
        },
      ],
    },
    securitySchemes: {
      token: {
        scheme: {
          $case: "httpAuthSecurityScheme",
          value: {
            scheme: "Bearer",
            description: "The token of the mesh's HTTP API.",
            bearerFormat: "",
          },
        },
      },
    },
    securityRequirements: [{ schemes: { token: { list: [] } } }],
    defaultInputModes: MODES,
    defaultOutputModes: MODES,
    skills: skillsOf(forecast?.byCapability ?? {}),
    signatures: [],
  };
}

function skillsOf(byCapability: Readonly<Record<string, TaskForecast>>): AgentCard["skills"] {
  const rest = { examples: [], inputModes: [], outputModes: [], securityRequirements: [] };
  const skills = Object.entries(byCapability).map(([id, { agents }]) => ({
    id,
    name: id,
    description: `Agents with this skill: ${formatNumber(agents)}. Request it with the message's metadata.skill.`,
    tags: [id],
    ...rest,
  }));
  const any = {
    id: "any",
    name: "any task",
    description: "Any message that the agents accept.",
    tags: ["task"],
  };
  return skills.length > 0 ? skills : [{ ...any, ...rest }];
}

function impedanceOf({ all, byCapability }: ReturnType<Tasks["forecast"]>): CardImpedance {
  const skills = Object.entries(byCapability).map(([id, skill]) => [id, impedance(skill)] as const);
  return { ...impedance(all), skills: Object.fromEntries(skills) };
}

function impedance({ agents, available, queued, queuedMs, first }: TaskForecast): Impedance {
  return {
    availability: agents === 0 ? 0 : available / agents,
    queueDepth: queued,
    outstandingMs: Math.round(queuedMs),
    ...(first !== undefined && { etaMs: { p50: tenths(first.p50Ms), p95: tenths(first.p95Ms) } }),
  };
}

function tenths(ms: number): number {
  return Math.round(ms * 10) / 10;
}
