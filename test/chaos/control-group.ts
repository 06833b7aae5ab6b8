/** The environment variable that names the control group below which the systemd of each machine runs. */
export const controlGroupVariable = "CHAOS_CONTROL_GROUP"
