#include <string>
#include <string_view>

#include "host/core/rules/rules.hpp"
#include "host/core/rules/why.hpp"
#include "model/flow.hpp"

/// Puts errors and the causes of rollbacks into words.
namespace stepd::engine {
namespace {

/// The message of an error that is no more than a verb says it all.
bool is_verb(std::string_view code) { return code == "abandoned" || code == "cancelled"; }

/// "it was cancelled: no use", or the fact alone.
std::string with_words(const std::string& fact, const Error& error) {
  const std::string more = in_words(error);
  return more.empty() ? fact : fact + ": " + more;
}

}  // namespace

std::string in_words(const Error& error) {
  if (error.code.empty() || is_verb(error.code)) return error.message;
  const bool says_no_more = error.message.empty() || error.message == error.code;
  return says_no_more ? error.code : error.code + ": " + error.message;
}

std::string in_words(const JobState& job, const Cause& cause) {
  switch (cause.kind) {
    case Cause::Kind::step_abandoned:
      return with_words("step " + job.definition->steps[cause.step].id + " was abandoned",
                        cause.error);
    case Cause::Kind::cancel:
      if (cause.error.message == cancelled_without_reason) return cause.error.message;
      return with_words("it was cancelled", cause.error);
    case Cause::Kind::deadline:
      return cause.error.code == timed_out_code ? cause.error.message : "its deadline passed";
    case Cause::Kind::transaction:
      return cause.error.message;
    case Cause::Kind::undo: {
      const auto undone = undone_job(*job.definition);
      const std::string fact =
          undone ? "it undoes job " + to_text(*undone) : "it undoes another job";
      return cause.error.message.empty() ? fact : fact + ": " + cause.error.message;
    }
  }
  return {};
}

}  // namespace stepd::engine
