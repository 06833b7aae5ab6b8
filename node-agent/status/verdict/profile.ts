/** Whether a node's machine suits the profile `fast` (SPEC H10). The core rates its links (T20). */
import { tickObstacle } from "../../../protocol/configuration/profiles.ts"
import type { StatusAnswer } from "../report/answer.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem } from "./verdict.ts"

type Obstacle = { readonly text: string; readonly fix: string }

/** What the node lacks, whichever profile it runs now. */
export function obstaclesToFast({ status, host }: StatusAnswer): readonly Obstacle[] {
  const { name } = status.node
  const slowTick = tickObstacle(host.tick_ms ?? undefined)
  const scheduling = {
    text: `${name} runs without SCHED_FIFO`,
    fix: "Start its agent as root, with the packaged systemd unit",
  }
  return [
    ...(host.scheduling === "fifo" ? [] : [scheduling]),
    ...(slowTick === undefined ? [] : [{ text: `on ${name} ${slowTick}`, fix: "Boot another kernel" }]),
  ]
}

export function profileFaults(answer: StatusAnswer): readonly Problem[] {
  if (answer.status.configuration.profile !== "fast") return []
  return obstaclesToFast(answer).map(({ text, fix }) =>
    problemOf({ code: "profile-unsuited", detail: text, step: fix }),
  )
}
