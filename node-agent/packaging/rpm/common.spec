%postun
if [ "$1" -eq 0 ]; then
  # rpm renames an edited file, so a later installation would start without the operator's options.
  options=/etc/default/%{name}
  if [ -e $options.rpmsave ] && [ ! -e $options ] && mv $options.rpmsave $options; then
    echo "Kept $options under its own name, for a later installation."
  fi
  if [ -d /run/systemd/system ]; then systemctl daemon-reload || true; fi
fi
