/* What everything.cpp does, by the ABI alone: each function of the host's table is called here. */
#define _GNU_SOURCE
#include <limits.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <stepd/plugin.h>
#include <string.h>
#include <sys/stat.h>

#define TEXT(literal) \
  { literal, sizeof(literal) - 1 }
#define STR(literal) ((stepd_str)TEXT(literal))
#define LENGTH(array) (sizeof(array) / sizeof((array)[0]))

static const stepd_host* the_host;

static int contains(stepd_str text, stepd_str part) {
  return memmem(text.ptr, text.len, part.ptr, part.len) != NULL;
}

static stepd_outcome fail(stepd_context* context, stepd_outcome outcome, stepd_str code,
                          stepd_str message, stepd_str details) {
  const stepd_error error = {
      .struct_size = sizeof error,
      .code = code,
      .message = message,
      .details_json = details,
      .retry_after_ms = outcome == STEPD_RETRY ? 1 : -1,
  };
  context->host->set_error(context, &error);
  return outcome;
}

/* The parts as one text, to be freed; {NULL, 0} when there is no memory for it. */
static stepd_str joined(const stepd_str* parts, size_t count) {
  size_t length = 0;
  for (size_t at = 0; at < count; ++at) length += parts[at].len;
  char* const text = malloc(length);
  if (text == NULL) return (stepd_str){NULL, 0};
  char* end = text;
  for (size_t at = 0; at < count; ++at) end = mempcpy(end, parts[at].ptr, parts[at].len);
  return (stepd_str){text, length};
}

/* Hands over the parts as one text, which the host copies. */
static stepd_outcome succeed(stepd_context* context, const stepd_str* parts, size_t count) {
  const stepd_str text = joined(parts, count);
  if (text.ptr == NULL) return STEPD_RETRY;
  context->host->set_output(context, text);
  free((char*)text.ptr);
  return STEPD_SUCCEEDED;
}

static stepd_outcome succeed_with(stepd_context* context, stepd_str number) {
  const stepd_str parts[] = {TEXT("{\"number\":"), number, TEXT("}")};
  return succeed(context, parts, LENGTH(parts));
}

/* The word of the arguments, or of an output, with its quotes; {NULL, 0} when it is no text. */
static stepd_str word_in(stepd_str json) {
  const stepd_str before = TEXT("\"word\":");
  const char* const found = memmem(json.ptr, json.len, before.ptr, before.len);
  const char* const end = json.ptr + json.len;
  if (found == NULL || found + before.len == end || found[before.len] != '"') {
    return (stepd_str){NULL, 0};
  }
  const char* const begin = found + before.len;
  for (const char* at = begin + 1; at < end; ++at) {
    if (*at == '"') return (stepd_str){begin, (size_t)(at + 1 - begin)};
    if (*at == '\\') ++at;
  }
  return (stepd_str){NULL, 0};
}

static stepd_outcome kept(stepd_context* context, stepd_str word) {
  stepd_str greeting = TEXT("none");
  context->host->config(context, STR("greeting"), &greeting);
  const stepd_str parts[] = {TEXT("{\"word\":"), word, TEXT(",\"greeting\":\""), greeting,
                             TEXT("\"}")};
  return succeed(context, parts, LENGTH(parts));
}

static stepd_outcome keep(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  const stepd_str args = host->args_json(context);
  const stepd_str word = word_in(args);
  if (word.ptr == NULL) {
    return fail(context, STEPD_REFUSED, STR("bad_arguments"), STR("there is no word to keep"),
                STR(""));
  }
  host->heartbeat(context);
  host->progress(context, 500, STR("half"));
  if (host->stop_requested(context) || host->time_left_ms(context) <= 0) return STEPD_CANCELLED;
  if (host->memo_save(context, STR("word"), word) < 0) return STEPD_RETRY;
  host->log(context, STEPD_LOG_INFO, STR("kept"), args);
  if (!contains(args, STR("\"in_doubt\":true"))) return kept(context, word);
  return fail(context, STEPD_EFFECT_UNKNOWN, STR("in_doubt"),
              STR("nobody heard whether it was kept"), STR(""));
}

