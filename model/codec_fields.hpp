#pragma once

#include "model/catalogue.hpp"
#include "model/codec_bytes.hpp"
#include "model/definition.hpp"
#include "model/message.hpp"
#include "model/usage.hpp"
#include "model/wait.hpp"

/// How definitions, and what journal entries and messages share, are laid out; for the codecs. The
/// order of fields is the format: a change here is a new format version. Each struct is taken apart
/// by name, so that a field added to it does not compile until it has its place on record.
namespace stepd::engine {

template <class A>
void fields(A& archive, typename A::template Field<RetryOverrides> overrides) {
  auto& [attempts_max, initial, max, multiplier, jitter] = overrides;
  archive.optionals(attempts_max, initial, max, multiplier, jitter);
}

/// Policies are kept as what differs from this one. It belongs to the format and stays as it is
/// when the host's defaults change.
inline constexpr RetryPolicy policy_baseline{.attempts_max = 0,
                                             .initial = std::chrono::seconds(1),
                                             .max = std::chrono::minutes(5),
                                             .multiplier = 2.0,
                                             .jitter = 0.2};

template <class A>
void fields(A& archive, typename A::template Field<Usage> usage) {
  auto& [waited, ran, cpu, memory_kib] = usage;
  archive.optionals(waited, ran, cpu, memory_kib);
}

inline void fields(codec::Writer& writer, const RetryPolicy& policy) {
  const auto differing = [](const auto& value, const auto& baseline) {
    return value == baseline ? std::nullopt : std::optional(value);
  };
  const auto& [attempts_max, initial, max, multiplier, jitter] = policy;
  writer.optionals(differing(attempts_max, policy_baseline.attempts_max),
                   differing(initial, policy_baseline.initial), differing(max, policy_baseline.max),
                   differing(multiplier, policy_baseline.multiplier),
                   differing(jitter, policy_baseline.jitter));
}

inline void fields(codec::Reader& reader, RetryPolicy& policy) {
  RetryOverrides differing;
  reader(differing);
  policy = merged(policy_baseline, {}, differing);
}

template <class A>
void fields(A& archive, typename A::template Field<ReadOnly> read_only) {
  auto& [argument, values] = read_only;
  archive(argument, values);
}

template <class A>
void fields(A& archive, typename A::template Field<StepTypeSnapshot> snapshot) {
  auto& [version, kind, offers_probe, not_repeatable, retry, compensate_retry, timeout, heartbeat,
         compensate_timeout, build, read_only, is_function] = snapshot;
  archive(version, kind);
  archive.flags_and(build, offers_probe, not_repeatable);
  archive(retry, compensate_retry, timeout, heartbeat, compensate_timeout);
  archive.since(10, read_only);
  archive.since(13, is_function);
}

// In codec_flow.cpp.
void fields(codec::Writer& writer, const SharedFlow& flow);
void fields(codec::Reader& reader, SharedFlow& flow);

template <class A>
void fields(A& archive, typename A::template Field<StepDefinition> step) {
  auto& [id, type, args, args_have_references, after, pivot, retry, compensate_retry, timeout,
         heartbeat, compensate_timeout, snapshot, condition, flow, output_is_used, compensation,
         is_finally, runs_on, outage] = step;
  archive(id, type, args);
  archive.flags(args_have_references, pivot);
  archive(after, retry, compensate_retry);
  archive.optionals(timeout, heartbeat, compensate_timeout, snapshot);
  archive.since(8, condition, flow, output_is_used);
  archive.since(13, compensation);
  archive.since(14, is_finally);
  archive.since(18, runs_on);
  archive.since(22, outage);
}

template <class A>
void fields(A& archive, typename A::template Field<ParentLink> link) {
  auto& [job, step, key] = link;
  archive(job, step, key);
}

template <class A>
void fields(A& archive, typename A::template Field<JobDefinition> job) {
  // What later versions add stands behind the rest, where decode_definition looks for it.
  auto& [name, tenant, key, args, output, deadline, steps, priority, origin, parent, pin, message,
         transaction, submitter, trace, secrets, key_root, from_outbox, expressions, workflow, tags,
         scope, enclosure, args_template, message_body, admission, shares_values, dtm, is_own,
         has_stable_keys, runs_on, first_id, expected_errors, reads_first_id, escapes_insertions] =
      job;
  archive(name, tenant, key, args, output, deadline, steps);
}

template <class A>
void fields(A& archive, typename A::template Field<TraceLink> link) {
  auto& [trace_high, trace_low, span, sampled, state] = link;
  archive(trace_high, trace_low, span);
  archive.flags(sampled);
  archive.since(7, state);
}

template <class A>
void fields(A& archive, typename A::template Field<SecretUse> use) {
  auto& [step, pointer, name] = use;
  archive(step, pointer, name);
}

template <class A>
void fields(A& archive, typename A::template Field<KeptStep> kept) {
  auto& [step, job] = kept;
  archive(step, job);
}

template <class A>
void fields(A& archive, typename A::template Field<KeptOperations> kept) {
  auto& [step, count, relies_on, history] = kept;
  archive(step, count, relies_on, history);
}

template <class A>
void fields(A& archive, typename A::template Field<KeptIteration> kept) {
  auto& [index, output, is_left_out] = kept;
  archive(index, output, is_left_out);
}

template <class A>
void fields(A& archive, typename A::template Field<ContinuedBody> body) {
  auto& [key, origin, caught, is_in_doubt] = body;
  archive(key, origin, caught, is_in_doubt);
}

template <class A>
void fields(A& archive, typename A::template Field<ContinuedStep> continued) {
  auto& [step, key_root, first_index, previous, iterations, bodies, operations] = continued;
  archive(step, key_root, first_index, previous, iterations, bodies, operations);
}

template <class A>
void fields(A& archive, typename A::template Field<Resumption> resumption) {
  auto& [steps, entries] = resumption;
  archive(steps, entries);
}

template <class A>
void fields(A& archive, typename A::template Field<Origin> origin) {
  auto& [kind, job, from, kept, operations, resumption] = origin;
  archive(kind, job, from, kept);
  archive.since(17, operations);
  archive.since(18, resumption);
}

template <class A>
void fields(A& archive, typename A::template Field<Error> error) {
  auto& [code, message, details] = error;
  archive(code, message, details);
}

template <class A>
void fields(A& archive, typename A::template Field<Due> due) {
  auto& [at, span] = due;
  archive(at, span);
}

template <class A>
void fields(A& archive, typename A::template Field<PoolMember> member) {
  auto& [key, health, elsewhere] = member;
  archive(key.value, health);
}

template <class A>
void fields(A& archive, typename A::template Field<PoolWorkers> workers) {
  auto& [since, labels, unlabelled, members] = workers;
  archive(since, labels, unlabelled, members);
}

template <class A>
void fields(A& archive, typename A::template Field<ChildWait> wait) {
  auto& [until, seen] = wait;
  archive(until, seen);
}

template <class A>
void fields(A& archive, typename A::template Field<Wait> wait) {
  auto& [due, key, takes_event, children] = wait;
  archive.optionals(due, children);
  archive(key);
  archive.flags(takes_event);
}

template <class A>
void fields(A& archive, typename A::template Field<EventNumber> number) {
  auto& [value] = number;
  archive(value);
}

template <class A>
void fields(A& archive, typename A::template Field<TakenEvent> event) {
  auto& [number, id, key, data, at, damaged] = event;
  archive(number, id, key, data, at);
}

template <class A>
void fields(A& archive, typename A::template Field<RequestLink> link) {
  auto& [has_listener, caller] = link;
  archive(has_listener, caller);
}

template <class A>
void fields(A& archive, typename A::template Field<MessageLink> link) {
  auto& [id, type, correlation, subscriber, chain, instance, headers, replayed,
         is_function_instance, request] = link;
  archive(id, type, correlation, subscriber, chain);
  archive.flags(instance);
  archive.since(7, headers, replayed);
  archive.since(21, is_function_instance);
  archive.since(25, request);
}

template <class A>
void fields(A& archive, typename A::template Field<WorkflowLink> link) {
  auto& [name, version, args_schema] = link;
  archive(name, version, args_schema);
}

template <class A>
void fields(A& archive, typename A::template Field<CatchFilter> filter) {
  auto& [codes, in_doubt] = filter;
  archive(codes, in_doubt);
}

template <class A>
void fields(A& archive, typename A::template Field<TurnMark> mark) {
  auto& [operations, results_before, results_after, patches, discarded, is_typed] = mark;
  archive(operations, results_before, results_after, patches, discarded, is_typed);
}

template <class A>
void fields(A& archive, typename A::template Field<Enclosure> enclosure) {
  auto& [outermost, message, past_pivot, catches, is_cleanup, is_in_cleanup, times_out,
         precedes_finally, inherits_timeout, is_deferred, turn] = enclosure;
  archive(outermost, message, past_pivot, catches);
  archive.since(13, is_cleanup);
  archive.since(14, is_in_cleanup, times_out);
  archive.since(15, precedes_finally);
  archive.since(16, inherits_timeout);
  archive.since(17, is_deferred, turn);
}

template <class A>
void fields(A& archive, typename A::template Field<ScheduleLink> link) {
  auto& [name, scheduled_at, overlap, patient] = link;
  archive(name, scheduled_at, overlap, patient);
}

template <class A>
void fields(A& archive, typename A::template Field<HeldQueue> queue) {
  auto& [name, key] = queue;
  archive(name, key);
}

template <class A>
void fields(A& archive, typename A::template Field<Admission> admission) {
  auto& [run_at, delay, queue, schedule, inherited, schedule_above, place] = admission;
  archive(queue);
  archive.optionals(run_at, delay, schedule, inherited, schedule_above, place);
}

template <class A>
void fields(A& archive, typename A::template Field<TransactionLink> link) {
  auto& [database, check_after] = link;
  archive(database, check_after);
}

template <class A>
void fields(A& archive, typename A::template Field<Letter> letter) {
  auto& [number, id, type, correlation, body, at, chain, headers, keyed_by_id, replayed,
         generation] = letter;
  archive(number, id, type, correlation, body, at, chain);
  archive.since(7, headers, keyed_by_id, replayed);
  archive.since(16, generation);
}

template <class A>
void fields(A& archive, typename A::template Field<Timeout> timeout) {
  auto& [name, due, cause] = timeout;
  archive(name, due);
  archive.since(7, cause);
}

template <class A>
void fields(A& archive, typename A::template Field<EndedWait> ended) {
  auto& [phase, key, event] = ended;
  archive(phase, key);
  archive.optionals(event);
}

}  // namespace stepd::engine
