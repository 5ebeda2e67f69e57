/* The steps of README.md as a plugin for `stepd worker`. BUILD is 1 or 2.
 *
 * It is written in C and passes JSON on as text, so that it can return what no SDK would. */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <stepd/plugin.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#define TEXT(literal) \
  { literal, sizeof(literal) - 1 }
#define PRINTED(text) (int)(text).len, (text).len ? (text).ptr : ""

enum { goes_on = -1 };

static stepd_str str(const char* text) { return (stepd_str){text, strlen(text)}; }

/* Returns the end of the value at `at`, which is inside an object. */
static const char* end_of_value(const char* at) {
  for (int depth = 0; depth > 0 || !strchr(",:}", *at); ++at) {
    depth += (*at == '{' || *at == '[') - (*at == '}' || *at == ']');
    if (*at != '"') continue;
    for (++at; *at != '"'; ++at) at += *at == '\\';
  }
  return at;
}

/* Returns the JSON of a field, or null. The object is formatted as by Python's json.dumps. */
static stepd_str field(const char* object, const char* name) {
  for (const char* at = object; *at != '}';) {
    const char* key = strchr(at, '"') + 1;
    const char* value = end_of_value(key - 1) + 2;
    at = end_of_value(value);
    if (!strncmp(key, name, strlen(name)) && key[strlen(name)] == '"')
      return (stepd_str){value, (size_t)(at - value)};
  }
  return str("null");
}

/* The string must have no escapes. */
static stepd_str string(const char* object, const char* name) {
  const stepd_str quoted = field(object, name);
  return (stepd_str){quoted.ptr + 1, quoted.len - 2};
}

static int equals(stepd_str text, const char* other) {
  return text.len == strlen(other) && !memcmp(text.ptr, other, text.len);
}

static void greet(int test, stepd_context* context) {
  static const char* const phases[] = {"execute", "probe", "compensate"};
  const stepd_host_calls* host = context->host;
  const stepd_call* call = host->call(context);
  const stepd_str args = host->args_json(context);
  const stepd_str worker = field(getenv("CHECK"), "name");
  stepd_str output = str("null"), checkpoint = output, labels = output;
  host->own_output(context, &output);
  host->checkpoint_load(context, call->phase, &checkpoint);
  host->config(context, str("stepd.worker_labels"), &labels);
  dprintf(test, "{\"worker\":%.*s,\"args\":%.*s,\"output\":%.*s,\"checkpoint\":%.*s,",
          PRINTED(worker), PRINTED(args), PRINTED(output), PRINTED(checkpoint));
  dprintf(test, "\"step_type\":\"%.*s\",\"tenant\":\"%.*s\",\"job\":\"%.*s\",\"step\":\"%.*s\",",
          PRINTED(call->step_type), PRINTED(call->tenant), PRINTED(call->job_id),
          PRINTED(call->step_id));
  dprintf(test, "\"idempotency_key\":\"%.*s\",\"execute_key\":\"%.*s\",",
          PRINTED(call->idempotency_key), PRINTED(call->execute_key));
  dprintf(test, "\"traceparent\":\"%.*s\",\"tracestate\":\"%.*s\",", PRINTED(call->traceparent),
          PRINTED(call->tracestate));
  dprintf(test, "\"phase\":\"%s\",\"attempt\":%u,\"outcome_unknown\":%s,\"fencing_token\":%lu,",
          phases[call->phase], call->attempt, call->outcome_unknown ? "true" : "false",
          call->fencing_token);
  dprintf(test, "\"labels\":%.*s,\"build\":%d,\"deadline\":%ld}\n", PRINTED(labels), BUILD,
          call->deadline_unix_ms);
}

static void read_to_end(stepd_str path) {
  char* name = strndup(path.ptr, path.len);
  FILE* file = fopen(name, "r");
  while (fgetc(file) != EOF) continue;
  fclose(file);
  free(name);
}

/* Obeys a command that does not end the call. */
static void act(stepd_context* context, stepd_str verb, const char* command) {
  const stepd_host_calls* host = context->host;
  stepd_str unused;
  if (equals(verb, "beat")) {
    host->progress(context, (uint32_t)(atof(field(command, "progress").ptr) * 1000),
                   string(command, "note"));
  }
  if (equals(verb, "beat") || equals(verb, "save"))
    host->checkpoint_save(context, field(command, "checkpoint"));
  if (equals(verb, "log"))
    host->log(context, STEPD_LOG_WARNING, string(command, "message"), str(""));
  if (equals(verb, "run_program") && system("setsid sleep 600") != 0) abort();
  if (equals(verb, "block")) read_to_end(string(command, "pipe"));
  if (equals(verb, "publish")) {
    const stepd_message message = {.struct_size = sizeof message,
                                   .name = string(command, "id"),
                                   .type = string(command, "type"),
                                   .id = string(command, "id"),
                                   .body_json = field(command, "body")};
    host->publish(context, &message, &unused);
  }
  /* The other commands are for plugin_worker_test.py. */
  if (equals(verb, "memo")) host->memo_save(context, str("a"), str("1"));
  if (equals(verb, "output_of")) host->output_of(context, str("a"), &unused);
  if (equals(verb, "event")) host->suspend_for_event(context, str("a"), -1);
  if (equals(verb, "named_wait")) host->suspend_named(context, str("a"), 1);
  if (equals(verb, "child")) host->spawn(context, str("a"), str("{}"), &unused);
  if (equals(verb, "save_bytes")) host->checkpoint_save(context, str("no JSON"));
  if (equals(verb, "crash")) abort();
}

