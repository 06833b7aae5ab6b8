/**
 * The part of the Redis script that knows what the append-only file (AOF) holds, and keeps old ones (SPEC
 * RD3, RD4). Redis forgets its replication ID and offset when it restarts from an AOF, so these files lie
 * beside the data:
 *
 * - `quorumbeat.server`: `RUN_ID EPOCH` of the data in that server's memory.
 * - `quorumbeat.epoch`: the epoch of the data in the AOF.
 * - `quorumbeat.saved`: `EPOCH ID OFFSET REWRITES BYTES`, a position and the extent of the AOF that held it.
 * - `quorumbeat.diverged/TIME/`: hard links to an AOF, and its `ID OFFSET` in `origin`. A full sync writes
 *   new files, so the links keep the old data.
 */
export const redisData = `
# Redis can put symbolic links into its directory, so root changes nothing there.
as_owner() {
  local user=\${OCF_RESKEY_user:-redis}
  setpriv --reuid "$user" --regid "$(id -g "$user")" --init-groups "$@"
}
note() {
  as_owner sh -c 'rm -f "$1.new" && echo "$2" > "$1.new" && sync "$1.new" && mv -f "$1.new" "$1" && sync .' \\
    note "quorumbeat.$1" "$2"
}
enter() {
  local folder
  folder=$(ask config get dir | tail -n 1)
  [[ $folder == /* ]] || { echo "Redis does not answer CONFIG GET dir: $folder" >&2; return 1; }
  cd "$folder"
}
locked() ( exec 9< . && flock 9 && look && "$@" )
# Redis 7 has a directory with a manifest, and Redis 6 has one file. There are no bytes if a file is missing.
measure() {
  local name sizes
  aof=$appendfilename files=("$aof") rewrites=0 bytes=
  if [ -f "$manifest" ]; then
    aof=$appenddirname files=()
    while read -r name; do
      [[ $name =~ ^file\\ \\"?([^\\"]*)\\"?\\ seq\\ ([0-9]+)\\ type\\ ([bi]) ]] || continue
      files+=("$aof/\${BASH_REMATCH[1]}")
      [ "\${BASH_REMATCH[3]}" = i ] || rewrites=\${BASH_REMATCH[2]}
    done < "$manifest"
  fi
  if sizes=$(stat -L --printf '+%s' -- "\${files[@]}" 2> /dev/null); then bytes=$((sizes)); fi
}
# Measures first, so that the offset covers everything that was measured.
look() {
  local run
  measure
  inform default && has loading:0 || return
  field master_replid && id=$value
  field master_repl_offset && offset=$value
  run= live_epoch= epoch=0 saved_epoch= saved_id=
  {
    read -r run live_epoch < quorumbeat.server
    read -r epoch < quorumbeat.epoch
    read -r saved_epoch saved_id saved_offset saved_rewrites saved_bytes < quorumbeat.saved
  } 2> /dev/null
  has "run_id:$run" || live_epoch=
  [ "$saved_epoch" = "$epoch" ] || saved_id=
}
has_keys() { [[ $state == *:keys=* ]]; }
# After a full sync, the AOF has the old data until it is rewritten.
is_rewritten() { has aof_enabled:1 && has aof_rewrite_in_progress:0 && has aof_rewrite_scheduled:0; }
is_unchanged() { [ -n "$saved_id" ] && [ "$rewrites $bytes" = "$saved_rewrites $saved_bytes" ]; }
is_complete() {
  # Redis 6 does not count its rewrites, so a shorter file proves nothing.
  if [ "$rewrites $saved_rewrites" = "0 0" ]; then is_unchanged || [ "\${bytes:-0}" -gt 0 ]
  elif [ "$rewrites" = "$saved_rewrites" ]; then [ "\${bytes:-0}" -ge "$saved_bytes" ]
  else [ "$rewrites" -gt "$saved_rewrites" ]; fi
}
position() {
  # A full sync has emptied the server and failed to load. The old data is back after a restart.
  has aof_enabled:1 || has_keys || return
  if [ -n "$live_epoch" ]; then echo "$live_epoch $offset"
  elif [ -n "$saved_id" ] && is_complete; then echo "$epoch $saved_offset"
  elif [ -z "$saved_id" ] && [ "\${epoch:-0}" != 0 ]; then echo "$epoch $offset"
  else
    [ -z "$saved_id" ] || echo "the append-only file has lost data since epoch $epoch" >&2
    echo "0 $(grep -c :keys= <<< "$state")"
  fi
}
label() { field run_id && note server "$value $QUORUMBEAT_EPOCH"; }
save() {
  [ -n "$live_epoch" ] && [ -n "$bytes" ] && has aof_enabled:1 || return 0
  is_rewritten || { has role:master && { [ "$id" = "$saved_id" ] || has "master_replid2:$saved_id"; }; } || return 0
  ! is_unchanged || [ "$live_epoch $id" != "$epoch $saved_id" ] || return 0
  sync -d -- "\${files[@]}" && note saved "$live_epoch $id $offset $rewrites $bytes" || return
  [ "$live_epoch" = "$epoch" ] || note epoch "$live_epoch"
}
list_copies() {
  local each
  copies=() linked=
  for each in quorumbeat.diverged/[0-9]*; do
    if [ "$each/\${files[-1]}" -ef "\${files[-1]}" ]; then linked=$each
    elif [ -d "$each" ]; then copies+=("$each"); fi
  done
}
keep() {
  local origin=$saved_id new=quorumbeat.diverged/new
  has_keys || return 0
  [ -n "$bytes" ] && is_rewritten || return
  if [ -n "$live_epoch" ]; then origin="$id $offset"; elif is_unchanged; then origin+=" $saved_offset"; fi
  list_copies
  if [ -z "$linked" ]; then
    linked=quorumbeat.diverged/$(date -u +%Y%m%dT%H%M%S.%3NZ)
    as_owner rm -rf $new && as_owner mkdir -p $new && as_owner cp -RLl -- "$aof" $new/ &&
      as_owner sync "$new/$aof" $new && as_owner mv $new "$linked" || return
  fi
  note "\${linked#quorumbeat.}/origin" "$origin"
}
# Deletes the copies that the primary's history contains. Each is judged once.
prune() {
  local each host copy_id copy_offset
  [ -n "$bytes" ] && is_rewritten || return 0
  list_copies
  [ -z "$linked" ] || as_owner rm -rf "$linked"
  for each in "\${copies[@]}"; do
    { read -r copy_id copy_offset < "$each/origin"; } 2> /dev/null || continue
    if has role:slave && [ "$copy_id" != "$id" ]; then
      field master_host && host=$value && field master_port
      state=$(timeout 2 "$client" -h "$host" -p "$value" info replication 2> /dev/null | tr -d '\\r')
    fi
    field second_repl_offset
    if [ "$copy_id" = "$id" ] || { has "master_replid2:$copy_id" && [ "\${copy_offset:-$value}" -lt "$value" ]; }
    then as_owner rm -rf "$each"; else as_owner rm -f "$each/origin"; fi
  done
}
record() {
  save || return
  if ! has master_link_status:down; then prune
  # Redis reconnects without being asked, and the server at that address may have other data by then.
  elif ! has master_host:no-such-master && ! has master_port:0; then keep; fi
  list_copies
  [ \${#copies[@]} != 0 ] || return 0
  echo "kept $PWD/\${copies[-1]}, which may have writes that the primary lacks"
  echo "Delete the copies in that directory when you no longer need them."
}
# Earlier copies count as well, so that they cannot fill the disk.
check_room() {
  local kept=0 needed free=$(($(stat -f -c '%a * %S' .)))
  has_keys || return 0
  list_copies
  [ \${#copies[@]} = 0 ] || kept=$(du -scb -- "\${copies[@]}" | tail -n 1 | cut -f 1)
  needed=$((bytes + kept))
  [ "$free" -lt "$needed" ] || return 0
  echo "no room for a full sync beside the old data: $PWD needs $((needed / 1048576 + 1)) MiB free"
  echo "Make room there, for example in quorumbeat.diverged. The sync then begins."
}
`
