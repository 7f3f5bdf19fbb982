/**
 * Optional fallback to a language model behind an OpenAI-compatible endpoint. It is used only if its URL is configured
 * and the grammar does not understand a sentence. The commands are offered as tools, and a tool call is only a proposal
 * that this module never runs. The model sees the sentence and the commands, but no mesh data.
 *
 *   sentence ──▶ grammar ──not understood──▶ POST …/chat/completions ──▶ one tool call ──▶ checked ──▶ proposal
 */

import type { LlmMessage } from "../../base/api/mesh/llm-api.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { maskLogin } from "../../base/platform/logging/mask-login.ts";
import {
  argumentsSchema,
  type Command,
  checkArguments,
  isServedRemotely,
  type Parameter,
} from "../command/command.ts";
import type { FrontEnd, LanguageModel } from "../command/front-end.ts";
import { option, textOption } from "../command/parameters.ts";
import { httpUrl } from "../command/values.ts";
import { ConsoleError, errorMessageOf, UsageError } from "../terminal/exit.ts";
import type { Understanding } from "./understand.ts";

/** Timeout for a response, ms. */
export const MODEL_WAIT_MS = 20_000;
/** Longest sentence that is sent to the model. */
const MAX_LETTERS = 1_000;
/** Commands not offered to the model: they take over the session or interpret a sentence themselves. */
const NOT_OFFERED: readonly string[] = ["say", "watch", "top"];

const SYSTEM =
  "You translate what the operator of a mesh of agents says into one call of one of the tools. Addresses are written " +
  "sector-7, sector-7/cluster-4, sector-7/cluster-4/agent-12; workers worker-1. Call no tool when the sentence is a " +
  "negation, a condition, a quotation or a question whether something should be done, when it is no matter " +
  "of the mesh, " +
  "or when you are not sure. Leave out every argument that was not asked for.";

/** The request to the model failed, or its response is unusable. */
export class LanguageModelError extends ConsoleError {
  constructor(sentence: string) {
    super("CONSOLE_MODEL", sentence);
  }
}

/** The model parameters of commands that accept natural language. */
export const MODEL_PARAMETERS: {
  readonly llmUrl: Parameter<URL | undefined>;
  readonly llmModel: Parameter<string | undefined>;
} = {
  llmUrl: option(
    "url",
    httpUrl(),
    "OpenAI-compatible endpoint for sentences that the grammar does not understand (default: MESH_LLM_URL, or " +
      "none)",
  ),
  llmModel: textOption(
    "name",
    "the name of a model",
    "model to use at that endpoint (default: MESH_LLM_MODEL, or default); the API key comes from MESH_LLM_KEY",
  ),
};

/** The model configured by flags or variables; undefined without a URL. Throws UsageError for an invalid URL. */
export function languageModel(
  env: NodeJS.ProcessEnv,
  flags: { readonly llmUrl?: URL | undefined; readonly llmModel?: string | undefined },
): LanguageModel | undefined {
  const url = flags.llmUrl ?? urlIn(env.MESH_LLM_URL);
  if (url === undefined) return undefined;
  const name = flags.llmModel ?? (env.MESH_LLM_MODEL || "default");
  return { url, name, key: env.MESH_LLM_KEY || undefined, waitMs: MODEL_WAIT_MS };
}

function urlIn(variable: string | undefined): URL | undefined {
  // A set but empty variable is how shells say "not set".
  if (variable === undefined || variable === "") return undefined;
  const read = httpUrl().safeParse(variable);
  if (read.success) return read.data;
  throw new UsageError(
    `MESH_LLM_URL: ${read.error.issues[0].message}, got "${maskLogin(variable)}"`,
  );
}

/**
 * The model's interpretation of a sentence, with validated arguments. Returns undefined unless it calls exactly one
 * known tool. Rejects with LanguageModelError if the request fails or times out, or the arguments are invalid.
 */
export async function proposedBy(
  model: LanguageModel,
  sentence: string,
  { commands, askModel }: Pick<FrontEnd, "commands" | "askModel">,
  signal?: AbortSignal,
): Promise<Understanding | undefined> {
  if (sentence.length > MAX_LETTERS) return undefined;
  const offered = commands.filter(
    (command) => isServedRemotely(command) && !NOT_OFFERED.includes(command.name),
  );
  const { toolCalls = [] } = await askModel(model, requestOf(sentence, offered), signal);
  if (toolCalls.length !== 1) return undefined;
  const [{ name: called, input }] = toolCalls;
  const command = offered.find(({ name }) => name === called);
  if (command === undefined || !isRecord(input)) return undefined;
  try {
    const args = checkArguments(command, input);
    const changes = command.changesWith(args);
    return { understood: true, command: command.name, arguments: args, changes, nearest: [] };
  } catch (error) {
    if (!(error instanceof UsageError)) throw error;
    throw new LanguageModelError(
      `the model at ${model.url.host} proposed an invalid command: ${errorMessageOf(error)}`,
    );
  }
}

function requestOf(sentence: string, offered: readonly Command[]): LlmMessage {
  return {
    temperature: 0,
    messages: [
      { role: "system", content: SYSTEM },
      { role: "user", content: sentence },
    ],
    tools: offered.map((command) => ({
      type: "function",
      function: {
        name: command.name,
        description: [command.help, command.details ?? ""].join(" ").trim(),
        parameters: argumentsSchema(command),
      },
    })),
    tool_choice: "auto",
  };
}