static stepd_outcome was_kept(void* self, stepd_context* context) {
  (void)self;
  stepd_str word;
  const stepd_status found =
      context->host->memo_load(context, STEPD_PHASE_EXECUTE, STR("word"), &word);
  return found == STEPD_OK ? kept(context, word) : STEPD_NO_EFFECT;
}

static stepd_outcome let_go(void* self, stepd_context* context) {
  (void)self;
  stepd_str output;
  const int is_known = context->host->own_output(context, &output) == STEPD_OK;
  context->host->log(context, STEPD_LOG_INFO, is_known ? STR("let go") : STR("never kept"),
                     context->host->args_json(context));
  return STEPD_SUCCEEDED;
}

static stepd_outcome try_again(void* self, stepd_context* context) {
  (void)self;
  stepd_str before;
  const stepd_status found = context->host->checkpoint_load(context, STEPD_PHASE_EXECUTE, &before);
  if (found == STEPD_OK) return succeed_with(context, before);
  if (context->host->checkpoint_save(context, STR("1")) < 0) return STEPD_RETRY;
  return fail(context, STEPD_RETRY, STR("busy"), STR("the first try fails"), STR("{\"try\":1}"));
}

/* In each way there is, one after the other. */
static stepd_outcome wait_often(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  const stepd_str nap = TEXT("nap");
  const stepd_str key = host->call(context)->execute_key;
  stepd_str event;
  stepd_str waits = TEXT("0");
  host->sleep_ms(context, 1);
  if (host->wait_result(context, nap, 0, &event) == STEPD_NONE) {
    host->suspend_named(context, nap, 1);
    return STEPD_SUSPENDED;
  }
  if (host->send_event(context, key, key, STR("{\"number\":7}")) < 0) return STEPD_RETRY;
  const stepd_status ended = host->wait_result(context, key, 0, &event);
  if (ended == STEPD_NONE) {
    host->suspend_for_event(context, key, 60000);
    return STEPD_SUSPENDED;
  }
  host->checkpoint_load(context, STEPD_PHASE_EXECUTE, &waits);
  if (*waits.ptr < '2') {
    const int is_first = *waits.ptr == '0';
    host->checkpoint_with_answer(context, is_first ? STR("1") : STR("2"));
    if (is_first) host->suspend_for(context, 1);
    if (!is_first) host->suspend_until(context, host->now_unix_ms(context) + 1);
    return STEPD_SUSPENDED;
  }
  const int is_seven = ended == STEPD_OK && contains(event, STR("\"data\":{\"number\":7}"));
  return succeed_with(context, is_seven ? STR("7") : STR("0"));
}

static const stepd_str words[] = {TEXT("a"), TEXT("b")};
static const stepd_str jobs[] = {
    TEXT("{\"name\":\"part\",\"steps\":[{\"id\":\"it\",\"step\":\"" PLUGIN_ID
         ".keep\",\"args\":{\"word\":\"a\"}}]}"),
    TEXT("{\"name\":\"part\",\"steps\":[{\"id\":\"it\",\"step\":\"" PLUGIN_ID
         ".keep\",\"args\":{\"word\":\"b\"}}]}")};

static stepd_outcome split(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  stepd_str json;
  for (size_t at = 0; at < LENGTH(words); ++at) {
    if (host->spawn(context, words[at], jobs[at], &json) == STEPD_INVALID) {
      return fail(context, STEPD_FAILED, STR("job_refused"), json, STR(""));
    }
  }
  if (host->settled_children(context, 0, &json) != STEPD_OK) return STEPD_RETRY;
  if (json.len == sizeof "[]" - 1) {
    host->suspend_for_another_child(context, 0);
    return STEPD_SUSPENDED;
  }
  if (host->children_open(context)) {
    host->suspend_for_children(context);
    return STEPD_SUSPENDED;
  }
  char succeeded = '0';
  for (size_t at = 0; at < LENGTH(words); ++at) {
    if (host->child_result(context, words[at], &json) != STEPD_OK) continue;
    const stepd_str word = word_in(json);
    if (word.len == 3 && word.ptr[1] == *words[at].ptr) ++succeeded;
  }
  return succeed_with(context, (stepd_str){&succeeded, 1});
}

