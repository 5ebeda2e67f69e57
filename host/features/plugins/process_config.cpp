#include "host/features/plugins/process_config.hpp"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <chrono>
#include <cmath>
#include <limits>
#include <utility>

#include "base/http/text.hpp"
#include "host/config/toml_reader.hpp"
#include "host/executors/plugin_process/process_environment.hpp"

namespace stepd::daemon {
namespace {

using contained::ProcessLimits;
using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr std::string_view anywhere = "/";
constexpr std::string_view never = "off";

std::string table_of(const std::string& id) { return "process." + in_quotes(id); }

void read_fence(TomlReader& at, plugin::Fence& fence, const std::filesystem::path& base) {
  fence.network = at.truth("network").value_or(fence.network);
  const auto places = at.texts("writes");
  if (!places) return;
  fence.writes.emplace();
  for (const std::string& place : *places) {
    fence.writes->push_back((base / place).lexically_normal().string());
  }
  if (std::ranges::find(*fence.writes, anywhere) != fence.writes->end()) fence.writes.reset();
}

void read_idle_after(TomlReader& at, ProcessLimits& limits) {
  const auto span = at.span_or_off("idle_after", seconds(1));
  if (!span) return;
  limits.idle_after.reset();
  if (*span) limits.idle_after = std::chrono::ceil<milliseconds>(**span);
}

void read_pool(TomlReader& at, ProcessLimits& limits) {
  constexpr std::int64_t processes_max = 256;
  limits.count =
      static_cast<std::uint32_t>(at.number("processes", {1, processes_max}).value_or(limits.count));
  limits.concurrency = at.count_or_unlimited("concurrency").value_or(limits.concurrency);
  limits.is_exclusive = at.truth("exclusive").value_or(limits.is_exclusive);
  limits.calls_max = at.count_or_unlimited("calls_max").value_or(limits.calls_max);
  if (const auto size = at.text("memory_max")) {
    const auto bytes = *size == "unlimited" ? std::optional<std::uint64_t>(0) : parse_size(*size);
    if (!bytes) at.note("memory_max", "must be " + std::string(size_form) + ", or \"unlimited\"");
    limits.resident_bytes_max = bytes.value_or(0);
  }
  if (const auto span = at.span("start_limit", seconds(1))) limits.start_limit = span;
  if (const auto span = at.span("kill_after")) limits.kill_after = span;
  for (const std::string& variable : at.environment("variables")) {
    contained::set_variable(limits.variables, variable);
  }
  std::ranges::sort(limits.variables);
}

void read_process(TomlReader& at, ProcessLimits& limits, const std::filesystem::path& base) {
  const auto read = [&at](std::string_view key, std::optional<std::uint64_t>& limit) {
    if (const auto number = at.number(key, {1, std::numeric_limits<std::int64_t>::max()})) {
      limit = static_cast<std::uint64_t>(*number);
    }
  };
  read("memory_bytes_max", limits.memory_bytes);
  read("files_max", limits.files);
  read("processes_max", limits.processes);
  if (const auto span = at.span("cpu_max", seconds(1))) {
    limits.cpu_seconds = static_cast<std::uint64_t>(std::chrono::ceil<seconds>(*span).count());
  }
  read_fence(at, limits.fence, base);
  read_idle_after(at, limits);
  read_pool(at, limits);
  limits.core_dumps = at.truth("core_dumps").value_or(limits.core_dumps);
}

std::string text_of(const plugin::Fence& fence) {
  std::string text =
      std::string("network = ") + (fence.network ? "true" : "false") + "\nwrites = [";
  const std::vector<std::string> all{std::string(anywhere)};
  const char* between = "";
  for (const std::string& place : fence.writes.value_or(all)) {
    text += std::exchange(between, ", ") + in_quotes(place);
  }
  return text + "]\n";
}

/// A limit that is off is left out, unless it overrides one under [process].
std::string replacement_text(const ProcessLimits& limits, const ProcessLimits& inherited) {
  std::string text;
  if (limits.calls_max != 0 || inherited.calls_max != 0) {
    text += "calls_max = " +
            (limits.calls_max == 0 ? in_quotes("unlimited") : std::to_string(limits.calls_max)) +
            "\n";
  }
  if (const std::uint64_t kib = limits.resident_bytes_max >> 10U;
      kib != 0 || inherited.resident_bytes_max != 0) {
    const std::string size =
        kib % 1024 == 0 ? std::to_string(kib / 1024) + "MB" : std::to_string(kib) + "KB";
    text += "memory_max = " + in_quotes(kib == 0 ? "unlimited" : size) + "\n";
  }
  return text;
}

std::string pool_text(const ProcessLimits& limits) {
  std::string text = "processes = " + std::to_string(limits.count) + "\nconcurrency = ";
  text += limits.concurrency == 0 ? in_quotes("unlimited") : std::to_string(limits.concurrency);
  text += std::string("\nexclusive = ") + (limits.is_exclusive ? "true" : "false") + "\n";
  const auto write = [&text](std::string_view key, const std::optional<engine::Duration>& span) {
    if (span) text += std::string(key) + " = " + in_quotes(http::to_text(*span)) + "\n";
  };
  write("start_limit", limits.start_limit);
  write("kill_after", limits.kill_after);
  for (const std::string& variable : limits.variables) {
    const std::size_t sign = variable.find('=');
    text += "variables." + in_quotes(variable.substr(0, sign)) + " = " +
            in_quotes(variable.substr(sign + 1)) + "\n";
  }
  return text;
}

std::string process_table(const std::string& name, const ProcessLimits& limits) {
  std::string text = "\n[" + name + "]\n";
  const auto write = [&text](std::string_view key, const std::optional<std::uint64_t>& limit) {
    if (limit) text += std::string(key) + " = " + std::to_string(*limit) + "\n";
  };
  write("memory_bytes_max", limits.memory_bytes);
  write("files_max", limits.files);
  write("processes_max", limits.processes);
  if (limits.cpu_seconds) {
    const seconds span(static_cast<std::int64_t>(*limits.cpu_seconds));
    text += "cpu_max = " + in_quotes(http::to_text(span)) + "\n";
  }
  text += std::string("core_dumps = ") + (limits.core_dumps ? "true" : "false") + "\n";
  const auto idle = limits.idle_after ? http::to_text(*limits.idle_after) : std::string(never);
  return text + text_of(limits.fence) + "idle_after = " + in_quotes(idle) + "\n" +
         pool_text(limits);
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

void read_processes(TomlReader& at, Config& config, const std::filesystem::path& base) {
  read_process(at, config.process, base);
  at.each_table([&](const std::string& id, const toml::table&) {
    at.table(id, [&](TomlReader& table) {
      ProcessLimits limits = config.process;
      read_process(table, limits, base);
      config.process_of.emplace(id, std::move(limits));
    });
  });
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
    check("plugin " + id + " is to run", table_of(id),
          named == config.process_of.end() ? config.process : named->second);
  };
  for (const std::string& id : config.in_process) check_plugin(id);
  if (!config.all_in_process) return;
  check("all plugins are to run", "process", config.process);
  for (const auto& [id, limits] : config.process_of) {
    if (!config.in_process.contains(id)) check_plugin(id);
  }
}

std::string process_tables(const Config& config) {
  std::string text =
      process_table("process", config.process) + replacement_text(config.process, {});
  for (const auto& [id, limits] : config.process_of) {
    text += process_table(table_of(id), limits) + replacement_text(limits, config.process);
  }
  return text;
}

}  // namespace stepd::daemon
