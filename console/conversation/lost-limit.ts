/**
 * Checks that the commands for a sentence reach no more agents than the sentence means. The grammar refuses a change with a word
 * that it does not know, but it knows nothing of a user's states and names. So it reads "restart the silent sensors" as "restart
 * the sensors".
 *
 * Only the request is searched for such a limit, because a remark may mention anything. A role is the exception: it spans the
 * mesh, so a place anywhere in the sentence may limit it.
 */
import { isDeepStrictEqual } from "node:util";
import { targetOf } from "../command/blast-radius.ts";
import { hasStrangeWord, type Understanding } from "../grammar/understand.ts";
import { firstIgnored } from "./ignored-words.ts";
import { clausesOf, type Interpreter, WHOLE_MESH } from "./interpreter.ts";
import {
  descriptionsIn,
  isAfterthought,
  isLocation,
  keysIn,
  pickedFrom,
  pronounsIn,
} from "./limiting-words.ts";
import { hasContent, roleNamed, type Span, type Word, wordsIn } from "./plain-words.ts";
import { namesAgent } from "./referents.ts";

/** Commands that reach each agent of their target. The others take a count, choose an agent, or affect only those that need it. */
const SWEEPING = /^(?:restart|kill|freeze|route|cascade|scatter|broadcast)$/;
/** Words for a place that are no names of the tree. */
const PLACE = /^(?:t?here|(?:sector|cluster)s?(?:-.*)?)$/;

/** The words that may limit a sentence to some agents, but that its `meanings` ignore; undefined if there are none. */
export function lostLimit(
  interpreter: Interpreter,
  sentence: string,
  meanings: readonly Understanding[],
): string | undefined {
  const meansTheSame = (shortened: string): boolean =>
    isDeepStrictEqual(interpreter.interpretations(shortened), meanings);
  const spans = meanings.flatMap((meaning) => possibleLimits(interpreter, sentence, meaning));
  return (
    firstIgnored(sentence, spans, meansTheSame) ?? limitOfRoles(interpreter, sentence, meanings)
  );
}

/** What to tell a user whose sentence has a {@link lostLimit}. */
export function unclearAgents(lost: string): string {
  return (
    `I cannot tell which agents you mean by ${JSON.stringify(lost)}, so nothing ran. List them with \`agents\` or ` +
    '`find ROLE FIELD=VALUE`, and use their full names. For a whole role, say "all", or type the command, as in `restart ROLE`.'
  );
}

/** Whether a command changes each agent of its target. */
function changesEach({ changes, command, arguments: args }: Understanding): boolean {
  return (
    changes && (SWEEPING.test(command ?? "") || (command === "keys" && args.action === "revoke"))
  );
}

/** Whether a command changes each agent of a place, a role or the mesh. */
function isSweeping(meaning: Understanding): boolean {
  const { arguments: args } = meaning;
  return changesEach(meaning) && args.agents === undefined && !namesAgent(targetOf(args));
}

/** The parts of a sentence that may say which agents one of its commands is for. */
function possibleLimits(
  interpreter: Interpreter,
  sentence: string,
  meaning: Understanding,
): readonly Span[] {
  const target = targetOf(meaning.arguments);
  // "All of them" is the whole mesh only if nothing else has been mentioned.
  const isForMesh =
    target === "all" && !(WHOLE_MESH.test(sentence) && interpreter.referents.isEmpty);
  const isLimit = (clause: string, at: number): boolean =>
    (at > 0 && isAfterthought(clause)) ||
    (interpreter.roles.includes(target) && isLocation(clause));
  const limitsIn = (clause: string): readonly Span[] => [
    ...keysIn(clause),
    ...wordsIn(clause).filter(({ text }) => interpreter.standIns.namesCluster(text)),
    ...(isSweeping(meaning) ? descriptionsIn(clause, interpreter.roles) : []),
    ...(isSweeping(meaning) && isForMesh ? pronounsIn(clause) : []),
  ];
  const clauses = clausesOf(sentence);
  const request = clauses.find((clause) => isRequestFor(interpreter, clause, meaning));
  let end = 0;
  return clauses.flatMap((clause, at) => {
    const start = sentence.indexOf(clause, end);
    end = start + clause.length;
    if (clause !== request && changesEach(meaning) && isLimit(clause, at))
      return [{ from: start, to: end }];
    // A request may take several clauses: "the sensors are stuck, restart them".
    if (request !== undefined && clause !== request) return [];
    return limitsIn(clause).map(({ from, to }) => ({ from: start + from, to: start + to }));
  });
}

/** Whether a clause alone gives this command for this target, for which it may say "it". */
function isRequestFor(interpreter: Interpreter, clause: string, meaning: Understanding): boolean {
  const target = targetOf(meaning.arguments);
  const named = clause.replace(/\bit\b/i, () => interpreter.standIns.of(target));
  return [...new Set([clause, named])]
    .flatMap((said) => interpreter.meaningsOf(said))
    .some(
      ({ command, arguments: args }) => command === meaning.command && targetOf(args) === target,
    );
}

/** The words by which a sentence may mean less than the whole roles that it would change. */
function limitOfRoles(
  interpreter: Interpreter,
  sentence: string,
  meanings: readonly Understanding[],
): string | undefined {
  const { roles, standIns, referents } = interpreter;
  const targets = meanings.filter(isSweeping).map(({ arguments: args }) => targetOf(args));
  // No place can limit a role or a group of which the tree has only one.
  const whole = roles.filter((role) => targets.includes(role) && !standIns.isUnique(role));
  if (whole.length === 0) return undefined;
  const said = withoutTexts(sentence, meanings);
  const words = wordsIn(said.replaceAll(/'s\b/g, "")).filter(
    (word) => roleNamed(word, whole) === undefined,
  );
  const limit =
    pickedFrom(said, whole) ?? words.find((word) => namesPlace(interpreter, word))?.text;
  if (limit !== undefined || WHOLE_MESH.test(said)) return limit;
  // Without "all", "the sensors" may be those of the last place, or of one that the tree knows by another name.
  const { place, agents } = referents;
  if (agents.length > 0 || (place !== undefined && !whole.includes(place)))
    return wordsIn(said).find((word) => roleNamed(word, whole) !== undefined)?.text;
  return clausesOf(said)
    .map((clause) => wordsIn(clause).find(hasContent))
    .find((first) => first && !roleNamed(first, whole) && hasStrangeWord(first.text))?.text;
}

/** A sentence without its messages and reasons, which may mention any place. */
function withoutTexts(sentence: string, meanings: readonly Understanding[]): string {
  return meanings
    .flatMap(({ arguments: args }) => Object.values(args))
    .filter((value): value is string => typeof value === "string" && value.includes(" "))
    .reduce((rest, text) => rest.replace(text, ""), sentence);
}

/** Whether a word is a place, a part of the tree, or the key of one of its clusters or agents. */
function namesPlace({ roles, standIns }: Interpreter, word: Word): boolean {
  const isKey = hasContent(word) && roles.some((role) => standIns.isUnique(`${role}-${word.text}`));
  return (
    isKey ||
    PLACE.test(word.text) ||
    standIns.hasTreeName(word.text) ||
    roleNamed(word, roles) !== undefined
  );
}
