// The driver of a Compose stack, with real podman and podman-compose. A wrapper makes podman fail or hang.

import { once } from "node:events"
import { mkdtempSync, rmSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, afterEach, beforeAll, expect, it, vi } from "vitest"
import type { StackSurvey } from "../../../node-agent/resources/compose/survey.ts"
import { installPodman, writeStack } from "../../support/containers/podman.ts"
import type { Reply, Request } from "../../support/drivers/control-process.ts"
import { controlGroup } from "../../support/drivers/entries.ts"
import { Machines } from "../../support/machines/machines.ts"
import { clusterConfig } from "../../unit/control/fixtures.ts"

vi.setConfig({ testTimeout: 240_000, hookTimeout: 120_000 })

const file = "/srv/stack/compose.yaml"
const folder = mkdtempSync(join(tmpdir(), "quorumbeat-compose-"))
const machines = new Machines({
  names: ["a1"],
  folder,
  overlays: { "/run": ["*"] },
  setup: "mkdir /run/quorumbeat; mount -t tmpfs none /srv; mount -t cgroup2 none /sys/fs/cgroup",
})
const machine = machines.of("a1")
const shell = (script: string): string => machine.run("sh", "-ec", script).trim()
const said: string[] = []

const keys = { kind: "compose", name: "stack", file, engine: "podman", project: "stack" }
const limits = { start_timeout_ms: 120_000, stop_timeout_ms: 40_000, monitor_timeout_ms: 20_000 }
const config = clusterConfig({ service: [{ name: "wiki", resource: [{ ...keys, ...limits }] }] }).services[0]
  ?.resources[0]

async function call(verb: Request["verb"]): Promise<string> {
  const control = machine.child("control")
  control.process.send({
    service: "wiki",
    config,
    hasReplicas: false,
    verb,
    epoch: "0.0.1.1",
    right: 200_000,
  })
  const answer = await Promise.race([once(control.process, "message"), control.ended])
  if (answer === undefined) throw new Error(control.lastWords())
  const reply: Reply = answer[0]
  said.push(...reply.said)
  return reply.result
}

function startControl(): void {
  const program = join(import.meta.dirname, "../../support/drivers/control-process.ts")
  machine.start("control", [process.execPath, program, "/run/quorumbeat", ""], { ipc: true })
}

/** A service that runs a script, and has /srv/stack/data as /data. */
const service = (script: string, more: object = {}) => ({
  image: "localhost/busybox",
  command: ["sh", "-c", script],
  volumes: ["./data:/data"],
  ...more,
})
const daemon = (name: string, more: object = {}) =>
  service(`trap 'echo ${name} >>/data/stopped; exit 0' TERM; sleep 1002 & wait`, {
    restart: "always",
    ...more,
  })
const stubborn = service("sleep 1002", { stop_grace_period: "1s" })
const define = (services: object): void => writeStack(machine, file, { services })
const sleepers = (): number => Number(shell("pgrep -cfx 'sleep 1002' || true"))
const containers = (): string => shell("podman ps --all --format '{{.Names}}'")

beforeAll(async () => {
  await machines.turnOn()
  installPodman(machine, controlGroup)
  startControl()
})

afterEach(async () => {
  shell("rm -f /run/podman.dead /run/podman.hangs")
  expect(await call("stop")).toBe("ok")
  expect([sleepers(), containers(), await call("monitor")]).toEqual([0, "", "stopped"])
  shell("rm -rf /srv/stack")
  said.length = 0
})

afterAll(async () => {
  await machine.turnOff()
  machine.run("find", controlGroup, "-type", "d", "-delete")
  await machines.remove()
  rmSync(folder, { recursive: true })
})

it("[CT1] [CT3] containers get no restart policy, and stop before those that they need", async () => {
  const environment = { PASSWORD: "hunter2" }
  define({ db: daemon("db", { environment }), app: daemon("app", { depends_on: ["db"] }) })
  expect(await call("start")).toBe("ok")
  expect(shell("podman inspect --format '{{.HostConfig.RestartPolicy.Name}}' stack_db_1")).toMatch(/^(no)?$/)
  expect([sleepers(), await call("monitor"), await call("stop")]).toEqual([2, "running", "ok"])
  expect(shell("cat /srv/stack/data/stopped")).toBe("app\ndb")
  expect(said.join()).not.toContain("hunter2")
})

