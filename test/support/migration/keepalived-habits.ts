/** One `keepalived.conf` for a pair, with an instance for each habit, and where its address is after each step. */

export const steps = [
  "start",
  "a1 pauses",
  "x fails on a1",
  "y fails on a1 too",
  "both fail on a2 too",
  "a2 is repaired",
  "a1 is repaired",
  "a script stops keepalived on a1",
  "it stops keepalived on a2 too",
  "a1 returns",
  "a2 returns",
  "a1 loses its power",
] as const

interface Habit {
  readonly lines: string
  /** For each of the steps from "x fails on a1" to "a1 is repaired": the node with the address, or `-`. */
  readonly holders: string
  /** If the imported cluster differs. The import must then report a change. */
  readonly ours?: string
}

const block = (head: string, ...lines: readonly string[]): string => `${head} {\n${lines.join("\n")}\n}\n`
const tracks = (...lines: readonly string[]): string => block("track_script", ...lines)
const stays = "11111"
const required = "22-21"

/** a1 has the priority 150, and a2 has 100. */
export const habits: Readonly<Record<string, Habit>> = {
  unicast: {
    lines: `preempt\nunicast_src_ip $OWN\n${block("unicast_peer", "@a1 10.0.0.2", "@a2 10.0.0.1")}${tracks("x")}`,
    holders: required,
  },
  excluded: { lines: `mcast_src_ip $OWN\n${tracks("x")}`, holders: required },
  sticky: { lines: `nopreempt\n${tracks("x")}`, holders: "22-22" },
  delayed: { lines: `@a1 preempt_delay 1000\n${tracks("x")}`, holders: "22-22" },
  master: { lines: `@a1 state MASTER\nnopreempt\n${tracks("x")}`, holders: required },
  heavy: { lines: tracks("x weight -60"), holders: "22121", ours: "22221" },
  bonus: { lines: tracks("x weight 60"), holders: "22121", ours: "22221" },
  sum: { lines: tracks("x weight -30", "y weight -30"), holders: "12121", ours: "12221" },
  light: { lines: tracks("light"), holders: stays },
  tie: { lines: tracks("x weight -50"), holders: stays },
  "heavy-nopreempt": { lines: `nopreempt\n${tracks("x weight -60")}`, holders: stays },
  "first-nopreempt": { lines: `@a1 nopreempt\n${tracks("x weight -60")}`, holders: "22222" },
  "second-nopreempt": { lines: `@a2 nopreempt\n${tracks("x weight -60")}`, holders: stays },
  inside: { lines: tracks("y"), holders: "12-21" },
  outside: { lines: tracks("x weight -60"), holders: "12-21" },
  "one-node": { lines: tracks("@a1 x", "user"), holders: "22221" },
  "per-node": { lines: tracks("own"), holders: "12-21" },
  reverse: { lines: tracks("sick weight 0 reverse"), holders: required },
  ignored: { lines: tracks("late", "shell", "unclosed"), holders: stays },
  patient: { lines: tracks("fall", "stopper", "words", "interval"), holders: stays },
  timeout: { lines: tracks("timeout"), holders: required },
  rise: { lines: tracks("rise"), holders: "22222" },
  carrier: { lines: block("track_interface", "eth0", "up0"), holders: required },
  file: { lines: block("track_file", "flag", "old-flag"), holders: required },
  notify: {
    lines: `notify_master "/opt/lab/well x"\nnotify /bin/false\nnotify_backup /opt/lab/words no such user\n${tracks("y")}`,
    holders: "12-21",
  },
}

export const addressOf = (habit: string): string => `10.0.0.${100 + Object.keys(habits).indexOf(habit)}`

const script = (name: string, command: string, ...more: readonly string[]): string =>
  block(`vrrp_script ${name}`, `script ${command}`, "timeout 3", ...more)
const notX = '"test ! -e /opt/lab/x"'

const instances = Object.entries(habits).map(([name, { lines }], index) =>
  block(
    `vrrp_instance ${name}`,
    `interface eth0\nvirtual_router_id ${index + 1}\n@a1 priority 150\n@a2 priority 100\nsmtp_alert ${index === 0}`,
    name === "excluded"
      ? block("virtual_ipaddress", "10.0.0.99/32") + block("virtual_ipaddress_excluded", addressOf(name))
      : block("virtual_ipaddress", addressOf(name)),
    lines,
  ),
)

/** The files of /opt/lab. The files `x`, `y` and `stop` there are the faults. */
export const habitFiles: Readonly<Record<string, string>> = {
  "keepalived.conf": [
    "@a1 $OWN=10.0.0.1\n@a2 $OWN=10.0.0.2\n",
    block(
      "global_defs",
      "script_user root",
      "smtp_server 127.0.0.1",
      block("notification_email", "ops@example.com"),
    ),
    "include checks.conf\n",
    block("vrrp_sync_group both", block("group", "inside", "outside")),
    ...instances,
    script("late", notX),
  ].join(""),
  "checks.conf": [
    script("x", '"/opt/lab/well x"'),
    script("y", "'opt/lab/well y'", "interval 2"),
    script("light", notX, "weight -20"),
    script("sick", '"/usr/bin/test -e /opt/lab/x"'),
    script("user", `"/bin/sh -c 'test $(id -u) = 65534'"`, "user nobody"),
    block("vrrp_script own", '@a1 script "test ! -e /opt/lab/y"', `@a2 script ${notX}`),
    script("shell", '"[[ -f /opt/lab/x ]] && exit 1 || exit 0"'),
    script("unclosed", `"/bin/false it's"`),
    script("fall", notX, "fall 1000"),
    script("interval", notX, "interval 3000"),
    script("rise", '"test ! -e /opt/lab/x-on-a1"', "rise 1000"),
    script("timeout", "/opt/lab/hang"),
    script("stopper", "/opt/lab/stopper", "weight 2", "fall 1000"),
    script("words", String.raw`"/opt/lab/words a\\ b c\td '\\x41\\101\\.' \"e f\" g\\\\h '' $HOME" extra`),
    block("track_file flag", "file /opt/lab/flag", "weight 0"),
    block("vrrp_track_file old-flag", "file /opt/lab/flag", "weight 0"),
  ].join(""),
  flag: "0\n",
  well: "#!/bin/sh\ntest ! -e /opt/lab/$1\n",
  hang: "#!/bin/sh\ntest ! -e /opt/lab/x || sleep 60\n",
  stopper: "#!/bin/sh\ntest ! -e /opt/lab/stop || /usr/bin/pkill -x keepalived\nexit 0\n",
  words: `#!/bin/sh\necho "$(printf '[%s]' "$@")" >>/opt/lab/arguments\n`,
}