static stepd_outcome join(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  stepd_str json;
  for (size_t at = 0; at < LENGTH(words); ++at) {
    if (host->undo_child(context, words[at], &json) == STEPD_INVALID) {
      return fail(context, STEPD_FAILED, STR("undo_refused"), json, STR(""));
    }
  }
  if (host->children_open(context)) {
    host->suspend_for_children(context);
    return STEPD_SUSPENDED;
  }
  for (size_t at = 0; at < LENGTH(words); ++at) {
    if (host->child_undo(context, words[at], &json) != STEPD_OK) continue;
    if (!contains(json, STR("\"state\":\"compensated\""))) {
      return fail(context, STEPD_FAILED, STR("not_undone"), json, STR(""));
    }
  }
  return STEPD_SUCCEEDED;
}

static stepd_outcome refuse(void* self, stepd_context* context) {
  (void)self;
  char message[100];
  char details[100];
  stepd_str output;
  stepd_str word = TEXT("\"nothing\"");
  if (context->host->output_of(context, STR("keep"), &output) == STEPD_OK) word = word_in(output);
  if (word.ptr == NULL) return STEPD_FAILED;
  const int shown = word.len > 60 ? 60 : (int)word.len;
  const int length =
      snprintf(message, sizeof message, "there is no use for %.*s", shown - 2, word.ptr + 1);
  const int more = snprintf(details, sizeof details, "{\"word\":%.*s}", shown, word.ptr);
  return fail(context, STEPD_REFUSED, STR("no_use"), (stepd_str){message, (size_t)length},
              (stepd_str){details, (size_t)more});
}

/* So many milliseconds, or until it is asked to stop. */
static stepd_outcome linger(void* self, stepd_context* context) {
  (void)self;
  const stepd_str args = context->host->args_json(context);
  const stepd_str before = TEXT("{\"number\":");
  struct pollfd stop = {context->host->stop_fd(context), POLLIN, 0};
  int span = 0;
  for (size_t at = before.len; at < args.len && span < 1000000; ++at) {
    if (args.ptr[at] < '0' || args.ptr[at] > '9') break;
    span = span * 10 + args.ptr[at] - '0';
  }
  poll(&stop, 1, span);
  return context->host->stop_requested(context) ? STEPD_CANCELLED : STEPD_SUCCEEDED;
}

/* A message that says a word, which has its quotes. */
static stepd_outcome publish(stepd_context* context, stepd_str type, stepd_str word,
                             stepd_str headers, stepd_outcome answer) {
  const stepd_str parts[] = {TEXT("{\"word\":"), word, TEXT("}")};
  const stepd_str body = joined(parts, LENGTH(parts));
  if (body.ptr == NULL) return STEPD_RETRY;
  const stepd_message message = {
      .struct_size = sizeof message, .type = type, .body_json = body, .headers_json = headers};
  stepd_str refusal = TEXT("it is too large");
  const stepd_status status = STEPD_HAS_FUNCTION(context->host, publish)
                                  ? context->host->publish(context, &message, &refusal)
                                  : STEPD_UNSUPPORTED;
  free((char*)body.ptr);
  if (status == STEPD_OK) return answer;
  if (status == STEPD_UNSUPPORTED) refusal = STR("this host has no messages");
  return fail(context, STEPD_FAILED, STR("not_published"), refusal, STR(""));
}

static stepd_outcome tell(void* self, stepd_context* context) {
  (void)self;
  const stepd_str word = word_in(context->host->args_json(context));
  if (word.ptr == NULL) return STEPD_REFUSED;
  const stepd_call* const call = context->host->call(context);
  const stepd_str state = STEPD_HAS(call, tracestate) ? call->tracestate : STR("");
  const stepd_str parts[] = {TEXT("{\"trace\":\""), state.len != 0 ? state : STR(""), TEXT("\"}")};
  const stepd_str headers = joined(parts, LENGTH(parts));
  if (headers.ptr == NULL) return STEPD_RETRY;
  const stepd_outcome outcome =
      publish(context, STR(PLUGIN_ID ".told"), word, headers, STEPD_SUCCEEDED);
  free((char*)headers.ptr);
  return outcome;
}

