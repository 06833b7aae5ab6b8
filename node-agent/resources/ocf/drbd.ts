/**
 * A disk that DRBD 8.4 replicates between two nodes (SPEC DR), run by the agent `ocf:linbit:drbd` of
 * drbd-utils.
 *
 * With `fencing resource-and-stonith`, a primary that loses its peer suspends I/O until the peer is reported
 * as fenced. This driver resumes I/O once the peer has left the in-sync set.
 */
import { reasonOf } from "../../../protocol/result.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import type { DriverContext } from "../context.ts"
import type { Progress, ReplicaResource } from "../replica.ts"
import { ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { promotableVariables, ScriptedReplica } from "./scripted.ts"

/**
 * Variables that the agent always gets. A disk that stays disconnected until its promotion cannot be
 * overwritten with older data: the new primary is always the sync source, never an old primary's target.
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

/** Finds settings with which DRBD would make its own decisions, or acknowledge a write too early. */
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

/**
 * DRBD's generation identifiers (SPEC DR5, DR6). `get-gi` prints CURRENT:BITMAP:HISTORY:HISTORY:FLAGS for
 * each volume. The last digit of an identifier is left out here, because its lowest bit is the role.
 */
const generations = `
none=000000000000000
read_generations() {
  local found now bitmap first second
  found=$(drbd get-gi) || return
  current= bitmaps= past=
  while IFS=: read -r now bitmap first second _; do
    current+=" \${now:0:15}" bitmaps+=" \${bitmap:0:15}" past+=" \${bitmap:0:15} \${first:0:15} \${second:0:15}"
  done <<< "$found"
}
# Stores the last 256 generations that this disk has left behind, while it has the primary's data.
record() (
  all '* ro:*Primary* ds:UpToDate/*' || exit 0
  exec 9< /var/lib/drbd && flock 9 && read_generations || exit
  noted generations
  ended=()
  for each in $past $noted; do [[ "$none $current \${ended[*]}" == *$each* ]] || ended+=("$each"); done
  [ "\${ended[*]:0:256}" = "$noted" ] || note generations "\${ended[*]:0:256}"
)
is_rolled_back() {
  local each
  noted generations
  test -n "$noted" || return
  read_generations || exit 1
  for each in $current; do [[ $noted != *$each* ]] || return 0; done
  return 1
}
may_discard() {
  ! all '* ds:Inconsistent/*' || return 0
  noted shared
  # Without a bitmap, this disk began no generation of its own. So it is the peer that lacks one.
  test -n "$noted" && read_generations && [[ $bitmaps != *$none* ]]
}
`

/**
 * For `follow`, exit status 3 means that DRBD refuses the connection, as it does after a split brain. The
 * file `shared` names the peer while it has every write that this node has acknowledged as the primary.
 */
export const drbdScript = `${settings}${generations}
note() {
  local file=/var/lib/drbd/quorumbeat-$OCF_RESKEY_drbd_resource.$1
  echo "$2" > "$file.new" && mv "$file.new" "$file" && sync "$file"
}
# Spawns no process, because a primary is polled several times a second.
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
# Two actions may do this concurrently, and one of them then gets a "no connection" error.
disconnect() { all 'cs:StandAlone *' || drbd disconnect --force > /dev/null 2>&1; }
# The primary may still have to connect, too.
receive() {
  until look; all '* ro:*/Primary *'; do
    ! all 'cs:StandAlone *' || return 3
    sleep 0.1
  done
  note shared "" && note epoch "$QUORUMBEAT_EPOCH"
}
# Resumes suspended I/O once the last wait-for no longer names the peer.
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
  record)
    record || exit
    ! all '* ro:Primary/*' || [[ $(drbd dump) == *before-resync-target* ]] ||
      echo "a resync overwrites the old data in place, because DRBD has no before-resync-target handler" ;;
  check-rejoin)
    if all '* ro:*/Primary *' || may_discard; then exit 0; fi
    echo "DRBD does not connect, and this disk may have the only copy of acknowledged writes"
    name=$OCF_RESKEY_drbd_resource
    echo "Save what you need. To overwrite it: drbdadm down $name && drbdadm create-md $name && drbdadm up $name" ;;
  rejoin)
    ! all '* ro:*/Primary *' || exit 0
    may_discard || exit 1
    disconnect
    drbd connect --discard-my-data && receive && exit
    echo "DRBD does not connect; the kernel's log says why"
    exit 1 ;;
  position)
    all '*' || exit 1
    if all '* ro:Primary/*'; then
      # DRBD drops the connection if the peer has diverged. The peer then connects again.
      ! all 'cs:StandAlone *' || drbd connect > /dev/null
      release > /dev/null
      echo "0 0"
      # The protocol can be changed while DRBD runs, and only C waits for the peer's disk.
      ! all '* ds:*/UpToDate C *' || echo "$QUORUMBEAT_PEER 0"
      exit 0
    fi
    # An old primary that returns must not send before the next one is chosen.
    all '* ro:*/Primary *' || disconnect
    all '* ds:@(UpToDate|Consistent)/*' || { echo "0 0"; exit 0; }
    if is_rolled_back; then
      echo "the disk was rolled back to an earlier generation of its data" >&2
      echo "0 1"
    else
      noted epoch
      echo "\${noted:-0} 1"
    fi ;;
  release) note nodes "" && release ;;
  wait-for)
    [ $# != 0 ] || note shared "" || exit 1
    note nodes "$*" || exit 1
    if all '* ro:Primary/*'; then
      release
      until [ $# = 0 ] || all '* ds:*/UpToDate *'; do
        sleep 0.1
        look
      done
    fi
    [ $# = 0 ] || note shared "$*" ;;
  promote)
    disconnect
    look
    all '* ds:@(UpToDate|Consistent)/*' || { echo "the data is not up to date: \${volumes[*]}"; exit 1; }
    agent promote || exit
    # A node that does not connect leaves the in-sync set, and another wait-for reports that.
    until look; all '* ds:*/UpToDate *' || { noted nodes; [ -z "$noted" ]; }; do sleep 0.1; done
    record && note epoch "$QUORUMBEAT_EPOCH" ;;
  # Everything that the file system has written is already on both nodes.
  demote) ;;
esac
`

/** Messages for the operator about DRBD settings that prevent a start. */
export function wrongSettings(config: OcfResource, service: ServiceName): Promise<readonly string[]> {
  const run = { action: "validate-all", timeout: config.startTimeout, interval: config.monitorInterval }
  const program = ["/bin/bash", "--norc", "-c", `${settings}wrong_settings`]
  return ask({ program, environment: ocfVariables(config, service, run), timeLimit: config.monitorTimeout })
    .then(outputOf)
    .then(
      (printed) => printed.split("\n").filter((line) => line !== ""),
      (cause) => [`the DRBD configuration cannot be read: ${reasonOf(cause)}`],
    )
}

export function createDrbd(config: OcfResource, context: DriverContext): ReplicaResource {
  const variables = (): Readonly<Record<string, string>> => {
    const able = context.nodes().filter(({ id }) => context.serviceNodes.includes(id))
    const peer = able.find(({ name }) => name !== context.environment.QUORUMBEAT_NODE)
    return { ...drbdVariables, QUORUMBEAT_PEER: peer?.name ?? "" }
  }
  const script = { text: drbdScript, standIns: promoteAlone, variables }
  return new DrbdReplica(config, script, context)
}

class DrbdReplica extends ScriptedReplica {
  #last: { readonly asked: string; readonly progress: Promise<Progress> } | undefined

  releaseWrites(signal: AbortSignal): Promise<void> {
    return this.act("release", signal)
  }

  /** Polled several times a second. Spawns no process while DRBD's state is unchanged and needs no action. */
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

/** The state of all DRBD devices, without the counters that change with each write. */
function stateOfDrbd(): string {
  // The file is missing until the module is loaded.
  const devices = readOptional("/proc/drbd")?.match(/^ *\d+: .*/gm) ?? []
  return devices.join("\n")
}

/** Matches if a connection was dropped or I/O is suspended. */
const needsHelp = /cs:StandAlone| s.....$/m
