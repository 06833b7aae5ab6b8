Requires: quorumbeat = %{version}
Requires: libc.so.6(GLIBC_2.28)(64bit)
Requires: openssl
Requires(post): systemd
Requires(preun): systemd
Recommends: ca-certificates

%post
# Creates the user, and starts or restarts the witness unless it is disabled. The first start creates its keys.
unit=quorumbeat-witness.service
systemd-sysusers quorumbeat-witness.conf || exit 1
if [ "$1" -eq 1 ]; then systemctl --quiet --no-reload enable $unit || true; fi

if [ -d /run/systemd/system ]; then
  systemctl daemon-reload || true
  since=$(date +%%s)
  if systemctl --quiet is-enabled $unit; then action=restart; else action=try-restart; fi
  systemctl $action $unit || true
  if ! systemctl --quiet is-active $unit; then
    echo "The witness is not running." >&2
    journalctl --quiet --sync || true
    journalctl --quiet --no-pager --output=cat --identifier=quorumbeat-witness --since="@$since" | uniq >&2
  elif [ "$1" -eq 1 ]; then
    echo "The witness is $(systemctl show --value --property=StatusText $unit). Next: quorumbeat witness invite"
  fi
fi

%preun
# Removal stops the witness. Its keys, data and user stay.
if [ "$1" -eq 0 ]; then
  if [ -d /run/systemd/system ]; then systemctl stop quorumbeat-witness.service || true; fi
  systemctl --quiet --no-reload disable quorumbeat-witness.service || true
fi
