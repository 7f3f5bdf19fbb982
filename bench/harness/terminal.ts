/** Preloaded to make a program treat its pipes as a terminal of a common size. */
Object.assign(process.stdin, { isTTY: true });
Object.assign(process.stdout, { isTTY: true, columns: 120, rows: 40 });
