/*
 * The program of the service that the faults hit (ledger.ts). It acknowledges a write only after it has synced it.
 *
 * `writer prepare DIR` makes its files, `writer serve DIR` is the service, and `writer dump DIR` prints what they hold.
 *
 * The service appends each number that a client sends to TCP port 7000. It also counts in two files by itself, and
 * reports each count on the serial port, past the gate. One file gets overwrites with fdatasync, which end with an empty
 * flush, and the other gets direct writes. Each start counts in the first unused block of both.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/random.h>
#include <sys/wait.h>
#include <unistd.h>

enum { slots = 1024, size = 4096 };
static const char *streams[] = {"overwrite", "direct"};
static const int flags[] = {O_RDWR, O_RDWR | O_DIRECT | O_DSYNC};
/* The identifier of a start, and its count. All bits are set in an unused block. */
static _Alignas(size) long block[size / sizeof(long)];
static volatile sig_atomic_t isStopping;

/* Like a database, the service finishes and acknowledges the write that it has begun. */
static void stop(int signal) { isStopping = 1; }

static int isUsed(int file, long slot) { return pread(file, block, size, slot * size) == size && block[0] != -1; }

static int count(int stream) {
  int file = open(streams[stream], flags[stream]), port = open("/dev/ttyS0", O_WRONLY | O_NOCTTY);
  unsigned id;
  long slot = 0;
  while (isUsed(file, slot)) slot++;
  getrandom(&id, sizeof id, 0);
  for (block[0] = id, block[1] = 1; !isStopping; block[1]++, usleep(150000)) {
    if (pwrite(file, block, size, slot * size) != size || (stream == 0 && fdatasync(file) != 0)) return 1;
    dprintf(port, "%s %ld %u %ld\n", streams[stream], slot, id, block[1]);
  }
  return 0;
}

static int answerClients(void) {
  struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(7000)};
  int server = socket(AF_INET, SOCK_STREAM, 0), file = open("client", O_WRONLY | O_APPEND), yes = 1;
  long number;
  setsockopt(server, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  if (bind(server, (struct sockaddr *)&address, sizeof address) != 0 || listen(server, 16) != 0) return 1;
  signal(SIGCHLD, SIG_IGN);
  for (int client; (client = accept(server, NULL, NULL)) >= 0; close(client)) {
    if (fork() != 0) continue;
    close(server);
    while (recv(client, &number, 8, MSG_WAITALL) == 8 && write(file, &number, 8) == 8 && fsync(file) == 0)
      write(client, &number, 8);
    return 0;
  }
  return 1;
}

static int serve(void) {
  if (fork() == 0) return answerClients();
  sigaction(SIGTERM, &(struct sigaction){.sa_handler = stop, .sa_flags = SA_RESTART}, NULL);
  for (int stream = 0; stream < 2; stream++)
    if (fork() == 0) return count(stream);
  wait(NULL);
  return !isStopping;
}

static int prepare(void) {
  memset(block, -1, size);
  for (int stream = 0; stream < 2; stream++)
    for (int file = creat(streams[stream], 0600), slot = 0; slot < slots; slot++) write(file, block, size);
  return creat("client", 0600) < 0;
}

/* The client's numbers are printed as ranges. */
static int dump(void) {
  for (int stream = 0; stream < 2; stream++)
    for (long file = open(streams[stream], flags[stream]), slot = 0; isUsed(file, slot); slot++)
      printf("%s %ld %ld %ld\n", streams[stream], slot, block[0], block[1]);
  FILE *file = fopen("client", "r");
  long first = 0, last = 0, number;
  for (; file != NULL && fread(&number, 8, 1, file) == 1; last = number)
    if (number != last + 1) printf("client %ld %ld\n", first, last), first = number;
  printf("client %ld %ld\n", first, last);
  return file == NULL;
}

int main(int count, char **words) {
  if (count != 3 || chdir(words[2]) != 0) return 2;
  return strcmp(words[1], "serve") == 0 ? serve() : strcmp(words[1], "dump") == 0 ? dump() : prepare();
}
