/** The name servers that resolve the witness's name on this machine. */
import { readFileSync } from "node:fs"
import { isIP } from "node:net"

export function nameServers(): readonly string[] {
  // systemd-resolved forwards to the servers in its own file.
  return listedIn("/etc/resolv.conf").flatMap((each) =>
    each === "127.0.0.53" ? listedIn("/run/systemd/resolve/resolv.conf") : each,
  )
}

function listedIn(path: string): readonly string[] {
  try {
    const lines = readFileSync(path, "utf8").matchAll(/^nameserver\s+([\da-f.:]+)/gim)
    return [...lines].flatMap(([, each = ""]) => (isIP(each) ? each : []))
  } catch {
    // The resolver cannot use the file either.
    return []
  }
}
