/** What to do about events that need somebody. The catalogue of alerts says what they mean. */

const seeStatus = "`quorumbeat status` names the reason and what to do."
const look = "Look at the machine and its agent (`systemctl status quorumbeat`)."
const acceptWitness =
  "When you are sure that the former witness is gone, run `quorumbeat witness accept` at each site."

/** By kind. A test finds kinds that are missing. */
export const eventAdvice: Readonly<Record<string, string>> = {
  "node-down": look,
  "node-copied":
    "Find the clone or restored copy of the machine and shut it down, then run `quorumbeat status`.",
  "site-silent": "Check the power and the network of the site.",
  "site-unreachable": "Check the network between the sites.",
  "wan-cut": "Check the network between the sites, and that UDP passes the firewalls.",
  "link-suspect": "Look for a bad cable, a full link or a busy machine; `quorumbeat status` has the figures.",
  "link-down": "Check the cable, the interface and the switch of that link.",
  "voice-lost": "Bring back the other nodes of the site, or its way to the witness.",
  "mandate-lost": "Check the network between the sites and their way to the witness.",
  "mandate-moved": "Find out what happened to the former site before you move the ticket back.",
  "dual-active": "Check the data of the service, then keep the flight records of both nodes for a report.",
  "service-found-active": "Make sure that nothing but Quorumbeat starts the service.",
  takeover: "The incident of the lost node or service says why.",
  "service-failed": "Read the log of the service, then run `quorumbeat service cleanup SERVICE`.",
  "service-stop-failed": "End the service on that node by hand, or turn the node off.",
  "service-down": seeStatus,
  "service-unable": seeStatus,
  "service-lapsed": "Look for `node-late` and for links with loss: the ring took longer than the lease.",
  "service-blocked": "Make sure that the lost node is off, then run `quorumbeat fence confirm NODE --yes`.",
  "service-alone": "Bring back its other nodes; `quorumbeat status` shows how far their replicas are.",
  "service-waits": "Bring back its other nodes; `quorumbeat status` shows how far their replicas are.",
  "service-exposed": "The line `site loss` of `quorumbeat status` says why, and what to do.",
  "service-stalled": "Repair the link between the sites, or the way to the witness; see `quorumbeat status`.",
  "data-diverged":
    "Read the `README` in the folder that the event names, take over what is missing, and remove it.",
  "fence-needed": "Turn the node off, then run `quorumbeat fence confirm NODE --yes`.",
  "fence-failed": "Turn the node off by hand, then run `quorumbeat fence confirm NODE --yes`.",
  "fence-device-failed": "Check the device's address, password and network.",
  "watchdog-missing": "Load the driver of the watchdog, or `softdog`.",
  "watchdog-failed": "Check that the device exists and that no other program has opened it.",
  "watchdog-not-fed": "Move the services away: the device may reset the machine at any moment.",
  "watchdog-hungry": "Find out why the service did not stop, from its log before the reset.",
  "gate-missing": "Install nftables and let the agent run as root; the status names the reason.",
  "lease-file-failed": "Free some space in /run, or repair it; the agent tries again by itself.",
  "state-file-failed": "Free some space, or repair the disk; the agent tries again by itself.",
  "file-unusable": "Correct the file or address that the event names; no service depends on it.",
  "configuration-mismatch": "Give all nodes the same file with `quorumbeat config apply FILE --yes`.",
  "clock-out-of-bounds": "Check the time daemon of the node.",
  "clock-rate-off": "Raise `rho_ppm` above the clock's error, or replace the machine.",
  "clock-adjusted-too-far": "Leave one time daemon on the node, and look for the alert `dual-active`.",
  "machine-fault": "Run `quorumbeat doctor` on that node: it names what helps.",
  "node-late": "Grant real-time scheduling, or use a slower profile.",
  suspended: "Do not suspend machines of a cluster; its services were taken over meanwhile.",
  "credential-expiring": "Make a new one (`POST /credentials` of the HTTP API) and replace the old one.",
  "witness-unreachable": seeStatus,
  "witness-quarantined": acceptWitness,
  "witness-rolled-back": acceptWitness,
  "witness-alarm-lost": "Nothing is to be done.",
  "quota-near": "Use a paid plan, or fewer clusters for each account.",
  "incidents-overflow": "Solve or silence incidents that repeat.",
  "receiver-failing": "Check the address and the secret of the receiver.",
  "delivery-failed": "Send it again with `quorumbeat alerts replay --receiver NAME`.",
}
