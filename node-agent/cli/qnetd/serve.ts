/** `quorumbeat qnetd` without an action: runs the service until SIGTERM or SIGINT. */
import { once } from "node:events"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { createLog } from "../../control/log-writer.ts"
import { RightsClock, rawClock } from "../../host/kernel/clock.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { ServiceManager } from "../../host/kernel/service-manager.ts"
import { exitStatus, failure, usageFailure, valid } from "../../host/output.ts"
import { ownPort } from "../../qnetd/host/corosync-conf.ts"
import { type Enrolment, readEnrolments } from "../../qnetd/host/enrolment.ts"
import { OwnCertificate } from "../../qnetd/host/own-certificate.ts"
import { summaryOf } from "../../qnetd/host/report.ts"
import { QuorumServer } from "../../qnetd/host/server.ts"
import { openToolSocket } from "../../qnetd/host/tool-socket.ts"
import { authorityFile } from "../witness/authority.ts"

interface ServeValues {
  readonly listen?: string | undefined
  readonly "corosync-conf": readonly string[]
  readonly "status-socket": string
  readonly "config-dir": string
  readonly "state-dir": string
  readonly "tool-socket": string
  readonly "witness-ca"?: string | undefined
}

export async function serve(values: ServeValues): Promise<number> {
  const directory = values["config-dir"]
  const enrolments = valid(readEnrolments(directory))
  if (enrolments.length === 0)
    throw usageFailure(`${directory}: no cluster file found; run \`quorumbeat qnetd install TOKEN\` first`)
  checkNames(directory, enrolments)
  const { listen = `127.0.0.1:${ownPort}` } = values
  const { host, port } = addressIn(listen)
  const certificate = valid(OwnCertificate.open(directory))
  const native = await loadNative()
  const library = native.kind === "ok" ? native.value : undefined
  const clock = new RightsClock(rawClock(library))
  const log = createLog(undefined, "info")
  const manager = new ServiceManager(library, clock.now())
  const server = new QuorumServer({
    enrolments,
    host,
    port,
    certificate,
    clock,
    log,
    servesStockPort: values.listen === undefined,
    corosyncFiles: values["corosync-conf"],
    stateDirectory: values["state-dir"],
    authorityFile: authorityFile(values["witness-ca"]) ?? defaultPaths.witnessAuthority,
    changed: () => manager.tell(true, summaryOf(server.reports)),
  })
  try {
    await server.listen()
  } catch (cause) {
    throw failure(`${listen}: cannot listen: ${reasonOf(cause)}`)
  }
  // Votes do not depend on the tools.
  const open = (path: string, answer: (query: string) => string) =>
    openToolSocket(path, answer).catch((cause) =>
      log("warn", "tool-socket-unusable", { reason: reasonOf(cause) }),
    )
  const tools = [
    await open(values["status-socket"], (query) => {
      if (query.trim() === "post") server.postNow()
      return JSON.stringify({ clusters: server.reports })
    }),
    await open(values["tool-socket"], (query) => server.answerTool(query)),
  ]
  await Promise.race([once(process, "SIGTERM"), once(process, "SIGINT")])
  for (const tool of tools) tool?.close()
  server.close()
  return exitStatus.done
}

/** A cluster that was registered again under another name may have left its old file behind. */
function checkNames(directory: string, enrolments: readonly Enrolment[]): void {
  const names = enrolments.map((each) => each.corosync_cluster)
  const twice = names.find((name, index) => names.indexOf(name) !== index)
  if (twice !== undefined)
    throw usageFailure(`${directory}: two files are for the cluster ${twice}; delete one`)
}

function addressIn(text: string): { readonly host: string; readonly port: number } {
  const [, host = "", port = ""] = /^(.+):(\d{1,5})$/.exec(text) ?? []
  const number = Number(port)
  if (host !== "" && number > 0 && number < 65_536)
    return { host: host.replace(/^\[|\]$/g, ""), port: number }
  throw usageFailure(`--listen ${text}: expected an address and a port, for example 127.0.0.1:${ownPort}`)
}
