/** Adds the codes that older agents do not send. They may still be running after an upgrade. */
import { codeInReason, standbyInReason } from "../../../protocol/released-texts.ts"
import type { ServiceForecast } from "../../../protocol/verdict.ts"
import { type Reason, releasedWords } from "../../core/service/coordinator/reasons.ts"
import type { Threat } from "../report/outlook.ts"
import type { NodeStatus, ServiceEntry } from "../report/status.ts"

export function withReasonCodes(status: NodeStatus): NodeStatus {
  const services = status.services.map((each) => ({ ...excludedIn(each), ...each, ...codeOf(each) }))
  const outlook = status.outlook?.map((each) => ({
    ...each,
    threats: each.threats.map(withStandby).map(withSite),
  }))
  const forecast = status.forecast?.map((failure) => ({
    ...failure,
    services: failure.services.map((each) => withLostWrites(each, status)),
  }))
  return { ...status, services, ...(outlook && { outlook }), ...(forecast && { forecast }) }
}

function withSite(threat: Threat): Threat {
  return threat.loss.startsWith("site ") ? { ...threat, of_site: true } : threat
}

/** Agents up to 0.4.0 say only in the outlook that a failover would lose writes. */
function withLostWrites(forecast: ServiceForecast, { outlook }: NodeStatus): ServiceForecast {
  const threats = outlook?.find(({ service }) => service === forecast.service)?.threats
  const isLossy = threats?.some(({ reason, loses_writes }) => loses_writes && reason === forecast.reason)
  return isLossy ? { ...forecast, loses_writes: true } : forecast
}

function codeOf({ reason, reason_code }: ServiceEntry): Pick<ServiceEntry, "reason_code" | "reason_nodes"> {
  if (reason === undefined || reason_code !== undefined) return {}
  const codes = Object.keys(releasedWords) as Reason["code"][]
  return codeInReason(reason) ?? { reason_code: codes.find((code) => releasedWords[code] === reason) }
}

function excludedIn({ reason }: ServiceEntry): Pick<ServiceEntry, "excluded"> {
  const nodes = standbyInReason(reason)
  return nodes ? { excluded: nodes.map((node) => ({ node, code: "standby" })) } : {}
}

function withStandby(threat: Threat): Threat {
  const standby = standbyInReason(threat.reason)
  return standby === null ? threat : { standby, ...threat }
}
