#include "base/http/text.hpp"

#include <Poco/DateTimeFormat.h>
#include <Poco/DateTimeFormatter.h>
#include <Poco/Timestamp.h>

#include "base/json/json_writer.hpp"

namespace stepd::http {

std::string to_http_date(text::Instant time) {
  const auto seconds = std::chrono::floor<std::chrono::seconds>(time).time_since_epoch().count();
  return Poco::DateTimeFormatter::format(Poco::Timestamp::fromEpochTime(seconds),
                                         Poco::DateTimeFormat::HTTP_FORMAT);
}

std::string in_quotes(std::string_view text) {
  std::string line;
  JsonWriter(line).text(text);
  return line;
}

}  // namespace stepd::http
