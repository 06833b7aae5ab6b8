/** Faults of machines: power, processes and disks. */

import { commandLine, signalAll } from "../../support/cluster/child.ts"
import { pick, shuffled } from "../chance.ts"
import { hasSites } from "../plan.ts"
import type { Step } from "../step.ts"
import { atNode } from "./target.ts"

export const machineFaults: readonly Step[] = [
  atNode("power", 4, ({ name }, { cluster }) => ({
    text: `${name} loses power`,
    failure: { kind: "node", node: name },
    run: () => cluster.turnOff(name),
  })),
  {
    ...atNode("site-power", 3, ({ node }, { cluster, plan }) => {
      const sites = plan.sites
        .filter(({ nodes }) => !nodes.includes(plan.spared ?? ""))
        .map(({ name }) => name)
      const site = sites.includes(node.site) ? node.site : (sites[0] ?? "")
      return {
        text: `site ${site} loses power`,
        failure: { kind: "site", site },
        run: () => cluster.loseSite(site),
      }
    }),
    fits: hasSites,
  },
  {
    name: "blackout",
    weight: 1,
    choose: ({ cluster }) => ({
      text: "all nodes lose power",
      run: () => cluster.turnOff(...cluster.agents.map(({ name }) => name)),
    }),
  },
  {
    name: "reboot-all",
    weight: 2,
    choose: ({ cluster }, random) => ({
      text: "all nodes are reset",
      resetsAll: true,
      async run() {
        const names = shuffled(
          random,
          cluster.agents.map(({ name }) => name),
        )
        await cluster.turnOff(...names)
        for (const name of names) await cluster.turnOn(name)
      },
    }),
  },
  atNode("reboot", 1, ({ name }, { cluster }) => ({
    text: `${name} is reset`,
    async run() {
      await cluster.turnOff(name)
      await cluster.turnOn(name)
    },
  })),
  atNode("kill", 2, (agent) => ({ text: `the agent of ${agent.name} is killed`, run: () => agent.kill() })),
  atNode("signal", 3, (agent, _scene, random) => {
    const [part, pid] = pick(random, [
      ["real-time", agent.pid],
      ["control", agent.controlPid],
    ] as const)
    const signal = pick(random, ["SIGKILL", "SIGSTOP"] as const)
    if (!agent.isRunning || pid === undefined) return undefined
    return {
      text: `the ${part} process of ${agent.name} gets ${signal}`,
      run: () => signalAll([pid], signal),
    }
  }),
  atNode("kill-shell", 1, ({ name, isRunning, controlShellPid }) =>
    !isRunning || controlShellPid === undefined
      ? undefined
      : {
          text: `the shell above the control process of ${name} is killed`,
          run: () => signalAll([controlShellPid], "SIGKILL"),
        },
  ),
  atNode("freeze", 2, ({ name, machine }) => ({
    text: `all processes of ${name} freeze`,
    run: () => machine.signal("SIGSTOP"),
  })),
  {
    ...atNode("crash", 2, ({ name, machine }, { plan }, random) => {
      const service = pick(
        random,
        plan.services.filter(({ process }) => process !== undefined),
      )
      const serves = (pid: number): boolean =>
        commandLine(pid)
          .join(" ")
          .includes(service.process ?? "")
      const processes = machine.processes().filter(serves)
      if (processes.length === 0) return undefined
      return { text: `${service.name} crashes on ${name}`, run: () => signalAll(processes, "SIGKILL") }
    }),
    fits: ({ services }) => services.some(({ process }) => process !== undefined),
  },
  atNode("full-disk", 3, ({ name, machine }, { plan }, random) => {
    const ofServices = plan.services.flatMap(({ disks = {} }) =>
      Object.keys(disks).filter((disk) => disks[disk]?.bytes !== undefined),
    )
    const disk = pick(random, ["state", "runtime", ...ofServices])
    return { text: `the ${disk} disk of ${name} fills up`, run: () => machine.disk(disk).fill() }
  }),
]
