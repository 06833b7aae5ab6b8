// `service add --unit` with daemons as Debian packages them, and with units of several parts, under real systemd.

import { afterAll, beforeAll, describe, expect, it, onTestFailed } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import type { Container } from "../../support/containers/container.ts"
import { Containers } from "../../support/containers/containers.ts"
import {
  fetchDaemons,
  daemonLibraries as libraries,
  daemonPackages as packages,
} from "../../support/containers/daemon-packages.ts"
import { ReadmeWalk, stepsOf } from "../../support/pages/readme-walk.ts"
import { dependenciesOf } from "../../vm/debian-image.ts"

/** `name` is that of the package and the service, and is given to `--unit`. */
const daemons = [
  { name: "nginx", unit: "nginx", port: 80 },
  { name: "haproxy", unit: "haproxy", port: 8080 },
  { name: "bind9", unit: "named", port: 53 },
  { name: "mosquitto", unit: "mosquitto", port: 1883, data: "/var/lib/mosquitto" },
  { name: "redis-server", unit: "redis-server", port: 6379, data: "/var/lib/redis" },
].map((each, index) => ({ ...each, address: `10.0.0.${50 + index}` }))
const units = daemons.map(({ unit }) => unit).join(" ")

const workplace = await createWorkplace("debian-units")
const containers = new Containers(workplace, {
  names: ["a1", "a2"],
  copied: dependenciesOf([...packages, "libnsl2"]).filter((name) => !packages.includes(name)),
  configured: ["libpam-runtime"],
  options: [`--bind-ro=${fetchDaemons()}:/downloads`],
})
const [a1, a2] = [containers.of("a1"), containers.of("a2")]
const onBoth = (commands: string) => Promise.all([a1, a2].map((node) => node.must(commands)))
const install = (names: readonly string[]): string =>
  `cd /downloads; DEBIAN_FRONTEND=noninteractive dpkg --force-unsafe-io -i ${names.map((name) => `${name}_*.deb`).join(" ")}`
const add = (name: string, address: string, unit = name): string =>
  `quorumbeat service add ${name} --ip ${address}/24 --unit ${unit} --shared-data no --yes`
const guards = "find /etc/systemd/system /run/systemd/system -name zz-quorumbeat.conf"

beforeAll(async () => {
  await containers.start()
  await containers.startCloudflare()
  await onBoth(`${install([...libraries, ...packages])}
printf 'frontend test\\n bind :8080\\n' >>/etc/haproxy/haproxy.cfg
echo 'listener 1883' >/etc/mosquitto/conf.d/test.conf
echo 'bind *' >>/etc/redis/redis.conf
echo 'options { directory "/var/cache/bind"; recursion no; dnssec-validation no; };' >/etc/bind/named.conf.options`)
  const steps = stepsOf("## nginx with failover")
  await new ReadmeWalk(containers).follow(
    steps.slice(
      0,
      steps.findIndex(({ command }) => command.includes("service add")),
    ),
  )
}, 900_000)

afterAll(async () => {
  await containers.end()
  removeWorkplace(workplace)
})

function step(title: string, run: () => Promise<void>): void {
  it(title, { timeout: 400_000 }, async () => {
    onTestFailed(async () =>
      console.error((await a1.run("quorumbeat history --since 3m | tail -n 40; quorumbeat status")).output),
    )
    await run()
  })
}

async function expectStopped(node: Container, names = units): Promise<void> {
  expect((await node.run(`systemctl is-active ${names}`)).output).toMatch(/^((inactive|failed)\n)+$/)
}

/** The other node is the client. */
async function expectAllOn(owner: Container): Promise<void> {
  const standby = owner === a1 ? a2 : a1
  for (const { unit, address, port } of daemons) {
    await owner.until(`systemctl is-active ${unit}`)
    await standby.until(`timeout 2 bash -c ': </dev/tcp/${address}/${port}'`)
  }
  await owner.until("quorumbeat status")
  await expectStopped(standby)
}

