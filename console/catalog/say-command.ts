/** `say`: shows the command for a natural-language sentence, without running it. */
import { DATA } from "../command/arguments.ts";
import { type FrontEndCommand, frontEndCommand } from "../command/command.ts";
import { dataFolder, type FrontEnd, type LanguageModel, say } from "../command/front-end.ts";
import type { Size } from "../command/mesh-connection.ts";
import { text } from "../command/values.ts";
import { writtenCommand } from "../command/written-command.ts";
import { ControlClient } from "../control/control-client.ts";
import { Interpreter } from "../conversation/interpreter.ts";
import { lostLimit, unclearAgents } from "../conversation/lost-limit.ts";
import {
  LanguageModelError,
  languageModel,
  MODEL_PARAMETERS,
  proposedBy,
} from "../grammar/language-model.ts";
import { LOST, type Understanding } from "../grammar/understand.ts";
import { errorMessageOf, NoMeshError } from "../terminal/exit.ts";
import type { Style } from "../terminal/style.ts";

interface Said {
  readonly understanding: Understanding;
  /** True if the interpretation came from the language model. */
  readonly proposed: boolean;
  /** The command line; undefined if the sentence was not understood. */
  readonly typed: string | undefined;
  /** The words that limit the sentence to some agents in a way that the grammar cannot read. */
  readonly lost?: string;
}

/** `say "what is happening in sector 7?"`. */
export const sayCommand: FrontEndCommand = frontEndCommand({
  name: "say",
  help: "Show the command that a plain-English sentence means, without running it.",
  details:
    "In a REPL, type the sentence without `say`. Read-only commands then run immediately; commands that change " +
    "the mesh show what they affect and ask first. With --llm-url, a sentence that the grammar does not " +
    "understand goes to a language model, which receives the sentence and the list of commands but no mesh data. " +
    "Exit code 1 if the sentence was not understood.",
  parameters: {
    words: { schema: text("a sentence"), help: "the sentence to interpret", place: "rest" },
    data: DATA,
    ...MODEL_PARAMETERS,
  },
  examples: [`say "what's happening in sector 7?"`, `say "route around cluster 7-4" --json`],
  inRepl: true,
  run: async (frontEnd, { words, data, ...flags }): Promise<Said> => {
    const model = languageModel(frontEnd.env, flags);
    const { kinds = [], services = [], tree } = (await meshSizeOf(frontEnd, data)) ?? {};
    const interpreter = new Interpreter({ commands: frontEnd.commands, kinds, services, tree });
    const heard = interpreter.read(words);
    const lost = heard.understood
      ? lostLimit(interpreter, words, interpreter.interpretations(words))
      : undefined;
    if (lost !== undefined) return { understanding: LOST, proposed: false, typed: undefined, lost };
    const proposal =
      heard.understood || model === undefined ? undefined : await ask(frontEnd, model, words);
    const understanding = proposal ?? heard;
    const command = frontEnd.commands.find(({ name }) => name === understanding.command);
    return {
      understanding,
      proposed: proposal !== undefined,
      typed: command && writtenCommand(command, understanding.arguments),
    };
  },
  render: renderSaid,
  toJson: ({ understanding }) => understanding,
  exitCode: ({ understanding }) => (understanding.understood ? 0 : 1),
});

/** The size and names of the mesh that a prompt would talk to; undefined if none runs. */
async function meshSizeOf(frontEnd: FrontEnd, data: string | undefined): Promise<Size | undefined> {
  if (frontEnd.meshSize !== undefined) return frontEnd.meshSize;
  try {
    const client = await ControlClient.connect(dataFolder(frontEnd, data), frontEnd.env);
    await client.updateMembers().finally(() => client.close());
    return client.size;
  } catch (error) {
    if (error instanceof NoMeshError) return undefined;
    throw error;
  }
}

/** Asks the model. If that fails, prints the error and leaves the grammar's result in place. */
async function ask(
  frontEnd: FrontEnd,
  model: LanguageModel,
  words: string,
): Promise<Understanding | undefined> {
  try {
    return await proposedBy(model, words, frontEnd);
  } catch (error) {
    if (!(error instanceof LanguageModelError)) throw error;
    say(frontEnd, errorMessageOf(error));
    return undefined;
  }
}

function renderSaid({ understanding, typed, proposed, lost }: Said, style: Style): string {
  if (lost !== undefined) return unclearAgents(lost);
  if (typed === undefined) return notUnderstood(understanding, style);
  const effect = understanding.changes
    ? style.yellow("changes the mesh")
    : style.green("read-only");
  const by = proposed ? ", proposed by the model" : "";
  return `${style.bold(typed)}  (${effect}${by})`;
}

/** The message for a sentence that was not understood, with any suggestions. */
export function notUnderstood({ nearest }: Understanding, style: Style): string {
  const offer = nearest.map((line) => style.bold(line)).join(", ");
  return offer === ""
    ? "not understood; `help` lists the commands"
    : `not understood; did you mean: ${offer}?`;
}
