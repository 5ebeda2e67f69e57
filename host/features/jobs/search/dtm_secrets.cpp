#include "host/features/jobs/search/dtm_secrets.hpp"

#include <algorithm>
#include <array>
#include <boost/json/value.hpp>
#include <utility>
#include <variant>
#include <vector>

#include "base/encoding/url.hpp"
#include "base/json/json_value.hpp"
#include "model/codec.hpp"

namespace stepd::http {
namespace {

constexpr std::array<std::string_view, 6> dtm_url_fields{"action",  "compensate", "url",
                                                         "forward", "back",       "query_prepared"};

/// Returns whether there was a secret. Payloads are stored as strings, so every field is stepd's.
bool hide_dtm_secrets(boost::json::value& value, std::string_view name) {
  bool has_hidden = false;
  if (auto* const list = value.if_array()) {
    for (auto& item : *list) has_hidden = hide_dtm_secrets(item, {}) || has_hidden;
  } else if (value.is_object() && name == "headers") {
    for (auto& header : value.get_object()) header.value() = hidden_header;
    has_hidden = !value.get_object().empty();
  } else if (auto* const object = value.if_object()) {
    for (auto& field : *object) {
      has_hidden = hide_dtm_secrets(field.value(), field.key()) || has_hidden;
    }
  } else if (value.is_string() && std::ranges::count(dtm_url_fields, name) > 0) {
    const std::string shown = without_credentials(std::string(value.get_string()));
    has_hidden = value.get_string() != shown;
    value = shown;
  }
  return has_hidden;
}

}  // namespace

std::string without_credentials(std::string url) {
  const auto [scheme, user_info, server, rest] = text::split_web_url(url);
  if (!scheme.empty() && user_info.size() > 1) {
    url.replace(scheme.size(), user_info.size() - 1, hidden_header);
  }
  return url;
}

text::JsonText without_dtm_secrets(const text::JsonText& json, engine::DtmType type) {
  constexpr std::size_t depth_max = 100;
  if (type == engine::DtmType::none || json.empty()) return json;
  auto value = text::parsed(json.view(), depth_max);
  return value && hide_dtm_secrets(*value, {}) ? text::JsonText(text::text_of(*value)) : json;
}

engine::LoadedJob without_dtm_secrets(engine::LoadedJob job) {
  engine::JobDefinition definition = engine::decode_definition(job.definition);
  const auto hide = [type = definition.dtm](text::JsonText& json) {
    json = without_dtm_secrets(json, type);
  };
  hide(definition.args);
  for (engine::StepDefinition& step : definition.steps) hide(step.args);
  if (auto& link = definition.transaction) link->database = without_credentials(link->database);
  job.definition = engine::encode(definition);
  for (engine::StoredRow& row : job.rows) {
    std::vector<engine::Entry> entries = engine::decode_entries(row.entries);
    for (engine::Entry& entry : entries) {
      if (auto* resolved = std::get_if<engine::ArgumentsResolved>(&entry)) hide(resolved->args);
      if (auto* moved = std::get_if<engine::StepMoved>(&entry)) hide(moved->output);
      if (auto* call = std::get_if<engine::CallEnded>(&entry)) hide(call->output);
      auto* ended = std::get_if<engine::WaitEnded>(&entry);
      if (ended != nullptr && ended->as.event) hide(ended->as.event->data);
    }
    row.entries = engine::encode(entries);
  }
  return job;
}

}  // namespace stepd::http
