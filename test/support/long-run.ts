/**
 * `.ci/long` sets LONG=1. Files named `*.long.test.ts` then run too, and tests that try a sample of their
 * cases in other runs try all of them.
 */
export const isLongRun = process.env.LONG === "1"
