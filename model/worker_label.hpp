#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

#include "model/catalogue.hpp"
#include "model/name_check.hpp"

/// The labels of workers, which a job's `runs_on` names (U13).
namespace stepd::engine {

inline constexpr std::size_t worker_labels_max = 32;
inline constexpr std::string_view label_form = "1 to 100 letters, digits, '_', '-' and '.'";

[[nodiscard]] inline bool is_label(std::string_view text) {
  constexpr std::size_t bytes_max = 100;
  return is_word(text) && text.size() <= bytes_max;
}

/// Returns the label in a checked `runs_on`. It is empty for null and for a template.
[[nodiscard]] inline std::string_view label_in(const text::JsonText& runs_on) {
  const std::string_view json = runs_on.view();
  return json.starts_with('"') ? json.substr(1, json.size() - 2) : std::string_view();
}

[[nodiscard]] inline bool is_label_template(const text::JsonText& runs_on) {
  return runs_on.view().starts_with('{');
}

/// Returns the pattern in a checked `{"one_of": …}`. It is empty for any other `runs_on` (U23).
[[nodiscard]] inline std::string_view label_pattern_in(const text::JsonText& runs_on) {
  constexpr std::string_view start = R"({"one_of":")";
  const std::string_view json = runs_on.view();
  if (!json.starts_with(start)) return {};
  return json.substr(start.size(), json.size() - start.size() - 2);
}

/// A job whose label is still open has this among its needs. It is offered when labels come or go.
inline constexpr std::string_view label_choice_need = " labels";

/// Every build fits the empty label, and a host's own build fits every label.
[[nodiscard]] inline bool fits_label(const StepType& build, std::string_view label) {
  return label.empty() || !build.is_of_workers() ||
         std::ranges::count(build.workers.labels, label) != 0;
}

/// Returns the `JobHead::needs` of a job that waits for a worker with this type and label.
[[nodiscard]] inline std::string backlog_key(std::string type, std::string_view label) {
  if (!label.empty()) type.append(" @").append(label);
  return type;
}

/// Returns the label in a `JobHead::needs`, which may be empty.
[[nodiscard]] inline std::string_view needed_label(std::string_view needs) {
  const std::size_t mark = needs.find(" @");
  return mark == std::string_view::npos ? std::string_view() : needs.substr(mark + 2);
}

/// Says whether a pool with this type and label takes calls, on any host.
[[nodiscard]] inline bool has_worker(const Catalogue& catalogue, std::string_view type,
                                     std::string_view label) {
  const auto serves = [label](const StepType& build) {
    return build.pool == PoolState::serving && fits_label(build, label);
  };
  const StepType* loaded = catalogue.find(type);
  return (loaded != nullptr && serves(*loaded)) ||
         std::ranges::any_of(catalogue.earlier_builds(type), serves, &EarlierBuild::type);
}

}  // namespace stepd::engine
