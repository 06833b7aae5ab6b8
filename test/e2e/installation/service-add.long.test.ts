// `quorumbeat service add` on the README's pair, with real systemd and with nginx and PostgreSQL as Debian installs them.

import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers, nginx, postgresql } from "../../support/containers/containers.ts"
import { printJournalsOnFailure } from "../../support/containers/journals.ts"
import { ReadmeWalk, stepsOf } from "../../support/pages/readme-walk.ts"

const workplace = await createWorkplace("service-add")
const containers = new Containers(workplace, { names: ["a1", "a2"], configured: [...nginx, ...postgresql] })
const [a1, a2] = [containers.of("a1"), containers.of("a2")]
const add = "quorumbeat service add"
const web = `${add} web --ip 10.0.0.50/24 --unit nginx`
const sleeper = "[Service]\nExecStart=/bin/sleep infinity\n[Install]\nWantedBy=multi-user.target\n"

printJournalsOnFailure(() => containers)
beforeAll(async () => {
  await containers.start()
  await containers.startCloudflare()
  const steps = stepsOf("## nginx with failover")
  await new ReadmeWalk(containers).follow(
    steps.slice(
      0,
      steps.findIndex(({ command }) => command === web),
    ),
  )
}, 600_000)

afterAll(async () => {
  await containers.end()
  removeWorkplace(workplace)
})

/** For a1 and a2. */
function states(verb: "is-active" | "is-enabled", unit: string): Promise<readonly string[]> {
  return Promise.all(
    [a1, a2].map(async (node) => (await node.run(`systemctl ${verb} ${unit}`)).output.trim()),
  )
}

async function installEnabled(unit: string, text = sleeper): Promise<void> {
  for (const node of [a1, a2]) {
    node.write(`/etc/systemd/system/${unit}.service`, text)
    await node.must(`systemctl enable --now ${unit}`)
  }
}

const configuration = (): Promise<string> => a1.must("cat /etc/quorumbeat/cluster.toml")

/** Returns the output of a command that must change nothing. */
async function refused(command: string, status: number): Promise<string> {
  const before = await configuration()
  const outcome = await a1.run(command)
  expect(outcome.status, outcome.output).toBe(status)
  expect(await configuration()).toBe(before)
  return outcome.output
}

describe("nothing changes", () => {
  it.each([
    ["without an answer to the question", web, 2, /Answer with --shared-data yes or --shared-data no/],
    [
      "without consent to disable the unit",
      `${web} --shared-data no`,
      2,
      /nginx.service on a1, a2 at boot.*--yes/,
    ],
    ["for an address without a prefix", web.replace("/24", ""), 2, /^--ip: found "10.0.0.50"/m],
    [
      "for a node's address",
      `${web.replace(".50", ".2")} --shared-data no --yes`,
      1,
      /node a2: the virtual IP 10.0.0.2/,
    ],
  ])("%s", async (_, command, status, message) => {
    expect(await refused(command, status)).toMatch(message)
    expect(await states("is-enabled", "nginx")).toEqual(["enabled", "enabled"])
  })

  it.each([
    ["a mistyped unit", web.replace("nginx", "ngnix"), "a1, a2", "ngnix.service: systemd has no such unit"],
    [
      "a unit that one node lacks",
      web.replace("nginx", "lone"),
      "a2",
      "lone.service: systemd has no such unit",
    ],
    ["another subnet", web.replace(".0.50", ".7.50"), "a1, a2", "no interface has an address in the network"],
    [
      "shared data without a watchdog",
      `${web} --shared-data yes --yes`,
      "a1, a2",
      "there is no /dev/watchdog",
    ],
  ])("for %s, and only the reason is shown", async (_, command, nodes, reason) => {
    a1.write("/etc/systemd/system/lone.service", sleeper)
    expect((await refused(command, 1)).trimEnd().split("\n")).toEqual([
      `quorumbeat: web was not added, because ${nodes} cannot run it:`,
      expect.stringContaining(`  on ${nodes}: ${reason}`),
      ...(reason.includes("watchdog") ? [expect.stringContaining("It needs a watchdog")] : []),
      "Fix that and repeat the command. --force would add the service anyway, but not remove the obstacle.",
    ])
  })

  it("for a database as a unit without shared data", async () => {
    const command = `${add} pg --ip 10.0.0.53/24 --unit postgresql --shared-data no --yes`
    expect(await refused(command, 1)).toMatch(
      /postgresql is a database.*--postgresql DIR.*by itself[^.]*--every-node/s,
    )
  })

  it.each(["[y/n] ", "[Y/n] "])("after Ctrl-C at the question that ends with %s", async (question) => {
    const before = await configuration()
    const terminal = a1.atTerminal(web)
    if (question === "[Y/n] ") await terminal.answer("[y/n] ", "n")
    await terminal.shows(question)
    terminal.pressCtrlC()
    expect(await terminal.ended).toEqual({
      status: 130,
      output: expect.stringContaining("nothing has changed"),
    })
    expect(await configuration()).toBe(before)
    expect(await states("is-active", "nginx")).toEqual(["active", "active"])
  })
})