static stepd_outcome fail(stepd_context* context, stepd_str code, const char* command) {
  const stepd_str outcome = string(command, "outcome");
  const stepd_str details = field(command, "details");
  const stepd_error error = {.struct_size = sizeof error,
                             .code = code,
                             .message = string(command, "message"),
                             .details_json = equals(details, "null") ? str("") : details,
                             .retry_after_ms = -1};
  context->host->set_error(context, &error);
  if (equals(outcome, "refused")) return STEPD_REFUSED;
  if (equals(outcome, "failed")) return STEPD_FAILED;
  return equals(outcome, "effect_unknown") ? STEPD_EFFECT_UNKNOWN : STEPD_RETRY;
}

static stepd_outcome obey(stepd_context* context, const char* command) {
  const stepd_host_calls* host = context->host;
  const stepd_str verb = string(command, "do");
  if (equals(verb, "raise")) return fail(context, string(command, "code"), command);
  if (equals(verb, "throw")) return fail(context, str("exception"), command);
  if (equals(verb, "no_effect")) return STEPD_NO_EFFECT;
  if (equals(verb, "return_unencodable")) {
    host->set_output(context, str("NaN"));
    return STEPD_SUCCEEDED;
  }
  if (equals(verb, "return") || equals(verb, "took_effect")) {
    if (host->call(context)->phase != STEPD_PHASE_COMPENSATE)
      host->set_output(context, field(command, "output"));
    return STEPD_SUCCEEDED;
  }
  if (equals(verb, "suspend")) {
    host->checkpoint_with_answer(context, field(command, "checkpoint"));
    host->suspend_for(context, atol(field(command, "after_ms").ptr));
    return STEPD_SUSPENDED;
  }
  if (equals(verb, "await_stop")) {
    poll(&(struct pollfd){.fd = host->stop_fd(context), .events = POLLIN}, 1, -1);
    return STEPD_CANCELLED;
  }
  act(context, verb, command);
  return goes_on;
}

static stepd_outcome directed(void* self, stepd_context* context) {
  const stepd_str path = string(getenv("CHECK"), "socket");
  struct sockaddr_un address = {.sun_family = AF_UNIX};
  const int test = socket(AF_UNIX, SOCK_STREAM, 0);
  FILE* commands = fdopen(test, "r");
  char* line = NULL;
  size_t room = 0;
  stepd_outcome outcome = goes_on;
  (void)self;
  snprintf(address.sun_path, sizeof address.sun_path, "%.*s", PRINTED(path));
  if (connect(test, (struct sockaddr*)&address, sizeof address) != 0) abort();
  greet(test, context);
  while (getline(&line, &room, commands) > 0 && (outcome = obey(context, line)) == goes_on)
    dprintf(test, "{\"stopped\":%s}\n", context->host->stop_requested(context) ? "true" : "false");
  free(line);
  fclose(commands);
  return outcome == goes_on ? STEPD_RETRY : outcome;
}

static stepd_outcome count(void* self, stepd_context* context) {
  static int calls;
  char digits[16];
  if (!equals(context->host->args_json(context), "{}")) return directed(self, context);
  snprintf(digits, sizeof digits, "%d", __atomic_add_fetch(&calls, 1, __ATOMIC_RELAXED));
  context->host->set_output(context, str(digits));
  return STEPD_SUCCEEDED;
}

#if BUILD == 1
#define VERSION "1.0.0"
#define COUPON ""
#else
#define VERSION "1.1.0"
#define COUPON ",\"coupon\":{\"type\":\"string\"}"
#endif
#define ORDER \
  "{\"type\":\"object\",\"additionalProperties\":false,\"properties\":{\"order\":{}" COUPON "}}"
#define STEP(name, ...)                                                           \
  &(const stepd_step) {                                                           \
    .struct_size = sizeof(stepd_step), .type = TEXT("check." name), .version = 1, \
    .accepts_from = 1, __VA_ARGS__                                                \
  }

static const stepd_step* const steps[] = {
    STEP("plain", .execute = directed),
    STEP("saga", .execute = directed, .kind = STEPD_KIND_SAGA, .compensate = directed),
    STEP("probed", .execute = directed, .probe = directed),
    STEP("beating", .execute = directed, .heartbeat_ms = 4000),
    STEP("order", .execute = directed, .kind = STEPD_KIND_SAGA, .compensate = directed,
         .args_schema = TEXT(ORDER)),
    STEP("count", .execute = count),
#if BUILD == 2
    STEP("request", .execute = directed, .kind = STEPD_KIND_SAGA, .compensate = directed,
         .request_timeout_ms = 60000),
#endif
};

static const stepd_plugin plugin = {
    .struct_size = sizeof(stepd_plugin),
    .abi_minor_needed = 4,
    .id = TEXT("check"),
    .version = TEXT(VERSION),
    .sdk = TEXT("plain C"),
    .step_count = sizeof steps / sizeof *steps,
    .steps = steps,
};

STEPD_NOTE("check", VERSION, 4u);

const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
