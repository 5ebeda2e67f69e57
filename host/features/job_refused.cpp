#include "host/features/job_refused.hpp"

#include <string>
#include <utility>

#include "host/core/definition/job_parser.hpp"

namespace stepd::http {

Problem job_refused(std::vector<text::Problem> errors) {
  const text::Problem& first = errors.front();
  std::string detail = first.pointer.empty() ? first.message : first.pointer + ": " + first.message;
  if (errors.size() > 1) {
    detail += " (and " + std::to_string(errors.size() - 1) + " more in errors)";
  }
  std::string code = first.code;
  return {.status = code == engine::malformed_json_code ? 400 : 422,
          .code = std::move(code),
          .detail = std::move(detail),
          .errors = std::move(errors)};
}

}  // namespace stepd::http
