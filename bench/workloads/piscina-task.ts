/** The task of the pool in `on-piscina.ts`. */
export default function addOne(n: number): number {
  return n + 1;
}
