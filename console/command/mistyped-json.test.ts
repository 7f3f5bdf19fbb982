import { expect, test } from "vitest";
import { COMMANDS } from "../cli/commands.ts";
import { mistypedJson } from "./mistyped-json.ts";
import { readTyped } from "./typed-line.ts";

const problemOf = (line) => mistypedJson(readTyped(COMMANDS, line));

test.each([
  ["tell a/b {amount: 5}", '{"amount":5}'],
  [
    `cascade act "{type: 'set-speed', at: [1e3, -2.5,], on: true}"`,
    '{"type":"set-speed","at":[1000,-2.5],"on":true}',
  ],
  ["tell a/b '{amount:' '5}'", '{"amount":5}'],
  ["ask lamp:a set '{größe: 1}'", '{"größe":1}'],
  ["delegate '[a, b]'", '["a","b"]'],
  [`broadcast '{"open": '`, "write JSON such as"],
])("%s is corrected", (line, fix) => expect(problemOf(line)).toContain(fix));

test.each([
  'tell a/b {"amount": 5}',
  "tell a/b '[info] done'",
  `tell a/b '"{amount: 5}"'`,
  'tell a/b ["{amount: 5}"]',
  "cascade sync",
])("%s is sent as it is", (line) => expect(problemOf(line)).toBeUndefined());
