import { InvalidOptionError } from "../../../../base/api/actor/errors.ts";
import { isTopicLevel } from "../../../named/remote/protocol.ts";

/** A topic in which `{key}` and `{action}` stand for levels. */
export class TopicTemplate {
  /** The subscription for all its topics. */
  readonly filter: string;
  readonly #levels: readonly string[];

  constructor(template: string) {
    this.#levels = template.split("/");
    this.filter = template.replaceAll(/\{key\}|\{action\}/g, "+");
  }

  /** Throws InvalidOptionError if the action would change the topic's structure. */
  fill(key: string, action: string): string {
    if (!isTopicLevel(action))
      throw new InvalidOptionError("action", action, "one level of a topic, without /, + and #");
    return this.#levels
      .map((level) => (level === "{key}" ? key : level === "{action}" ? action : level))
      .join("/");
  }

  /** The key and action in a topic; undefined for another topic. */
  match(topic: string): { key: string; action: string | undefined } | undefined {
    const [own, levels] = [this.#levels, topic.split("/")];
    if (levels.length !== own.length) return undefined;
    if (own.some((level, i) => level !== levels[i] && level[0] !== "{")) return undefined;
    return { key: levels[own.indexOf("{key}")], action: levels[own.indexOf("{action}")] };
  }
}
