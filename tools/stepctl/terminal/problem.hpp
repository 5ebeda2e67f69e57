#pragma once

#include <string>
#include <vector>

#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/terminal/screen.hpp"

namespace stepd::stepctl {

/// A problem document (RFC 9457) for people:
///
///   error: the step id "out" stands twice
///     at /steps/1/id: …
///
/// `place` ("jobs.jsonl:3") goes in front when it is not empty.
[[nodiscard]] std::string problem_text(const api::Problem& problem, const std::string& place,
                                       const Screen& screen);

/// The same for an answer that may be no problem document at all.
[[nodiscard]] std::string refusal_text(int status, const std::string& body,
                                       const std::string& place, const Screen& screen);

/// "error: …" for what this program itself has to say.
[[nodiscard]] std::string error_line(const std::string& message, const Screen& screen);

/// "PLACE: warning: MESSAGE (at POINTER)".
[[nodiscard]] std::string warning_line(const api::Remark& warning, const std::string& place,
                                       const Screen& screen);

/// The text as one word for a shell.
[[nodiscard]] std::string in_shell_quotes(const std::string& text);

/// What the daemon says, with commands in the place of requests: "see: GET /v1/jobs" is "see:
/// stepctl job list" here, and `POST /v1/events {"key":"k"}` is "stepctl event send k". Not for
/// text that comes from users or steps, which may mention requests to other services.
[[nodiscard]] std::string with_commands(std::string text);

}  // namespace stepd::stepctl
