/**
 * A disk that DRBD 8.4 replicates between two nodes (SPEC DR), run by the agent `ocf:linbit:drbd` of
 * drbd-utils.
 *
 * With `fencing resource-and-stonith`, a primary that loses its peer holds all writes back until it is told
 * that the peer is fenced. Here it is told so once the peer has left the in-sync set.
 */
import { readFileSync } from "node:fs"
import { reasonOf } from "../../../protocol/result.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { CommandReplica } from "../command/replica.ts"
import type { DriverContext } from "../context.ts"
import type { Progress, ReplicaResource } from "../replica.ts"
import { ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { promotableVariables, scriptedAgent } from "./scripted.ts"

/**
 * What the agent is always told. A disk that is not connected before its promotion cannot become older by it:
 * the new primary always sends, and never receives from a former one.
 */
export const drbdVariables = {
  ...promotableVariables,
  OCF_RESKEY_CRM_meta_clone_max: "2",
  OCF_RESKEY_connect_only_after_promote: "true",
  OCF_RESKEY_require_drbd_module_version_lt: "9.0.0",
}

/** The cluster knows that no other node is the primary, so DRBD need not ask its peer or a handler. */
const promoteAlone = `
drbdadm() {
  if [[ " $* " == *" primary "* ]]; then set -- "\${@:1:$#-1}" --force "\${!#}"; fi
  command drbdadm "$@"
}
`

/** Settings with which DRBD would decide for itself, or acknowledge a write too early. */
const settings = `
drbd() { drbdadm -c "\${OCF_RESKEY_drbdconf:-/etc/drbd.conf}" "$@" "$OCF_RESKEY_drbd_resource"; }
wrong_settings() {
  local found each
  found=$(drbd dump 2>&1) || { echo "$found"; return; }
  [[ $found =~ fencing[[:space:]]+resource-and-stonith ]] ||
    echo "expected \\"fencing resource-and-stonith;\\" in section disk, so that no write is lost"
  for each in "protocol +[AB];" "allow-two-primaries( +yes)?;" "fence-peer " "after-sb-[0-2]pri "; do
    [[ ! $found =~ (^|[[:space:]])($each) ]] || echo "remove \\"\${BASH_REMATCH[2]}\\": the cluster decides that"
  done
}
`

/** With `follow`, exit status 3 has the changes of this node undone (SPEC RS16). */
export const drbdScript = `${settings}
beside() { echo "/var/lib/drbd/quorumbeat-$OCF_RESKEY_drbd_resource.$1"; }
# Starts no program, because a primary is asked several times a second.
noted() { { read -r noted < "/var/lib/drbd/quorumbeat-$OCF_RESKEY_drbd_resource.$1"; } 2> /dev/null || noted=; }
# The state of each volume, for example cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----
look() {
  local number state
  noted minors
  volumes=()
  test -e /proc/drbd || return
  while read -r number state; do
    [[ $number != *: || " $noted " != *" \${number%:} "* ]] || volumes+=("$state")
  done < /proc/drbd
}
all() {
  local each
  test \${#volumes[@]} != 0 || return
  for each in "\${volumes[@]}"; do [[ $each == $1 ]] || return; done
}
# Two actions may do this at once, and DRBD then tells one of them that there is no connection.
disconnect() { all 'cs:StandAlone *' || drbd disconnect --force > /dev/null 2>&1; }
# The primary may still have to connect, too.
receive() {
  until look; all '* ro:*/Primary *'; do
    ! all 'cs:StandAlone *' || return 3
    sleep 0.1
  done
  note epoch "$QUORUMBEAT_EPOCH"
}
# A write that DRBD holds back is acknowledged once the peer is no node of the last wait-for.
release() {
  noted nodes
  [[ -n $noted || "\${volumes[*]} " != *\\ s?????\\ * ]] || drbd resume-io
}
look
case $verb in
  start)
    wrong=$(wrong_settings)
    test -z "$wrong" || { echo "$wrong"; exit 1; }
    note minors "$(echo $(drbd sh-minor))"
    agent start ;;
  stop) agent stop ;;
  monitor)
    all '*' || exit 7
    ! all '* ro:Primary/*' || exit 8 ;;
  follow)
    if [ -z "$QUORUMBEAT_PRIMARY_ADDRESS" ]; then
      disconnect
      exit
    fi
    ! all 'cs:StandAlone *' || drbd connect || exit 1
    receive ;;
  rejoin)
    disconnect
    drbd connect --discard-my-data && receive && exit
    echo "DRBD does not connect; the kernel's log says why"
    exit 1 ;;
  position)
    all '*' || exit 1
    if all '* ro:Primary/*'; then
      # DRBD gives a connection up if the peer has diverged. The peer then connects again.
      ! all 'cs:StandAlone *' || drbd connect > /dev/null
      release > /dev/null
      echo "0 0"
      ! all '* ds:*/UpToDate *' || echo "$QUORUMBEAT_PEER 0"
      exit 0
    fi
    # A former primary that returns must not send before the next one is chosen.
    all '* ro:*/Primary *' || disconnect
    noted epoch
    if all '* ds:@(UpToDate|Consistent)/*'; then echo "\${noted:-0} 1"; else echo "0 0"; fi ;;
  wait-for)
    note nodes "$*" || exit 1
    all '* ro:Primary/*' || exit 0
    release
    until [ $# = 0 ] || all '* ds:*/UpToDate *'; do
      sleep 0.1
      look
    done ;;
  promote)
    disconnect
    look
    all '* ds:@(UpToDate|Consistent)/*' || { echo "the data are not complete: \${volumes[*]}"; exit 1; }
    agent promote || exit
    # A node that does not connect leaves the in-sync set, and another wait-for tells so.
    until look; all '* ds:*/UpToDate *' || { noted nodes; [ -z "$noted" ]; }; do sleep 0.1; done
    note epoch "$QUORUMBEAT_EPOCH" ;;
  # What the file system has written is on both nodes already.
  demote) ;;
esac
`

/** Settings of DRBD with which the agent does not start the resource, in words for the operator. */
export function wrongSettings(config: OcfResource, service: ServiceName): Promise<readonly string[]> {
  const run = { action: "validate-all", timeout: config.startTimeout, interval: config.monitorInterval }
  const program = ["/bin/bash", "--norc", "-c", `${settings}wrong_settings`]
  return ask({ program, environment: ocfVariables(config, service, run), timeLimit: config.monitorTimeout })
    .then(outputOf)
    .then(
      (printed) => printed.split("\n").filter((line) => line !== ""),
      (cause) => [`the settings of DRBD cannot be read: ${reasonOf(cause)}`],
    )
}

export function createDrbd(config: OcfResource, context: DriverContext): ReplicaResource {
  const variables = (): Readonly<Record<string, string>> => {
    const able = context.nodes().filter(({ id }) => context.serviceNodes.includes(id))
    const peer = able.find(({ name }) => name !== context.environment.QUORUMBEAT_NODE)
    return { ...drbdVariables, QUORUMBEAT_PEER: peer?.name ?? "" }
  }
  const script = { text: drbdScript, standIns: promoteAlone, variables }
  return new DrbdReplica(scriptedAgent(config, script, context), context)
}

class DrbdReplica extends CommandReplica {
  readonly isDisk = true as const
  #last: { readonly asked: string; readonly progress: Promise<Progress> } | undefined

  /** Asked several times a second. Starts no program while DRBD is in the same state and needs nothing. */
  override progress(epoch: string | undefined): Promise<Progress> {
    const state = stateOfDrbd()
    const asked = `${epoch} ${state}`
    if (this.#last?.asked === asked && !needsHelp.test(state)) return this.#last.progress
    const progress = super.progress(epoch)
    this.#last = { asked, progress }
    progress.catch(() => {
      this.#last = undefined
    })
    return progress
  }
}

/** Of all disks, without the counters that change with each write. */
function stateOfDrbd(): string {
  try {
    return (
      readFileSync("/proc/drbd", "utf8")
        .match(/^ *\d+: .*/gm)
        ?.join("\n") ?? ""
    )
  } catch {
    // The module is not loaded.
    return ""
  }
}

/** A connection was given up, or writes are held back. */
const needsHelp = /cs:StandAlone| s.....$/m
