/* The stepd plugin ABI, major 1: plain C, so that any compiler, C++ library or Boost version may
 * build a plugin that loads into any later stepd of the same major.
 *
 * 1.7 is frozen: whatever it declares keeps its place, its type and its meaning. A later minor
 * version only appends: behind the last field of a struct, and new names.
 *
 * Rules of the boundary
 *  - The plugin exports one symbol, stepd_plugin_v1. It is pure: no threads, no I/O, and the same
 *    static data however often, and on whatever thread, it is asked.
 *  - Every struct begins with struct_size, set by whoever filled it; `reserved` is 0. Every host
 *    has all functions of 1.0. A later field is there when STEPD_HAS says so, a later function
 *    when STEPD_HAS_FUNCTION does; what a plugin may leave out is NULL.
 *  - Text is UTF-8 and borrowed; it is JSON where the name says so, and any bytes where it says
 *    bytes. Neither side frees the other's memory. What the host hands in stays valid until the
 *    callback returns; what the plugin hands out is copied before the host function returns.
 *  - No exception crosses. Functions marked [any thread] may be called from several threads, also
 *    at the same time, from the start of a call until its callback returns.
 *  - A plugin may run in several processes, and on several machines, at once: what its calls share
 *    is kept outside of it.
 *  - A plugin leaves process-wide state alone: signals, working directory, locale, umask, exit.
 */
#ifndef STEPD_PLUGIN_H
#define STEPD_PLUGIN_H

#include <stddef.h>
#include <stdint.h>

#if !defined(__linux__) || !defined(__LP64__)
#error "the stepd plugin ABI, major 1, is defined for 64-bit Linux"
#endif

