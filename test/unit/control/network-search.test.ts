/** The search for guests on a node without a tap device. systemd is mocked here, and real in `ungated-sockets`. */

import { expect, test, vi } from "vitest"
import { NetworkSearch } from "../../../node-agent/control/fence/network-search.ts"

vi.mock("../../../node-agent/resources/systemd/systemctl.ts", async (original) => ({
  ...(await original()),
  systemctl: async (...words: string[]) => {
    const line = words.includes("mail.service") ? "/usr/bin/virsh start mail" : "/usr/sbin/nginx"
    return `ExecStart={ argv[]=${line} ; ignore_errors=no }`
  },
}))

async function foundFor(unit: string) {
  const search = new NetworkSearch({
    programs: [],
    marks: () => ({ leaseFile: "/nonexistent/lease", resources: [], units: [unit] }),
    delegates: async () => ({ units: [], roots: [], isComplete: true }),
  })
  await search.check()
  await search.check()
  return search.found
}

test("[GB8] a unit's guest is found although the node shows no interface of it", async () => {
  expect((await foundFor("mail.service"))?.detail).toContain("starts a guest")
  expect(await foundFor("nginx.service")).toBeUndefined()
})
