/**
 * Runs the real keepalived in the foreground, with its log on standard error.
 *
 * Without `--no-syslog`, a test machine that has no syslog also sends each line to the host's console. A
 * serial console then stalls a processor for longer than the lease of any cluster that runs beside it.
 */
export const foregroundKeepalived = "keepalived --dont-fork --log-console --no-syslog"
