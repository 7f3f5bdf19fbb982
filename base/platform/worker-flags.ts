import { loaderFlags } from "./package-files.ts";

/** Flags with a value, given after `=` or as the next argument. */
const WITH_VALUE =
  /^(-[rC]|--(import|require|conditions|(experimental-)?loader|experimental-default-type|disable-warning|dns-result-order))$/;

/** Flags without a value, each also with `--no-`. */
const SWITCH =
  /^--(no-)?(enable-source-maps|preserve-symlinks|warnings|deprecation|trace-(warnings|deprecation)|strip-types|require-module|experimental-(strip-types|transform-types|require-module|detect-module|import-meta-resolve|vm-modules|wasm-modules|sqlite|websocket|eventsource))$/;

/**
 * The flags of `execArgv` that affect module loading and error output. Others are left out: a worker rejects V8 and
 * process flags, and cannot load a file under `--input-type`.
 */
export function inheritedFlags(execArgv: readonly string[]): string[] {
  return pick(execArgv, WITH_VALUE, SWITCH);
}

/** For an isolated process, which may not read preloaded files: only the flags that run no code. */
export function resolvingFlags(execArgv: readonly string[]): string[] {
  return pick(execArgv, /^(-C|--conditions)$/, /^--enable-source-maps$/);
}

function pick(execArgv: readonly string[], withValue: RegExp, switches: RegExp): string[] {
  const flags: string[] = [];
  for (const [i, argument] of execArgv.entries()) {
    const name = argument.split("=", 1)[0].replaceAll("_", "-");
    const takesValue = withValue.test(name);
    if (takesValue || switches.test(name)) flags.push(argument);
    if (takesValue && !argument.includes("=")) flags.push(execArgv[i + 1]);
  }
  return flags;
}

/** `execArgv` for a thread that loads agent modules. */
export function agentThreadFlags(): string[] {
  return [...loaderFlags(), ...inheritedFlags(process.execArgv)];
}
