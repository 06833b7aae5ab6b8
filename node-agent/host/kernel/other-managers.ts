/**
 * Finds other cluster managers by their sockets in this network namespace. A keepalived that only balances
 * load has no VRRP socket, and so does not count.
 */
import { existsSync, readFileSync } from "node:fs"
import { codeOf, err, ok, type Result, reasonOf } from "../../../protocol/result.ts"

/** A raw socket shows its protocol as its port: 112 is VRRP, and 51 the AH that may wrap it. */
const vrrpSocket = /^ *\d+: [0-9A-F]+:00(70|33) /m
const pacemakerSocket = /[@/](pacemakerd|crmd)@*$/m
const heartbeatSocket = /\/heartbeat\/register$/m

export function otherManagers(): Result<readonly string[], string> {
  try {
    return ok([
      ...(vrrpSocket.test(sockets("raw") + sockets("raw6")) ? ["keepalived (VRRP)"] : []),
      ...(pacemakerSocket.test(sockets("unix")) ? ["Pacemaker"] : []),
      ...(heartbeatSocket.test(sockets("unix")) && !hasHeartbeatExited() ? ["Heartbeat"] : []),
    ])
  } catch (cause) {
    return err(`its sockets cannot be read: ${reasonOf(cause)}`)
  }
}

/** Processes that its scripts have left inherit Heartbeat's socket, and keep it open after a clean exit. */
export function hasHeartbeatExited(root = ""): boolean {
  // An agent in a container may see the socket, but not these files.
  if (!existsSync(`${root}/run/heartbeat`)) return false
  if (!existsSync(`${root}/run/heartbeat.pid`)) return true
  const pid = Number.parseInt(readFileSync(`${root}/run/heartbeat.pid`, "latin1"), 10)
  return pid > 0 && !existsSync(`${root}/proc/${pid}`)
}

function sockets(family: "raw" | "raw6" | "unix"): string {
  try {
    return readFileSync(`/proc/self/net/${family}`, "latin1")
  } catch (cause) {
    if (family === "raw6" && codeOf(cause) === "ENOENT") return ""
    throw cause
  }
}
