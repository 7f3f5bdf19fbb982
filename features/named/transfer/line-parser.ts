/** Reads and validates the lines of an import. */
import { isUtf8 } from "node:buffer";
import { checkKey } from "../../../actors/thread/names.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { KindOutline } from "../../../base/api/named/named-agents.ts";
import { ValueDecoder, ValueProblem } from "../../../base/api/protocol/json-values.ts";
import { didYouMean } from "../../../base/coordination/nearest.ts";
import { isPlainObject } from "../../../base/coordination/primitives/values.ts";
import { MAX_DEPTH } from "../../../mailbox/values/max-depth.ts";
import { outlineIn, unknownAction } from "../calls/stubs.ts";
import { firstCronMs } from "../schedules/cron.ts";
import { sizeOfSchedule } from "../schedules/schedule-rows.ts";
import { MAX_SCHEDULED, type ScheduleEntry } from "../schedules/schedule-table.ts";
import { MAX_DELETED_BYTES } from "../state/first-fields.ts";
import { MAX_STATE_BYTES } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { type Row, sizeOfWrite } from "../stores/row-writes.ts";
import type { ImportedAgent } from "./ports.ts";
import { rowKeyOf } from "./row-keys.ts";
import type { SourceLine } from "./source-lines.ts";
import { MAX_LINE_BYTES } from "./source-lines.ts";

