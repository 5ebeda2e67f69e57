#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "host/model/definition.hpp"

/// Branches, loops, handlers and sub-workflows (F2 to F8). The parser turns a step that has any of
/// them into a step of the built-in type stepd.flow, which runs its bodies as child jobs.
namespace stepd::engine {

inline constexpr std::string_view flow_step_type = "stepd.flow";

/// The arguments of a `for_each` step are this, the list without blanks, and a closing brace.
inline constexpr std::string_view flow_items_prefix = R"({"items":)";

namespace flow_limits {
inline constexpr std::size_t depth_max = 8;  // of bodies inside bodies
inline constexpr std::uint32_t parallel_max = 1000;
inline constexpr std::uint32_t times_max = 1'000'000;
inline constexpr std::size_t condition_values_bytes_max = 1024;
inline constexpr std::size_t copied_bytes_max = 4096;  // of outer values, into each iteration (B5)
}  // namespace flow_limits

/// The error with which a compensation of stepd.flow reports that a child kept an effect (F7).
inline constexpr std::string_view effect_left_code = "effect_left";

/// A variable and field names below it: {"steps", "pay", "output"}.
using ValuePath = std::vector<std::string>;

/// What one iteration or one handler runs.
struct Body {
  enum class Form : std::uint8_t { step, steps, workflow, fail, output };
  Form form = Form::step;
  /// The child job, without its arguments; null for `fail` and `output`. Owned by all copies.
  std::shared_ptr<const JobDefinition> job{};
  text::JsonText args{};           // template of a workflow's arguments
  text::JsonText fail{};           // template of {code, message}
  text::JsonText output{};         // template that replaces the output; empty: none
  std::vector<ValuePath> reads{};  // the outer values that `step` or `steps` refer to
};

struct ForEach {
  std::string items{};  // CEL
  std::string variable = "item";
  std::uint32_t parallel = 1;
};

struct Until {
  std::string condition{};  // CEL
  Duration every{};
  std::uint32_t times_max = 1;
  text::JsonText initial{};  // template of the first `previous`; empty: null
};

struct Handler {
  CatchFilter filter{};
  Body body{};
};

/// The step as written, or one of its `else` parts. At most one of the two loops is set.
struct Branch {
  std::string condition{};  // CEL; empty: it always applies
  Body body{};
  std::optional<ForEach> for_each{};
  std::optional<Until> until{};
  std::optional<Handler> handler{};

  [[nodiscard]] bool is_loop() const { return for_each || until; }
};

/// The first branch whose condition holds runs. The first condition is also the step's own.
struct Flow {
  std::vector<Branch> branches{};
};

/// The step's conditions in the order of evaluation; the last is empty for a plain `else`.
[[nodiscard]] std::vector<std::string_view> conditions_of(const StepDefinition& step);

/// All its conditions can be false (F3).
[[nodiscard]] bool may_be_skipped(const StepDefinition& step);

/// Whether the filter names this error. Cancellations and deadlines match no filter (F6).
[[nodiscard]] bool matches(const CatchFilter& filter, std::string_view code);

/// The name of an iteration's child job: "body", or the index in a loop.
[[nodiscard]] std::string body_key(const Branch& branch, std::uint32_t index);
/// The name of its handler's job: "catch", or "7.catch" in a loop.
[[nodiscard]] std::string handler_key(const Branch& branch, std::uint32_t index);

/// Gives a body outer values, an object of variables. Those that its scope has already hide them.
void add_outer_values(JobDefinition& body, std::string_view values);

/// The jobs of all bodies and handlers, without those nested inside them.
[[nodiscard]] std::vector<const JobDefinition*> body_jobs(const Flow& flow);

/// A copy in which `change` has been applied to each of those jobs.
[[nodiscard]] SharedFlow with_changed_jobs(const Flow& flow,
                                           const std::function<void(JobDefinition&)>& change);

}  // namespace stepd::engine
