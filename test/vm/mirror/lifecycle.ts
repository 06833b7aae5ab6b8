/** What an operator does to a mirror in its life, by the commands of the manual, while a client writes. */
import assert from "node:assert/strict"
import { createServer } from "node:http"
import type { AddressInfo } from "node:net"
import { text as readText } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Guest, patience, slowness } from "./guest.ts"
import type { Lab } from "./lab.ts"
import { dataDirectory, installUnit, Ledger } from "./ledger.ts"
import type { MirroredService } from "./service.ts"

interface Pair {
  readonly lab: Lab
  readonly service: MirroredService
  readonly ledger: Ledger
  readonly primary: Guest
  readonly standby: Guest
}

type Task = (pair: Pair) => Promise<void>

export const tasks = {
  "reverted-standby": ({ lab, ledger, standby }) => revert(lab, ledger, standby),
  "reverted-primary": ({ lab, ledger, primary }) => revert(lab, ledger, primary),
  "replaced-node": replace,
  growing: fillAndGrow,
  removal: remove,
} satisfies Record<string, Task>

export async function carryOut(service: MirroredService, task: Task): Promise<void> {
  const { lab } = service
  const ledger = new Ledger(lab)
  try {
    const primary = await service.settled()
    await ledger.served()
    await task({ lab, service, ledger, primary, standby: lab.other(primary) })
    if (task !== remove) await ledger.judge(service)
  } finally {
    ledger.close()
  }
}

async function remove({ lab, service, ledger, primary }: Pair): Promise<void> {
  await primary.run(`quorumbeat service remove ${service.name} --yes`)
  await ledger.verify(primary)
  for (const guest of lab.guests) {
    await guest.until("has no mirror left", "! grep /dev/drbd /proc/mounts && ! losetup | grep loop")
    await guest.run(`touch ${dataDirectory}/plain`)
  }
}

/** The image fills up, which pages, and the page is resolved when it has grown. */
async function fillAndGrow({ primary }: Pair): Promise<void> {
  const pages: string[] = []
  const receiver = createServer(async (request, response) => {
    pages.push(await readText(request))
    primary.log(`LAB page ${pages.at(-1)}`)
    response.end()
  })
  // The cluster keeps this receiver for the next case.
  const { port } = receiver.listen().unref().address() as AddressInfo
  const paged = (...words: readonly string[]): Promise<string> =>
    waitFor({ what: `a page with ${words}`, limit: patience, instead: () => pages.join("\n") }, () =>
      pages.find((page) => words.every((word) => page.includes(word))),
    )
  await primary.run(`quorumbeat alerts add webhook http://10.0.0.254:${port}/`)
  const allBut4 = `$(($(df -m --output=avail ${dataDirectory} | tail -n 1) - 4))M`
  await primary.run(`fallocate -l ${allBut4} ${dataDirectory}/filler`)
  await paged("replica-fault", "nearly full")
  await grow(primary)
  await paged("replica-fault", '"resolved"')
}

async function grow(primary: Guest): Promise<void> {
  const process = "systemctl show --property MainPID writer"
  const before = await primary.run(process)
  const text = await primary.run("cat /etc/quorumbeat/cluster.toml", { isQuiet: true })
  const input = text
    .replace(/^version = (\d+)/m, (_, version) => `version = ${Number(version) + 1}`)
    .replace("size_mb = 48", "size_mb = 96")
  await primary.run("cat >new.toml && quorumbeat config apply new.toml --yes", { input: `${input}\n` })
  await primary.until("has more room", `[ $(df -m --output=size ${dataDirectory} | tail -n 1) -gt 80 ]`)
  await primary.run(
    `rm ${dataDirectory}/filler; yes | head -c 56M >${dataDirectory}/bulk && sync ${dataDirectory}/bulk && rm ${dataDirectory}/bulk`,
  )
  assert.equal(await primary.run(process), before, "the program was restarted")
}

/** DRBD's own identifiers do not change between the snapshot and the revert, so it would copy too little. */
async function revert(lab: Lab, ledger: Ledger, guest: Guest): Promise<void> {
  const snapshot = guest.snapshot()
  const primary = await ledger.served()
  await primary.run(`yes $(date +%N) | head -c 8M >${dataDirectory}/later && sync ${dataDirectory}/later`)
  await sleep(10_000 * slowness)
  await guest.revert(snapshot)
  await ledger.served(lab.other(guest))
  await guest.boot()
}

/** The new machine then has to take over. */
async function replace({ lab, service, ledger, primary, standby }: Pair): Promise<void> {
  await primary.revert()
  await Promise.all([primary.boot(), ledger.served(standby)])
  await installUnit(primary)
  await lab.setClocks()
  await lab.join(primary, `invite --replace ${primary.name}`)
  await primary.run("systemctl start quorumbeat")
  await service.settled()
  await standby.run("quorumbeat rehearse --yes")
  await standby.run(`quorumbeat service move ${service.name} ${primary.name}`)
  await ledger.served(primary)
  await lab.healthy()
}
