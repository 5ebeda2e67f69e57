#include "host/features/plugins/process_config.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <chrono>
#include <cmath>
#include <limits>
#include <utility>

#include "host/executors/plugin_process/process_environment.hpp"
#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

using contained::ProcessLimits;
using WritablePlaces = decltype(plugin::Fence::writes);

/// The root folder stands for no limit.
Form<WritablePlaces> writable_places() {
  return {[](TomlReader& at, std::string_view key) {
            return at.paths(key).transform([](const std::vector<std::filesystem::path>& given) {
              std::vector<std::string> places(given.begin(), given.end());
              return std::ranges::contains(places, "/") ? WritablePlaces() : std::move(places);
            });
          },
          [](const WritablePlaces& places) {
            return as_stated(places.value_or(std::vector<std::string>{"/"}));
          }};
}

Form<std::uint64_t> whole_seconds() {
  return {
      [](TomlReader& at, std::string_view key) {
        return at.span(key, 1s).transform([](engine::Duration span) {
          return static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::seconds>(span).count());
        });
      },
      [](std::uint64_t seconds) {
        return as_stated<engine::Duration>(std::chrono::seconds(seconds));
      }};
}

Form<std::optional<engine::Duration>> idle_time() {
  return {[](TomlReader& at, std::string_view key) {
            auto span = at.span_or_off(key, 1s);
            if (span && *span) *span = std::chrono::ceil<std::chrono::milliseconds>(**span);
            return span;
          },
          [](std::optional<engine::Duration> span) { return span ? as_stated(*span) : "off"; }};
}

Form<std::uint64_t> size_or_unlimited() {
  return {[](TomlReader& at, std::string_view key) -> std::optional<std::uint64_t> {
            const auto size = at.text(key);
            if (!size) return std::nullopt;
            if (*size == "unlimited") return 0;
            const auto bytes = parse_size(*size);
            if (!bytes) at.note(key, "must be " + std::string(size_form) + ", or \"unlimited\"");
            return bytes;
          },
          [](std::uint64_t bytes) {
            const std::uint64_t kib = bytes >> 10U;
            return as_stated(kib % 1024 == 0 ? std::to_string(kib / 1024) + "MB"
                                             : std::to_string(kib) + "KB");
          }};
}

/// A plugin's variables are added to those of all plugins.
void read_process_variables(TomlReader& at, std::string_view key, ProcessLimits& limits) {
  for (const std::string& variable : at.environment(key)) {
    contained::set_variable(limits.variables, variable);
  }
  std::ranges::sort(limits.variables);
}

void show_process_variables(const ProcessLimits& limits, Setting& key) {
  boost::json::object values;
  std::string lines;
  for (const std::string& variable : limits.variables) {
    const std::string name = variable.substr(0, variable.find('='));
    const std::string value = variable.substr(name.size() + 1);
    values[name] = value;
    lines += "variables." + in_quotes(name) + " = " + in_quotes(value) + "\n";
  }
  if (!values.empty()) key.value = std::move(values);
  key.lines = std::move(lines);
}

Keys<ProcessLimits> process_limit_keys() {
  const auto positive = between(1, std::numeric_limits<std::int64_t>::max());
  return {
      {"memory_bytes_max", &ProcessLimits::memory_bytes, positive},
      {"files_max", &ProcessLimits::files, positive},
      {"processes_max", &ProcessLimits::processes, positive},
      {"cpu_max", &ProcessLimits::cpu_seconds, whole_seconds()},
      {"core_dumps", &ProcessLimits::core_dumps, true_or_false()},
      keys_within(&ProcessLimits::fence, {{"network", &plugin::Fence::network, true_or_false()},
                                          {"writes", &plugin::Fence::writes, writable_places()}}),
      {"idle_after", &ProcessLimits::idle_after, idle_time()},
      {"processes", &ProcessLimits::count, between(1, 256)},
      {"concurrency", &ProcessLimits::concurrency, count_or_unlimited()},
      {"exclusive", &ProcessLimits::is_exclusive, true_or_false()},
      {"start_limit", &ProcessLimits::start_limit, at_least(1s)},
      {"kill_after", &ProcessLimits::kill_after, at_least(0s)},
      {"variables", read_process_variables, show_process_variables},
      {"calls_max", &ProcessLimits::calls_max, if_set(count_or_unlimited())},
      {"memory_max", &ProcessLimits::resident_bytes_max, if_set(size_or_unlimited())}};
}

ProcessLimits inherited_limits(TomlReader& at, const std::string& /*plugin*/) {
  return at.config().process;
}

/// A limit that is off is left out, unless it overrides one under [process].
void show_lifted_limits(const Config& config, Setting& table) {
  for (Setting& key : table.keys) {
    const bool is_inherited = (key.name == "calls_max" && config.process.calls_max != 0) ||
                              (key.name == "memory_max" && config.process.resident_bytes_max != 0);
    if (is_inherited && key.value.is_null()) key.value = "unlimited";
  }
}

}  // namespace

std::optional<std::uint64_t> parse_size(std::string_view size) {
  constexpr std::string_view units = "kmgt";
  double number = 0;
  const auto [end, error] =
      std::from_chars(size.data(), size.data() + size.size(), number, std::chars_format::fixed);
  std::string unit(end, size.data() + size.size());
  std::erase(unit, ' ');
  for (char& letter : unit)
    letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  const std::size_t power = unit.empty() ? units.npos : units.find(unit.front());
  if (error != std::errc() || power == units.npos) return std::nullopt;
  if (unit.size() > 1 && unit.substr(1) != "b" && unit.substr(1) != "ib") return std::nullopt;
  const double kib = std::ldexp(number, 10 * static_cast<int>(power));
  if (kib >= 1 && kib < 1e15) return static_cast<std::uint64_t>(kib) << 10U;
  return std::nullopt;
}

Keys<Config> process_keys() {
  const Keys<ProcessLimits> limits = process_limit_keys();
  return {key_table<Config>(
      "process",
      {keys_within(&Config::process, limits),
       named_tables(&Config::process_of, limits, inherited_limits).shown(show_lifted_limits)})};
}

void check_fences(LoadedConfig& loaded) {
  const Config& config = loaded.config;
  const auto check = [&](const std::string& who, const std::string& table,
                         const ProcessLimits& limits) {
    if (!limits.fence.stands()) return;
    loaded.problems.push_back(
        {.place = "in_process",
         .key = {},
         .message = who +
                    " in stepd's own process, which cannot be fenced in: take it out of "
                    "in_process, or allow all with network = true and writes = [\"/\"] under [" +
                    table + "]"});
  };
  const auto check_plugin = [&](const std::string& id) {
    const auto named = config.process_of.find(id);
    check("plugin " + id + " is to run", "process." + in_quotes(id),
          named == config.process_of.end() ? config.process : named->second);
  };
  for (const std::string& id : config.in_process) check_plugin(id);
  if (!config.all_in_process) return;
  check("all plugins are to run", "process", config.process);
  for (const auto& [id, limits] : config.process_of) {
    if (!config.in_process.contains(id)) check_plugin(id);
  }
}

}  // namespace stepd::daemon
