/** Finds the problems of the site's watchdogs. */

import type { StatusAnswer } from "../report/answer.ts"
import type { WatchdogTest } from "../report/host-status.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem } from "./verdict.ts"

export function watchdogFaults({ status }: StatusAnswer): readonly Problem[] {
  return (status.watchdogs ?? []).flatMap(({ node, test, wanted_by_systemd }) => [
    ...(test === "failed" ? [problemOf({ code: "watchdog-test-failed", node })] : []),
    ...(wanted_by_systemd ? [problemOf({ code: "watchdog-shared", node })] : []),
  ])
}

/** An untested watchdog still fences, so it does not make the status degraded. */
export function watchdogWarnings({ status }: StatusAnswer): readonly Problem[] {
  const nodes = (status.watchdogs ?? []).filter(({ test }) => test === "untested").map(({ node }) => node)
  return nodes.length === 0 ? [] : [problemOf({ code: "watchdog-untested", nodes })]
}

export function testText({ result, at, after_ms }: WatchdogTest): string {
  const outcome = result === "passed" ? "reset after" : "no reset within"
  return `tested on ${new Date(at).toISOString().slice(0, 10)}: ${outcome} ${(after_ms / 1000).toFixed(1)} s`
}
