/** Connects the list of problems to the rest of the control process, once a second. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import type { LocalApi } from "../api/local-api.ts"
import type { DirectPages } from "../direct-pages.ts"
import type { ProblemReporter } from "./problems.ts"

/** Returns true if the core should post. A failure is only logged, because the services must go on. */
export function updateProblems(
  problems: ProblemReporter,
  api: LocalApi,
  pages: DirectPages | undefined,
  config: ClusterConfig,
): boolean {
  const { status: report, receivers } = api
  if (report === undefined) return false
  const now = performance.now()
  const others = pages?.isPaging ? problems.senders.filter((name) => name !== report.status.node.name) : []
  void receivers?.senders.check(others, now)
  problems.unableSenders = [...(receivers?.senders.unable ?? [])]
  problems.paged = pages?.report
  try {
    return problems.tick(() => api.answerTo(report), config, now, wallNow())
  } catch (cause) {
    api.failed(reasonOf(cause))
    return false
  }
}
