/** An argument that has to be JSON. Unlike a message, it is never taken as text. */
import { parseJson } from "../../base/coordination/primitives/values.ts";
import { usageError } from "../terminal/exit.ts";
import type { Parameter } from "./command.ts";
import { howToWriteJson } from "./mistyped-json.ts";
import { anything } from "./values.ts";

/** An optional positional argument. On a command line, a word that is not JSON throws UsageError. */
export function jsonArgument(command: string, name: string, help: string): Parameter {
  return {
    schema: anything("JSON").optional(),
    help,
    place: "positional",
    isJson: true,
    fromText: (text) => {
      const value = parseJson(text);
      if (value !== undefined) return value;
      throw usageError(command, `${name}: ${howToWriteJson(text)}`, name);
    },
  };
}
