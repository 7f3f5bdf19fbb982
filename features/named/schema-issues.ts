import type { SchemaIssue } from "../../base/api/named/standard-schema.ts";

/** Maximum validation issues that an error's message lists. */
const LISTED_ISSUES = 5;
/** Maximum validation issues in an error's `data`, and maximum characters of each issue's message. */
const SENT_ISSUES = 50;
const MESSAGE_LENGTH = 200;

/** The first issues of a validation as plain data. A library's own fields may repeat the input, and are left out. */
export function plainIssues(
  issues: readonly SchemaIssue[],
): { message: string; path: (string | number)[] }[] {
  return issues.slice(0, SENT_ISSUES).map(({ path = [], message }) => ({
    message: message.slice(0, MESSAGE_LENGTH),
    path: path.map((step) => {
      const key = typeof step === "object" ? step.key : step;
      return typeof key === "number" ? key : String(key);
    }),
  }));
}

/** The first issues of a validation as one line, each with its path from `root`. */
export function issuesText(root: string, issues: readonly SchemaIssue[]): string {
  const problems = issues.slice(0, LISTED_ISSUES).map(({ path = [], message }) => {
    const keys = path.map((step) => String(typeof step === "object" ? step.key : step));
    return `${[root, ...keys].join(".")}: ${message}`;
  });
  return problems.join("; ");
}