it("[CT2] a job that exits with 0 is no failure, but a crash is, and so is the end of a daemon", async () => {
  const job = service("until [ -e /data/done ]; do sleep 0.1; done")
  define({ db: daemon("db"), app: daemon("app"), early: service("exit 0"), job })
  expect(await call("start")).toBe("ok")
  shell("touch /srv/stack/data/done; podman wait stack_job_1")
  expect(await call("monitor")).toBe("running")
  shell("podman stop stack_app_1")
  expect(await call("monitor")).toBe("failed: monitor: the container stack_app_1 has exited with status 0")
  shell("podman rm stack_app_1")
  expect(await call("monitor")).toBe("failed: monitor: app has no container")
  shell("podman kill stack_db_1")
  expect(await call("monitor")).toBe("failed: monitor: the container stack_db_1 has exited with status 137")
})

it("[CT2] a start repeats a container that has a restart policy, and fails for one that has none", async () => {
  const script = "[ -e /data/tried ] || { echo not yet; : >/data/tried; exit 3; }; sleep 1002"
  define({ app: { ...stubborn, ...service(script) } })
  expect(await call("start")).toBe("failed: the container stack_app_1 has exited with status 3")
  expect(said).toContain("stack_app_1: not yet")
  shell("rm /srv/stack/data/tried")
  define({ app: { ...stubborn, ...service(script), restart: "unless-stopped" } })
  expect([await call("start"), sleepers()]).toEqual(["ok", 1])
})

/** What `podman pause` does, which refuses containers whose control groups it has not made. */
function setFrozen(name: string, value: 0 | 1): void {
  const id = shell(`podman inspect --format '{{.Id}}' ${name}`)
  shell(`echo ${value} >${controlGroup}/podman-a1/libpod-${id}/cgroup.freeze`)
}

async function impairment(): Promise<string> {
  expect(await call("monitor")).toBe("running")
  return await call("impairment")
}

it("[CT3] [CT10] a paused container is reported, and stops cleanly, both without the engine", async () => {
  define({ db: daemon("db") })
  expect([await call("start"), await impairment()]).toEqual(["ok", "ok"])
  setFrozen("stack_db_1", 1)
  expect.soft(await impairment()).toBe("a container is paused: stack_db_1")
  setFrozen("stack_db_1", 0)
  expect(await impairment()).toBe("ok")
  setFrozen("stack_db_1", 1)
  shell("touch /run/podman.dead")
  expect.soft(await impairment()).toBe("a container is paused: stack_db_1")
  expect([await call("stop"), shell("cat /srv/stack/data/stopped")]).toEqual(["ok", "db"])
})

it("[CT10] an unhealthy container keeps running, and is reported until it recovers", async () => {
  // The machine has no systemd, whose timers would run the healthcheck.
  const healthcheck = { test: "test -e /data/well", interval: "disable", retries: 1 }
  define({ db: daemon("db", { healthcheck }) })
  expect(await call("start")).toBe("ok")
  const patience = { timeout: 60_000, interval: 1_000 }
  shell("podman healthcheck run stack_db_1 || true")
  await expect.poll(impairment, patience).toBe("a container is unhealthy: stack_db_1")
  shell("touch /srv/stack/data/well; podman healthcheck run stack_db_1")
  await expect.poll(impairment, patience).toBe("ok")
})

it.each(["dead", "hangs"])(
  "[CT4] a new control process stops them without the file, if podman is %s",
  async (fault) => {
    define({ db: daemon("db"), stubborn })
    expect(await call("start")).toBe("ok")
    const control = machine.child("control")
    process.kill(machine.pidOf(control), "SIGKILL")
    await control.ended
    shell(`rm ${file}; touch /run/podman.${fault}`)
    startControl()
    expect([await call("monitor"), await call("stop"), sleepers()]).toEqual(["running", "ok", 0])
    expect([await call("monitor"), shell("cat /srv/stack/data/stopped")]).toEqual(["stopped", "db"])
  },
)

