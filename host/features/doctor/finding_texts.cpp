#include "host/features/doctor/finding_texts.hpp"

#include <utility>

#include "base/time/instant.hpp"

namespace stepd::daemon {
namespace {

/// Braces within a value stay as they are.
std::string filled_in(std::string_view text, const FindingValues& values) {
  std::string filled;
  for (auto open = text.find('{'); open != std::string_view::npos; open = text.find('{')) {
    const auto close = text.find('}', open);
    filled.append(text.substr(0, open));
    filled.append(values.at(std::string(text.substr(open + 1, close - open - 1))));
    text.remove_prefix(close + 1);
  }
  return filled.append(text);
}

}  // namespace

std::string to_the_minute(engine::TimePoint time) {
  return text::to_text(time).substr(0, 16).replace(10, 1, " ") + " UTC";
}

http::Finding finding_of(std::string check, const FindingText& text, FindingValues values) {
  return {.check = std::move(check),
          .state = text.state,
          .fact = filled_in(text.fact, values),
          .remedy = filled_in(text.remedy, values),
          .code = std::string(text.code),
          .values = std::move(values)};
}

}  // namespace stepd::daemon
