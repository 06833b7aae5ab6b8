#!/usr/bin/env bash
# Usage: without-servers.sh PACKAGE...
# Debian's packages start their servers and enable them for the next boot. This installs them without either, because the
# tests start what they need themselves. Units that were enabled before stay enabled.
set -u
export DEBIAN_FRONTEND=noninteractive LC_ALL=C
policy=/usr/sbin/policy-rc.d

# The links that enable a unit or an init script. A link to /dev/null masks a unit.
links() {
  {
    find /etc/systemd/system /etc/systemd/user -type l ! -lname /dev/null
    find /etc/rc?.d -type l -name 'S*'
  } 2>/dev/null | sort
}

# Also runs if apt-get fails or is interrupted.
finish() {
  local link disabled=()
  [ -z "$has_own_policy" ] || rm -f $policy
  while read -r link; do
    case $link in
      # As `update-rc.d disable` does. Without any link, the next upgrade would enable the script again.
      /etc/rc?.d/*) mv "$link" "${link%/*}/K${link##*/S}" ;;
      *) rm "$link" && disabled+=("${link##*/}") ;;
    esac
  done < <(comm -13 <(echo "$before") <(links))
  [ ${#disabled[@]} -eq 0 ] || echo "disabled their units: ${disabled[*]}"
  [ ! -d /run/systemd/system ] || systemctl daemon-reload
}

before=$(links)
has_own_policy=
trap finish EXIT
trap 'exit 1' INT TERM HUP
if [ ! -e $policy ]; then
  has_own_policy=yes
  printf '#!/bin/sh\nexit 101\n' >$policy
  chmod 755 $policy
fi
apt-get -qq update && apt-get -qq install --yes --no-install-recommends "$@" >/dev/null