it("the question has no default, and a unit that runs on both nodes ends up on one, without an alert", async () => {
  const terminal = a1.atTerminal(web)
  await terminal.answer("[y/n] ", "")
  await terminal.answer("[y/n] ", "no")
  await terminal.answer("[Y/n] ", "n")
  expect(await terminal.ended).toEqual({
    status: 0,
    output: expect.stringContaining("warning: two nodes can run the unit if one reboots"),
  })
  expect((await states("is-active", "nginx")).toSorted()).toEqual(["active", "inactive"])
  expect(await states("is-enabled", "nginx")).toEqual(["enabled", "enabled"])
  expect(await a1.must("quorumbeat alerts list")).toBe("no incidents\n")
})

it("repeating the command disables what is still enabled, and changes nothing else", async () => {
  expect(await refused(`${web} --yes`, 0)).toContain("disabled at boot: nginx.service on a1, a2")
  expect(await states("is-enabled", "nginx")).toEqual(["disabled", "disabled"])
  expect(await refused(web, 0)).toBe("service web already exists with these settings\n")
  expect(await refused(web.replace(".50", ".51"), 2)).toContain("already exists with other settings")
  expect(await refused(`${add} other --ip 10.0.0.50/24`, 2)).toContain("already used by service web")
})

it("`config apply` of a unit without `proof` says in its first line that failover is lost", async () => {
  const edit = `awk '/^version = / { $3 += 1 } !/^proof = /' /etc/quorumbeat/cluster.toml >new.toml`
  expect(await refused(`${edit}; quorumbeat config apply new.toml`, 0)).toMatch(
    /^warning: this change loses the automatic failover of web/,
  )
})

it("an interrupted command is completed by repeating it, with a stop timeout above systemd's default", async () => {
  await installEnabled("job")
  const command = `${add} job --ip 10.0.0.51/24 --unit job --shared-data no --yes`
  const terminal = a1.atTerminal(command)
  await terminal.shows("is active")
  terminal.pressCtrlC()
  expect((await terminal.ended).output).not.toContain("warning")
  expect(await refused(command, 0)).not.toContain("warning")
  expect(await states("is-enabled", "job")).toEqual(["disabled", "disabled"])
  expect(await configuration()).toContain('unit = "job.service"\nstop_timeout_ms = 100000')
  await a1.until("quorumbeat status | grep '^job  *running'")
})

it("an address that another machine has is refused, and with --force the service does not run", async () => {
  expect(await refused(`${add} taken --ip 10.0.0.9/24`, 1)).toContain("another machine has 10.0.0.9")
  expect(await a1.run(`${add} taken --ip 10.0.0.9/24 --force`)).toEqual({
    status: 1,
    output: expect.stringMatching(/taken was added, but is not running.*duplicate address/),
  })
  await a1.must("quorumbeat service remove taken --yes")
})

it("an address in use is refused with the name of its service, whatever the order in the file", async () => {
  expect(await refused(`${add} other --ip 10.0.0.51/24`, 2)).toContain("already used by service job")
  expect(await refused(`${add} other --ip 10.0.0.50/24`, 2)).toContain("already used by service web")
})

