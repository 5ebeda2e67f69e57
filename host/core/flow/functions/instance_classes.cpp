#include "host/core/flow/functions/instance_classes.hpp"

#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_value.hpp"
#include "base/schema/schema.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"

namespace stepd::flow {
namespace {

engine::Error unknown_method(const engine::Publish& send, std::string_view methods) {
  std::string keys;
  text::JsonCursor cursor(methods);
  for (cursor.open(); cursor.more(); cursor.take()) {
    keys.append(keys.empty() ? "" : ", ") += text::unquoted(cursor.key());
  }
  return {.code = "unknown_request",
          .message = "the class " + send.to + " has no request " + text::in_quotes(send.type) +
                     "; use one of " + keys};
}

/// A class has no such rows, so one read usually decides.
bool has_loop_instances(storage::Reader& reader, storage::InstanceFilter filter) {
  constexpr std::size_t ended_max = 100;
  const auto lines = reader.instances(filter, {}, ended_max);
  if (std::ranges::any_of(lines, &storage::InstanceLine::awaits_resume)) return true;
  filter.live_only = true;
  return !lines.empty() && !reader.instances(filter, {}, 1).empty();
}

}  // namespace

std::optional<engine::StoredDefinition> instance_class(storage::Reader& reader,
                                                       const std::string& name) {
  auto row = reader.definition(class_key(name));
  if (row && row->deleted_at) row.reset();
  if (row && row->damaged) throw engine::damage_of(row->key);
  return row;
}

std::optional<engine::Error> check_request(storage::Reader& reader, const std::string& tenant,
                                           const engine::StoredDefinition& row,
                                           engine::Publish& send) {
  if (has_loop_instances(reader, {.tenant = tenant, .saga = send.to})) {
    return engine::Error{
        .code = std::string(name_taken_code),
        .message = send.to +
                   " is a class now, but a workflow function of that name still has "
                   "instances, whose state the class would lack; give the class a new "
                   "name, and run the function's worker until its instances have ended"};
  }
  const std::string_view methods = text::child(row.content.view(), "methods");
  const std::string_view schema = text::child(methods, send.type);
  if (schema.empty()) return unknown_method(send, methods);
  if (send.body.view() == "null") send.body = text::JsonText("{}");
  const std::string fact = "the data does not fit " + send.to + '.' + send.type + ": ";
  if (!send.body.view().starts_with('{')) {
    return engine::Error{"bad_arguments", fact + "/data must be an object with the arguments"};
  }
  boost::json::value value = text::value_of(send.body.view());
  const text::SchemaVerdict verdict =
      text::check_and_complete(value, text::value_of(schema), {.pointer = "/data"});
  if (verdict.problems.empty()) return std::nullopt;
  const text::Problem& first = verdict.problems.front();
  return engine::Error{"bad_arguments", fact + first.pointer + ' ' + first.message};
}

engine::Subscription loop_of(engine::JobDefinition job, const std::string& function) {
  job.name = function;
  return {.tenant = job.tenant,
          .subscriber = function,
          .hears = {.starts = true, .joins = true, .restarts = true},
          .workflow = engine::encode(job),
          .saga = true};
}

engine::Publish send_in(std::string_view json) {
  const auto [function, instance, key, id, data] =
      text::fields_named(json, "function", "instance", "key", "id", "data");
  return {.id = id.empty() ? "" : text::unquoted(id),
          .type = text::unquoted(key),
          .correlation = text::unquoted(instance),
          .to = text::unquoted(function),
          .body = text::JsonText(data.empty() ? "null" : text::without_blanks(data))};
}

}  // namespace stepd::flow
