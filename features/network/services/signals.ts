/** The numbers of a container's signals. They are Linux's, which `os.constants` has only on a Linux host. */

/** From 1 on. */
const NAMES = `HUP INT QUIT ILL TRAP ABRT BUS FPE KILL USR1 SEGV USR2 PIPE ALRM TERM STKFLT
  CHLD CONT STOP TSTP TTIN TTOU URG XCPU XFSZ VTALRM PROF WINCH IO PWR SYS`.split(/\s+/);
const [RTMIN, RTMAX] = [34, 64];

/** The number of a signal such as `SIGQUIT`, `quit`, `3` or `SIGRTMIN+3`; undefined for anything else. */
export function signalNumber(signal: unknown): number | undefined {
  const name = String(signal).toUpperCase().replace(/^SIG/, "");
  const [, base, offset = 0] = /^RT(MIN|MAX)([+-]\d+)?$/.exec(name) ?? [];
  if (base !== undefined) return (base === "MIN" ? RTMIN : RTMAX) + Number(offset);
  return Number(name) || NAMES.indexOf(name) + 1 || undefined;
}
