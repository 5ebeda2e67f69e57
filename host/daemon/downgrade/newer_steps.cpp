#include "host/daemon/downgrade/newer_steps.hpp"

#include <algorithm>
#include <array>

#include "host/model/flow.hpp"
#include "host/text/json_cursor.hpp"

namespace stepd::daemon {
namespace {

bool has_field(std::string_view object, std::string_view name) {
  return object.starts_with('{') && !text::child(object, name).empty();
}

bool has_statement_with_file(std::string_view args, std::string_view list) {
  if (!has_field(args, list)) return false;
  text::JsonCursor cursor(text::child(args, list));
  if (cursor.kind() != text::JsonCursor::Kind::array) return false;
  for (cursor.open(); cursor.more();) {
    if (has_field(cursor.take(), "file")) return true;
  }
  return false;
}

std::string_view newer_in_publish(std::string_view type, std::string_view args) {
  constexpr auto types = std::to_array<std::string_view>(
      {"kafka.publish", "rabbitmq.publish", "redis.publish", "nats.publish", "mqtt.publish"});
  if (std::ranges::count(types, type) == 0) return {};
  if (has_field(args, "body_encoding")) return R"("body_encoding" in a publish)";
  const bool has_number_key =
      type == "kafka.publish" && has_field(args, "key") &&
      text::JsonCursor(text::child(args, "key")).kind() == text::JsonCursor::Kind::number;
  return has_number_key ? "a number as Kafka's key" : "";
}

std::string_view newer_in_step(const engine::StepDefinition& step) {
  const std::string_view type = step.type;
  const std::string_view args = step.args.view();
  if (type == "file_rows.read") return "the step file_rows.read";
  if (type.ends_with(".publish")) return newer_in_publish(type, args);
  if (!type.starts_with("sqlite.") && !type.starts_with("postgres.") &&
      !type.starts_with("mariadb.")) {
    return {};
  }
  if (has_statement_with_file(args, "statements") || has_statement_with_file(args, "undo")) {
    return R"("file" in an SQL statement)";
  }
  return has_field(args, "byte_order_mark") ? R"("byte_order_mark" in a query)" : "";
}

}  // namespace

std::string_view newer_bundled_step(const engine::JobDefinition& job) {
  for (const engine::StepDefinition& step : job.steps) {
    if (const std::string_view found = newer_in_step(step); !found.empty()) return found;
    for (const engine::JobDefinition* body : engine::body_jobs(step)) {
      if (const std::string_view found = newer_bundled_step(*body); !found.empty()) return found;
    }
  }
  return {};
}

}  // namespace stepd::daemon
