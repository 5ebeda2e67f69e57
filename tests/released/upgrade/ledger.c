/* The saga step ledger.write appends "PHASE KEY ARGUMENTS" for each call to the file that the
 * setting `file` names. With the setting `holds`, a call whose argument `hold` names its phase
 * then stays open until the daemon ends. The step's output is its arguments. */
#define _GNU_SOURCE
#include <poll.h>
#include <stdio.h>
#include <stepd/plugin.h>
#include <string.h>

#define TEXT(literal) \
  { literal, sizeof(literal) - 1 }

static stepd_outcome append(stepd_context* context, const char* phase) {
  const stepd_host_calls* const host = context->host;
  const stepd_str key = host->call(context)->idempotency_key;
  const stepd_str args = host->args_json(context);
  stepd_str setting;
  char text[256];
  if (host->config(context, (stepd_str)TEXT("file"), &setting) != STEPD_OK) return STEPD_FAILED;
  snprintf(text, sizeof text, "%.*s", (int)setting.len, setting.ptr);
  FILE* const file = fopen(text, "a");
  if (file == NULL) return STEPD_FAILED;
  fprintf(file, "%s %.*s %.*s\n", phase, (int)key.len, key.ptr, (int)args.len, args.ptr);
  if (fclose(file) != 0) return STEPD_FAILED;

  snprintf(text, sizeof text, "\"hold\":\"%s\"", phase);
  if (memmem(args.ptr, args.len, text, strlen(text)) != NULL &&
      host->config(context, (stepd_str)TEXT("holds"), &setting) == STEPD_OK) {
    struct pollfd stop = {.fd = host->stop_fd(context), .events = POLLIN};
    poll(&stop, 1, -1);
    return STEPD_CANCELLED;
  }
  return STEPD_SUCCEEDED;
}

static stepd_outcome execute(void* self, stepd_context* context) {
  (void)self;
  context->host->set_output(context, context->host->args_json(context));
  return append(context, "execute");
}

static stepd_outcome compensate(void* self, stepd_context* context) {
  (void)self;
  return append(context, "compensate");
}

static const stepd_step step = {.struct_size = sizeof step,
                                .kind = STEPD_KIND_SAGA,
                                .type = TEXT("ledger.write"),
                                .version = 1,
                                .accepts_from = 1,
                                .execute = execute,
                                .compensate = compensate};
static const stepd_step* const steps[] = {&step};
static const stepd_plugin plugin = {.struct_size = sizeof plugin,
                                    .id = TEXT("ledger"),
                                    .version = TEXT("1.0.0"),
                                    .step_count = 1,
                                    .steps = steps};

STEPD_NOTE("ledger", "1.0.0", 0u);

const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
