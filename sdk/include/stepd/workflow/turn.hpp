#pragma once

#include <boost/describe.hpp>
#include <boost/json/value.hpp>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <stepd/call_facts.hpp>
#include <stepd/json_reader.hpp>
#include <stepd/json_text.hpp>
#include <stepd/separate_compilation.hpp>
#include <string>
#include <string_view>
#include <vector>

/// What the host gives a workflow function in each call; see docs/reference/workflow-protocol.md.
namespace stepd::detail {

/// This stands for a turn without the field `state`, because null is an instance without one.
inline constexpr std::string_view no_state = "false";

using JsonFields = std::map<std::string, JsonText>;

template <class T>
[[nodiscard]] T read_leniently(std::string_view json) {
  return JsonReader(rules_of_own_record).from_text<T>(json);
}

[[nodiscard]] std::map<std::string, JsonView> fields_in(const JsonView& object);

/// `object` is JSON without its closing brace.
void append_field(std::string& object, std::string_view name, std::string_view json);

inline constexpr std::string_view submit_type = "stepd.submit";
inline constexpr std::string_view send_type = "stepd.send";
inline constexpr std::string_view call_type = "stepd.call";
inline constexpr std::string_view multi_wait_type = "stepd.events";

enum class OperationKind : std::uint8_t { work, timer, event };

[[nodiscard]] OperationKind kind_of_operation(std::string_view type);

struct EventOutput {
  bool timed_out = false;
  std::optional<std::string> id{};
  JsonText data = JsonText();
};
BOOST_DESCRIBE_STRUCT(EventOutput, (), (timed_out, id, data))

struct MultiWaitEvent {
  std::string id{};
  std::string key{};
  JsonText data = JsonText();
};
BOOST_DESCRIBE_STRUCT(MultiWaitEvent, (), (id, key, data))

struct MultiWaitOutput {
  bool timed_out = false;
  std::vector<MultiWaitEvent> events{};
};
BOOST_DESCRIBE_STRUCT(MultiWaitOutput, (), (timed_out, events))

/// What a wait needs to check its event, and to start again.
struct EventWait {
  std::string fields{};  // These are the fields of its operation, after the name and the digest.
  std::string digest{};  // This is the digest of these fields, which its record may not have.
  std::vector<std::string> keys{};  // Each is JSON.
  bool is_multi = false;
  bool has_new_keys = false;   // It was recorded with fewer keys.
  std::string recorded_key{};  // It was recorded as a wait.event for this key.
  bool is_in_race = false;
  std::string (*misfit)(const JsonText& data) = nullptr;  // It returns an empty text for good data.
};

struct TurnError {
  std::string code{};
  std::string message{};
  boost::json::value details{};
};
BOOST_DESCRIBE_STRUCT(TurnError, (), (code, message, details))

struct TurnResult {
  std::size_t operation = 0;
  std::string state{};
  std::int64_t at_ms = 0;
  JsonText output = JsonText();
  std::optional<TurnError> error{};

  [[nodiscard]] bool succeeded() const { return state == "succeeded"; }
};
BOOST_DESCRIBE_STRUCT(TurnResult, (), (operation, state, at_ms, output, error))

struct RecordedOperation {
  std::string name{};
  std::string digest{};
  bool discarded = false;
};
BOOST_DESCRIBE_STRUCT(RecordedOperation, (), (name, digest, discarded))

struct TurnHistory {
  std::vector<RecordedOperation> operations{};
  std::vector<TurnResult> results{};
};
BOOST_DESCRIBE_STRUCT(TurnHistory, (), (operations, results))

struct RecordedArguments {
  std::size_t operation = 0;
  JsonText args = JsonText();  // It is null if the record is gone.
  bool fits = false;           // An earlier call of this turn has compared them.
};
BOOST_DESCRIBE_STRUCT(RecordedArguments, (), (operation, args, fits))

/// The job from which a rerun has kept its first `results` results.
struct TurnOrigin {
  std::size_t results = 0;
  std::string idempotency_key{};
  std::string job{};
};
BOOST_DESCRIBE_STRUCT(TurnOrigin, (), (results, idempotency_key, job))

/// The function has drawn `count` random values, the last one when it had `results` results.
struct Draws {
  std::uint64_t count = 0;
  std::size_t results = 0;

  bool operator==(const Draws&) const = default;
};
BOOST_DESCRIBE_STRUCT(Draws, (), (count, results))

/// An instance has answered `count` events, the last one when it had `results` results.
struct ReplyDigest {
  std::size_t count = 0;
  std::size_t results = 0;
  std::string digest{};

  bool operator==(const ReplyDigest&) const = default;
};
BOOST_DESCRIBE_STRUCT(ReplyDigest, (), (count, results, digest))

/// The cancel comes after so many results and recorded operations.
struct TurnCancel {
  std::size_t after = 0;
  std::size_t operations = 0;
  bool more = false;
  std::int64_t at_ms = 0;
  std::string code{};
  std::string message{};
};
BOOST_DESCRIBE_STRUCT(TurnCancel, (), (after, operations, more, at_ms, code, message))

/// The facts of a call that are the same in all turns. A kept function outlives the host's texts.
struct FunctionIds {
  explicit FunctionIds(const CallFacts& facts)
      : job(facts.job_id()),
        outermost_job(facts.outermost_job_id()),
        first_job(facts.first_job_id()),
        tenant(facts.tenant()),
        idempotency_key(facts.idempotency_key()) {}

  std::string job;
  std::string outermost_job;
  std::string first_job;
  std::string tenant;
  std::string idempotency_key;
};

struct Turn {
  std::int64_t started_at_ms = 0;
  std::size_t operations = 0;
  std::vector<std::string> patches{};
  std::vector<TurnResult> results{};
  TurnHistory history{};
  bool more = false;
  JsonFields memo{};
  std::vector<RecordedArguments> arguments{};
  std::vector<TurnOrigin> origins{};
  std::vector<std::string> accepted{};
  std::string instance{};
  bool should_continue = false;
  std::optional<TurnCancel> cancel{};
  JsonText state{no_state};
  std::string cache{};
  bool keep = false;
};
BOOST_DESCRIBE_STRUCT(Turn, (),
                      (started_at_ms, operations, patches, results, history, more, memo, arguments,
                       origins, accepted, instance, should_continue, cancel, state, cache, keep))

#if STEPD_DEFINITIONS

STEPD_INLINE std::map<std::string, JsonView> fields_in(const JsonView& object) {
  std::map<std::string, JsonView> fields;
  object.each_member(
      [&](const std::string& name, const JsonView& value) { fields.emplace(name, value); });
  return fields;
}

STEPD_INLINE void append_field(std::string& object, std::string_view name, std::string_view json) {
  if (object.size() > 1) object += ',';
  append_string(object, name);
  object.append(":").append(json);
}

STEPD_INLINE OperationKind kind_of_operation(std::string_view type) {
  if (type == "wait.sleep" || type == "wait.until") return OperationKind::timer;
  return type == "wait.event" || type == multi_wait_type ? OperationKind::event
                                                         : OperationKind::work;
}

#endif

}  // namespace stepd::detail
