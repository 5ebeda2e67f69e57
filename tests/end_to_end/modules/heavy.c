/* A plugin that cannot be asked to stop. It notes what it does in PLACE/notes, and waits for as
 * long as a file PLACE/hold-NAME exists. If DEVICE is set, it locks that file as only one process
 * can. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <unistd.h>

#include "tests/plugin/modules/module.h"

static int has_file(const char* kind, stepd_str name) {
  char path[300];
  snprintf(path, sizeof path, PLACE "/%s-%.*s", kind, (int)name.len, name.ptr);
  return access(path, F_OK) == 0;
}

static void note_and_wait(stepd_str name) {
  const int notes = open(PLACE "/notes", O_WRONLY | O_APPEND | O_CREAT, 0600);
  const char* device = getenv("DEVICE");
  dprintf(notes, "%.*s %d " VERSION " %s\n", (int)name.len, name.ptr, getpid(),
          device ? device : "-");
  close(notes);
  while (has_file("hold", name)) poll(NULL, 0, 10);
}

static void* crash(void* unused) { abort(); }

static stepd_outcome solve(void* self, stepd_context* call) {
  const stepd_call* facts = call->host->call(call);
  note_and_wait(facts->step_id);
  if (is_text(facts->step_id, "crash") && facts->attempt == 1) {
    pthread_t thread;
    pthread_create(&thread, NULL, crash, NULL);
    pthread_join(thread, NULL);
  }
  return STEPD_SUCCEEDED;
}

static stepd_outcome undo(void* self, stepd_context* call) {
  note_and_wait((stepd_str)TEXT("undo"));
  return STEPD_SUCCEEDED;
}

static stepd_status init(const stepd_host* host, stepd_str config, void (*refuse)(void*, stepd_str),
                         void* refusal) {
  const char* device = getenv("DEVICE");
  const int is_busy = device && flock(open(device, O_RDWR | O_CREAT, 0600), LOCK_EX | LOCK_NB) != 0;
  if (is_busy || has_file("refuse", (stepd_str)TEXT(VERSION))) {
    note_and_wait((stepd_str)TEXT("refused"));
    refuse(refusal, (stepd_str)TEXT("the device is busy"));
    return STEPD_UNAVAILABLE;
  }
  note_and_wait((stepd_str)TEXT("init"));
  return STEPD_OK;
}

static const stepd_step plain = PLAIN_STEP("heavy.solve", solve);
static const stepd_step saga = {.struct_size = sizeof saga,
                                .kind = STEPD_KIND_SAGA,
                                .type = TEXT("heavy.store"),
                                .version = 1,
                                .accepts_from = 1,
                                .execute = solve,
                                .compensate = undo};
static const stepd_step* const steps[] = {&plain, &saga};
static const stepd_plugin plugin = {.struct_size = sizeof plugin,
                                    .id = TEXT("heavy"),
                                    .version = TEXT(VERSION),
                                    .step_count = 2,
                                    .steps = steps,
                                    .init = init};
STEPD_NOTE("heavy", VERSION, 0);
const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
