// Invitations as their users see them, with the real witness and its self-signed certificate. No command has a terminal,
// unless it says so, and the operator's credential never leaves `own`.

import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { addresses, type MachineName, PageMachines } from "../../support/pages/machines.ts"

const names = ["own", "a1", "a2", "a3"] as const
const url = `https://${addresses.own}:8787`
const saved = "/etc/quorumbeat/witness-credentials.json"
const startAgent = "quorumbeat agent >agent.log 2>&1 &"

let workplace: Workplace
let machines: PageMachines
let office = ""

beforeAll(async () => {
  workplace = await createWorkplace("invitations")
  machines = new PageMachines(workplace, names)
  await machines.start("witness.example", { XDG_CONFIG_HOME: "" })
  await Promise.all(names.map((name) => machines.must(name, "apt install quorumbeat")))
  const key = await startWitness()
  await machines.must(
    "own",
    `quorumbeat witness login --url ${url} --credential-file witness/operator.credential --public-key=${key}`,
  )
  office = await invite()
})

afterAll(async () => {
  await machines.end()
  removeWorkplace(workplace)
})

/** Returns its public key. */
async function startWitness(): Promise<string> {
  await machines.must(
    "own",
    `quorumbeat witness serve --url ${url} --state-dir witness >witness.log 2>&1 & echo $! >pid`,
  )
  const [, key = ""] = await until("own", `curl -sk ${url}/v1/witness`, /"public_key":"([\w-]+)"/)
  return key
}

async function restartWitness(): Promise<void> {
  await machines.must(
    "own",
    "kill $(cat pid); while grep -qs quorumbeat /proc/$(cat pid)/cmdline; do sleep 0.1; done",
  )
  await startWitness()
}

async function invite(cluster = ""): Promise<string> {
  return (await machines.must("own", `quorumbeat witness invite ${cluster}`)).trim()
}

function until(name: MachineName, command: string, pattern: RegExp): Promise<RegExpExecArray> {
  let last = ""
  const timeout = { what: `${name} prints ${pattern}`, limit: 60_000, interval: 500, instead: () => last }
  return waitFor(timeout, async () => {
    last = (await machines.on(name, command)).output
    return pattern.exec(last) ?? undefined
  })
}

async function refused(name: MachineName, command: string, status: number, text: string): Promise<void> {
  expect(await machines.on(name, command)).toEqual({ status, output: expect.stringContaining(text) })
}

it("init takes an invitation from standard input, and can be repeated after an interruption", async () => {
  await refused("a1", `quorumbeat init ${office.slice(0, -9)}`, 2, "truncated or mistyped")
  const init = (options: string): string => `echo ${office} | quorumbeat init - --no-wait ${options}`
  // The command fails after the witness has registered the cluster.
  await machines.must("a1", `mkdir -p ${saved}.new`)
  await refused("a1", init("--cluster office --site first"), 1, "cannot be written")
  await machines.must("a1", `rmdir ${saved}.new`)
  await refused("a1", init("--cluster other"), 2, "the invitation belongs to cluster office")
  for (const _ of [1, 2])
    expect(await machines.must("a1", init("--site berlin --ip 10.0.0.50/24"))).toContain(
      "of cluster office is ready",
    )
  await refused("a1", init("--site bonn"), 2, "has no site bonn")
  await refused("a3", init(""), 1, "works only once")
  await refused("a3", `quorumbeat witness login ${office}`, 1, "works only once")
  await refused("a3", `quorumbeat init ${await invite("office")} --no-wait`, 1, "with other nodes")
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).toMatch(/^salt = "[0-9a-f]{32}"$/m)
  expect(await machines.must("a1", `stat -c %a ${saved}`)).toBe("600\n")
})

it("join changes nothing if only the new node cannot reach the witness, and brings the credential", async () => {
  await machines.must("a1", "quorumbeat invite >invite.log 2>&1 &")
  const [join] = await until("a1", "cat invite.log", /quorumbeat join qb1[\w-]+/)
  await machines.must("a2", `ip route add prohibit ${addresses.own}`)
  await refused("a2", join, 1, "a1 reaches the witness, but this machine does not")
  expect((await machines.on("a2", "ls /etc/quorumbeat/node.key")).status).not.toBe(0)
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).not.toContain('"a2"')
  await machines.must("a2", `ip route del prohibit ${addresses.own}`)
  expect(await machines.must("a2", join)).toMatch(/witness +ok/)
  expect(await machines.must("a2", `stat -c %a ${saved}`)).toBe("600\n")
  await Promise.all([machines.must("a1", startAgent), machines.must("a2", startAgent)])
  await until("a2", "quorumbeat status", /^healthy$/m)
  await machines.must("a2", "quorumbeat witness register; quorumbeat alerts list")
  expect(await machines.must("a2", "quorumbeat history")).toMatch(/\[.*witness.*\]/)
  expect(await machines.must("a1", `quorumbeat init ${office}`)).toContain("already set up")
})

