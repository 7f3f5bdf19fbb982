import type { SchemaIssue } from "../api/named/standard-schema.ts";

/** Issues of one validation that its error lists. */
const LISTED_ISSUES = 5;

/** The first issues of a validation as one line, each with its path from `root`. */
export function issuesText(root: string, issues: readonly SchemaIssue[]): string {
  const problems = issues.slice(0, LISTED_ISSUES).map(({ path = [], message }) => {
    const keys = path.map((step) => String(typeof step === "object" ? step.key : step));
    return `${[root, ...keys].join(".")}: ${message}`;
  });
  return problems.join("; ");
}
