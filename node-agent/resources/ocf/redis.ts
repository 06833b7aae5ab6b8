/**
 * Redis with replicas (SPEC RD), run by the agent `ocf:heartbeat:redis` of resource-agents.
 *
 * The agent starts, promotes, connects and stops the servers. The script queries the server for its
 * replication offset and its connected replicas.
 */

import { existsSync } from "node:fs"
import type { DriverContext } from "../context.ts"
import type { OcfResource } from "./description.ts"
import { redisData } from "./redis-data.ts"
import { readRedisSettings } from "./redis-settings.ts"
import { ScriptedReplica } from "./scripted.ts"

/**
 * A server always starts as a replica (SPEC RS2). The agent starts it with `su`, and later sets the same
 * nonexistent host as its primary. Redis blocks during a DNS lookup, so the lookup must fail quickly.
 */
const startAsReplica = `
su() { RES_OPTIONS="timeout:1 attempts:1" command su "\${@:1:$#-1}" "\${!#} --replicaof no-such-master 6379"; }
`

/** The agent reads the password with its quotes. If it finds none, its client uses REDISCLI_AUTH. */
const hidePassword = `
sed() { [[ $* == *requirepass* ]] || command sed "$@"; }
`

/** The directives that the script has as variables, with their defaults. */
const directives = {
  requirepass: "",
  masterauth: "",
  dir: "",
  dbfilename: "dump.rdb",
  appendonly: "no",
  appendfilename: "appendonly.aof",
  appenddirname: "appendonlydir",
}

/** For `follow`, exit status 3 causes the data to be replaced with the primary's (SPEC RS16). */
const text = `${redisData}
for each in $QUORUMBEAT_SETTINGS; do printf -v "\${each%=*}" %b "\${each#*=}"; done
test -z "$requirepass" || export REDISCLI_AUTH=$requirepass
manifest=$appenddirname/$appendfilename.manifest
socket=\${OCF_RESKEY_rundir:-/var/run/redis}/\${OCF_RESKEY_socket_name:-redis.sock}
client=\${OCF_RESKEY_client_bin:-redis-cli}
ask() { "$client" -s "$socket" "$@" 2> /dev/null; }
# Bash parses the reply itself, because a primary is polled twice a second.
inform() {
  state=$(ask info "$1")
  state=$'\\n'\${state//$'\\r'/}$'\\n'
  [[ $state == *role:* ]]
}
replication() { inform replication; }
has() { [[ $state == *$'\\n'"$1"$'\\n'* ]]; }
field() {
  value=\${state#*$'\\n'"$1:"}
  if [ "$value" = "$state" ]; then value=; else value=\${value%%$'\\n'*}; fi
}
is_logging() { test "$(ask config get appendonly | tail -n 1)" = yes; }
prepare_start() (
  [ "\${appendonly,,}" = yes ] && cd "$dir" 2> /dev/null || exit 0
  [ ! -e "$appendfilename" ] && [ ! -e "$manifest" ] || exit 0
  # With appendonly, Redis ignores its snapshot. It would start empty, and overwrite the snapshot later.
  if redis-check-rdb "$dbfilename" 2> /dev/null | grep -q ' [1-9][0-9]* keys read'; then
    echo "Redis would ignore its snapshot; start it without appendonly, then run CONFIG SET appendonly yes"
    exit 1
  fi
  [ -e quorumbeat.saved ] || as_owner rm -f quorumbeat.epoch
)
# NODE OFFSET of each replica that confirmed what it received within the last two seconds
receiving() {
  local line node pattern='^slave[0-9]+:ip=(.*),port=.*,state=online,offset=([0-9]+),lag=[012]$'
  while read -r line; do
    [[ $line =~ $pattern ]] || continue
    for node in $QUORUMBEAT_NODES; do
      [ "\${node#*=}" != "\${BASH_REMATCH[1]}" ] || echo "\${node%%=*} \${1:-\${BASH_REMATCH[2]}}"
    done
  done <<< "$state"
}
all_receive() {
  local node
  for node in "$@"; do
    receiving | grep -q "^$node " || return 1
  done
}
connect() {
  OCF_RESKEY_CRM_meta_notify_type=post OCF_RESKEY_CRM_meta_notify_operation=promote agent notify
}
case $verb in
  start)
    prepare_start || exit
    agent start || exit
    while inform default && has loading:1; do sleep 0.2; done
    ! is_logging || exit 0
    echo "appendonly is not yes, so a restart would lose data"
    agent stop
    exit 1 ;;
  stop)
    # A server that the cluster did not start may have its data in memory only.
    is_logging || ask save > /dev/null
    agent stop ;;
  monitor) agent monitor ;;
  record)
    inform default && has loading:0 || exit 0
    enter && locked record ;;
  follow)
    enter && look || exit 1
    if [ -z "$QUORUMBEAT_PRIMARY_ADDRESS" ]; then
      has master_host:no-such-master || connect
      exit
    fi
    if has "master_host:$QUORUMBEAT_PRIMARY_ADDRESS"; then
      if has master_link_status:up; then
        label || exit
        until is_rewritten; do sleep 0.2 && look || exit 1; done
        locked save
        exit
      fi
      [ "$live_epoch" != "$QUORUMBEAT_EPOCH" ] || exit 3
    fi
    # Otherwise Redis would sync from its old primary as soon as that has a new role. Port 0 is always closed.
    ask replicaof 127.0.0.1 0 > /dev/null
    exit 3 ;;
  check-rejoin) enter && look && check_room ;;
  rejoin)
    enter && look || exit 1
    # The data may be in memory only.
    [ -n "$bytes" ] || ask bgrewriteaof > /dev/null
    while look && has aof_rewrite_in_progress:1; do sleep 0.2; done
    locked save && locked keep || { echo "the old data cannot be kept in $PWD/quorumbeat.diverged"; exit 1; }
    # These modes of newer servers drop the old data before the new data has arrived.
    [[ $(ask config get repl-diskless-load) != *flush* ]] || ask config set repl-diskless-load disabled
    [ -n "$masterauth" ] || [ -z "$requirepass" ] || printf %s "$requirepass" | ask -x config set masterauth
    connect ;;
  position)
    replication || exit 1
    field role
    if [ "$value" = master ]; then
      # Replicas confirm what is in their memory, so an offset must not become a floor.
      echo "0 0"
      receiving 0
      exit 0
    fi
    enter && look && position ;;
  wait-for)
    replication || exit 1
    enter && note nodes "$*" || exit 1
    field role
    test "$value" = slave || all_receive "$@" ;;
  promote)
    agent promote || exit
    enter || exit
    # A node that does not follow leaves the in-sync set, and another wait-for reports that.
    until replication && all_receive $(cat quorumbeat.nodes); do sleep 0.05; done
    look && label && locked save ;;
  demote)
    ask client pause 600000 write > /dev/null
    while replication; do
      field master_repl_offset
      receiving | grep -qv " $value$" || break
      sleep 0.05
    done
    enter && locked save ;;
esac
`

