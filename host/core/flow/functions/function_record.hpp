#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "host/core/flow/checkpoint.hpp"
#include "host/core/flow/functions/committed_results.hpp"
#include "host/core/flow/functions/held_operations.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/flow/functions/operation_keys.hpp"
#include "host/core/flow/functions/turn_answer.hpp"

/// What is on record of a workflow function, and the JSON in which the function gets it (H2). Any
/// thread. Functions that take a reader throw what it throws, and UnreadableRecord.
namespace stepd::flow {

/// An operation that is not over. These numbers are stored.
enum class OpenOperation : std::uint8_t {
  wanted = 0,
  discarded = 1,
  wanted_wait = 2,  // It may end before it settles (E13).
};

/// What the last turn that could tell has said about the recorded patches. The numbers are stored.
enum class PatchCheck : std::uint8_t { unknown = 0, reached = 1, missed = 2 };

/// A rerun from an operation has its results up to this count from an earlier job (H12).
struct RerunOrigin {
  std::uint32_t results = 0;
  std::string idempotency_key{};
  std::string job{};
  friend bool operator==(const RerunOrigin&, const RerunOrigin&) = default;
};

/// The result of the child with this number was handed over at another place (E13). It has the
/// time of the result whose place it takes, so the function's clock does not go back.
struct MovedResult {
  std::uint32_t place = 0;
  std::uint32_t number = 0;
};

/// A rollback has stopped the function, and its code has been told or is about to be (H17).
struct Cancellation {
  std::uint32_t operations = 0;      // The later operations belong to the clean-up.
  std::uint32_t seen = 0;            // The function had had so many results.
  std::uint32_t stopped_until = 0;   // It gets none of the further results up to this place.
  std::set<std::uint32_t> unread{};  // `FunctionState::unread` had these, which a rerun needs.
  text::JsonText json{};             // This is the field `cancel` of its turns.
};

/// A method sees one state in all its turns, and commits only if that is still stored (I11).
struct RequestState {
  std::uint64_t version = 0;
  text::JsonText state{};  // It is empty if the instance has none.
  text::JsonText next{};   // This and the next are those of the answer that has returned.
  text::JsonText sends{};
};

/// What the host remembers of a function between its turns.
struct FunctionState {
  std::uint32_t operations = 0;
  std::uint32_t seen = 0;  // The function has had this many results.
  std::uint64_t results_bytes = 1;
  std::map<std::uint32_t, OpenOperation> open{};
  std::uint64_t worker = 0;  // It has answered the last turn.
  PatchCheck patch_check = PatchCheck::unknown;
  bool has_more = false;   // The last turn has sent only a portion of its operations (H5).
  bool cleans_up = false;  // The SDK that has answered the last turn can take a cancel (H17).
  bool has_inherited_values = false;  // Its stored values are still its predecessor's (I21).
  text::JsonText memo{};  // This is the SDK's own data for its replays. It may be empty.
  HeldOperations held{};
  CommittedResults committed{};

  // The other fields are stored as one JSON object.
  std::int64_t started_at_ms = 0;
  std::vector<std::string> patches{};
  std::string cache{};
  std::string key{};  // An exported history needs the step's idempotency key.
  /// The function has returned, and the step waits for the operations that were open.
  struct End {
    text::JsonText output{};
    std::uint32_t seen = 0;                  // The function's last turn began after these results.
    std::vector<std::uint32_t> discarded{};  // The host has discarded these, not the function.
  };
  std::optional<End> end{};
  std::vector<MovedResult> moved{};
  /// Up to this place, each turn gets one result (E12), and `moved` already has their order.
  std::uint32_t singly_until = 0;
  /// The function has been given the events of these waits, but its code has not read them (E12).
  std::set<std::uint32_t> unread{};
  std::vector<std::string> event_keys{};  // The function has last waited for these (H13).
  OperationKeys keys{};
  std::optional<PatchReport> patch_report{};  // Its `before` is not stored.
  std::vector<RerunOrigin> origins{};
  std::uint32_t kept_results = 0;  // It has had so many results before those that `seen` counts.
  engine::Rare<Cancellation> cancel{};
  engine::Rare<RequestState> request{};

  /// This is not stored. Whoever needs the history sets it to `kept_operations` of the job.
  const engine::KeptOperations* kept = nullptr;
  text::JsonText accepted{};  // This is not stored either. See CallRequest.

  static constexpr engine::Phase phase = engine::Phase::execute;
  [[nodiscard]] static FunctionState from(const Checkpoint& checkpoint);
  [[nodiscard]] Checkpoint stored() const;
  /// Returns the state without the clean-up, for a rerun.
  [[nodiscard]] FunctionState before_cancel() &&;
  /// Returns the numbers of the children at the places after `seen`, up to `singly_until`.
  [[nodiscard]] std::vector<std::uint32_t> single_results() const;
};

/// A function that returns while operations are open has its output in its checkpoint too. This
/// puts the outcome's output there, once that has stand-ins (Z2).
void restate_returned_output(engine::Outcome& outcome);

/// These convert the lists that turns and stored records share. An empty text is an empty list.
[[nodiscard]] std::vector<std::uint32_t> stored_numbers(std::string_view list);
[[nodiscard]] std::vector<std::string> parse_patches(std::string_view list);
[[nodiscard]] std::string json_of_patches(const std::vector<std::string>& patches);
[[nodiscard]] std::vector<RerunOrigin> parse_origins(std::string_view list);
[[nodiscard]] std::string json_of_origins(const std::vector<RerunOrigin>& origins);

/// Returns the numbers of operations as a JSON list.
template <class Numbers>
[[nodiscard]] std::string json_of_numbers(const Numbers& numbers) {
  std::string list = "[";
  for (const std::uint32_t number : numbers) {
    list.append(list.size() == 1 ? "" : ",") += std::to_string(number);
  }
  return list + ']';
}

/// Returns the number of the operation that a child runs or undoes.
[[nodiscard]] std::uint32_t operation_of(std::string_view key);
/// Returns the name in a `ChildLine::operation`.
[[nodiscard]] inline std::string_view operation_name(std::string_view operation) {
  return operation.substr(operation.find(' ') + 1);
}

[[nodiscard]] inline std::string_view operation_digest(std::string_view operation) {
  return operation.substr(0, operation.find(' '));
}

[[nodiscard]] inline bool is_named_by_id(std::string_view operation) {
  return operation.find('#') == std::string_view::npos;
}

/// A settled child of a function.
struct OperationResult {
  std::string json{};
  bool has_succeeded = false;  // This is false for an undo.
  /// The function cannot catch this error, so it fails the step (F6).
  std::optional<engine::Error> fatal{};
};
[[nodiscard]] OperationResult result_of(storage::Reader& reader, const storage::ChildLine& child,
                                        bool is_discarded);

/// Returns the turn's field `history`, as of this checkpoint.
[[nodiscard]] std::string history_json(storage::Reader& reader, storage::StepOfJob step,
                                       const FunctionState& state);
/// `results` are separated by commas. An empty `history` is omitted.
[[nodiscard]] text::JsonText turn_json(const engine::JobDefinition& job, const FunctionState& state,
                                       std::string_view results, std::string_view history);

}  // namespace stepd::flow
