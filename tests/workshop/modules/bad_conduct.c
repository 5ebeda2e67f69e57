/* One step type for each check of conduct, named after the check that it fails. */
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "tests/plugin/modules/module.h"

STEPD_NOTE("test.bad_conduct", "1.0.0", 0);

static const stepd_str yes = TEXT("true");
static const stepd_str mark = TEXT("mark");

static stepd_outcome succeed(stepd_context* context, stepd_str output) {
  return context->host->set_output(context, output) == STEPD_OK ? STEPD_SUCCEEDED : STEPD_RETRY;
}

static stepd_outcome well(void* self, stepd_context* context) {
  (void)self;
  return succeed(context, yes);
}

/* Returns what its schema does not speak of. */
static stepd_outcome valid(void* self, stepd_context* context) {
  (void)self;
  return succeed(context, (stepd_str)TEXT("{\"text\":7}"));
}

static int holds(stepd_str text, const char* part) {
  return memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

/* Believes that the name is there, and a text. */
static stepd_outcome wrong(void* self, stepd_context* context) {
  (void)self;
  if (!holds(context->host->args_json(context), "\"name\":\"")) abort();
  return succeed(context, yes);
}

/* Believes that the name has a first letter. */
static stepd_outcome empty(void* self, stepd_context* context) {
  (void)self;
  if (holds(context->host->args_json(context), "\"name\":\"\"")) abort();
  return succeed(context, yes);
}

static stepd_outcome huge(void* self, stepd_context* context) {
  (void)self;
  if (context->host->args_json(context).len > 4096) abort();
  return succeed(context, yes);
}

static stepd_outcome non_utf8(void* self, stepd_context* context) {
  (void)self;
  const stepd_str args = context->host->args_json(context);
  for (size_t at = 0; at < args.len; ++at) {
    if ((unsigned char)args.ptr[at] > 0x7f) abort();
  }
  return succeed(context, yes);
}

/* Never asks whether it is to stop. */
static stepd_outcome cancel(void* self, stepd_context* context) {
  (void)self;
  poll(NULL, 0, 60000);
  return succeed(context, yes);
}

/* Says nothing for longer than it promises. */
static stepd_outcome heartbeat(void* self, stepd_context* context) {
  (void)self;
  context->host->sleep_ms(context, 300);
  return succeed(context, yes);
}

/* Two calls of it do not bear each other. */
static stepd_outcome eight_at_once(void* self, stepd_context* context) {
  static atomic_int inside;
  (void)self;
  if (atomic_fetch_add(&inside, 1) > 0) abort();
  context->host->sleep_ms(context, 100);
  atomic_fetch_sub(&inside, 1);
  return succeed(context, yes);
}

static void call_host(stepd_context* context, int times) {
  while (times-- > 0) (void)context->host->stop_requested(context);
}

/* Takes its own traces for somebody else's when it was cut short between its twentieth host
   function and its last. */
static stepd_outcome crash(void* self, stepd_context* context) {
  static const stepd_str begun = TEXT("begun");
  static const stepd_str ended = TEXT("ended");
  stepd_str found;
  (void)self;
  const int32_t phase = context->host->call(context)->phase;
  const int has_begun = context->host->memo_load(context, phase, begun, &found) == STEPD_OK;
  const int has_ended = context->host->memo_load(context, phase, ended, &found) == STEPD_OK;
  if (has_begun && !has_ended) return STEPD_FAILED;
  call_host(context, 16);
  if (!has_begun && context->host->memo_save(context, begun, yes) != STEPD_OK) return STEPD_RETRY;
  call_host(context, 8);
  if (!has_ended && context->host->memo_save(context, ended, yes) != STEPD_OK) return STEPD_RETRY;
  return STEPD_SUCCEEDED;
}

static stepd_outcome compensate_twice(void* self, stepd_context* context) {
  stepd_str found;
  (void)self;
  const int32_t phase = context->host->call(context)->phase;
  if (context->host->memo_load(context, phase, mark, &found) == STEPD_OK) return STEPD_FAILED;
  if (context->host->memo_save(context, mark, yes) != STEPD_OK) return STEPD_RETRY;
  return STEPD_SUCCEEDED;
}

/* Undoes only what it knows to have happened. */
static stepd_outcome compensate_without_execute(void* self, stepd_context* context) {
  stepd_str output;
  (void)self;
  return context->host->own_output(context, &output) == STEPD_OK ? STEPD_SUCCEEDED : STEPD_FAILED;
}

/* As the SDK tells an exception that it did not expect. */
static stepd_outcome throwing(void* self, stepd_context* context) {
  (void)self;
  const stepd_error error = {.struct_size = sizeof error,
                             .code = TEXT("exception"),
                             .message = TEXT("bad optional access"),
                             .retry_after_ms = -1};
  context->host->set_error(context, &error);
  return STEPD_RETRY;
}

static const char name_schema[] =
    "{\"type\":\"object\",\"properties\":{\"name\":{\"type\":\"string\"}},\"required\":[\"name\"],"
    "\"additionalProperties\":false}";
static const char text_schema[] =
    "{\"type\":\"object\",\"properties\":{\"text\":{\"type\":\"string\"}}}";
static const char default_schema[] =
    "{\"type\":\"object\",\"properties\":{\"times\":{\"type\":\"integer\",\"default\":\"one\"}}}";

#define STEP(NAME, ...)                                                     \
  static const stepd_step NAME##_step = {.struct_size = sizeof(stepd_step), \
                                         .type = TEXT("bad." #NAME),        \
                                         .version = 1,                      \
                                         .accepts_from = 1,                 \
                                         __VA_ARGS__}
#define ARGS(SCHEMA) .args_schema = TEXT(SCHEMA)

STEP(valid, .execute = valid, .output_schema = TEXT(text_schema));
STEP(wrong, .execute = wrong, ARGS(name_schema));
STEP(empty, .execute = empty, ARGS(name_schema));
STEP(huge, .execute = huge, ARGS(name_schema));
STEP(non_utf8, .execute = non_utf8, ARGS(name_schema));
STEP(cancel, .execute = cancel);
STEP(heartbeat, .execute = heartbeat, .heartbeat_ms = 50);
STEP(eight_at_once, .execute = eight_at_once);
STEP(crash, .execute = crash);
STEP(compensate_crash, .kind = STEPD_KIND_SAGA, .execute = well, .compensate = crash);
STEP(compensate_twice, .kind = STEPD_KIND_SAGA, .execute = well, .compensate = compensate_twice);
STEP(compensate_without_execute, .kind = STEPD_KIND_SAGA, .execute = well,
     .compensate = compensate_without_execute);
STEP(throwing, .kind = STEPD_KIND_SAGA, .execute = well, .compensate = throwing);
STEP(schemas, .execute = well, ARGS(default_schema));

static const stepd_step* const steps[] = {&valid_step,
                                          &wrong_step,
                                          &empty_step,
                                          &huge_step,
                                          &non_utf8_step,
                                          &cancel_step,
                                          &heartbeat_step,
                                          &eight_at_once_step,
                                          &crash_step,
                                          &compensate_crash_step,
                                          &compensate_twice_step,
                                          &compensate_without_execute_step,
                                          &throwing_step,
                                          &schemas_step};
static const stepd_plugin plugin = PLUGIN("test.bad_conduct", "1.0.0", steps);

const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
