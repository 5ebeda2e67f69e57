/* Passes large values through the host functions that deal with other steps and jobs. */
#include <stepd/plugin.h>

#define TEXT(literal) \
  { literal, sizeof(literal) - 1 }

/* Returns the output of the step "make". */
static stepd_outcome earlier(void* self, stepd_context* context) {
  static const stepd_str make = TEXT("make");
  stepd_str json;
  (void)self;
  if (context->host->output_of(context, make, &json) != STEPD_OK) return STEPD_FAILED;
  context->host->set_output(context, json);
  return STEPD_SUCCEEDED;
}

/* Its arguments are a job. A checkpoint starts that as a child, and submits it too. The step
 * returns the child's result. */
static stepd_outcome start(void* self, stepd_context* context) {
  static const stepd_str key = TEXT("child");
  const stepd_host_calls* const host = context->host;
  stepd_str json;
  (void)self;
  if (host->child_result(context, key, &json) == STEPD_OK) {
    host->set_output(context, json);
    return STEPD_SUCCEEDED;
  }
  if (host->spawn(context, key, host->args_json(context), &json) != STEPD_OK ||
      host->submit(context, host->args_json(context), &json) != STEPD_OK ||
      host->checkpoint_save(context, key) != STEPD_OK) {
    return STEPD_FAILED;
  }
  host->suspend_for_children(context);
  return STEPD_SUSPENDED;
}

#define STEP(name)                                                                             \
  {                                                                                            \
    .struct_size = sizeof(stepd_step), .kind = STEPD_KIND_PLAIN, .type = TEXT("relay." #name), \
    .version = 1, .accepts_from = 1, .execute = name                                           \
  }

static const stepd_step both[] = {STEP(earlier), STEP(start)};
static const stepd_step* const steps[] = {&both[0], &both[1]};
static const stepd_plugin plugin = {.struct_size = sizeof(stepd_plugin),
                                    .id = TEXT("relay"),
                                    .version = TEXT("1.0.0"),
                                    .step_count = 2,
                                    .steps = steps};

STEPD_NOTE("relay", "1.0.0", STEPD_ABI_MINOR);

const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
