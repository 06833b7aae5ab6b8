# For `run` and `long`: adds up the results of several test runs. Needs `set -o pipefail`, without `-e`.
passed=0
failed=0
failures=()

# Runs a command whose output ends with `N passed, N failed`.
count_run() {
  local output status good bad
  output=$(mktemp)
  # Vitest reports failed tests on standard error.
  "$@" 2>&1 | tee "$output"
  status=$?
  read -r good _ bad _ < <(grep -E '^[0-9]+ passed, [0-9]+ failed' "$output" | tail -n 1)
  mapfile -t -O "${#failures[@]}" failures < <(grep -A 12 '^ FAIL ' "$output")
  rm "$output"
  # A run can also fail outside its tests.
  if [ "$status" -ne 0 ] && [ "${bad:-0}" -eq 0 ]; then bad=1; fi
  passed=$((passed + ${good:-0}))
  failed=$((failed + ${bad:-0}))
}

# Prints the last line. Fails if a test has failed.
sum_up() {
  # The failed tests are named again with their errors, because a CI service may keep only the end of a long log.
  [ "${#failures[@]}" -eq 0 ] || printf '%s\n' "${failures[@]}"
  echo "$passed passed, $failed failed"
  [ "$failed" -eq 0 ]
}