/* The message that the call is about; {NULL, 0}: none. */
static stepd_str letter_of(stepd_context* context) {
  stepd_str letter = {NULL, 0};
  if (STEPD_HAS_FUNCTION(context->host, letter)) context->host->letter(context, &letter);
  return letter;
}

static stepd_outcome listen(void* self, stepd_context* context) {
  (void)self;
  const stepd_str letter = letter_of(context);
  const stepd_str word = word_in(letter);
  if (word.ptr == NULL) {
    return fail(context, STEPD_REFUSED, STR("no_message"), STR("there is nothing to listen to"),
                STR(""));
  }
  return publish(context, STR(PLUGIN_ID ".heard"), word, STR(""), STEPD_SUCCEEDED);
}

/* Its state is the word that it has told. */
static stepd_outcome talk(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  const stepd_str letter = letter_of(context);
  const stepd_str word = word_in(letter);
  stepd_str told = {NULL, 0};
  if (letter.ptr == NULL) {
    return fail(context, STEPD_REFUSED, STR("no_message"), STR("there is nobody to talk to"),
                STR(""));
  }
  if (contains(letter, STR("\"type\":\"" PLUGIN_ID ".begin\""))) {
    if (word.ptr == NULL) return STEPD_REFUSED;
    host->checkpoint_with_answer(context, word);
    host->set_timeout(context, STR("silence"), 3600000);
    host->set_timeout(context, STR("haste"), 1000);
    host->set_timeout(context, STR("haste"), -1);
    return publish(context, STR(PLUGIN_ID ".told"), word, STR(""), STEPD_SUSPENDED);
  }
  host->checkpoint_load(context, STEPD_PHASE_EXECUTE, &told);
  stepd_str end = TEXT("\"misheard\"");
  if (contains(letter, STR("\"type\":\"timeout:silence\""))) end = STR("\"silence\"");
  if (contains(letter, STR("\"type\":\"fault:"))) end = STR("\"unheard\"");
  const int is_heard = contains(letter, STR("\"type\":\"" PLUGIN_ID ".heard\""));
  if (is_heard && word.len == told.len && memcmp(word.ptr, told.ptr, told.len) == 0) end = word;
  return publish(context, STR(PLUGIN_ID ".over"), end, STR(""), STEPD_SUCCEEDED);
}

/* This step always fails. Its effect is `none` if it says so, or if its word makes it read-only. */
static stepd_outcome look(void* self, stepd_context* context) {
  (void)self;
  const stepd_error error = {
      .struct_size = sizeof error,
      .code = TEXT("unseen"),
      .message = TEXT("there is nothing to see"),
      .retry_after_ms = -1,
      .no_effect = contains(context->host->args_json(context), STR("\"nothing\"")) ? 1U : 0U,
  };
  context->host->set_error(context, &error);
  return STEPD_RETRY;
}

/* This workflow function runs `keep` in its first turn, and returns the word of that result. */
static stepd_outcome plan(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  stepd_str turn;
  if (host->workflow_turn(context, &turn) != STEPD_OK) {
    return fail(context, STEPD_REFUSED, STR("no_turn"), STR("there is no turn"), STR(""));
  }
  const stepd_str result = word_in(turn);
  if (result.ptr != NULL) {
    const stepd_str output[] = {TEXT("{\"word\":"), result, TEXT("}")};
    return succeed(context, output, LENGTH(output));
  }
  if (!contains(turn, STR("\"operations\":0"))) {
    host->set_workflow_answer(context, STR("{}"));
    return STEPD_SUSPENDED;
  }
  const stepd_str parts[] = {
      TEXT("{\"start\":[{\"name\":\"it\",\"digest\":\"1\",\"step\":\"" PLUGIN_ID
           ".keep\",\"args\":"),
      host->args_json(context), TEXT("}]}")};
  const stepd_str answer = joined(parts, LENGTH(parts));
  if (answer.ptr == NULL) return STEPD_RETRY;
  const stepd_status status = host->set_workflow_answer(context, answer);
  free((char*)answer.ptr);
  return status == STEPD_OK ? STEPD_SUSPENDED : STEPD_RETRY;
}

