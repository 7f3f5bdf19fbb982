/**
 * The class by which an agent is treated, as opposed to the class it is labelled with. The default class mix labels
 * one agent in fifteen CLASS_F_HUMAN whatever code it runs. A program with that label must not be skipped, excused or
 * scored as a person. Selections, routes and reports use the label.
 */
import { impedanceClassIndex, PEOPLE } from "../topology/impedance-class.ts";
import type { Registry } from "./registry.ts";

/** A long-running process. Its priors are cautious, so an unmeasured agent is not taken for silent too early. */
const PROGRAM = impedanceClassIndex("CLASS_C_PERSISTENT");

/** Index, 0–5, of the class that gives a row its priors and its score. `label` defaults to the row's class. */
export function timingClass(
  registry: Registry,
  row: number,
  label: number = registry.class[row],
): number {
  return label === PEOPLE && registry.isProgram[row] !== 0 ? PROGRAM : label;
}

/** Whether a row stands for a person, who has separate deadlines and may stay silent. */
export function isPerson(registry: Registry, row: number): boolean {
  return timingClass(registry, row) === PEOPLE;
}
