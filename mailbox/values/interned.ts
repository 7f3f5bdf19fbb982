/** V8's unique copy of a string, which it compares by address. Property keys are such copies. */
export function interned(text: string): string {
  const holder: Record<string, number> = Object.create(null);
  holder[text] = 0;
  return Object.keys(holder)[0];
}
