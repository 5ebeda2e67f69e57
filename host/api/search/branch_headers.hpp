#pragma once

#include <boost/json/value.hpp>
#include <string_view>
#include <variant>
#include <vector>

#include "host/model/codec.hpp"
#include "host/model/record.hpp"
#include "host/text/json_value.hpp"

/// The `branch_headers` of DTM transactions may hold tokens, so their values are never shown or
/// exported (Y1). Wherever they are stored, they are the `headers` of an object named `manner`
/// that has a `gid`. Release a7f0a74 has wrapped that of `dtm.finish` in `$literal`.
namespace stepd::http {

inline constexpr std::string_view hidden_header = "(hidden)";

/// False if there were none.
inline bool hide_branch_headers(boost::json::value& value) {
  auto* const object = value.if_object();
  if (object == nullptr) return false;
  bool has_hidden = false;
  for (auto& field : *object) {
    auto* manner = field.key() == "manner" ? field.value().if_object() : nullptr;
    auto* const literal = manner != nullptr ? manner->if_contains("$literal") : nullptr;
    if (literal != nullptr) manner = literal->if_object();
    auto* const headers =
        manner != nullptr && manner->contains("gid") ? manner->if_contains("headers") : nullptr;
    if (headers == nullptr || !headers->is_object()) {
      has_hidden = hide_branch_headers(field.value()) || has_hidden;
      continue;
    }
    for (auto& header : headers->get_object()) {
      header.value() = hidden_header;
      has_hidden = true;
    }
  }
  return has_hidden;
}

[[nodiscard]] inline text::JsonText without_branch_headers(const text::JsonText& json) {
  constexpr std::size_t depth_max = 100;
  if (json.view().find(R"("manner")") == std::string_view::npos) return json;
  auto value = text::parsed(json.view(), depth_max);
  return value && hide_branch_headers(*value) ? text::JsonText(text::text_of(*value)) : json;
}

/// The same for a job's encoded definition and journal.
[[nodiscard]] inline engine::LoadedJob without_branch_headers(engine::LoadedJob job) {
  const auto hide = [](text::JsonText& json) { json = without_branch_headers(json); };
  engine::JobDefinition definition = engine::decode_definition(job.definition);
  for (engine::StepDefinition& step : definition.steps) hide(step.args);
  job.definition = engine::encode(definition);
  for (engine::StoredRow& row : job.rows) {
    std::vector<engine::Entry> entries = engine::decode_entries(row.entries);
    for (engine::Entry& entry : entries) {
      if (auto* resolved = std::get_if<engine::ArgumentsResolved>(&entry)) hide(resolved->args);
      if (auto* moved = std::get_if<engine::StepMoved>(&entry)) hide(moved->output);
      auto* ended = std::get_if<engine::WaitEnded>(&entry);
      if (ended != nullptr && ended->as.event) hide(ended->as.event->data);
    }
    row.entries = engine::encode(entries);
  }
  return job;
}

}  // namespace stepd::http
