// Reads `.env` if there is one. A variable that is already set wins. Import this first, so that other modules see the values.
import { existsSync, readFileSync } from "node:fs";
import { parseEnv } from "node:util";

if (existsSync(".env")) {
  const bytes = readFileSync(".env");
  // Windows PowerShell's `>` writes UTF-16, which starts with the byte 0xff.
  const text = new TextDecoder(bytes[0] === 0xff ? "utf-16le" : "utf-8").decode(bytes);
  if (text.includes("\0"))
    throw new Error(".env has an unknown or mixed encoding; save it as UTF-8");
  // Stray spaces can make Node's parser lose the next line.
  const lines = text.split("\n").map((line) => line.trim());
  for (const [name, value] of Object.entries(parseEnv(lines.join("\n")))) {
    // An empty value keeps the default. An empty HOST would open the server to other machines.
    if (value) process.env[name] ??= value;
  }
}
