/** The name servers that resolve the witness's name on this machine. */
import { isIP } from "node:net"
import { readOptional } from "../kernel/optional-files.ts"

export function nameServers(): readonly string[] {
  // systemd-resolved forwards to the servers in its own file.
  return listedIn("/etc/resolv.conf").flatMap((each) =>
    each === "127.0.0.53" ? listedIn("/run/systemd/resolve/resolv.conf") : each,
  )
}

function listedIn(path: string): readonly string[] {
  const lines = readOptional(path)?.matchAll(/^nameserver\s+([\da-f.:]+)/gim) ?? []
  return [...lines].flatMap(([, each = ""]) => (isIP(each) ? each : []))
}