it("`config apply --ensure` refuses another machine's address, and the JSON has the warning", async () => {
  await a1.must("sed s/10.0.0.50/10.0.0.9/ /etc/quorumbeat/cluster.toml >taken.toml")
  const apply = "quorumbeat config apply taken.toml --ensure"
  expect(await refused(`${apply} --yes`, 1)).toContain("nothing was changed, because another machine has")
  expect(JSON.parse(await refused(`${apply} --force --json 2>/dev/null`, 0)).warnings).toContainEqual(
    expect.stringContaining("another machine has 10.0.0.9"),
  )
})

it("a start that failed on the first node is named", async () => {
  a1.write(
    "/etc/systemd/system/half.service",
    "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/false\n",
  )
  a2.write("/etc/systemd/system/half.service", sleeper)
  await a1.must("quorumbeat service move web a2 && quorumbeat service move job a2")
  expect(await a1.must(`${add} half --ip 10.0.0.54/24 --unit half --shared-data no --yes`)).toContain(
    "warning: half failed on a1, so the next failure may NOT be survived",
  )
  await a1.must("quorumbeat service remove half --yes")
})

const withCommand = (lines: string): string => sleeper.replace("/bin/sleep infinity", lines)
const adding = (unit: string): string => `${add} ${unit} --ip 10.0.0.55/24 --unit ${unit} --shared-data no`

