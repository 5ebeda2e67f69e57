#include "model/assertion.hpp"

#include <string_view>

namespace stepd::engine {

void fail_assertion(JobId job, const char* belief, std::source_location where) {
  std::string_view file = where.file_name();
  file.remove_prefix(file.rfind('/') + 1);
  std::string message = "assertion failed";
  if (job != JobId{}) message += " for job " + to_text(job);
  message.append(": ").append(belief).append(" (").append(file);
  throw FailedAssertion(job, message + ":" + std::to_string(where.line()) + ")");
}

}  // namespace stepd::engine
