#include "host/core/rules/request_reply.hpp"

#include <string>

#include "base/json/json_cursor.hpp"
#include "host/core/rules/why.hpp"
#include "model/names.hpp"

namespace stepd::engine {

text::JsonText reply_of_request(const JobState& job) {
  if (job.settled == SettledState::succeeded) {
    const text::JsonText& output = job.steps.front().output;
    return text::JsonText(R"({"value":)" + (output.empty() ? "null" : output.text()) + '}');
  }
  Error error = job.cause ? job.cause->error : Error{};
  if (error.code.empty()) error.code = name_of(job.settled.value_or(SettledState::failed));
  if (error.message.empty() && job.cause && job.cause->kind != Cause::Kind::step_abandoned) {
    error.message = in_words(job, *job.cause);
  }
  std::string json = R"({"error":{"code":)" + text::in_quotes(error.code);
  json.append(R"(,"message":)") += text::in_quotes(error.message);
  if (!error.details.empty()) json.append(R"(,"details":)") += error.details.view();
  return text::JsonText(json + "}}");
}

}  // namespace stepd::engine