describe("[SU11] a unit with data of its own", { timeout: 300_000 }, () => {
  const paths = "/srv/notes, /var/lib/notes"
  const pids = () => Promise.all([a1, a2].map((node) => node.must("systemctl show -p MainPID notes")))

  it("is not added if the operator does not accept that the data stays behind", async () => {
    const open = "3>>/srv/notes/list 4>>/var/log/notes 5>/srv/notes.pid"
    await installEnabled(
      "notes",
      withCommand(`/bin/sh -c "mkdir -p /srv/notes; exec sleep infinity ${open}"\nStateDirectory=notes`),
    )
    const before = [await configuration(), await pids()]
    const terminal = a1.atTerminal(adding("notes"))
    await terminal.answer("(--data /srv/notes --data /var/lib/notes)? [y/n] ", "n")
    await terminal.answer("every node? [y/n] ", "n")
    await terminal.answer("stays behind? [y/n] ", "n")
    expect(await terminal.ended).toEqual({ status: 1, output: expect.stringContaining(`data in ${paths}. `) })
    expect([await configuration(), await pids()]).toEqual(before)
  })

  it("keeps running on every node if it replicates by itself, and the address leaves a broken copy", async () => {
    const before = await pids()
    const terminal = a1.atTerminal(adding("notes"))
    await terminal.answer("/var/lib/notes)? [y/n] ", "n")
    await terminal.answer("every node? [y/n] ", "y")
    await terminal.answer("[Y/n] ", "y")
    expect(await terminal.ended).toEqual({ status: 0, output: expect.stringContaining("notes runs on a") })
    expect(await pids()).toEqual(before)
    expect(await refused(`${adding("notes")} --every-node`, 0)).toContain(
      "already exists with these settings",
    )
    expect(await a2.until("quorumbeat status")).toContain(
      "notes.service: the cluster knows nothing about its data",
    )
    await a1.until("ip address | grep 10.0.0.55 || { quorumbeat service move notes a1 --once; false; }")
    await a1.must("rm -r /srv/notes; touch /srv/notes; systemctl kill notes")
    await a2.until("ip address | grep 10.0.0.55")
    await a1.must(
      "quorumbeat service remove notes --yes; quorumbeat service remove notes-all --yes; rm /srv/notes",
    )
    for (const node of [a1, a2])
      await node.until("! systemctl is-active notes && ! quorumbeat status --json | grep stops_pending")
  })

  it("is added by a script where its data is, and every node warns without a change of the verdict", async () => {
    await a2.must("systemctl start notes")
    const warning = `the data of notes in ${paths} stays behind`
    expect(await a1.must(`${adding("notes")} --yes`)).toContain(`warning: ${warning}`)
    expect(await states("is-active", "notes")).toEqual(["inactive", "active"])
    expect(await configuration()).not.toContain("local_data")
    for (const node of [a1, a2])
      await node.until(
        `quorumbeat status >shown; grep '${warning}' shown; grep 'survived, but data stays behind' shown`,
      )
    expect(JSON.parse(await a1.must("quorumbeat status --json")).verdict).toMatchObject({
      state: "healthy",
      next_failure: { outcome: "survived" },
    })
    for (const command of [
      "check",
      "rehearse notes",
      "doctor --only next-failure",
      "config check /etc/quorumbeat/cluster.toml --resources",
    ])
      expect(await a2.must(`quorumbeat ${command}`), command).toContain("/srv/notes")
  })

  it("keeps running when the data is accepted, and the warning ends", async () => {
    const before = await pids()
    await a1.must(`${add} notes --accept-local-data`)
    expect(await configuration()).toMatch(/local_data = \[ ?"\/srv\/notes", "\/var\/lib\/notes"/)
    expect(await a1.until("quorumbeat status")).not.toContain("behind")
    expect(await refused(adding("notes"), 0)).not.toContain("warning")
    expect(await pids()).toEqual(before)
    await a1.must("quorumbeat service remove notes --yes")
  })
})

it("[GB2] a unit with a socket that the gate cannot fence is refused while it still runs", async () => {
  await installEnabled("sniffer", withCommand('/usr/bin/perl -e "socket(S, 17, 3, 0) or die; sleep"'))
  await a1.must("systemctl stop sniffer")
  expect(await refused(`${adding("sniffer")} --yes`, 1)).toMatch(
    /on a2: perl uses a packet socket.*watchdog.*--shared-data yes/s,
  )
  expect(await states("is-active", "sniffer")).toEqual(["inactive", "active"])
  await a2.must("systemctl stop sniffer")
})

it.each([
  ["fails", "failing", '/bin/sleep infinity\nExecStartPre=/bin/sh -c "! ip address | grep 10.0.0.55"'],
  [
    "exits a moment later, after Ctrl-C",
    "exiting",
    '/bin/sh -c "if ip address | grep 10.0.0.55; then sleep 1; else sleep infinity; fi"',
  ],
])(
  "[SU12] what ran before is put back if the first start %s",
  { timeout: 300_000 },
  async (_, unit, lines) => {
    await installEnabled(unit, withCommand(lines))
    const settings = async () => (await configuration()).replace(/^version = .*/m, "")
    const before = await settings()
    const terminal = a1.atTerminal(`${adding(unit)} --yes`)
    await terminal.shows("is active")
    if (unit === "exiting") terminal.pressCtrlC()
    expect(await terminal.ended).toEqual({
      status: 1,
      output: expect.stringMatching(/first start failed.*runs on a1 again.*runs on a2 again/s),
    })
    expect(await settings()).toBe(before)
    await a1.until("quorumbeat status")
    expect(await states("is-active", unit)).toEqual(["active", "active"])
    expect(await states("is-enabled", unit)).toEqual(["enabled", "enabled"])
  },
)

it("a node that is down is named, and repeating the command later disables its unit", async () => {
  await installEnabled("late")
  await a2.cutPower()
  await a1.until("quorumbeat status | grep 'quorum depends on its vote'")
  const command = `${add} late --ip 10.0.0.52/24 --unit late --shared-data no --yes`
  const output = await a1.must(command)
  expect(output).toContain("unknown, because a2 could not be checked")
  expect(output).toContain("repeat this command when a2 is back")
  await a2.turnOn()
  await a1.until("quorumbeat status")
  expect(await a1.must(command)).toContain("disabled at boot: late.service on a2")
  expect(await states("is-active", "late")).toEqual(["active", "inactive"])
})

describe("PostgreSQL on two fresh installations", () => {
  const command = `${add} accounts --ip 10.0.0.62/24 --postgresql /var/lib/postgresql/15/main`
  const psql = (sql: string): string => `cd /; runuser -u postgres -- psql -Atc "${sql}"`

  const folder = "/etc/postgresql/15/main"
  /** Only Debian's own command line hides the mistake in the file. */
  const hiddenMistake = `echo "shared_preload_libraries = 'lost'" >${folder}/conf.d/lost.conf
    echo "pg_ctl_options = '-o --shared_preload_libraries='" >${folder}/pg_ctl.conf; pg_ctlcluster 15 main restart`

  it("is refused with all that has to be done first", async () => {
    expect(await states("is-active", "postgresql@15-main")).toEqual(["active", "active"])
    expect((await refused(`${command} --yes`, 1)).trimEnd().split("\n").slice(1, -1)).toEqual([
      expect.stringMatching(/on a1, a2: .*write manual to \/etc\/postgresql\/15\/main\/start.conf/),
      expect.stringMatching(/on a1, a2: .*different database.*stop the server and move that directory away/),
    ])
  })

  it("creates a database in a mistyped directory only with --create", { timeout: 300_000 }, async () => {
    const mistyped = `${command.replace("main", "mian")} --yes`
    const remove = "quorumbeat service remove accounts --yes"
    await a1.must(psql("CREATE TABLE kept AS SELECT 42"))
    for (const node of [a1, a2])
      await node.must("echo manual >/etc/postgresql/15/main/start.conf; pg_ctlcluster 15 main stop")
    await a2.must("mv /var/lib/postgresql/15/main /var/lib/postgresql/15/old")
    expect(await refused(mistyped, 1)).toMatch(/no node has a database in \S+mian.*--create/s)
    await a1.must(`${mistyped} --create`)
    await a1.until("quorumbeat status")
    await a1.must("quorumbeat service move accounts a2")
    // Without a terminal, the command returns before the switchover has begun.
    await a1.until("quorumbeat status | grep '^accounts  *running.* a2'")
    await a1.until("quorumbeat status")
    const removed = await a1.must(remove)
    expect(removed).toContain("a2: stopped, and now an ordinary writable server with all writes")
    expect(removed).toContain("a1: stopped, and still a read-only standby. Delete its data")
    await a1.must("pg_ctlcluster 15 main start")
  })

  it.each([
    ["the server does not restart", "--ip 10.0.0.63/24", hiddenMistake],
    ["a unit behind it fails", "--ip 10.0.0.63/24 --unit broken --shared-data no", "true"],
  ])("[SU12] puts the server back if %s", { timeout: 600_000 }, async (_, parts, mistake) => {
    const data = "/var/lib/postgresql/15/main"
    for (const node of [a1, a2]) {
      node.write(
        "/etc/systemd/system/broken.service",
        "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/false\n",
      )
      await node.must("systemctl daemon-reload")
    }
    const settings = await a1.must(`cat ${data}/postgresql.auto.conf`)
    await a1.must(mistake)
    const { status, output } = await a1.run(`${add} accounts ${parts} --postgresql ${data} --yes`)
    expect(output).toMatch(/accounts was not added.*PostgreSQL runs on a1 as before/s)
    expect(status).toBe(1)
    expect(await configuration()).not.toContain("accounts")
    expect(await a1.must(`cat ${data}/postgresql.auto.conf`)).toBe(settings)
    await a1.must(psql("CREATE TABLE written (); DROP TABLE written"))
    expect(await states("is-active", "postgresql@15-main")).toEqual([
      "active",
      expect.not.stringMatching(/^active/),
    ])
    await a1.must(`rm -f ${folder}/conf.d/lost.conf`)
    await a2.must(`rm -rf ${data}`)
  })

  it("[RS35] adopts the real data under the same name after that, and keeps its rows through a power cut", {
    timeout: 300_000,
  }, async () => {
    expect(await refused(command, 2)).toContain("PostgreSQL may be restarted")
    const added = await a1.must(`${command} --yes`)
    expect(added).toContain("accounts runs on a1")
    await a1.until("quorumbeat status")
    await a1.cutPower()
    await a2.until(psql("INSERT INTO kept VALUES (43)"))
    expect(await a2.must(psql("TABLE kept"))).toBe("42\n43\n")
  })
})