static stepd_outcome request(void* self, stepd_context* context) {
  (void)self;
  const stepd_call* const call = context->host->call(context);
  const int is_set = STEPD_HAS(call, step_timeout_ms) && call->step_timeout_ms != 0;
  const long timeout = is_set ? call->step_timeout_ms + 1000 : 7000;
  char digits[24];
  const int length = snprintf(digits, sizeof digits, "%ld", timeout);
  return succeed_with(context, (stepd_str){digits, (size_t)length});
}

static stepd_outcome say(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  if (STEPD_HAS_FUNCTION(host, stream)) host->stream(context, host->args_json(context));
  return STEPD_SUCCEEDED;
}

static stepd_outcome outermost(void* self, stepd_context* context) {
  (void)self;
  const stepd_call* const call = context->host->call(context);
  const int is_body = STEPD_HAS(call, outermost_job_id) && call->outermost_job_id.len != 0;
  const stepd_str job = is_body ? call->outermost_job_id : call->job_id;
  const stepd_str parts[] = {TEXT("{\"word\":\""), job, TEXT("\"}")};
  return succeed(context, parts, LENGTH(parts));
}

static int make_folder(stepd_str parent, const char* name) {
  char path[PATH_MAX];
  snprintf(path, sizeof path, "%.*s/%s", (int)parent.len, parent.ptr, name);
  return mkdir(path, 0700) == 0;
}

static stepd_outcome hand_on(void* self, stepd_context* context) {
  (void)self;
  const stepd_host_calls* const host = context->host;
  stepd_str text;
  if (host->scratch(context, &text) != STEPD_OK || !make_folder(text, "made")) return STEPD_RETRY;
  if (host->files(context, &text) != STEPD_OK || !make_folder(text, PLUGIN_ID)) return STEPD_RETRY;
  const stepd_str parts[] = {
      TEXT("{\"name\":\"" PLUGIN_ID "\",\"steps\":[{\"id\":\"it\",\"step\":\"" PLUGIN_ID
           ".keep\",\"args\":"),
      host->args_json(context), TEXT("}]}")};
  const stepd_str job = joined(parts, LENGTH(parts));
  if (job.ptr == NULL) return STEPD_RETRY;
  const stepd_status status = host->submit(context, job, &text);
  free((char*)job.ptr);
  if (status != STEPD_OK) return STEPD_RETRY;
  const stepd_str output[] = {TEXT("{\"word\":\""), host->call(context)->first_job_id, TEXT("\"}")};
  return succeed(context, output, LENGTH(output));
}

static stepd_status init(const stepd_host* host, stepd_str config_json,
                         void (*refuse_it)(void* refusal, stepd_str message), void* refusal) {
  if (config_json.len == 0) {
    refuse_it(refusal, STR("it was given no configuration"));
    return STEPD_INVALID;
  }
  the_host = host;
  return STEPD_OK;
}

static stepd_status quiesce(int64_t budget_ms) {
  (void)budget_ms;
  the_host->log(the_host, STEPD_LOG_INFO, STR(PLUGIN_ID " is quiet"));
  return STEPD_OK;
}

static const stepd_retry_policy soon = {
    .struct_size = sizeof soon,
    .attempts_max = 5,
    .initial_ms = 10,
    .max_ms = -1,
    .multiplier_milli = -1,
    .jitter_permille = -1,
};

static const stepd_retry_policy once = {
    .struct_size = sizeof once,
    .attempts_max = 1,
    .initial_ms = -1,
    .max_ms = -1,
    .multiplier_milli = -1,
    .jitter_permille = -1,
};

static const stepd_str reading[] = {TEXT("read")};

#define STEP(NAME, ...)                                                            \
  {                                                                                \
    .struct_size = sizeof(stepd_step), .type = TEXT(PLUGIN_ID NAME), .version = 1, \
    .accepts_from = 1, .defaults = TEXT("1.4"), __VA_ARGS__                        \
  }
#define NO_ARGS .args_schema = TEXT("{\"type\":\"object\",\"additionalProperties\":false}")

