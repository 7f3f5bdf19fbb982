/** Converts between mesh values and A2A message parts. */

import { withCollections } from "../json-collections.ts";
import type { Part } from "./a2a-sdk.ts";

/** A string becomes a text part, undefined no parts, and any other value a data part. */
export function partsOf(value: unknown): Part[] {
  if (value === undefined) return [];
  const content =
    typeof value === "string"
      ? { $case: "text" as const, value }
      : { $case: "data" as const, value: asJson(value) };
  const mediaType = typeof value === "string" ? "text/plain" : "application/json";
  return [{ content, mediaType, filename: "", metadata: undefined }];
}

/** The SDK writes parts with a plain `JSON.stringify`, which empties a Map or Set. Throws for a BigInt. */
function asJson(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value, withCollections));
}

/** Decodes parts: one part gives its value, several give an array, and none gives undefined. */
export function valueIn(parts: readonly Part[] = []): unknown {
  const values = parts.map(({ content, filename, mediaType }) => {
    if (content?.$case === "text" || content?.$case === "data") return content.value;
    if (content?.$case === "url") return { url: content.value, filename, mediaType };
    const base64 = content === undefined ? "" : Buffer.from(content.value).toString("base64");
    return { base64, filename, mediaType };
  });
  return values.length > 1 ? values : values[0];
}

/** The parts as human-readable text. */
export function textIn(parts: readonly Part[] = []): string {
  const texts = parts.map(({ content }) =>
    content?.$case === "text" ? content.value : JSON.stringify(content?.value ?? ""),
  );
  return texts.join(" ");
}
