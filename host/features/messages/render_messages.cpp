#include "host/features/messages/render_messages.hpp"

#include "base/http/text.hpp"
#include "host/features/jobs/render.hpp"

namespace stepd::http {
namespace {

std::string_view name_of(storage::LetterState state) {
  switch (state) {
    case storage::LetterState::waiting:
      return "waiting";
    case storage::LetterState::given:
      return "given";
    case storage::LetterState::taken:
      return "taken";
    case storage::LetterState::dead:
      return "dead";
  }
  return "";
}

/// Empty: it is not dead.
std::string_view name_of(storage::DeadReason reason) {
  switch (reason) {
    case storage::DeadReason::none:
      return "";
    case storage::DeadReason::no_subscriber:
      return "no_subscriber";
    case storage::DeadReason::no_instance:
      return "no_instance";
    case storage::DeadReason::already_started:
      return "already_started";
    case storage::DeadReason::ended:
      return "ended";
    case storage::DeadReason::gave_up:
      return "gave_up";
    case storage::DeadReason::no_correlation:
      return "no_correlation";
    case storage::DeadReason::id_taken:
      return "id_taken";
  }
  return "";
}

}  // namespace

void write_head(JsonWriter& json, const storage::MessageLine& message) {
  json.member("number", message.number.value);
  json.member("id", message.id);
  json.member("type", message.type);
  json.member("correlation", message.correlation);
  json.member("at", to_text(message.at));
  write_job_id(json, "by", message.by);
}

void write_letter(JsonWriter& json, const std::string& tenant, const storage::LetterLine& letter) {
  json.begin_object();
  json.member("number", letter.number.value);
  json.member("tenant", tenant);
  json.member("message", letter.message.id);
  json.member("type", letter.message.type);
  json.member("correlation", letter.message.correlation);
  json.member("at", to_text(letter.message.at));
  json.member("subscriber", letter.subscriber);
  json.member("state", name_of(letter.state));
  write_job_id(json, "job", letter.job);
  json.member_or_null("reason", name_of(letter.reason));
  write_error(json, "error", letter.error);
  write_time(json, "died_at", letter.died_at);
  json.end_object();
}

void write_letters(JsonWriter& json, const std::string& tenant,
                   const std::vector<storage::LetterLine>& letters) {
  json.key("letters");
  json.begin_array();
  for (const storage::LetterLine& letter : letters) write_letter(json, tenant, letter);
  json.end_array();
}

void write_next_number(JsonWriter& json, const std::optional<engine::EventNumber>& next) {
  json.key("next");
  next ? json.integer(next->value) : json.null();
}

}  // namespace stepd::http
