# writer.sh ACTION SERVICE PROGRAM ARGUMENTS...: the init script of a writer, whose stop a course can break.
# /run/SERVICE.fault says how. /run/SERVICE.unstopped exists from the first such stop until one works.
action=$1 files=/run/$2 program=$3
shift 3
control() { /sbin/start-stop-daemon --pidfile "$files.pid" "$@"; }

case $action in
  start) control --start --oknodo --background --make-pidfile --startas "$program" -- "$@" ;;
  monitor) control --status || exit 7 ;;
  stop)
    if [ -e "$files.fault" ] && control --status; then
      : >>"$files.unstopped"
      case $(cat "$files.fault") in
        fails-once) rm "$files.fault"; exit 1 ;;
        fails) exit 1 ;;
        lies) exit 0 ;;
        hangs) exec sleep infinity ;;
      esac
    fi
    control --stop --oknodo --retry TERM/2/KILL/10 --remove-pidfile && rm -f "$files.unstopped"
    ;;
esac
