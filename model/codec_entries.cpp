#include "model/codec.hpp"
#include "model/codec_bytes.hpp"
#include "model/codec_fields.hpp"
#include "model/notice.hpp"

/// How journal entries are laid out. An alternative's tag is its place in its variant. The order of
/// fields is the format: a change here is a new format version.
namespace stepd::engine {

template <class A>
void fields(A& archive, typename A::template Field<Cause> cause) {
  auto& [kind, step, error] = cause;
  archive(kind, step, error);
}

template <class A>
void fields(A& archive, typename A::template Field<Running> running) {
  auto& [call] = running;
  archive(call);
}

template <class A>
void fields(A& archive, typename A::template Field<Stopping> stopping) {
  auto& [call, cause, is_withheld] = stopping;
  archive(call, cause);
  archive.since(15, is_withheld);
}

template <class A>
void fields(A& archive, typename A::template Field<Unanswered> unanswered) {
  auto& [due, of_execute, is_waited_out] = unanswered;
  archive(due);
  archive.flags(of_execute, is_waited_out);
}

template <class A>
void fields(A& archive, typename A::template Field<Retrying> retrying) {
  auto& [due] = retrying;
  archive(due);
}

template <class A>
void fields(A& archive, typename A::template Field<Suspended> suspended) {
  auto& [wait] = suspended;
  archive(wait);
}

template <class A>
void fields(A& archive, typename A::template Field<WaitEnded> entry) {
  auto& [step, as] = entry;
  archive(step, as);
}

template <class A>
void fields(A& archive, typename A::template Field<Parked> parked) {
  auto& [reason, error] = parked;
  archive(reason, error);
}

template <class A>
void fields(A& archive, typename A::template Field<Abandoned> abandoned) {
  auto& [reason, error] = abandoned;
  archive(reason, error);
}

template <class A>
void fields(A& archive, typename A::template Field<SnapshotCompleted> entry) {
  auto& [step, snapshot] = entry;
  archive(step, snapshot);
}

template <class A>
void fields(A& archive, typename A::template Field<ArgumentsResolved> entry) {
  auto& [step, args] = entry;
  archive(step, args);
}

template <class A>
void fields(A& archive, typename A::template Field<CallTimeouts> timeouts) {
  auto& [timeout, heartbeat] = timeouts;
  archive(timeout, heartbeat);
}

template <class A>
void fields(A& archive, typename A::template Field<CallStarted> entry) {
  auto& [step, phase, call, attempt, calls, version, module, request_timeout, worker, raised] =
      entry;
  archive(step, phase, call, attempt, calls, version, module);
  archive.since(15, request_timeout);
  archive.since(16, worker.lease, worker.session_token, worker.is_suspect);
  archive.since(19, raised);
}

template <class A>
void fields(A& archive, typename A::template Field<CallEnded> entry) {
  auto& [step, call, outcome, output, error, used, is_suspect, worker] = entry;
  archive(step, call, outcome, output, error);
  archive.since(3, used);
  archive.since(16, is_suspect);
  archive.since(20, worker);
}

template <class A>
void fields(A& archive, typename A::template Field<StepMoved> entry) {
  auto& [step, phase, effect, attempts, in_doubt, resuming, crashes_in_row, lost_in_row, to, output,
         unanswered] = entry;
  archive(step, phase, effect, attempts);
  archive.flags(in_doubt, resuming);
  archive(crashes_in_row, to, output);
  archive.since(4, lost_in_row);
  archive.since(15, unanswered);
}

template <class A>
void fields(A& archive, typename A::template Field<AttentionRaised> entry) {
  auto& [step] = entry;
  archive(step);
}

template <class A>
void fields(A& archive, typename A::template Field<TurnedBack> entry) {
  auto& [cause] = entry;
  archive(cause);
}

template <class A>
void fields(A& archive, typename A::template Field<CancelNoted> entry) {
  auto& [cause] = entry;
  archive(cause);
}

template <class A>
void fields(A& archive, typename A::template Field<ContentHash> hash) {
  auto& [bytes] = hash;
  archive(bytes);
}

template <class A>
void fields(A& archive, typename A::template Field<OperatorActed> entry) {
  auto& [verb, request_id, actor, reason, step, content] = entry;
  archive(verb, request_id, actor, reason, step);
  archive.since(2, content);
}

template <class A>
void fields(A& archive, typename A::template Field<Settled> entry) {
  auto& [state] = entry;
  archive(state);
}

template <class A>
void fields(A& archive, typename A::template Field<ChildrenSpawned> entry) {
  auto& [step, count, next_number] = entry;
  archive(step, count);
  archive.since(17, next_number);
}

template <class A>
void fields(A& archive, typename A::template Field<ChildrenSettled> entry) {
  auto& [step, spawned, settled, unsuccessful, requests_until] = entry;
  archive(step, spawned, settled, unsuccessful);
  archive.since(16, requests_until);
}

template <class A>
void fields(A& archive, typename A::template Field<PriorityChanged> entry) {
  auto& [priority] = entry;
  archive(priority);
}

template <class A>
void fields(A& archive, typename A::template Field<BuildBound> entry) {
  auto& [step, module] = entry;
  archive(step, module);
}

template <class A>
void fields(A& archive, typename A::template Field<LetterTaken> entry) {
  auto& [step, wait, letter] = entry;
  archive(step, wait, letter);
}

template <class A>
void fields(A& archive, typename A::template Field<LetterDropped> entry) {
  auto& [step, letter, error] = entry;
  archive(step, letter, error);
}

template <class A>
void fields(A& archive, typename A::template Field<TimeoutsSet> entry) {
  auto& [step, timeouts] = entry;
  archive(step, timeouts);
}

template <class A>
void fields(A& archive, typename A::template Field<ConditionEvaluated> entry) {
  auto& [step, choice] = entry;
  auto& [branch, values] = choice;
  archive(step, branch, values);
}

template <class A>
void fields(A& archive, typename A::template Field<Admitted> entry) {
  auto& [gate, key] = entry;
  archive(gate, key);
}

template <class A>
void fields(A& archive, typename A::template Field<DeferredStep> deferred) {
  auto& [key_name, operation, definition] = deferred;
  archive(key_name, operation, definition);
}

template <class A>
void fields(A& archive, typename A::template Field<StepDeferred> entry) {
  auto& [step, deferred, next_number] = entry;
  archive(step, deferred, next_number);
}

template <class A>
void fields(A& archive, typename A::template Field<DeferredStarted> entry) {
  auto& [step, number] = entry;
  archive(step, number);
}

template <class A>
void fields(A& archive, typename A::template Field<Rescheduled> entry) {
  auto& [run_at, delay] = entry.start;
  archive.optionals(run_at, delay);
}

template <class A>
void fields(A& archive, typename A::template Field<LabelResolved> entry) {
  auto& [step, runs_on, turn] = entry;
  archive(step, runs_on);
  archive.since(20, turn);
}

template <class A>
void fields(A& archive, typename A::template Field<AvoidanceEnded> entry) {
  auto& [step] = entry;
  archive(step);
}

template <class T>
concept StoredAsVerb = requires(const T& entry) {
  stored_verb(entry);
};

/// No row has such an entry under a tag of its own.
template <class A, StoredAsVerb T>
void fields([[maybe_unused]] A& archive, T&) {
  if constexpr (std::same_as<A, codec::Reader>) {
    archive.refuse("it holds an alternative this stepd does not know");
  }
}

namespace {

constexpr const char* own_actor = "stepd";
constexpr const char* quarantine_verb = "quarantine";
constexpr const char* hidden_effect_verb = "hidden_effect";
constexpr const char* accept_verb = "accept";
constexpr const char* cleanup_verb = "clean_up";
constexpr const char* force_verb = "force_cancel";

/// Returns the entry for which the verb stands, or nothing if it is an operator's.
std::optional<Entry> entry_stored_as(const OperatorActed& acted) {
  if (acted.verb == quarantine_verb) return Quarantined{acted.request_id, acted.reason};
  if (acted.verb == force_verb) return CancelForced{};
  if (!acted.step) return std::nullopt;
  if (acted.verb == cleanup_verb) return CleanupBegun{*acted.step};
  if (acted.verb == accept_verb) return AcceptedOnce{*acted.step, acted.reason, acted.actor};
  if (acted.verb == hidden_effect_verb) {
    if (acted.reason.empty()) return HiddenEffectResolved{*acted.step};
    return HiddenEffect{*acted.step, acted.reason};
  }
  const auto code = parse_notice_code(acted.verb);
  if (!code) return std::nullopt;
  return Notice{.code = *code, .step = *acted.step, .subject = acted.reason};
}

}  // namespace

OperatorActed stored_verb(const Notice& notice) {
  return {.verb = std::string(name_of(notice.code)),
          .actor = own_actor,
          .reason = notice.subject,
          .step = notice.step};
}

OperatorActed stored_verb(const Quarantined& entry) {
  return {.verb = quarantine_verb,
          .request_id = entry.failure_id,
          .actor = own_actor,
          .reason = entry.assertion};
}

OperatorActed stored_verb(const HiddenEffect& entry) {
  return {.verb = hidden_effect_verb, .actor = own_actor, .reason = entry.fact, .step = entry.step};
}

OperatorActed stored_verb(const HiddenEffectResolved& entry) {
  return {.verb = hidden_effect_verb, .actor = own_actor, .step = entry.step};
}

OperatorActed stored_verb(const AcceptedOnce& entry) {
  return {.verb = accept_verb, .actor = entry.actor, .reason = entry.subject, .step = entry.step};
}

OperatorActed stored_verb(const CleanupBegun& entry) {
  return {.verb = cleanup_verb, .actor = own_actor, .step = entry.step};
}

OperatorActed stored_verb(const CancelForced& /*entry*/) {
  return {.verb = force_verb, .actor = own_actor};
}

std::string encode(std::span<const Entry> entries) {
  codec::Writer writer;
  writer.version(codec::entries_version);
  writer.unsigned_number(entries.size());
  for (const Entry& entry : entries) {
    std::visit(
        [&]<class T>(const T& each) {
          if constexpr (StoredAsVerb<T>) {
            writer(Entry(stored_verb(each)));
          } else {
            writer(entry);
          }
        },
        entry);
  }
  return writer.take();
}

std::vector<Entry> decode_entries(std::string_view bytes) {
  codec::Reader reader("journal row", bytes);
  reader.version(codec::entries_version);
  std::vector<Entry> entries;
  reader(entries);
  reader.end();
  for (Entry& entry : entries) {
    // The reader asks `fields` nothing about an empty type.
    if (auto* forced = std::get_if<CancelForced>(&entry)) fields(reader, *forced);
    const auto* acted = std::get_if<OperatorActed>(&entry);
    if (acted == nullptr) continue;
    if (auto meant = entry_stored_as(*acted)) entry = *std::move(meant);
  }
  return entries;
}

}  // namespace stepd::engine