#ifdef __cplusplus
#define STEPD_NOEXCEPT noexcept
extern "C" {
#else
#define STEPD_NOEXCEPT
#endif

#define STEPD_ABI_MAJOR 1u
#define STEPD_ABI_MINOR 7u /* raised by the first thing that is appended to a frozen version */

#define STEPD_EXPORT __attribute__((visibility("default"), used))

/* True when the other side's struct reaches as far as this field. */
#define STEPD_HAS(object, field) \
  ((object)->struct_size >= offsetof(__typeof__(*(object)), field) + sizeof((object)->field))
/* The same for a function: it must also be there. */
#define STEPD_HAS_FUNCTION(object, field) (STEPD_HAS(object, field) && (object)->field)

/* Borrowed UTF-8 bytes, not always NUL-terminated. {NULL, 0} is "absent" where that matters. */
typedef struct stepd_str {
  const char* ptr; /* NULL: absent */
  size_t len;      /* in bytes */
} stepd_str;

/* What a host function answers. Below zero, also by a number that is not listed here, it has done
 * nothing that counts, and may be asked again. */
typedef int32_t stepd_status;
#define STEPD_OK 0
#define STEPD_NONE 1       /* what was asked for is not there */
#define STEPD_TIMED_OUT 2  /* the wait that was asked about ended because its time was up */
#define STEPD_INVALID (-1) /* an argument is wrong, or this is not the time for this function */
#define STEPD_FENCED (-2)  /* the call is over or its host lost the job: change nothing outside */
#define STEPD_STOPPED (-3) /* the call was asked to stop while the function waited */
#define STEPD_TOO_BIG (-4) /* over the host's limit */
#define STEPD_UNAVAILABLE (-5) /* not now (the disk is full, say): try later */
#define STEPD_UNSUPPORTED (-6) /* this host does not offer the function */

/* What a callback returns. A value that the host does not know in this phase parks the step. */
typedef int32_t stepd_outcome;
#define STEPD_SUCCEEDED 0 /* done; in a probe: it took effect */
#define STEPD_RETRY 1     /* did not work, may work later */
#define STEPD_REFUSED 2   /* not in a probe: will never work, and this call took no effect */
#define STEPD_FAILED 3    /* not in a probe: will never work, and may have taken effect */
#define STEPD_SUSPENDED 4 /* not finished: go on when what was asked for with suspend_* happens */
#define STEPD_EFFECT_UNKNOWN 5 /* may or may not have taken effect; in a probe: still unknown */
#define STEPD_CANCELLED 6      /* stopped because it was asked to */
#define STEPD_NO_EFFECT 7      /* probe only: it took no effect */

#define STEPD_PHASE_EXECUTE 0
#define STEPD_PHASE_PROBE 1
#define STEPD_PHASE_COMPENSATE 2

#define STEPD_KIND_PLAIN 0
#define STEPD_KIND_SAGA 1

/* How a message saga hears a type of messages. */
#define STEPD_HEARS_STARTS 1u     /* one begins an instance where there is none */
#define STEPD_HEARS_JOINS 2u      /* one goes to the instance that is there */
#define STEPD_HEARS_RESTARTS 4u   /* one begins another instance where one has ended */
#define STEPD_HEARS_ONLY_THERE 8u /* where there is no instance, it is nobody's business */

/* What a step type says about the requests that it sends. */
#define STEPD_REQUESTS_CONFIGURABLE 1u /* the plugin's setting `timeout` replaces their timeout */
#define STEPD_REQUESTS_BARRIER 2u      /* the service ignores a repeated or late one */

#define STEPD_LOG_DEBUG 0
#define STEPD_LOG_INFO 1
#define STEPD_LOG_WARNING 2
#define STEPD_LOG_ERROR 3

typedef struct stepd_context stepd_context; /* one call of one step */

/* The facts of a call, the same for as long as it lasts. */
typedef struct stepd_call {
  uint32_t struct_size;      /* its size where it was filled */
  int32_t phase;             /* STEPD_PHASE_* */
  stepd_str tenant;          /* whose job it is */
  stepd_str job_id;          /* a UUID */
  stepd_str job_name;        /* empty: none */
  stepd_str step_id;         /* unique within the job */
  stepd_str step_type;       /* "bank.transfer_out" */
  uint32_t step_version;     /* the one that the step was recorded with */
  uint32_t attempt;          /* charged to the retry policy, from 1 */
  uint32_t attempts_max;     /* 0: without end */
  uint32_t outcome_unknown;  /* 1: how the call before this one ended is not known */
  uint64_t call;             /* increases within the job */
  uint64_t fencing_token;    /* never decreases for a job; a higher one has replaced a lower one */
  int64_t deadline_unix_ms;  /* 0: none */
  stepd_str idempotency_key; /* the same for every call of this phase of this step */
  stepd_str execute_key;     /* the idempotency key of the execute phase */
  /* end of 1.0 */

  stepd_str traceparent; /* W3C Trace Context, of this call's span; empty: traces are off */
  /* end of 1.1 */

  stepd_str tracestate; /* the one that came with the job's traceparent; empty: none */
  /* end of 1.2 */

  stepd_str outermost_job_id; /* in a body, the job that was submitted; empty: it is job_id */
  /* end of 1.4 */

  int64_t step_timeout_ms; /* the timeout that the job sets for this call; 0: it sets none */
  /* end of 1.5 */

  stepd_str first_job_id; /* the job that was submitted first: the same through all its resumes */
  /* end of 1.7 */
} stepd_call;

/* Why a step did not succeed; built by the plugin, copied by the host. */
typedef struct stepd_error {
  uint32_t struct_size;   /* its size where it was filled */
  uint32_t reserved;      /* 0 */
  stepd_str code;         /* stable and machine-readable: "account_closed" */
  stepd_str message;      /* for a person: the thing, the fact, the remedy */
  stepd_str details_json; /* an object, or absent */
  int64_t retry_after_ms; /* the next attempt comes no sooner than this; -1: as the policy says */
  /* end of 1.2 */

  /* 1, with STEPD_RETRY from execute: this call took no effect. What an earlier call may have done
   * stays possible. */
  uint32_t no_effect;
  uint32_t reserved_2; /* 0 */
} stepd_error;

/* What a call wants published; built by the plugin, copied by the host. What is absent or empty is
 * not set. */
typedef struct stepd_message {
  uint32_t struct_size;  /* its size where it was filled */
  uint32_t reserved;     /* 0 */
  stepd_str name;        /* the step's own for it: the same in every call, so that it is one */
  stepd_str type;        /* "site.register_user": lower case words with dots between them */
  stepd_str id;          /* one message of the tenant; not set: made of the name, or new */
  stepd_str correlation; /* finds the instance of a saga; not set: that of its
                          saga or letter, else the id */
  stepd_str to;          /* the one subscriber that gets it; not set: all that hear the type */
  stepd_str body_json;   /* an object */
  /* end of 1.1 */

  stepd_str headers_json; /* an object of at most 64 KiB */
  /* end of 1.2 */
} stepd_message;

/* What the host offers to a call. All functions [any thread]. What is written through a pointer is
 * written with STEPD_OK alone, and *refusal with STEPD_INVALID. */
typedef struct stepd_host_calls {
  uint32_t struct_size; /* its size where it was filled */
  uint32_t abi_minor;   /* the host's */

  /* What the call is about. */
  const stepd_call* (*call)(stepd_context*);
  /* The step's arguments, an object. */
  stepd_str (*args_json)(stepd_context*);
  /* The output of a step that precedes this one; STEPD_NONE if it has none (it was skipped). */
  stepd_status (*output_of)(stepd_context*, stepd_str step_id, stepd_str* json);
  /* Probe and compensate: what execute returned; STEPD_NONE when that is not known. */
  stepd_status (*own_output)(stepd_context*, stepd_str* json);
  /* A value of this plugin's configuration by its key; strings bare, everything else as JSON. */
  stepd_status (*config)(stepd_context*, stepd_str key, stepd_str* value);
  /* The host's wall clock: what suspend_until is measured by, also where time is played. */
  int64_t (*now_unix_ms)(stepd_context*);

  /* Kept on disk: STEPD_OK means it is there. A phase reads its own and, to undo, execute's. */
  stepd_status (*checkpoint_load)(stepd_context*, int32_t phase, stepd_str* bytes);
  /* Replaces the one before, and commits the call's jobs, children and messages so far. */
  stepd_status (*checkpoint_save)(stepd_context*, stepd_str bytes);
  /* The same, but together with a success or a suspension of this call, or not at all. */
  stepd_status (*checkpoint_with_answer)(stepd_context*, stepd_str bytes);
  /* NONE: nothing was saved under the key. */
  stepd_status (*memo_load)(stepd_context*, int32_t phase, stepd_str key, stepd_str* bytes);
  /* The first write of a key wins; a later one answers STEPD_NONE and changes nothing. */
  stepd_status (*memo_save)(stepd_context*, stepd_str key, stepd_str bytes);

  /* The answer. set_output and set_error may be called again; the last one counts. An output the
   * host did not take (TOO_BIG, or INVALID: no JSON) parks a step that says STEPD_SUCCEEDED. */
  stepd_status (*set_output)(stepd_context*, stepd_str json);
  /* Why the call does not succeed. */
  stepd_status (*set_error)(stepd_context*, const stepd_error*);

  /* Signs of life. */
  stepd_status (*heartbeat)(stepd_context*);
  /* How much is done, in thousandths, and what it is at. */
  stepd_status (*progress)(stepd_context*, uint32_t permille, stepd_str note);
  /* The event, and an object of what belongs to it, or absent. */
  void (*log)(stepd_context*, int32_t level, stepd_str message, stepd_str fields_json);
  /* 1: end soon, or be ended. */
  uint32_t (*stop_requested)(stepd_context*);
  /* Readable once the call is asked to stop; the host's: do not read or close it. -1: none. */
  int (*stop_fd)(stepd_context*);
  /* Until the call's time-out or the job's deadline, whichever is first; INT64_MAX: neither. */
  int64_t (*time_left_ms)(stepd_context*);
  /* Waits on the steady clock; STEPD_STOPPED when the call is asked to stop meanwhile. */
  stepd_status (*sleep_ms)(stepd_context*, int64_t);

  /* Ask for one or more of these, then return STEPD_SUSPENDED: the first to happen ends the wait.
   * Of several times the earliest counts. A host of 1.0 waits for one key or name: UNSUPPORTED for
   * a second one. */
  stepd_status (*suspend_until)(stepd_context*, int64_t unix_ms);
  /* The same, from now on. */
  stepd_status (*suspend_for)(stepd_context*, int64_t ms);
  /* As suspend_for, and its end is kept under the name: wait_result answers TIMED_OUT then. */
  stepd_status (*suspend_named)(stepd_context*, stepd_str name, int64_t ms);
  /* timeout_ms -1: for as long as it takes. The host keeps how the wait ends: see wait_result. */
  stepd_status (*suspend_for_event)(stepd_context*, stepd_str event_key, int64_t timeout_ms);
  /* How this phase's wait number `index` (from 0) of those for the key ended, the same for every
   * later call: OK and {"id", "key", "data", "at_unix_ms"}; TIMED_OUT; NONE: it has not ended. */
  stepd_status (*wait_result)(stepd_context*, stepd_str key, uint32_t index, stepd_str* json);
  /* On disk once it answers OK, and given to the oldest wait for the key. The id makes it one event
   * however often it is sent; NONE: the id names an event of other content already. */
  stepd_status (*send_event)(stepd_context*, stepd_str id, stepd_str key, stepd_str data_json);

  /* Starts a job, together with this call's next checkpoint, its success or its suspension, and
   * otherwise not. A key names one job of the step, the first, and does not begin with "undo:";
   * INVALID: *refusal says why. */
  stepd_status (*spawn)(stepd_context*, stepd_str child_key, stepd_str job_json,
                        stepd_str* refusal);
  /* {"key", "job", "number", "state", "output", "error"}, the last three null until it has settled;
   * NONE: the step has started none of this key, or not on disk yet. */
  stepd_status (*child_result)(stepd_context*, stepd_str child_key, stepd_str* json);
  /* A list of up to 100 jobs as child_result tells them, in the order in which they settled, from
   * number after + 1 on. */
  stepd_status (*settled_children)(stepd_context*, uint32_t after, stepd_str* json);
  /* 1: jobs that the step has started, this call's among them, have not all settled. */
  uint32_t (*children_open)(stepd_context*);
  /* Like the suspensions above: until all of them have settled. */
  stepd_status (*suspend_for_children)(stepd_context*);
  /* Until more of them than the number seen have settled. */
  stepd_status (*suspend_for_another_child)(stepd_context*, uint32_t seen);
  /* Compensate only. Undoes the job that execute has started under the key: a job of its own, which
   * starts together with a success or a suspension of this call and is one of the step's jobs then.
   * OK also when it is being undone already; NONE: it did not succeed, or nothing that it did can
   * be undone; INVALID: *refusal says why it cannot be, or what is wrong. */
  stepd_status (*undo_child)(stepd_context*, stepd_str child_key, stepd_str* refusal);
  /* As child_result, of the job that undoes that one, whoever asked for it: undone once its state
   * is "compensated". NONE: there is none, or not on disk yet. */
  stepd_status (*child_undo)(stepd_context*, stepd_str child_key, stepd_str* json);

  /* Anything else, by name and revision: "stepd.metrics/1". NULL: not offered. */
  const void* (*extension)(stepd_context*, const char* name);
  /* end of 1.0 */

  /* The message that this call is about: {"id", "type", "correlation", "body", "at_unix_ms"}. A
   * time-out of a message saga has the type "timeout:NAME" and a null body, and null is also the
   * body in a job of several steps, whose arguments have it. From 1.2 on there is also
   * "headers", if the message has any. NONE: the call is about none. */
  stepd_status (*letter)(stepd_context*, stepd_str* json);
  /* Publishes a message with this call's next checkpoint, its success or its suspension. Of several
   * with one name the first counts. One without a name does not leave with a mere suspension,
   * because a step that suspends is called again; a message saga is not, and there it
   * does. Not in a probe. INVALID: *refusal says why. */
  stepd_status (*publish)(stepd_context*, const stepd_message*, stepd_str* refusal);
  /* Message sagas only: a letter of the type "timeout:NAME" comes after so many milliseconds, if
   * the instance is still there. Takes the place of the one before of this name; -1 cancels that.
   * TOO_BIG: the instance would have too many. */
  stepd_status (*set_timeout)(stepd_context*, stepd_str name, int64_t ms);
  /* end of 1.2 */

  /* The turn of a workflow function, with its whole history: an object as described in
   * docs/reference/workflow-protocol.md. NONE: the call is not of a workflow function. */
  stepd_status (*workflow_turn)(stepd_context*, stepd_str* json);
  /* The function's answer to that turn, an object; the last one counts. With it, STEPD_SUSPENDED
   * needs no suspend function. INVALID: it is no object, or the call has no turn. */
  stepd_status (*set_workflow_answer)(stepd_context*, stepd_str json);
  /* end of 1.5 */

  /* Sends a JSON value to those who follow the submitted job, and does not wait for them. INVALID:
   * it is not JSON of at most 64 KiB, and they get a gap in its place. */
  stepd_status (*stream)(stepd_context*, stepd_str chunk_json);
  /* end of 1.6 */

  /* The absolute path of a folder for this call alone, which is created at the first request. The
   * host deletes it when the call ends, also by a crash. UNAVAILABLE: it cannot be created. */
  stepd_status (*scratch)(stepd_context*, stepd_str* path);
  /* The absolute path of the folder `job.files`, which is created if it is missing. INVALID: there
   * is none, and *path says why. */
  stepd_status (*files)(stepd_context*, stepd_str* path);
  /* Submits an independent job with this call's next checkpoint or its success. Not in a probe,
   * a message saga or a workflow function. INVALID: *refusal says why. */
  stepd_status (*submit)(stepd_context*, stepd_str job_json, stepd_str* refusal);
  /* end of 1.7 */
} stepd_host_calls;

/* What a step asks its host by, and answers by. */
struct stepd_context {
  const stepd_host_calls* host; /* never NULL */
  /* the rest is the host's */
};

/* How often and when the host tries again. */
typedef struct stepd_retry_policy {
  uint32_t struct_size;     /* its size where it was filled */
  uint32_t attempts_max;    /* 0: not set here */
  int64_t initial_ms;       /* -1: not set here; likewise below */
  int64_t max_ms;           /* no wait is longer */
  int32_t multiplier_milli; /* 2000 doubles */
  int32_t jitter_permille;  /* of each wait, by chance */
} stepd_retry_policy;

/* A type of messages that a step type hears. */
typedef struct stepd_hears {
  uint32_t struct_size;  /* its size where it was filled */
  uint32_t flags;        /* STEPD_HEARS_* of a message saga; 0 of any other step type */
  stepd_str type;        /* "site.register_user"; "fault:site.register_user": one was given up */
  stepd_str body_schema; /* JSON Schema 2020-12 of their bodies, an object; may be absent */
  /* Of a message saga: where in the body the correlation id stands, a JSON pointer; absent: it is
   * the message's own. */
  stepd_str named_by;
  /* Absent, or the message goes to every instance whose state, a JSON pointer says where, has the
   * value that named_by finds in the body; the flags are then STEPD_HEARS_JOINS. */
  stepd_str observed_in;
} stepd_hears;

/* One step type. Constant once stepd_plugin_v1 has returned. */
typedef struct stepd_step {
  uint32_t struct_size;    /* its size where it was filled */
  int32_t kind;            /* STEPD_KIND_* */
  stepd_str type;          /* "bank.transfer_out": lower case words, a dot, lower case words */
  uint32_t version;        /* raised when arguments or checkpoints change their meaning */
  uint32_t accepts_from;   /* takes over steps recorded with a version in [accepts_from, version] */
  stepd_str title;         /* a name for people */
  stepd_str description;   /* what it does, for people */
  stepd_str args_schema;   /* JSON Schema 2020-12, an object */
  stepd_str output_schema; /* likewise, of anything */
  const stepd_retry_policy* retry;            /* NULL: the host's default */
  const stepd_retry_policy* compensate_retry; /* likewise */
  int64_t timeout_ms;                         /* of one call; 0: none of its own; likewise below */
  int64_t heartbeat_ms;                       /* the call is silent for longer: timed out */
  int64_t compensate_timeout_ms;              /* of one call of compensate */
  void* self;                                 /* handed back to the callbacks */
  /* Callbacks come on any thread, several at once. Two for one step of one job overlap only where a
   * host has lost the job and does not know it yet: the fencing token tells old from new. */
  stepd_outcome (*execute)(void* self, stepd_context*);
  stepd_outcome (*compensate)(void* self, stepd_context*); /* STEPD_KIND_SAGA */
  stepd_outcome (*probe)(void* self, stepd_context*);      /* did it take effect? may be NULL */
  uint32_t not_repeatable; /* 1: without an answer from probe, a step in doubt parks */
  uint32_t reserved;       /* 0 */
  /* end of 1.0 */

  /* A step type that hears something gets a job of one step for each message, with its body as
   * arguments. A message saga has one job for each of its instances, named by the correlation id:
   * its execute is called for each letter in turn and returns STEPD_SUSPENDED for the next one or
   * STEPD_SUCCEEDED for the end of the instance. Its state is its checkpoint, saved by
   * checkpoint_with_answer; it asks for no suspension, no job, no memo and no other checkpoint. */
  uint32_t is_message_saga;        /* 1: it is one, of STEPD_KIND_PLAIN */
  uint32_t hears_count;            /* of `hears` */
  const stepd_hears* const* hears; /* each type once */
  /* end of 1.2 */

  /* A call of execute that only reads takes no effect, however it ends. With read_only_argument,
   * that holds only if the argument of this name is one of the strings in read_only_values, after
   * the defaults of args_schema are filled in. */
  uint32_t read_only;                /* 1: execute only reads */
  uint32_t read_only_value_count;    /* of `read_only_values`; 0 without an argument */
  stepd_str read_only_argument;      /* "method"; absent: it always only reads */
  const stepd_str* read_only_values; /* "GET", without quotes */

  /* The execute of a workflow function reads workflow_turn and answers by set_workflow_answer. It
   * saves no checkpoint, starts no job and publishes nothing, and the host compensates it. A plugin
   * that has one needs the minor version 3. */
  uint32_t is_workflow; /* 1: it is one, of STEPD_KIND_PLAIN, without probe, hears or read_only */
  uint32_t reserved_2;  /* 0 */
  /* end of 1.4 */

  /* Its calls send requests, on which a service may work so long after a hang-up. A rollback and an
   * orderly stop let such a call finish. */
  int64_t request_timeout_ms; /* 0: it sends none */
  uint32_t request_flags;     /* STEPD_REQUESTS_* */
  uint32_t reserved_3;        /* 0 */
  /* end of 1.5 */

  /* A call goes on for at most so long while stepd or its database is out of reach, and is repeated
   * only afterwards if its process has died. */
  int64_t outage_ms; /* 0: not stated */

  /* It is "1.4" or absent, and has no effect. A host of release 1.4 gives a saga step only five
   * attempts if it is absent. */
  stepd_str defaults;

  /* An object, or absent. `limit` has the fields of a limit on its calls. A job whose only step it
   * is gets `queue`, `priority`, `tags` and `runs_on`, unless it states them. `queue` is a name, or
   * has the fields of a queue. A plugin that states any of them needs the minor version 7. */
  stepd_str settings_json;
  /* end of 1.7 */
} stepd_step;

/* The host as a whole, for init; it and what it hands out live as long as the process. Its
 * functions may be called on any thread, also outside of calls. */
typedef struct stepd_host {
  uint32_t struct_size; /* its size where it was filled */
  uint32_t abi_minor;   /* the host's */
  stepd_str name;       /* "stepd" */
  stepd_str version;    /* the host's */
  /* One line of the host's log; level is STEPD_LOG_*. */
  void (*log)(const struct stepd_host*, int32_t level, stepd_str message);
  /* As for a call; NULL: not offered. */
  const void* (*extension)(const struct stepd_host*, const char* name);
} stepd_host;

/* What a plugin offers. Constant once stepd_plugin_v1 has returned. */
typedef struct stepd_plugin {
  uint32_t struct_size;           /* its size where it was filled */
  uint32_t abi_minor_needed;      /* the host refuses the plugin when this is above its own */
  stepd_str id;                   /* "demo.bank" */
  stepd_str version;              /* "2.1.0" */
  stepd_str sdk;                  /* what it was built with; for bug reports only */
  uint32_t step_count;            /* of `steps` */
  uint32_t reserved;              /* 0 */
  const stepd_step* const* steps; /* pointers, because a later stepd_step may be larger */
  /* Once in each process of the plugin, on any thread, before its first call; for 10 s at most.
   * Below zero: it does not start; refuse copies why. May be NULL. */
  stepd_status (*init)(const stepd_host*, stepd_str config_json,
                       void (*refuse)(void* refusal, stepd_str message), void* refusal);
  /* On any thread, after the last call: join your threads within the budget. A process may also end
   * without it. May be NULL; then the plugin has no threads of its own, and its process ends when
   * no call has come for a while. */
  stepd_status (*quiesce)(int64_t budget_ms);
  /* For what a later host asks for by name, as pure as stepd_plugin_v1; NULL: not offered. May be
   * NULL itself. */
  const void* (*extension)(const char* name);
  /* end of 1.0 */
} stepd_plugin;

/* The name of an extension: the step types of the plugin follow from its configuration. A plugin
 * that has none without it needs the minor version 1. */
#define STEPD_BY_CONFIGURATION "stepd.by_configuration/1"
/* What stepd_plugin.extension gives for STEPD_BY_CONFIGURATION. */
typedef struct stepd_by_configuration {
  uint32_t struct_size; /* its size where it was filled */
  uint32_t reserved;    /* 0 */
  /* The plugin as it is with this configuration, in place of what stepd_plugin_v1 says: of the same
   * id and version, with any number of steps. As pure as that; asked in each process of the plugin
   * before init, never by two threads at once. NULL: it cannot be used, and init will say why. */
  const stepd_plugin* (*describe)(stepd_str config_json);
} stepd_by_configuration;

/* The one exported symbol; NULL when the plugin could not describe itself. */
STEPD_EXPORT const stepd_plugin* stepd_plugin_v1(void) STEPD_NOEXCEPT;

/* An ELF note in section .note.stepd, so that a file can be judged before any of it runs. */
#define STEPD_NOTE_TYPE 1u
#define STEPD_NOTE_NAME "stepd"
/* What the note says; both texts end in a zero. */
struct stepd_note_description {
  uint32_t abi_major;        /* STEPD_ABI_MAJOR */
  uint32_t abi_minor_needed; /* as in stepd_plugin */
  char id[64];               /* as in stepd_plugin; the rest is zeros */
  char version[32];          /* likewise */
};
/* The note as the ELF format wants it; STEPD_NOTE writes one. */
struct stepd_note {
  uint32_t name_size;                        /* 6 */
  uint32_t description_size;                 /* of `description` */
  uint32_t type;                             /* STEPD_NOTE_TYPE */
  char name[8];                              /* "stepd", padded */
  struct stepd_note_description description; /* what it says */
};

/* Once per plugin, with the texts of its stepd_plugin. */
#define STEPD_NOTE(ID, VERSION, ABI_MINOR_NEEDED)                            \
  __attribute__((section(".note.stepd"), used,                               \
                 aligned(4))) static const struct stepd_note stepd_note_ = { \
      6,                                                                     \
      sizeof(struct stepd_note_description),                                 \
      STEPD_NOTE_TYPE,                                                       \
      STEPD_NOTE_NAME,                                                       \
      {STEPD_ABI_MAJOR, ABI_MINOR_NEEDED, ID, VERSION}}

#ifdef __cplusplus
}
#endif
#endif