#define HEARS(TYPE, FLAGS) \
  { .struct_size = sizeof(stepd_hears), .flags = FLAGS, .type = TEXT(TYPE) }

static const stepd_hears told = HEARS(PLUGIN_ID ".told", 0);
static const stepd_hears begin = HEARS(PLUGIN_ID ".begin", STEPD_HEARS_STARTS);
static const stepd_hears heard = HEARS(PLUGIN_ID ".heard", STEPD_HEARS_JOINS);
static const stepd_hears fault =
    HEARS("fault:" PLUGIN_ID ".told", STEPD_HEARS_JOINS | STEPD_HEARS_ONLY_THERE);
static const stepd_hears* const of_listen[] = {&told};
static const stepd_hears* const of_talk[] = {&begin, &heard, &fault};

#define WORD_ARGS                                                             \
  .args_schema = TEXT(                                                        \
      "{\"type\":\"object\",\"properties\":{\"word\":{\"type\":\"string\"}}," \
      "\"required\":[\"word\"]}")

static const stepd_step all[] = {
    STEP(".keep", .kind = STEPD_KIND_SAGA,
         .args_schema = TEXT("{\"type\":\"object\",\"properties\":{\"word\":{\"type\":\"string\"},"
                             "\"in_doubt\":{\"type\":\"boolean\",\"default\":false}},"
                             "\"required\":[\"word\"],\"additionalProperties\":false}"),
         .retry = &soon, .execute = keep, .compensate = let_go, .probe = was_kept),
    STEP(".try_again", NO_ARGS, .retry = &soon, .execute = try_again),
    STEP(".wait", NO_ARGS, .execute = wait_often),
    STEP(".split", .kind = STEPD_KIND_SAGA, NO_ARGS, .execute = split, .compensate = join),
    STEP(".refuse", NO_ARGS, .execute = refuse),
    STEP(".linger",
         .args_schema = TEXT("{\"type\":\"object\",\"properties\":{\"number\":{\"type\":"
                             "\"integer\",\"minimum\":0,\"maximum\":1000000}},"
                             "\"required\":[\"number\"],\"additionalProperties\":false}"),
         .timeout_ms = 3600000, .execute = linger),
    STEP(".tell", WORD_ARGS, .execute = tell),
    STEP(".listen", WORD_ARGS, .execute = listen, .hears_count = LENGTH(of_listen),
         .hears = of_listen),
    STEP(".talk", .execute = talk, .is_message_saga = 1, .hears_count = LENGTH(of_talk),
         .hears = of_talk),
    STEP(".look", WORD_ARGS, .retry = &once, .execute = look, .read_only = 1,
         .read_only_argument = TEXT("word"), .read_only_value_count = LENGTH(reading),
         .read_only_values = reading),
    STEP(".plan", WORD_ARGS, .execute = plan, .is_workflow = 1),
    STEP(".outermost", NO_ARGS, .execute = outermost),
    STEP(".request", NO_ARGS, .execute = request, .request_timeout_ms = 7000,
         .request_flags = STEPD_REQUESTS_BARRIER),
    STEP(".say", WORD_ARGS, .execute = say),
    STEP(".hand_on", WORD_ARGS, .execute = hand_on, .outage_ms = 7000,
         .settings_json = TEXT("{\"priority\":3}"))};

static const stepd_step* const steps[] = {&all[0],  &all[1],  &all[2],  &all[3],  &all[4],
                                          &all[5],  &all[6],  &all[7],  &all[8],  &all[9],
                                          &all[10], &all[11], &all[12], &all[13], &all[14]};

static const stepd_plugin plugin = {
    .struct_size = sizeof plugin,
    .abi_minor_needed = 7,
    .id = TEXT(PLUGIN_ID),
    .version = TEXT("1.0.0"),
    .sdk = TEXT("plain C"),
    .step_count = LENGTH(steps),
    .steps = steps,
    .init = init,
    .quiesce = quiesce,
};

STEPD_NOTE(PLUGIN_ID, "1.0.0", 7U);

const stepd_plugin* stepd_plugin_v1(void) { return &plugin; }
