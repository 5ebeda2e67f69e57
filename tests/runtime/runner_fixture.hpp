#pragma once

#include <initializer_list>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "host/core/runtime/call_runner.hpp"
#include "tests/support/scripted_caller.hpp"
#include "tests/support/watched.hpp"

/// A runner's surroundings: code that a test scripts, and a sink that keeps what it hears.
namespace stepd::runtime {

using std::chrono::milliseconds;
using tests::ScriptedCaller;

class CollectingSink final : public AttemptSink {
 public:
  struct Heard {
    std::vector<engine::CallReported> reports;
    std::vector<engine::CallOverran> overran;
    std::vector<std::string> notes;
    std::vector<engine::CallId> asked;  // by call
    std::size_t deliveries = 0;
  };

  void ended(std::vector<engine::CallReported> reports) override {
    heard.change([&](Heard& all) {
      ++all.deliveries;
      for (auto& report : reports) all.reports.push_back(std::move(report));
    });
  }
  void overran(engine::CallOverran overran) override {
    heard.change([&](Heard& all) { all.overran.push_back(overran); });
  }
  /// Stores what is saved, and has nothing on record.
  plugin::HostAnswer answer(const engine::CallRequest& call,
                            plugin::CallQuestion question) override {
    heard.change([&](Heard& all) { all.asked.push_back(call.id); });
    if (std::holds_alternative<plugin::SaveRecord>(question)) return engine::BlobStatus::stored;
    return plugin::answered_by(plugin::EmptyHost(), question);
  }
  void add_outbox_jobs(const engine::CallRequest&, engine::Outcome&) override {}

  void progressed(const engine::CallRequest& call, std::uint32_t permille,
                  std::string note) override {
    heard.change([&](Heard& all) {
      all.notes.push_back(call.step + " " + std::to_string(permille) + " " + note);
    });
  }

  [[nodiscard]] bool wait_reports(std::size_t count) {
    return heard.wait_until([count](const Heard& all) { return all.reports.size() >= count; });
  }

  tests::Watched<Heard> heard;
};

inline engine::CallRequest call(std::uint64_t number, std::string type, bool quick = false) {
  engine::CallRequest request;
  request.id = {.job = {7}, .number = number};
  request.step = "s";
  request.type = std::move(type);
  request.quick = quick;
  return request;
}

inline engine::BoxedCall boxed(engine::CallRequest request) {
  return std::make_unique<engine::CallRequest>(std::move(request));
}
inline std::vector<engine::BoxedCall> boxed(std::initializer_list<engine::CallRequest> requests) {
  std::vector<engine::BoxedCall> all;
  for (const auto& request : requests) all.push_back(boxed(request));
  return all;
}

template <typename TheClock = SystemClock>
struct Fixture {
  ScriptedCaller caller{};
  CollectingSink sink{};
  TheClock clock{};
  StepCounters counters{};

  [[nodiscard]] CallRunner::Surroundings surroundings() {
    return {.caller = caller, .sink = sink, .clock = clock, .counters = counters, .log = {}};
  }
};

}  // namespace stepd::runtime
