/** Options are not expanded as in a shell or a Compose file, which is easy to miss in a header or a URL. */
import { InvalidOptionError } from "../api/actor/errors.ts";

/** What to do about the first `${NAME}` in a value; undefined if it has none. It never quotes the rest of the value. */
export function variableHint(value: unknown): string | undefined {
  const name = typeof value === "string" ? /\$\{([A-Za-z_]\w*)[^}]*\}/.exec(value)?.[1] : undefined;
  if (name === undefined) return undefined;
  return `\${${name}} is not replaced; put the whole value in a variable, and write { env: ${name} }`;
}

/** Throws InvalidOptionError for a `${NAME}` in the URL or the headers of the option `field`. */
export function refuseVariables(
  field: string,
  { url, headers }: { readonly url: string; readonly headers: Readonly<Record<string, string>> },
): void {
  const ofHeaders = Object.entries(headers).map(([name, value]) => [`headers.${name}`, value]);
  for (const [name, value] of [["url", url], ...ofHeaders]) {
    const hint = variableHint(value);
    if (hint !== undefined)
      throw new InvalidOptionError(`${field}.${name}`, undefined, { problem: hint });
  }
}
