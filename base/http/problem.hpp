#pragma once

#include <exception>
#include <string>
#include <string_view>
#include <vector>

#include "base/json/json_writer.hpp"
#include "base/json/problem.hpp"

namespace stepd::http {

using text::JsonWriter;

/// A problem document (RFC 9457): why a request was not carried out, and what to do.
struct Problem {
  int status = 400;
  std::string code{};    // for programs: "duplicate_step"
  std::string detail{};  // one sentence for people
  std::vector<text::Problem> errors{};
  std::string id{};                  // the job that is in the way, where there is one
  std::vector<std::string> hints{};  // where to go on; `detail` has them as commands
  std::string tenant{};              // of a job that was asked for under another tenant
  int retry_after_seconds = 0;       // If it is not zero, the reply has the header Retry-After.
  bool closes_connection = false;
};

/// Ends a request wherever its trouble is noticed; answered by the connection that reads it.
struct Refusal : std::exception {
  explicit Refusal(Problem problem_) : problem(std::move(problem_)) {}
  [[nodiscard]] const char* what() const noexcept override { return problem.detail.c_str(); }
  Problem problem;
};

[[noreturn]] void refuse(int status, std::string code, std::string detail);

/// The phrase of RFC 9110 (and 6585, 4918) for a status.
[[nodiscard]] std::string_view phrase(int status);

[[nodiscard]] std::string to_json(const Problem& problem);

}  // namespace stepd::http