async function moveAll(to: Container): Promise<void> {
  for (const { name } of daemons) await a1.must(`quorumbeat service move ${name} ${to.name}`)
  await expectAllOn(to)
}

describe("Debian's daemons", () => {
  step(
    "[SU7] [SU11] are added with a warning only about data, also by an alias, and the command can be repeated",
    async () => {
      for (const { name, address, data } of daemons) {
        const command = `${add(name, address)} ${name === "redis-server" ? "--force" : ""}`
        const output = await a1.must(command)
        const aboutData = /warning: the data of \S+ in (.*) stays behind/
        expect(aboutData.exec(output)?.[1], name).toBe(data)
        expect(output.replace(aboutData, "")).not.toMatch(name === "redis-server" ? /warning: on/ : /warning/)
        expect(await a1.must(command)).toContain("already exists with these settings")
      }
      expect(await a1.must("cat /etc/quorumbeat/cluster.toml")).toContain(
        '"named.service"\nstop_timeout_ms = 100000\nstart_timeout_ms = 100000',
      )
      await moveAll(a1)
    },
  )

  step("come back after a crash: by Restart=, or else by the agent", async () => {
    await a1.must(`kill -KILL $(systemctl show --value --property=MainPID ${units})`)
    await a1.until("quorumbeat history | grep 'service nginx has failed'; systemctl is-active nginx")
    await a1.must("quorumbeat service cleanup nginx")
    await expectAllOn(a1)
  })

  step("switch over", () => moveAll(a2))

  step("[SU6] can be restarted and reinstalled on both nodes, and stay where they are", async () => {
    const epochs = await a2.must("cat /run/quorumbeat/*.epoch")
    await onBoth(`systemctl restart ${units}`)
    await expectStopped(a1)
    await a1.must(`systemctl enable ${units}`)
    await onBoth(install(packages))
    await expectStopped(a1)
    // One monitor interval.
    await a2.must("sleep 11")
    await expectAllOn(a2)
    expect(await a2.must("cat /run/quorumbeat/*.epoch")).toBe(epochs)
  })

  step(
    "[SU6] do not start when their old owner boots, although they are enabled and no agent runs",
    async () => {
      await a2.must(`systemctl enable ${units}; systemctl disable quorumbeat`)
      await a2.cutPower()
      await a2.turnOn()
      await expectStopped(a2)
      for (const { unit } of daemons) await a1.until(`systemctl is-active ${unit}`)
      await a2.must("systemctl enable --now quorumbeat")
      await expectAllOn(a2)
    },
  )

  step("return after an orderly reboot of their owner", async () => {
    await a2.shutDown("systemctl reboot")
    for (const { unit } of daemons) await a1.until(`systemctl is-active ${unit}`)
    await a2.turnOn()
    await expectAllOn(a2)
  })

  step("[SU6] can be started by hand in maintenance, and once their service is removed", async () => {
    const start = "systemctl start mosquitto; systemctl is-active mosquitto"
    await a1.must(`quorumbeat maintenance on mosquitto; ${start}`)
    expect(await a2.must(guards)).not.toContain("mosquitto")
    await a1.must("systemctl stop mosquitto; quorumbeat maintenance off mosquitto")
    await a1.until(`${guards} | grep mosquitto`)
    for (const { name } of daemons.slice(1)) await a1.must(`quorumbeat service remove ${name} --yes`)
    for (const node of [a1, a2])
      await node.until("systemctl start redis-server; systemctl is-active redis-server")
    expect(await a1.must(guards)).toBe("/etc/systemd/system/nginx.service.d/zz-quorumbeat.conf\n")
  })
})