it("[CT5] containers that were started by hand are found and removed, and no others", async () => {
  define({ db: daemon("db") })
  shell("podman run -d --name other --network none localhost/busybox sleep 1003")
  expect(await call("monitor")).toBe("stopped")
  shell(`podman-compose -f ${file} up -d`)
  expect([await call("monitor"), await call("stop"), containers()]).toEqual(["running", "ok", "other"])
  expect(shell("cat /srv/stack/data/stopped; podman rm -f -t 0 other >/dev/null")).toBe("db")
  shell(`podman-compose -f ${file} up --no-start`)
  expect(await call("monitor")).toBe("failed: monitor: the engine may start stack_db_1 by itself")
})

it("[CT4] without the engine, no stop succeeds while a container is unknown or may come back", async () => {
  define({ db: daemon("db") })
  shell(`podman-compose -f ${file} up -d; touch /run/podman.dead`)
  expect(await call("monitor")).toMatch(/^failed: .*the engine is dead/)
  expect(await call("stop")).toMatch(/^failed: a container runs that may belong to the stack/)
  shell("rm /run/podman.dead")
  expect(await call("monitor")).toBe("running")
  shell("touch /run/podman.dead")
  expect(await call("stop")).toMatch(/^failed: (the engine may still start a container|.* survived SIGKILL)/)
})

it("[CT8] [CT9] a survey finds the volumes of a running stack, and what the file no longer mounts", async () => {
  const volumes = [
    "./data:/data",
    "pages:/pages",
    "./site:/site:ro",
    "./app.conf:/app.conf",
    "/etc/localtime:/localtime",
  ]
  writeStack(machine, file, { services: { db: daemon("db", { volumes }) }, volumes: { pages: null } })
  shell(`cd /srv/stack; mkdir site; echo 1 >site/index; echo 1 >app.conf; podman-compose -f ${file} up -d`)
  const survey = (): StackSurvey => {
    const module = join(import.meta.dirname, "../../../node-agent/resources/compose/survey.ts")
    const script = `import { surveyStack } from "${module}"
      console.log(JSON.stringify(await surveyStack({ engine: "podman", file: "${file}" }, [])))`
    return JSON.parse(machine.run(process.execPath, "--input-type=module", "--eval", script))
  }
  const first = survey()
  expect(first).toMatchObject({
    isRunning: true,
    refusals: [],
    directories: ["/srv/stack/data", "/var/lib/containers/storage/volumes/stack_pages/_data"],
    writableFiles: ["/srv/stack/app.conf"],
  })
  shell("echo 2 >/srv/stack/data/written")
  expect(survey().digest).toBe(first.digest)
  shell("echo 2 >/srv/stack/site/index")
  expect(survey().digest).not.toBe(first.digest)
  define({ db: daemon("db") })
  expect(survey().refusals).toEqual([
    expect.stringMatching(/stack_pages\/_data, which the file does not mount/),
  ])
  const services = { db: daemon("db", { volumes: [".:/app", ...volumes] }) }
  writeStack(machine, file, { services, volumes: { pages: null } })
  expect(survey().refusals).toEqual([expect.stringContaining(`/srv/stack contains ${file}`)])
})

it("[CT6] a start refuses an anonymous volume of an image, and never pulls", async () => {
  shell("podman import --quiet --change 'VOLUME /var/db' /run/image.tar localhost/database")
  define({ db: daemon("db", { image: "localhost/database" }) })
  expect(await call("start")).toMatch(
    /^failed: db has an anonymous volume at \/var\/db, which its image declares/,
  )
  define({ db: daemon("db", { image: "localhost/absent" }) })
  expect(await call("start")).toMatch(/^failed: the image localhost\/absent is missing/)
  expect([await call("obstacle"), containers()]).toEqual([expect.stringContaining("is missing"), ""])
})
