/*
 * Runs the commands that come over a serial port of a guest, each in a process of its own (guest.ts).
 * A request is "ID COMMAND-BYTES INPUT-BYTES\n" with both texts, and its answer "ID STATUS BYTES\n" with the output.
 * The answer with ID 0 says that the guest has booted.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static int port, lock;

static void put(int to, const char *bytes, long count) {
  for (long done; count > 0; bytes += done, count -= done)
    if ((done = write(to, bytes, count > 32768 ? 32768 : count)) < 0) exit(1);
}

static void answer(long id, int status, int output) {
  char head[64];
  long size = lseek(output, 0, SEEK_END);
  lockf(lock, F_LOCK, 0);
  put(port, head, sprintf(head, "%ld %d %ld\n", id, status, size));
  if (size > 0) put(port, mmap(0, size, PROT_READ, MAP_SHARED, output, 0), size);
  lockf(lock, F_ULOCK, 0);
}

/* The output is a file, so that a command may leave processes in the background. */
static void run(long id, const char *command, const char *text, long size) {
  int input = memfd_create("input", MFD_CLOEXEC), output = memfd_create("output", MFD_CLOEXEC), status;
  put(input, text, size);
  lseek(input, 0, SEEK_SET);
  signal(SIGCHLD, SIG_DFL);
  if (vfork() == 0) {
    setsid();
    write(open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC), "0", 1);
    dup2(input, 0), dup2(output, 1), dup2(output, 2);
    execl("/bin/sh", "sh", "-c", command, NULL);
    _exit(127);
  }
  wait(&status);
  answer(id, WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status), output);
  _exit(0);
}

int main(int count, char **words) {
  long id, commandSize, inputSize;
  if (count != 2 || (port = open(words[1], O_RDWR | O_CLOEXEC)) < 0) return 1;
  FILE *requests = fdopen(port, "r");
  lock = memfd_create("lock", MFD_CLOEXEC);
  mlockall(MCL_CURRENT);
  signal(SIGCHLD, SIG_IGN);
  answer(0, 0, lock);
  while (fscanf(requests, "%ld %ld %ld%*c", &id, &commandSize, &inputSize) == 3) {
    char *command = calloc(1, commandSize + 1), *input = malloc(inputSize);
    fread(command, 1, commandSize, requests);
    fread(input, 1, inputSize, requests);
    if (fork() == 0) run(id, command, input, inputSize);
    free(command), free(input);
  }
  return 1;
}
