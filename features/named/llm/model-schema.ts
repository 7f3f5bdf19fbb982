import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { StandardSchema } from "../../../base/api/named/standard-schema.ts";
import { issuesText } from "../schema-issues.ts";

type JsonSchema = Readonly<Record<string, unknown>>;

/** A Standard Schema that can describe itself (Standard JSON Schema), as those of Zod and ArkType do. */
interface Describable {
  readonly jsonSchema?: { input(options: { readonly target: string }): JsonSchema };
}

/**
 * The result of validating the model's JSON: the schema's output (`value`) and input (`written`), or else a `problem`.
 */
export type Checked =
  | { readonly value: unknown; readonly written: unknown; readonly problem?: undefined }
  | { readonly problem: string };

const NO_ARGUMENTS: JsonSchema = { type: "object", properties: {} };

/** Describes a value to the model, and checks what the model wrote. */
export class ModelSchema {
  /** The JSON Schema for the model. It always describes an object, because model endpoints accept no other type. */
  readonly json: JsonSchema;
  readonly #schema: StandardSchema | undefined;
  /** The value is not an object, so the model writes `{ value }`. */
  readonly #isWrapped: boolean;

  /**
   * `given` is an explicit JSON Schema, used instead of the one derived from `schema`. `field` and `givenField` are the
   * names of those two options, for errors. Throws InvalidOptionError if `schema` is not a Standard Schema, or if no
   * JSON Schema is given or can be derived.
   */
  constructor(field: string, schema: unknown, given: JsonSchema | undefined, givenField: string) {
    this.#schema = schema as StandardSchema | undefined;
    if (schema !== undefined && typeof this.#schema?.["~standard"]?.validate !== "function")
      throw new InvalidOptionError(field, schema, "a Standard Schema, such as z.object({ … })");
    const own = given ?? (this.#schema ? describe(field, this.#schema, givenField) : NO_ARGUMENTS);
    this.#isWrapped = given === undefined && own.type !== "object";
    this.json = this.#isWrapped ? wrapped(own) : own;
  }

  /** Parses and validates `text`. `root` is the name by which an error text refers to the value. */
  async check(root: string, text: string): Promise<Checked> {
    let written: unknown;
    try {
      written = JSON.parse(text);
    } catch (error) {
      return { problem: `${root}: not valid JSON (${(error as Error).message})` };
    }
    if (this.#isWrapped) written = Object(written).value;
    if (this.#schema === undefined) return { value: written, written };
    const result = await this.#schema["~standard"].validate(written);
    if (result.issues === undefined) return { value: result.value, written };
    return { problem: issuesText(this.#isWrapped ? `${root}.value` : root, result.issues) };
  }
}

function describe(field: string, schema: StandardSchema, givenField: string): JsonSchema {
  const { vendor, jsonSchema } = schema["~standard"] as StandardSchema["~standard"] & Describable;
  let why = `a ${vendor} schema without a JSON Schema`;
  try {
    if (jsonSchema !== undefined) {
      const { $schema: _, ...described } = jsonSchema.input({ target: "draft-2020-12" });
      return described;
    }
  } catch (error) {
    why = (error as Error).message;
  }
  throw new InvalidOptionError(
    field,
    why,
    `a schema that converts to JSON Schema, or else the JSON Schema itself in \`${givenField}\``,
  );
}

function wrapped({ $defs, ...value }: JsonSchema): JsonSchema {
  // `$ref` paths start at the root of the schema, so `$defs` must stay at the root.
  const definitions = $defs !== undefined && { $defs };
  return { type: "object", properties: { value }, required: ["value"], ...definitions };
}
