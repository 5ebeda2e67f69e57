#pragma once

#include <catch2/catch.hpp>
#include <chrono>
#include <cstdint>
#include <filesystem>
#include <fstream>
#include <future>
#include <stop_token>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "host/core/runtime/clock.hpp"
#include "host/executors/plugin_process/process_containment.hpp"
#include "tests/call/kept_ports.hpp"
#include "tests/support/watched.hpp"

namespace stepd::contained::testing {

using engine::OutcomeKind;
using namespace std::chrono_literals;

/// By a clock that goes, as that of a daemon does; progress says that a call has begun.
class PortsInTime final : public plugin::KeptPorts {
 public:
  explicit PortsInTime(tests::Watched<int>& begun) : begun_(begun) {}
  void progress(std::uint32_t, std::string) override {
    begun_.change([](int& calls) { ++calls; });
  }
  engine::Now now() override { return clock_.now(); }

 private:
  tests::Watched<int>& begun_;
  const runtime::SystemClock clock_;
};

/// A module in a process, and calls of its steps.
class Hosted {
 public:
  struct Setting {
    std::string file = STEPD_TEST_TROUBLE;
    std::string id = "test.trouble";
    ProcessLimits limits{};
    std::vector<std::string> environment{};
    std::filesystem::path scratch{};
  };
  Hosted() : Hosted(Setting()) {}
  explicit Hosted(const Setting& setting)
      : containment_(settings(setting)), opened_(open(setting.file, setting.id)) {}

  /// Another plugin of the same host; it goes before this.
  [[nodiscard]] plugin::ContainedPlugin open(const std::string& file, const std::string& id) {
    auto answer = containment_.open(file, id, {}, {});
    if (auto* bad = std::get_if<plugin::BadDescription>(&answer)) FAIL(bad->fact);
    auto opened = std::get<plugin::ContainedPlugin>(std::move(answer));
    const auto fault = opened.module->start();
    if (fault) FAIL(*fault);
    return opened;
  }

  engine::Outcome call(const std::string& type, const std::string& args = "{}",
                       std::int64_t job = 1, std::stop_token stop = {}) {
    PortsInTime ports(begun);
    return opened_.module->run(request(type, args, job), ports, std::move(stop));
  }
  std::future<engine::Outcome> begin(const std::string& type, std::int64_t job,
                                     std::stop_token stop = {}) {
    return std::async(std::launch::async,
                      [this, type, job, stop] { return call(type, "{}", job, stop); });
  }
  /// Once it has begun.
  std::future<engine::Outcome> begin_now(const std::string& type, std::stop_token stop = {}) {
    begun.change([](int& calls) { calls = 0; });
    auto call = begin(type, 2, std::move(stop));
    REQUIRE(begun.wait_until([](int calls) { return calls == 1; }));
    return call;
  }
  [[nodiscard]] std::string process() {
    const auto outcome = call("steady.process");
    REQUIRE(outcome.kind == OutcomeKind::succeeded);
    return std::string(outcome.output.view());
  }
  [[nodiscard]] plugin::ContainedPlugin& opened() { return opened_; }

  [[nodiscard]] static bool is_alive(const std::string& process) {
    std::ifstream file("/proc/" + process + "/stat");
    std::string words;
    // It may end while it is read.
    return std::getline(file, words) && words.find(") Z ") == std::string::npos;
  }
  [[nodiscard]] static bool ends(const std::string& process) {
    return tests::eventually([&process] { return !is_alive(process); });
  }

  static engine::CallRequest request(const std::string& type, const std::string& args,
                                     std::int64_t job) {
    return {.id = {{job}, 1}, .step = "s", .type = type, .args = text::JsonText(args)};
  }

  tests::Watched<int> begun;          // calls that have said so
  tests::Watched<std::string> heard;  // what the plugin prints and says, line by line

 private:
  ProcessSettings settings(const Setting& setting) {
    return {.command = {STEPD_TEST_PROCESS},
            .scratch = setting.scratch,
            .stop_grace = 300ms,
            .process = setting.limits,
            .environment = setting.environment,
            .host_version = "0.1.0",
            .limits = {},
            .log = [this](std::string_view plugin, std::int32_t, std::string_view text) {
              heard.change([&](std::string& all) {
                all += std::string(plugin) + ": " + std::string(text) + "\n";
              });
            }};
  }

  ProcessContainment containment_;
  plugin::ContainedPlugin opened_;
};

}  // namespace stepd::contained::testing