const AGENT_FIELDS = [
  "kind",
  "key",
  "version",
  "revision",
  "state",
  "deleted",
  "schedule",
  "lastScheduleId",
];
const ROW_FIELDS = ["kind", "key", "table", "row", "value"];
const CALL_FIELDS = ["id", "action", "args", "dueMs", "everyMs", "cron", "timeZone", "createdMs"];
const MAX_ROW_KEY_BYTES = 1024;
/** The latest time that a Date can hold, ms. */
const MAX_TIME_MS = 8.64e15;
const ARRAY_ADVICE = "write one object on each line, as jq -c '.[]' does with an array";
/** Has a delimiter, and no bracket or control character before it, as JSON or a binary file would. */
const CSV_LINE = /^[^[{\p{Cc}]{0,200}[,;\t]/u;
const CSV_ADVICE =
  "it looks like CSV, and import reads one JSON object on each line; convert the file as in docs/changing-an-app.md#import-a-spreadsheet";

type Fields = Readonly<Record<string, unknown>>;

function deletedOf(deleted: unknown): readonly string[] | undefined {
  if (deleted === undefined) return undefined;
  const isList = Array.isArray(deleted) && deleted.every((path) => typeof path === "string");
  if (isList && Buffer.byteLength(JSON.stringify(deleted)) <= MAX_DELETED_BYTES) return deleted;
  const expected = `a list of fields such as ["coupon"], in at most ${MAX_DELETED_BYTES} bytes`;
  throw new InvalidOptionError("deleted", deleted, expected);
}

/** Reads the lines of one import in order. */
export class LineParser {
  readonly #kinds: readonly KindOutline[];
  readonly #codec: StateCodec;
  readonly #as: KindOutline | undefined;
  /** The agent of the latest agent line. `kind` is the kind as written in that line, before `as` renames it. */
  #agent:
    | { readonly kind: unknown; readonly key: string; readonly outline: KindOutline }
    | undefined;
  /** Whether the current line came as JSON text, whose values have type tags to decode, and not as an object. */
  #isText = false;

  /** `as` is the kind to import the agents as. Throws MESH_UNKNOWN_KIND if that kind does not exist. */
  constructor(kinds: readonly KindOutline[], codec: StateCodec, as: string | undefined) {
    this.#kinds = kinds;
    this.#codec = codec;
    this.#as = as === undefined ? undefined : outlineIn(kinds, as);
  }

  /** An agent, a row of the agent before it, or undefined for a blank line. Throws an error that says what is wrong. */
  parse(given: SourceLine, line: number): ImportedAgent | Row | undefined {
    if (given === null)
      throw new Error(
        `it is too long; write one agent or row on each line, in at most ${MAX_LINE_BYTES} bytes`,
      );
    this.#isText = given instanceof Uint8Array;
    const fields =
      given instanceof Uint8Array ? parseText(given, this.#agent === undefined) : given;
    if (fields === undefined) return undefined;
    if (this.#isText && Array.isArray(fields)) throw new Error(`it is an array; ${ARRAY_ADVICE}`);
    if (!isPlainObject(fields))
      throw new Error(
        'expected one object on each line, such as {"kind":"room","key":"lobby","state":{}}',
      );
    return "table" in fields ? this.#row(fields) : this.#agentOf(fields, line);
  }

  #agentOf(fields: Fields, line: number): ImportedAgent {
    checkFields(fields, AGENT_FIELDS, ["kind", "key", "state"]);
    const { kind, key, revision, schedule = [], lastScheduleId = 0 } = fields;
    if (typeof kind !== "string") throw new InvalidOptionError("kind", kind, "the name of a kind");
    checkKey(key);
    if (this.#as !== undefined && this.#agent !== undefined && this.#agent.kind !== kind)
      throw new InvalidOptionError(
        "kind",
        kind,
        `${this.#agent.kind}, because only one kind can be renamed; export that kind alone`,
      );
    const outline = this.#as ?? outlineIn(this.#kinds, kind);
    if (outline.remote)
      throw new Error(`${outline.name} is a kind of devices, which keep their own states`);
    this.#agent = { kind, key, outline };
    const { version = outline.version } = fields;
    checkWhole("version", version, 1, outline.version);
    if (revision !== undefined) checkWhole("revision", revision, 0);
    checkWhole("lastScheduleId", lastScheduleId, 0);
    return {
      line,
      name: `${outline.name}:${key}`,
      version,
      revision: revision as number | undefined,
      state: this.#encoded("state", fields.state),
      deleted: deletedOf(fields.deleted),
      ...this.#schedule(outline, schedule, lastScheduleId),
    };
  }

  #row(fields: Fields): Row {
    checkFields(fields, ROW_FIELDS, ROW_FIELDS);
    const agent = this.#agent;
    if (agent === undefined || agent.kind !== fields.kind || agent.key !== fields.key)
      throw new Error(`a row must follow the line of its agent, ${fields.kind}:${fields.key}`);
    const { name, tables = [] } = agent.outline;
    if (!tables.includes(fields.table as string))
      throw new InvalidOptionError(
        "table",
        fields.table,
        `a table of ${name} (${tables.join(", ") || "it has none"})`,
      );
    const row = this.#decoded("row", fields.row);
    const isText =
      typeof row === "string" && row.isWellFormed() && Buffer.byteLength(row) <= MAX_ROW_KEY_BYTES;
    if (!isText && (typeof row !== "number" || Number.isNaN(row)))
      throw new InvalidOptionError(
        "row",
        row,
        `a number, or Unicode text of at most ${MAX_ROW_KEY_BYTES} bytes`,
      );
    const [key, value] = [
      rowKeyOf(fields.table as string, row),
      this.#encoded("value", fields.value),
    ];
    checkSize("value", sizeOfWrite(key, value));
    return [key, value];
  }

  #schedule(
    outline: KindOutline,
    given: unknown,
    lastGiven: number,
  ): Pick<ImportedAgent, "calls" | "lastId"> {
    if (!Array.isArray(given) || given.length > MAX_SCHEDULED || !given.every(isPlainObject))
      throw new InvalidOptionError(
        "schedule",
        given,
        `an array of at most ${MAX_SCHEDULED} objects`,
      );
    const ids = new Set<number>();
    for (const [i, { id }] of given.entries()) {
      if (id === undefined) continue;
      checkWhole(`schedule[${i}].id`, id, 1);
      if (ids.has(id))
        throw new InvalidOptionError(`schedule[${i}].id`, id, "one that no other call has");
      ids.add(id);
    }
    let lastId = Math.max(lastGiven, ...ids);
    const calls = given.map((call, i) =>
      this.#call(outline, `schedule[${i}]`, call, (call.id as number | undefined) ?? ++lastId),
    );
    checkSize("schedule", sizeOfSchedule({ calls, lastId }));
    return { calls: calls.sort((a, b) => a.dueMs - b.dueMs), lastId };
  }

  #call(outline: KindOutline, label: string, call: Fields, id: number): ScheduleEntry {
    checkFields(call, CALL_FIELDS, ["action", "dueMs"], `${label}.`);
    const { action, dueMs, everyMs, cron: expression, timeZone = "UTC", createdMs } = call;
    if (typeof action !== "string" || !Object.hasOwn(outline.actions, action))
      throw unknownAction(outline, action);
    checkMs(`${label}.dueMs`, dueMs, 0);
    if (everyMs !== undefined) checkMs(`${label}.everyMs`, everyMs, 1);
    if (everyMs !== undefined && expression !== undefined)
      throw new Error(`${label} has both everyMs and cron; remove one`);
    if (createdMs !== undefined) checkMs(`${label}.createdMs`, createdMs, 0);
    const args = this.#decoded(`${label}.args`, call.args ?? []);
    if (!Array.isArray(args)) throw new InvalidOptionError(`${label}.args`, args, "an array");
    const cron =
      expression === undefined ? undefined : ({ expression, timeZone } as ScheduleEntry["cron"]);
    // Only validate the expression and the time zone. The result is unused, so the start time is 0.
    if (cron !== undefined) firstCronMs(cron, 0);
    return {
      id,
      action,
      dueMs,
      everyMs: everyMs ?? 0,
      failures: 0,
      args: this.#codec.copyOf(args, `${label}.args`),
      ...(cron && { cron }),
      ...(createdMs !== undefined && { createdMs }),
    };
  }

  #decoded(field: string, value: unknown): unknown {
    try {
      return this.#isText ? new ValueDecoder(MAX_DEPTH + 1).decode(value) : value;
    } catch (error) {
      throw error instanceof ValueProblem ? new Error(`${field} ${error.message}`) : error;
    }
  }

  #encoded(field: string, value: unknown): Uint8Array {
    const bytes = this.#codec.copyOf(this.#decoded(field, value), field);
    checkSize(field, bytes.length);
    return bytes;
  }
}

