#include "host/config/log.hpp"

#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

#include <boost/json/serialize.hpp>
#include <boost/json/value.hpp>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::daemon::log {
namespace {

class Members final : public spdlog::custom_flag_formatter {
 public:
  void format(const spdlog::details::log_msg& said, const std::tm&,
              spdlog::memory_buf_t& out) override {
    out.append(as_members({said.payload.data(), said.payload.size()}));
  }
  [[nodiscard]] std::unique_ptr<custom_flag_formatter> clone() const override {
    return std::make_unique<Members>();
  }
};

/// A value is JSON, or else a word.
std::string_view value_at(std::string_view rest) {
  const bool is_json = rest.starts_with('"') || rest.starts_with('{');
  return is_json ? text::JsonCursor(rest).take() : rest.substr(0, rest.find(' '));
}

std::string as_json(std::string_view value) {
  constexpr std::size_t depth_max = 100;
  // A version such as 1.10 is no number.
  const bool may_be_json = value.starts_with('"') || value.starts_with('{') ||
                           value.find_first_not_of("0123456789") == std::string_view::npos;
  return may_be_json && !text::find_syntax_fault(value, depth_max) ? std::string(value)
                                                                   : log::quoted(value);
}

}  // namespace

void set_up(const Style& style) {
  auto formatter = std::make_unique<spdlog::pattern_formatter>(spdlog::pattern_time_type::utc);
  formatter->add_flag<Members>('*').set_pattern(
      style.format == "json" ? R"({"time":"%Y-%m-%dT%H:%M:%S.%eZ","level":"%l",%*})"
                             : "%Y-%m-%dT%H:%M:%S.%eZ %l %v");
  auto logger = spdlog::stderr_logger_mt("stepd");
  logger->set_formatter(std::move(formatter));
  logger->flush_on(spdlog::level::debug);
  if (style.shows_prints) spdlog::register_logger(logger->clone("prints"));
  spdlog::set_default_logger(std::move(logger));
  set_level(style.level);
}

void set_level(std::string_view level) {
  spdlog::default_logger_raw()->set_level(spdlog::level::from_str(std::string(level)));
}

void flush() { spdlog::default_logger()->flush(); }

void debug(const std::string& line) { spdlog::default_logger_raw()->debug("{}", line); }
void info(const std::string& line) { spdlog::default_logger_raw()->info("{}", line); }
void warn(const std::string& line) { spdlog::default_logger_raw()->warn("{}", line); }
void error(const std::string& line) { spdlog::default_logger_raw()->error("{}", line); }

void at_level(std::int32_t level, const std::string& line) {
  if (level >= 3) return error(line);
  if (level == 2) return warn(line);
  if (level == 1) return info(line);
  debug(line);
}

void from_plugin(std::int32_t level, const std::string& line) {
  const auto prints = level == 1 ? spdlog::get("prints") : nullptr;
  if (!prints) return at_level(level, line);
  prints->info("{}", line);
}

std::string quoted(std::string_view text) {
  return boost::json::serialize(boost::json::value(boost::json::string_view(text)));
}

std::string field(std::string_view name, std::string_view value) {
  return " " + std::string(name) + "=" + log::quoted(value);
}

std::string as_members(std::string_view line) {
  const std::string well_formed = text::readable(line, 4 * line.size() + 4);
  std::string_view rest = well_formed;
  const std::size_t first_sign = rest.find('=');
  const std::string_view event =
      first_sign == std::string_view::npos ? rest : rest.substr(0, rest.rfind(' ', first_sign));
  std::string members = "\"event\":" + log::quoted(event);
  rest.remove_prefix(event.size());
  for (auto sign = rest.find('='); sign != std::string_view::npos; sign = rest.find('=')) {
    const std::size_t name = rest.rfind(' ', sign) + 1;
    const std::string_view value = value_at(rest.substr(sign + 1));
    members += ',' + log::quoted(rest.substr(name, sign - name)) + ':' + as_json(value);
    rest.remove_prefix(sign + 1 + value.size());
  }
  return members;
}

std::string on_one_line(std::string_view json) {
  std::string line(json);
  for (char& character : line) {
    if (character == '\n' || character == '\r') character = ' ';
  }
  return line;
}

}  // namespace stepd::daemon::log
