import pg from "pg";
import { expect, test } from "vitest";
import { readPostgresUrls, setPassword, withoutPassword } from "./postgres-url.ts";

/** The server and the user that the driver would connect with. */
function loginOf(url: URL): string {
  const { user, password, host, port, database } = new pg.Client(url.href);
  return [user, password, host, port, database].join(" | ");
}

test.each([
  ["postgresql://u:pw@/db?host=/cloudsql/p:eu:i", "u | pw | /cloudsql/p:eu:i | 5432 | db"],
  ["postgres://u%40corp:p%2Fw+@:5433/db?host=/run", "u@corp | p/w+ | /run | 5433 | db"],
  ["postgres://u:pw@%2Frun%2Fpg/db", "u | pw | /run/pg | 5432 | db"],
  ["postgres://u:pw@localhost/db?host=/run", "u | pw | /run | 5432 | db"],
  ["postgres://?host=h&port=1&user=u&password=pw&dbname=db", "u | pw | h | 1 | db"],
  ["postgres://u:pw@h", "u | pw | h | 5432 | u"],
  ["postgres://u:pw@[::1]:6/db", "u | pw | ::1 | 6 | db"],
  ["postgres://u:a#b?c@d:e 100%@h/db", "u | a#b?c@d:e 100% | h | 5432 | db"],
  ["postgres://u:pw@h/db?application_name=a@b\n", "u | pw | h | 5432 | db"],
  ["postgres://u:pw@a:1,b:2/db", "u | pw | a | 1 | db; u | pw | b | 2 | db"],
  ["postgres://u:pw@/db?host=/run,b&port=1,2", "u | pw | /run | 1 | db; u | pw | b | 2 | db"],
])("%j", (text, expected) => {
  const urls = readPostgresUrls("store", text, {});
  expect(urls.map(loginOf).join("; ")).toBe(expected);
  setPassword(urls[0], "new &%41");
  expect(loginOf(urls[0])).toContain(" | new &%41 | ");
});

test.each([
  "postgres://u:secret@/db?host=/run",
  "postgres:///db?host=/run&password=a#secret",
  "postgresql+psycopg2://u:secret@h/db",
  "jdbc:postgresql://h/db?user=u&password=secret",
  "host=h password='a secret' dbname=db",
  "Host=h;Password=secret",
])("the password of %s is never shown", (text) => {
  expect(withoutPassword(text)).not.toContain("secret");
});
