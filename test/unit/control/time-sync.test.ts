import { expect, test } from "vitest"
import {
  parseChronyTracking,
  parseNtpVariables,
  parsePtp,
  parseTimesyncStatus,
} from "../../../node-agent/control/time-sync.ts"

/** 2027-01-15 08:00:00 UTC, in seconds since 1970 and as the hexadecimal seconds of NTP. */
const now = 1_800_000_000
const ntpTime = (at: number) => `${(at + 2_208_988_800).toString(16)}.00000000`

const ntp = (clockDeviationMicros: number) => ({ clockSource: "ntp", clockDeviationMicros })
const ptp = (clockDeviationMicros: number) => ({ clockSource: "ptp", clockDeviationMicros })
const lost = { clockSource: "unsynchronised", clockDeviationMicros: 0 }

const tracking = (name: string, measuredAt: number, offset: string, state: string) =>
  `C0A80101,${name},3,${measuredAt}.1,${offset},0.000001,0.000002,-1.2,0.001,0.02,0.001,0.0005,64.2,${state}\n`

const chrony = (line: string) => parseChronyTracking(line, now)
const ntpd = (leap: string, offset: string, measuredAt: number) =>
  parseNtpVariables(`leap=${leap}, offset=${offset}, reftime=${ntpTime(measuredAt)} Fri, Jan 15 2027`, now)
const port = (state: string, offset: number, timestamping: string, running: readonly string[]) =>
  parsePtp(
    `sending: GET PORT_DATA_SET
\t001122.fffe.334455-1 seq 0 RESPONSE MANAGEMENT PORT_DATA_SET
\t\tportIdentity            001122.fffe.334455-1
\t\tportState               ${state}
\t001122.fffe.334455-0 seq 1 RESPONSE MANAGEMENT TIME_STATUS_NP
\t\tmaster_offset              ${offset}
\t\tgmPresent                  true
\t001122.fffe.334455-1 seq 2 RESPONSE MANAGEMENT PORT_PROPERTIES_NP
\t\tportIdentity            001122.fffe.334455-1
\t\tportState               ${state}
\t\ttimestamping            ${timestamping}
\t\tinterface               eth0
`,
    (program) => running.includes(program),
  )
const timesyncd = (offset: string) =>
  parseTimesyncStatus(`       Server: 10.0.0.1 (ntp.example)
Poll interval: 34min 8s (min: 32s; max 34min 8s)
       Offset: ${offset}
        Delay: 8.342ms
`)

test.each([
  ["chrony, clock behind", chrony(tracking("10.0.0.1", now - 60, "0.000123456", "Normal")), ntp(-123)],
  ["chrony, clock ahead, from a PTP clock", chrony(tracking("PHC0", now, "-0.000002", "Normal")), ptp(2)],
  ["chrony that never had a source", chrony(tracking("", 0, "0.0", "Not synchronised")), lost],
  [
    "chrony whose source went away hours ago",
    chrony(tracking("10.0.0.1", now - 7200, "0.0", "Normal")),
    lost,
  ],
  ["chrony that cannot be asked", chrony("506 Cannot talk to daemon\n"), undefined],
  ["ntpd, clock behind", ntpd("00", "1.5", now - 60), ntp(-1500)],
  ["ntpd without a source", ntpd("11", "0.000", now - 60), lost],
  ["ntpd whose source went away hours ago", ntpd("00", "0.2", now - 7200), lost],
  ["ntpd that cannot be asked", parseNtpVariables("", now), undefined],
  ["ptp4l and phc2sys, clock ahead", port("SLAVE", 2600, "HARDWARE", ["phc2sys"]), ptp(3)],
  [
    "ptp4l without phc2sys, which keeps only the network card's clock",
    port("SLAVE", 12, "HARDWARE", []),
    lost,
  ],
  ["ptp4l that keeps the system clock itself", port("SLAVE", 2600, "SOFTWARE", []), ptp(3)],
  ["ptp4l that does so with an old network card", port("SLAVE", 2600, "LEGACY_HW", []), ptp(3)],
  ["ptp4l whose grandmaster is gone", port("LISTENING", 12, "HARDWARE", ["phc2sys"]), lost],
  ["ptp4l that cannot be asked", parsePtp("", () => true), undefined],
  ["systemd-timesyncd, clock behind", timesyncd("+5.623ms"), ntp(-5623)],
  ["systemd-timesyncd, clock far ahead", timesyncd("-1min 2.5s"), ntp(62_500_000)],
  ["systemd-timesyncd, no offset", timesyncd("0"), ntp(0)],
  ["systemd-timesyncd that cannot be asked", parseTimesyncStatus(""), undefined],
])("the clock health of %s", (_, found, expected) => {
  expect(found).toEqual(expected)
})
