/** nginx behind a gated port. Clients have the list of all nodes. */
import { atEachNode } from "../clients/way.ts"
import type { Service } from "./service.ts"

const port = 7106
const control = "/sbin/start-stop-daemon --pidfile /run/nginx.pid"
const shell = (script: string) => ["/bin/sh", "-c", script]

export const nginx: Service = {
  name: "nginx",
  keys: () => ({ proof: "gate" }),
  resources: () => [
    { kind: "port", name: "port", port },
    {
      kind: "command",
      name: "server",
      start: shell(
        `${control} --start --oknodo --background --make-pidfile --startas /usr/sbin/nginx -- -c /run/nginx.conf`,
      ),
      stop: shell(`${control} --stop --oknodo --retry TERM/2/KILL/10 --remove-pidfile`),
      monitor: shell(`${control} --status || exit 7`),
      monitor_interval_ms: 2_000,
    },
  ],
  boot: () => `cat >/run/nginx.conf <<END
daemon off;
pid /run/nginx.own.pid;
error_log /dev/null;
events {}
http { access_log off; server { listen ${port}; return 200 $(hostname); } }
END`,
  ways: (_plan, machines) => atEachNode("http", port, machines.nodes),
  process: "nginx: ",
}
