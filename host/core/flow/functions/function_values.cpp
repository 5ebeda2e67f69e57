#include "host/core/flow/functions/function_values.hpp"

#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/operation.hpp"
#include "model/damage.hpp"
#include "model/function_instance.hpp"
#include "model/name_check.hpp"

namespace stepd::flow {
namespace {

constexpr std::size_t value_name_bytes_max = 200;
constexpr std::size_t one_value_bytes_max = std::size_t{64} << 10U;
constexpr std::size_t all_values_bytes_max = std::size_t{256} << 10U;

[[noreturn]] void refuse_value(std::string_view name, const std::string& fact_and_remedy) {
  refuse_as_bug("flow.set(" + text::in_quotes(text::readable(name, value_name_bytes_max)) +
                ") is refused: " + fact_and_remedy);
}

void check_value(const NamedValues::value_type& value, const engine::Limits& limits) {
  const auto& [name, json] = value;
  if (name.empty() || name.size() > value_name_bytes_max || !engine::is_printable(name)) {
    refuse_value(name, "use a name of 1 to 200 bytes without control characters");
  }
  if (json.size() > one_value_bytes_max) {
    refuse_value(name, "the value has " + std::to_string(json.size()) +
                           " bytes and the limit is 64 KiB; store it elsewhere, and set a "
                           "reference to it");
  }
  if (const auto fault = text::find_fault(json, limits.json_depth_max)) {
    refuse_value(name, fault->message + "; correct the value");
  }
}

/// A value only reports an instance's state, so one that has outgrown the limit must not stop the
/// instance's requests (H7). Its old content goes too, and the result says whether there was any.
bool drop_large_values(const FlowCall& call, NamedValues& given, NamedValues& stored) {
  const engine::JobDefinition& job = *call.request.flow_job;
  if (!engine::function_instance_of(job) && !engine::request_of(job)) return false;
  const std::size_t count = stored.size();
  std::erase_if(given, [&](const NamedValues::value_type& value) {
    if (value.second.size() <= one_value_bytes_max) return false;
    call.notice(engine::NoticeCode::value_dropped,
                text::in_quotes(text::readable(value.first, value_name_bytes_max)));
    stored.erase(value.first);
    return true;
  });
  return stored.size() != count;
}

engine::Publish reply_message(const NamedValues::value_type& reply, const std::string& field,
                              const engine::Limits& limits) {
  const auto& [id, json] = reply;
  const std::string refused = "flow.reply to " + text::in_quotes(id) + " is refused: ";
  if (json.size() > engine::message_limits::body_bytes_max) {
    refuse_as_bug(refused + "the " + field + " has " + std::to_string(json.size()) +
                  " bytes and the limit is 1 MiB; store it elsewhere, and reply with a reference");
  }
  if (const auto fault = text::find_fault(json, limits.json_depth_max)) {
    refuse_as_bug(refused + fault->message + "; correct the " + field);
  }
  return {.name = "reply",
          .id = engine::id_of_reply_to(id),
          .type = std::string(engine::reply_type),
          .body = text::JsonText(R"({"id":)" + text::in_quotes(id) + ',' + text::in_quotes(field) +
                                 ':' + json + '}')};
}

}  // namespace

void merge_values(NamedValues& values, std::string_view object) {
  if (object.empty()) return;
  text::JsonCursor cursor(object);
  for (cursor.open(); cursor.more();) {
    std::string name = text::unquoted(cursor.key());
    values[std::move(name)] = cursor.take();
  }
}

text::JsonText json_of_values(const NamedValues& values) {
  std::string object = "{";
  for (const auto& [name, json] : values) {
    if (object.size() > 1) object += ',';
    text::append_quoted(object, name);
    object.append(":").append(json);
  }
  return text::JsonText(std::move(object) + '}');
}

std::vector<engine::Publish> replies_in(const TurnAnswer& answer, const engine::Limits& limits) {
  if (answer.replies.empty() && answer.error_replies.empty()) return {};
  NamedValues values;
  NamedValues errors;
  merge_values(values, text::without_blanks(answer.replies));
  merge_values(errors, text::without_blanks(answer.error_replies));
  if (values.size() + errors.size() > engine::message_limits::published_max) {
    refuse_as_bug("the turn has more than 1000 replies; reply to each event when it arrives");
  }
  std::vector<engine::Publish> messages;
  messages.reserve(values.size() + errors.size());
  for (const auto& value : values) messages.push_back(reply_message(value, "value", limits));
  for (const auto& error : errors) {
    if (string_field(error.second, "code").empty()) {
      refuse_as_bug("the error reply to " + text::in_quotes(error.first) + " needs a code");
    }
    if (!values.contains(error.first)) messages.push_back(reply_message(error, "error", limits));
  }
  return messages;
}

std::string stored_values(storage::Reader& reader, storage::StepOfJob function) {
  for (engine::StepBlob& blob : reader.blobs(function.job, function.step)) {
    if (blob.phase != engine::values_phase || blob.kind != engine::StepBlob::Kind::checkpoint) {
      continue;
    }
    if (blob.damaged) throw engine::damage_of(function.job, blob);
    return std::move(blob.bytes);
  }
  return {};
}

text::JsonText values_after(const FlowCall& call, const TurnAnswer& answer, bool are_inherited) {
  if (answer.values.empty() && answer.unset.empty()) return {};
  NamedValues given;
  merge_values(given, text::without_blanks(answer.values));
  NamedValues values;
  if (call.request.has_blobs && !are_inherited) {
    const storage::StepOfJob step{.job = call.request.id.job, .step = call.request.step_index};
    merge_values(values, stored_values(call.reader, step));
  }
  bool has_changed = drop_large_values(call, given, values) || are_inherited;
  for (const auto& value : given) check_value(value, call.limits);
  for (const std::string_view name : answer.unset) {
    if (name.starts_with('"') && values.erase(text::unquoted(name)) != 0) has_changed = true;
  }
  std::string_view grown;
  for (const auto& [name, json] : given) {
    const std::string before = std::exchange(values[name], json);
    has_changed = has_changed || json != before;
    if (json.size() > before.size()) grown = name;
  }
  if (!has_changed) return {};
  std::size_t bytes = 0;
  for (const auto& [name, json] : values) bytes += name.size() + json.size();
  if (bytes > all_values_bytes_max) {
    refuse_value(
        grown,
        "the function's values would have " + std::to_string(bytes) +
            " bytes and the limit is 256 KiB; reuse names, or remove old ones with flow.unset");
  }
  return json_of_values(values);
}

void attach_values(engine::Outcome& outcome, text::JsonText values) {
  if (values.empty() || !is_answer(outcome)) return;
  engine::FlowOutcome& added = outcome.flow.ensure();
  added.values = std::move(values);
  added.has_last_values = outcome.kind != engine::OutcomeKind::suspended;
}

}  // namespace stepd::flow
