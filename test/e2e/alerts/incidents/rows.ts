/** Twelve ordinary incidents of a pair and its planned work, with the page that each must send. The longest come first. */
import { setTimeout as sleep } from "node:timers/promises"
import type { Agent } from "../../../support/cluster/agent.ts"
import { nodes, type PagedPair } from "./paged-pair.ts"

/** The nodes have the roles that they had before the fault. */
export interface Stage {
  readonly pair: PagedPair
  readonly cluster: PagedPair["cluster"]
  readonly owner: Agent
  readonly standby: Agent
}

export interface Row {
  readonly title: string
  /** An earlier fault that still lasts, and the kinds of its pages. */
  readonly earlier?: { readonly fault: (stage: Stage) => unknown; readonly kinds: readonly string[] }
  /** The kind that the other end of a cut adds to the page, under the same key. */
  readonly followedBy?: string
  /** Resolves when it is time for the repair. */
  readonly fault: (stage: Stage) => unknown
  readonly repair?: (stage: Stage) => unknown
  /** What the page says, with OWNER and STANDBY for the names of the nodes. Missing if nothing may be sent. */
  readonly page?: { readonly happened: RegExp; readonly impact: RegExp; readonly remedy: RegExp }
}

/** Time in ms after which every problem of the status has had its chance to send a second page. */
const lasting = 80_000

const heal = ({ cluster }: Stage) => cluster.heal()
const cutWitnessOff = ({ cluster }: Stage) => cluster.network.setUplink("north", "drop")
const crashNginx = ({ machine }: Agent) => machine.run("systemctl", "kill", "--signal=KILL", "web.service")

async function powerCut({ cluster }: Stage, names: readonly string[], duration: number): Promise<void> {
  await cluster.turnOff(...names)
  await sleep(duration)
}

function moveUnit({ machine }: Agent, from: string, to: string): void {
  machine.run("mv", `${from}/web.service`, to)
  machine.run("systemctl", "daemon-reload")
}

export const rows: readonly Row[] = [
  {
    title: "the owner dies while the witness is cut off",
    // Neither side of a lasting cut can know that the other side has paged.
    earlier: { fault: cutWitnessOff, kinds: ["witness-unreachable", "site-silent"] },
    fault: (stage) => powerCut(stage, [stage.owner.name], lasting),
    async repair({ pair, cluster, standby }) {
      await cluster.network.heal()
      await pair.until("quorum", async () => (await standby.status())?.status.rights.voice.held || undefined)
      await cluster.heal()
    },
    page: { happened: /quorum/, impact: /web is down/, remedy: /quorum force/ },
  },
  {
    title: "planned work: patch round, plain reboot, maintenance and service stop",
    async fault({ pair, owner, standby }) {
      for (const agent of [standby, owner]) {
        pair.mark(`${agent.name} is patched`)
        await pair.type(agent, `node standby ${agent.name}`)
        await sleep(20_000)
        await pair.reboot(agent)
        await pair.type(agent, `node online ${agent.name}`)
        await pair.healthy()
      }
      pair.mark("the owner reboots")
      await pair.reboot(await pair.owner())
      await pair.healthy()
      for (const { order, end } of [
        { order: "maintenance on", end: "maintenance off" },
        { order: "service stop web", end: "service start web" },
      ]) {
        pair.mark(order)
        await pair.type(owner, order)
        await sleep(lasting)
        await pair.type(owner, end)
        await pair.healthy()
      }
    },
  },
  {
    title: "an agent is killed six times",
    async fault({ pair, owner }) {
      for (let count = 0; count < 6; count++) {
        if (count > 0) await sleep(24_000)
        pair.mark(`the agent of ${owner.name} is killed`)
        await owner.kill()
        // The agent's unit does the same.
        owner.afterStop()
        await sleep(1_000)
        owner.start()
      }
    },
    page: { happened: /node OWNER/, impact: /web (now )?runs on/, remedy: /agent/ },
  },
  {
    title: "both nodes are off for 210 s",
    fault: (stage) => powerCut(stage, nodes, 210_000),
    repair: heal,
    page: { happened: /site north is silent/, impact: /unknown|not known/, remedy: /power/ },
  },
  {
    title: "both nodes are off for 45 s",
    fault: (stage) => powerCut(stage, nodes, 45_000),
    repair: heal,
    page: { happened: /restarted/, impact: /web (now )?runs on/, remedy: /power/ },
  },
  {
    title: "both nodes are off for 20 s, and one returns",
    async fault(stage) {
      await powerCut(stage, nodes, 20_000)
      await stage.cluster.turnOn(stage.standby.name)
      await stage.pair.owner()
      stage.pair.mark("web answers")
      await sleep(lasting)
    },
    repair: heal,
    page: {
      happened: /OWNER/,
      impact: /web (is down|(now )?runs on STANDBY)/,
      remedy: /machine|power|OWNER/,
    },
  },
  {
    title: "the service crashes once",
    fault: ({ owner }) => crashNginx(owner),
    page: { happened: /web.*failed/, impact: /web now runs on STANDBY/, remedy: /log|journalctl/ },
  },
  {
    title: "the owner's cable is out for 5 s",
    async fault({ cluster, owner }) {
      await cluster.cutOff(owner.name)
      await sleep(5_000)
    },
    repair: heal,
    page: { happened: /OWNER/, impact: /web now runs on STANDBY/, remedy: /cable|network/ },
  },
  {
    title: "the service fails on both nodes",
    async fault({ cluster, owner }) {
      for (const { machine } of cluster.agents) machine.run("sed", "-i", "1i typo;", "/run/nginx.conf")
      crashNginx(owner)
      await sleep(lasting)
    },
    async repair({ pair, cluster, owner }) {
      for (const { machine } of cluster.agents) machine.run("sed", "-i", "1d", "/run/nginx.conf")
      await pair.type(owner, "service cleanup web")
    },
    page: { happened: /web.*failed/, impact: /web is down/, remedy: /service cleanup web/ },
  },
  {
    title: "the standby cannot run the service",
    async fault({ pair, standby }) {
      moveUnit(standby, "/run/units", "/run")
      await pair.paged()
      await sleep(lasting / 2)
    },
    repair: ({ standby }) => moveUnit(standby, "/run", "/run/units"),
    page: { happened: /STANDBY.*unit is missing/, impact: /web runs on OWNER/, remedy: /Install or repair/ },
  },
  {
    title: "the owner loses power",
    fault: (stage) => powerCut(stage, [stage.owner.name], lasting),
    repair: heal,
    page: { happened: /node OWNER is down/, impact: /web now runs on STANDBY/, remedy: /machine|OWNER/ },
  },
  {
    title: "the standby loses power",
    fault: (stage) => powerCut(stage, [stage.standby.name], lasting),
    repair: heal,
    page: { happened: /node STANDBY is down/, impact: /web runs on OWNER/, remedy: /machine|STANDBY/ },
  },
  {
    title: "the witness is unreachable",
    followedBy: "site-silent",
    async fault(stage) {
      await cutWitnessOff(stage)
      await stage.pair.paged(2)
      await sleep(lasting / 2)
    },
    repair: heal,
    page: { happened: /cannot reach the witness/, impact: /web runs on OWNER/, remedy: /witness|doctor/ },
  },
]