export function createRedis(config: OcfResource, context: DriverContext): ScriptedReplica {
  const { nodes } = context
  const variables = (): Readonly<Record<string, string>> => {
    const own = nodes().find(({ name }) => name === context.environment.QUORUMBEAT_NODE)
    const addresses = nodes().flatMap(({ name, links }) => links.map(({ host }) => `${name}=${host}`))
    return {
      OCF_RESKEY_CRM_meta_on_node: own?.links[0]?.host ?? "",
      QUORUMBEAT_NODES: addresses.join(" "),
      QUORUMBEAT_SETTINGS: settingsOf(config),
    }
  }
  return new RedisReplica(config, { text, standIns: startAsReplica + hidePassword, variables }, context)
}

/** `NAME=VALUE` for each directive, with each byte as an escape for printf. The defaults are the agent's. */
function settingsOf({ parameters }: OcfResource): string {
  const usual = existsSync("/etc/redis.conf") ? "/etc/redis.conf" : "/etc/redis/redis.conf"
  const settings = readRedisSettings(parameters.config ?? usual, parameters.rundir ?? "/var/run/redis")
  const escaped = (value: string): string =>
    Buffer.from(value, "latin1").toString("hex").replace(/../g, "\\x$&")
  return Object.entries(directives)
    .map(([name, fallback]) => `${name}=${escaped(settings.get(name) ?? fallback)}`)
    .join(" ")
}

class RedisReplica extends ScriptedReplica {
  /** Each poll spawns several processes. A replica that is missing once stays in the set (SPEC RS10). */
  readonly progressInterval = 500
}
