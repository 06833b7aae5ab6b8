/**
 * Three machines for a group of OCF resources, under Pacemaker or under the imported cluster. The resource
 * agent and the fence agent are mocks that log their calls. The test carries out what the fence agent asks.
 */
import { chmodSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { pacemaker } from "../../bench/failover/pacemaker.ts"
import { waitFor } from "../cluster/waiting.ts"
import { Stage } from "../virtual-ips/stage.ts"
import { PlacedAgent } from "./placed-agent.ts"

export const realPacemaker = pacemaker("pacemaker", "Pacemaker", { totem: "", link: "", monitorSeconds: 2 })

function metadata(name: string, parameter: string, actions: string): string {
  const listed = actions.split(" ").map((each) => `<action name="${each}" timeout="20s"/>`)
  return `<resource-agent name="${name}"><version>1.0</version><parameters><parameter name="${parameter}" required="1"><content type="string"/></parameter></parameters><actions>${listed.join("")}</actions></resource-agent>`
}

const resourceAgent = (folder: string): string => `#!/bin/bash
[ $1 = meta-data ] && exec echo '${metadata("Logged", "text", "start stop monitor meta-data")}'
state=/run/$OCF_RESOURCE_INSTANCE.state
has=without; ip -o address | grep -q '\\.100/24' && has=with
echo "$HOSTNAME $* $OCF_RESOURCE_INSTANCE $has address\t$(env | grep ^OCF_ | paste -s)" >> ${folder}/calls
case $1 in
  start) echo 0 > $state ;;
  stop) rm -f $state ;;
  *) [ -e $state ] || exit 7; status=$(< $state); [ $status != 1 ] || echo 0 > $state; exit $status ;;
esac
`

const fenceAgent = (folder: string): string => `#!/bin/sh
while IFS== read -r name value; do case $name in action) action=$value ;; plug|port) plug=$value ;; mood) mood=$value ;; esac; done
case $action in
  metadata) echo '${metadata("fence_logged", "plug", "on off status monitor metadata")}' ;;
  status) [ ! -e ${folder}/$plug.off ] || exit 2 ;;
  off) echo \${mood:-off} $plug >> ${folder}/switches
    [ -z "$mood" ] || { sleep 15; echo late $plug >> ${folder}/switches; exit 1; }
    touch ${folder}/$plug.wanted; until [ -e ${folder}/$plug.off ]; do sleep 0.2; done ;;
esac
`

/** Under Pacemaker, a replica finds its primary by the node's name. */
const redisSetup = `install -d -m 777 /run/redis /run/redis-data /run/resource-agents /var/log/redis
printf '%s\\n' 'dir /run/redis-data' 'appendonly yes' 'protected-mode no' 'repl-diskless-sync-delay 0' > /run/redis.conf
printf '%s\\n' '127.0.0.1 localhost' '10.78.46.1 a' '10.78.46.2 b' '10.78.46.3 c' > /run/hosts
mount --bind /run/hosts /etc/hosts`

export interface Call {
  /** For example `a start disk without address`. */
  readonly line: string
  readonly variables: Readonly<Record<string, string>>
}

export class LoggedGroup {
  readonly stage: Stage
  readonly placed: PlacedAgent
  readonly #folder: string

  constructor(directory: string) {
    this.#folder = directory
    mkdirSync(directory)
    // Pacemaker's own user looks for the agents.
    chmodSync(join(directory, ".."), 0o711)
    writeFileSync(join(directory, "calls"), "")
    writeFileSync(join(directory, "Logged"), resourceAgent(directory), { mode: 0o755 })
    writeFileSync(join(directory, "fence_logged"), fenceAgent(directory), { mode: 0o755 })
    this.placed = new PlacedAgent(directory)
    const { equipment } = realPacemaker
    this.stage = new Stage({
      ...equipment,
      number: 46,
      nodes: ["a", "b", "c"],
      directory,
      overlays: {
        ...equipment?.overlays,
        "/dev/shm": ["qb-*"],
        "/usr/sbin": ["fence_*"],
        "/usr/lib/ocf/resource.d": ["test"],
      },
      setup: `${equipment?.setup}
install -D -t /usr/lib/ocf/resource.d/test ${directory}/Logged ${directory}/Placed
${redisSetup}
install -t /usr/sbin ${directory}/fence_logged`,
    })
  }

  calls(): readonly Call[] {
    const rows = readFileSync(join(this.#folder, "calls"), "utf8").split("\n").slice(0, -1)
    return rows.map((row) => {
      const [line = "", ...pairs] = row.split("\t")
      return { line, variables: Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/, 2))) }
    })
  }

  /** What the fence devices were asked to turn off, without repetitions. */
  switches(): readonly string[] {
    return [...new Set(readFileSync(join(this.#folder, "switches"), "utf8").trim().split("\n"))]
  }

  holders(): readonly string[] {
    const { nodes, machines, floating } = this.stage
    return nodes.filter((node) => machines.of(node).ip("address").includes(`${floating.ipv4}/`))
  }

  /** Sets the exit status of the resource's checks. 1 applies to one check only. */
  answer(node: string, instance: string, status: number): void {
    this.stage.machines
      .of(node)
      .run("sh", "-c", `echo ${status} > /run/new; mv /run/new /run/${instance}.state`)
  }

  /** Waits for the call of the fence agent, and cuts the power. */
  async fence(node: string): Promise<void> {
    const plug = join(this.#folder, `plug-${node}`)
    await waitFor(
      { what: `${node} is to be fenced`, limit: 120_000 },
      () => existsSync(`${plug}.wanted`) || undefined,
    )
    await this.stage.machines.of(node).turnOff()
    writeFileSync(`${plug}.off`, "")
  }

  async turnOn(node: string): Promise<void> {
    for (const mark of ["wanted", "off"]) rmSync(join(this.#folder, `plug-${node}.${mark}`), { force: true })
    await this.stage.machines.of(node).turnOn()
  }
}
