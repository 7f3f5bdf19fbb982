/** Reads the `alerts` option. */
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import type { MeshOptions } from "../../base/api/mesh/mesh-options.ts";
import { isRecord } from "../../base/coordination/primitives/values.ts";
import { KindOptions } from "../../base/platform/kind-options.ts";
import { refuseVariables, variableHint } from "../../base/platform/variable-hint.ts";
import type { AlertFormat } from "../../supervisors/alerts/alert-formats.ts";

const FIELDS = ["url", "format", "headers"];
/** Maximum webhooks in the option `alerts`. */
const MAX_WEBHOOKS = 16;

/** A webhook with its defaults and secrets. */
export interface Webhook {
  /** Such as `alerts[0]`. */
  readonly name: string;
  readonly url: string;
  readonly format: AlertFormat;
  readonly headers: Readonly<Record<string, string>>;
}

/** Throws InvalidOptionError, which never shows a URL. */
export function readWebhooks({ alerts = [] }: MeshOptions): Webhook[] {
  if (!Array.isArray(alerts))
    throw new InvalidOptionError("alerts", typeof alerts, "a list of webhooks, such as [{ url }]");
  if (alerts.length > MAX_WEBHOOKS)
    throw new InvalidOptionError("alerts", alerts.length, `at most ${MAX_WEBHOOKS} webhooks`);
  return alerts.map((given, i) => {
    const name = `alerts[${i}]`;
    // A URL that is written in the wrong place may also have become a key.
    if (!isRecord(given) || Object.keys(given).some((key) => /\W/.test(key)))
      throw new InvalidOptionError(name, typeof given, `an object with ${FIELDS.join(", ")}`);
    const read = new KindOptions(name, given, FIELDS);
    const url = read.secret("url");
    if (url === undefined || !/^https?:\/\//i.test(url) || !URL.canParse(url)) {
      const expected = ["an http or https URL", variableHint(url) ?? []].flat().join("; ");
      throw read.invalid("url", url && "***", expected);
    }
    const headers = read.headers("headers");
    refuseVariables(name, { url, headers });
    return {
      name,
      url,
      format: read.oneOf("format", ["json", "text", "discord", "gotify", "pushover"]),
      headers,
    };
  });
}
