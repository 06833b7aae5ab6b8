/*
 * Preloaded into the emulator, this makes its timers run SLOWNESS times slower (guest.ts). Without it, each timer of a
 * guest with a slow clock would fire too early many times, and every interrupt takes long to emulate.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <time.h>

static const long second = 1000000000;

static struct timespec scaled(const struct timespec *time, long factor, long divisor) {
  __int128 total = ((__int128)time->tv_sec * second + time->tv_nsec) * factor / divisor;
  return (struct timespec){total / second, total % second};
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  static typeof(clock_gettime) *real;
  if (real == NULL) real = dlsym(RTLD_NEXT, "clock_gettime");
  int result = real(clock, time);
  if (clock == CLOCK_MONOTONIC) *time = scaled(time, 1, SLOWNESS);
  return result;
}

int ppoll(void *files, unsigned long count, const struct timespec *limit, const sigset_t *signals) {
  static typeof(ppoll) *real;
  if (real == NULL) real = dlsym(RTLD_NEXT, "ppoll");
  if (limit == NULL) return real(files, count, NULL, signals);
  struct timespec longer = scaled(limit, SLOWNESS, 1);
  return real(files, count, &longer, signals);
}