function parseText(bytes: Uint8Array, isFirst: boolean): unknown {
  // `trim` also removes a byte order mark and a carriage return.
  const text = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString().trim();
  if (isFirst && CSV_LINE.test(text)) throw new Error(CSV_ADVICE);
  if (!isUtf8(bytes)) throw new Error("it is not UTF-8; save the file in that encoding");
  let value: unknown;
  try {
    value = text === "" ? undefined : JSON.parse(text);
  } catch (error) {
    throw new Error(`it is not JSON (${(error as Error).message}); ${syntaxAdvice(text)}`);
  }
  checkIntegers(text);
  return value;
}

/** How to fix a line that is not JSON. */
function syntaxAdvice(text: string): string {
  if (text.startsWith("[")) return ARRAY_ADVICE;
  if (text.includes("}\r")) return "its lines end in CR alone, so save the file with LF or CRLF";
  return "write one object on each line, as jq -c does, or repeat the export if the file is cut off";
}

/** Throws if valid JSON has an integer that `JSON.parse` rounds, such as a 64-bit id from another system. */
function checkIntegers(json: string): void {
  if (!/\d{16}/.test(json)) return;
  const withoutStrings = json.replaceAll(/\\./g, "").replaceAll(/"[^"]*"/g, "");
  for (const [written] of withoutStrings.matchAll(/(?<![\d.eE+-])-?\d{16,}(?![\d.eE])/g)) {
    const number = Number(written);
    const isExact = Number.isFinite(number) && BigInt(number) === BigInt(written);
    if (isExact || String(number) === written) continue;
    throw new Error(
      `the integer ${written.slice(0, 40)} would become ${number}; write it in quotes, to import it as text`,
    );
  }
}

function checkFields(
  fields: Fields,
  known: readonly string[],
  required: readonly string[],
  prefix = "",
): void {
  for (const name in fields)
    if (!known.includes(name))
      throw new Error(
        `unknown field ${JSON.stringify(prefix + name.slice(0, 80))}${didYouMean(name, known) || `; expected ${known.join(", ")}`}`,
      );
  const missing = required.find((name) => !(name in fields));
  if (missing !== undefined) throw new Error(`${prefix}${missing} is missing`);
}

function checkWhole(
  field: string,
  value: unknown,
  min: number,
  max?: number,
): asserts value is number {
  if (
    Number.isSafeInteger(value) &&
    (value as number) >= min &&
    (value as number) <= (max ?? Number.POSITIVE_INFINITY)
  )
    return;
  throw new InvalidOptionError(
    field,
    value,
    `a whole number from ${min} ${max === undefined ? "up" : `to ${max}`}`,
  );
}

function checkMs(field: string, value: unknown, min: number): asserts value is number {
  if (typeof value !== "number" || !(value >= min && value <= MAX_TIME_MS))
    throw new InvalidOptionError(field, value, `ms from ${min} up`);
}

function checkSize(field: string, bytes: number): void {
  if (bytes > MAX_STATE_BYTES)
    throw new Error(`${field} takes ${bytes} bytes, and the limit is ${MAX_STATE_BYTES}`);
}