describe("a target with a slow daemon, a socket and a timer", () => {
  const files = {
    "shop.target": "[Unit]\nWants=shop.service job.timer\nConditionPathExists=!/etc/unfit",
    "shop.service":
      '[Unit]\nRequires=shop.socket\n[Service]\nKillMode=process\nExecStart=/bin/sh -c "sleep 7001 & exec sleep 7002"\nExecStop=/bin/sleep 2',
    "shop.socket": "[Socket]\nListenStream=8081",
    "job.timer": "[Timer]\nOnActiveSec=0",
    "job.service": "[Service]\nType=oneshot\nExecStart=/bin/sleep 7003",
  }
  const all = Object.keys(files).join(" ")
  const processes = "grep -las 'sleep.700[123]' /proc/[0-9]*/cmdline | wc -l"

  step("[SU4] leaves nothing behind when it moves", async () => {
    for (const node of [a1, a2])
      for (const [name, text] of Object.entries(files)) node.write(`/etc/systemd/system/${name}`, `${text}\n`)
    await a1.must(`${add("shop", "10.0.0.60", "shop.target")}; quorumbeat service move shop a1`)
    await a1.until(`${processes} | grep -x 3`)
    await a1.must("quorumbeat service move shop a2")
    await a2.until("systemctl is-active shop.service")
    expect(await a1.must(`systemctl start ${all}; ${processes}`)).toBe("0\n")
    await expectStopped(a1, all)
  })

  step("[SU5] makes a node unable for as long as its condition fails", async () => {
    await a1.run("touch /etc/unfit; quorumbeat service move shop a1")
    await a1.until("quorumbeat status | grep 'unfit failed'")
    await a1.must("rm /etc/unfit")
    await a1.until("systemctl is-active shop.target; quorumbeat status")
    await a1.must("quorumbeat service remove shop --yes")
  })
})

describe("[SU10] a workload outside the control group", () => {
  step("is stopped after half of a start, before another node starts it", async () => {
    const unit = `[Service]\nType=oneshot\nRemainAfterExit=yes\nEnvironment=NAME=work-%p-%i
ExecStart=systemd-run --unit $NAME sleep infinity\nExecStart=test ! -e /etc/half
ExecStop=systemctl \\\n  stop $NAME\n`
    for (const node of [a1, a2]) node.write("/etc/systemd/system/stack@.service", unit)
    await a1.must(`${add("stack", "10.0.0.61", "stack@x.service")}; quorumbeat service move stack a2`)
    await a1.run("touch /etc/half; quorumbeat service move stack a1")
    await a1.until("journalctl -u quorumbeat-stop-stack@x | grep Finished")
    await a2.until("systemctl is-active work-stack-x")
    await expectStopped(a1, "work-stack-x")
    await a1.must("quorumbeat service remove stack --yes")
  })
})

describe("[SU6] the guard", () => {
  step("goes in a downgrade", async () => {
    await a1.must("/var/lib/dpkg/info/quorumbeat.postrm upgrade 0.4.1")
    expect(await a1.must(guards)).toContain("nginx")
    await a1.must("/var/lib/dpkg/info/quorumbeat.postrm upgrade 0.3.0")
    expect(await a1.must(guards)).toBe("")
  })

  step("is in /run, with a warning, if /etc is read-only", async () => {
    a1.write("/run/systemd/system/quorumbeat.service.d/test.conf", "[Service]\nReadOnlyPaths=/etc/systemd\n")
    await a1.must("systemctl daemon-reload; systemctl restart quorumbeat")
    await a1.until("quorumbeat history | grep 'nothing keeps nginx.service from starting at boot'")
    await a1.until("quorumbeat status | grep 'nginx.service is enabled'")
    await a1.must("systemctl start nginx")
    await expectStopped(a1, "nginx")
    await a1.must("systemctl disable nginx")
    await a1.until("quorumbeat status")
  })

  step("goes with the node, and with the package", async () => {
    await a1.must("quorumbeat node remove a2 --yes")
    await a2.until("systemctl start nginx; systemctl is-active nginx")
    await a1.must("dpkg --remove quorumbeat; systemctl start nginx; systemctl is-active nginx")
    expect(await onBoth(guards)).toEqual(["", ""])
  })
})