it("a computer without cluster.toml needs no options after a login, until the invitation is revoked", async () => {
  await refused("a3", "quorumbeat alerts list", 2, "quorumbeat witness login INVITATION")
  const laptop = await invite("office")
  await machines.must("a3", `umask 077; echo ${laptop} >invitation; quorumbeat witness login invitation`)
  await machines.must("a3", "quorumbeat alerts list")
  expect(await machines.must("a3", "quorumbeat history")).toMatch(/\[witness\].*only the witness was asked/s)
  await refused("a3", "quorumbeat report 0000", 1, "no such incident")
  await refused("a3", "quorumbeat witness invite", 2, "needs the operator credential")
  await refused("a3", "quorumbeat alerts list --url https://127.0.0.1:9", 2, "no saved credential")
  await machines.must("own", `quorumbeat witness revoke ${laptop}`)
  await refused("a3", "quorumbeat alerts list", 1, "not valid for this cluster; if it was revoked")
  await machines.must("a3", `quorumbeat witness logout ${url}`)
  await machines.must("a2", "quorumbeat alerts list")
})

it("init on a terminal asks only for another name if the name is taken, and prints the answers when it gives up", async () => {
  const command = `quorumbeat init ${await invite()} --cluster office --no-wait`
  await machines.must("a3", `: >typed; tail -f typed | script -qfec '${command}' printed >/dev/null &`)
  const answer = async (question: RegExp, line: string): Promise<void> => {
    await until("a3", "cat printed", question)
    await machines.type("a3", line)
  }
  await answer(/Name of this site/, "bonn")
  await answer(/Virtual IP, for/, "10.0.0.51/24")
  await answer(/already has a cluster of this name.*Name of the cluster \[office\]/s, "\u0003")
  await until(
    "a3",
    "cat printed",
    /init INVITATION --cluster office --site bonn --link \S+ --ip 10.0.0.51\/24/,
  )
})

it("an invitation adds the witness to a running cluster, and the operator then chooses a cluster", async () => {
  await machines.must("own", "quorumbeat alerts list")
  await machines.must("a3", `quorumbeat init --cluster shop --ip 10.0.0.51/24 --no-wait; ${startAgent}`)
  const [running] = await until("a3", "quorumbeat status --json", /"owner":"a3","epoch":"[\d.]+"/)
  const add = `quorumbeat witness add ${await invite()}`
  await refused("a3", add.replace("witness add", "init"), 2, "quorumbeat witness add INVITATION")
  expect(await machines.must("a3", add)).toContain("not applied yet")
  expect(await machines.must("own", "quorumbeat witness invitations")).toContain("(any new one)")
  await machines.must("a3", `${add} --yes`)
  expect(await machines.must("a3", `${add} --yes`)).toContain("already has this witness")
  await until("a3", "quorumbeat status", /witness +ok/)
  await until("a3", "quorumbeat status --json", new RegExp(running))
  await machines.must("a3", "quorumbeat alerts list")
  await refused("own", "quorumbeat alerts list", 2, "  --cluster office\n  --cluster shop\n")
  await machines.must("own", "quorumbeat alerts list --cluster shop")
})

it("a pair with a tie-breaker gets the witness, and its service keeps running", async () => {
  const edit = `s/^version = .*/version = 4/; /^.witness/,/^public_key/d; s/^name = "berlin"/&\\ntie_breaker = "a1"/`
  await machines.must(
    "a1",
    `sed '${edit}' /etc/quorumbeat/cluster.toml >new.toml; quorumbeat config apply new.toml --yes`,
  )
  await until("a2", "cat /etc/quorumbeat/cluster.toml", /tie_breaker/)
  const [running] = await until("a2", "quorumbeat status --json", /"owner":"a."/)
  await machines.must("a2", `quorumbeat witness add ${await invite("office")} --yes`)
  await until("a1", "quorumbeat status", /^healthy$.*witness +ok/ms)
  expect(await machines.must("a1", "cat /etc/quorumbeat/cluster.toml")).not.toContain("tie_breaker")
  expect(await machines.must("a1", "quorumbeat status --json")).toContain(running)
})

it("saved credentials work after a rotation of the witness key, which also replaces the certificate", async () => {
  await machines.must("own", "quorumbeat keygen --witness witness/witness-next.key")
  await restartWitness()
  await machines.must("a1", "quorumbeat key rotate-witness")
  await refused("own", "quorumbeat witness key-status", 1, "shop: the old key is still needed")
  await machines.must("own", "mv witness/witness-next.key witness/witness.key")
  await restartWitness()
  await machines.must("a1", "quorumbeat alerts list")
  await machines.must("own", "quorumbeat alerts list --cluster office")
})

it("a credential from a file is not sent to a saved witness that it may not belong to", async () => {
  const command =
    "(umask 077; echo of-another-witness >other); quorumbeat alerts list --credential-file other"
  expect(await machines.on("own", command)).toEqual({
    status: 2,
    output: expect.stringContaining("add --url URL, to say which witness it is for"),
  })
})
