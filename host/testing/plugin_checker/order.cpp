#include "host/testing/plugin_checker/order.hpp"

#include <boost/json.hpp>
#include <fstream>
#include <iostream>

#include "base/encoding/utf8.hpp"
#include "base/json/json_check.hpp"
#include "base/json/json_cursor.hpp"
#include "base/text/whole_text.hpp"
#include "model/names.hpp"

namespace stepd::workshop {

namespace json = boost::json;

namespace {

constexpr std::size_t depth_max = 100;

std::string text_at(const json::object& order, std::string_view name) {
  return json::value_to<std::string>(order.at(name));
}

engine::Phase phase_of(std::string_view word) {
  using engine::Phase;
  for (const Phase phase : {Phase::execute, Phase::probe, Phase::compensate}) {
    if (engine::name_of(phase) == word) return phase;
  }
  throw BadOrder(std::string(word) + " is no phase of a step");
}

RunStep run_step(const json::object& order) {
  RunStep run{.file = text_at(order, "file"),
              .type = text_at(order, "type"),
              .args = {text_at(order, "args")},
              .configuration = {text_at(order, "config")},
              .message = text_at(order, "message"),
              .state = {text_at(order, "state")},
              .debug = order.at("debug").as_bool()};
  for (const json::value& phase : order.at("phases").as_array()) {
    run.phases.push_back(phase_of(phase.as_string()));
  }
  if (!order.contains("recorded")) return run;
  run.recorded = {text_at(order, "recorded")};
  for (const json::value& secret : order.at("secrets").as_array()) {
    const std::string pair(secret.as_string());
    const std::size_t sign = pair.find('=');
    if (sign == pair.npos) throw BadOrder("--secret must be NAME=FILE");
    run.secret_files[pair.substr(0, sign)] = pair.substr(sign + 1);
  }
  return run;
}

ValidatePlugin validate_plugin(const json::object& order) {
  ValidatePlugin work{.file = text_at(order, "file"),
                      .configuration = {text_at(order, "config")},
                      .only = text_at(order, "check"),
                      .calls = order.at("calls").as_bool()};
  for (const auto& [type, source] : order.at("args").as_object()) {
    work.args[type] = {json::value_to<std::string>(source)};
  }
  if (order.contains("seed")) work.seed = order.at("seed").to_number<std::uint32_t>();
  return work;
}

BenchStep bench_step(const json::object& order) {
  BenchStep work{.file = text_at(order, "file"),
                 .type = text_at(order, "type"),
                 .args = {text_at(order, "args")},
                 .configuration = {text_at(order, "config")},
                 .lasts = std::chrono::seconds(order.at("seconds").to_number<std::int64_t>())};
  if (order.contains("calls")) work.calls = order.at("calls").to_number<std::uint64_t>();
  return work;
}

Work work_of(const json::object& order) {
  const std::string verb = text_at(order, "verb");
  if (verb == "run") return run_step(order);
  if (verb == "validate") return validate_plugin(order);
  if (verb == "bench") return bench_step(order);
  throw BadOrder("it knows no verb " + verb);
}

std::string whole_text(const TextSource& source, std::string_view what) {
  constexpr std::size_t bytes_max = std::size_t{1}
                                    << 30U;  // as much as a daemon may be told to take
  if (source.words == "-")
    return text::whole_text(std::cin, std::string(what) + ": stdin", bytes_max);
  if (!source.words.starts_with('@')) return source.words;
  const std::string file = source.words.substr(1);
  std::ifstream stream(file, std::ios::binary);
  if (!stream) throw BadOrder(std::string(what) + ": cannot read " + file);
  return text::whole_text(stream, std::string(what) + ": " + file, bytes_max);
}

}  // namespace

Order parse_order(std::string_view text) {
  try {
    const json::object order = json::parse(text).as_object();
    return {.work = work_of(order),
            .json = order.at("json").as_bool(),
            .quiet = order.at("quiet").as_bool()};
  } catch (const BadOrder&) {
    throw;
  } catch (const std::exception& error) {
    throw BadOrder(std::string("this is no order of a stepctl of the same version (") +
                   error.what() + "); install both from one build");
  }
}

std::string object_text(const TextSource& source, std::string_view what) {
  std::string text(text::without_mark(whole_text(source, what)));
  if (const auto fault = text::find_fault(text, depth_max)) {
    throw BadOrder(std::string(what) + " is no JSON: " + fault->message + " (line " +
                   std::to_string(fault->line) + ", column " + std::to_string(fault->column) + ")");
  }
  if (text::JsonCursor(text).kind() != text::JsonCursor::Kind::object) {
    throw BadOrder(std::string(what) + " is a JSON object, as {\"name\": \"Ada\"}");
  }
  return text;
}

}  // namespace stepd::workshop
