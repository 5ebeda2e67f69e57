#include "host/features/monitoring/trouble_log.hpp"

#include <spdlog/sinks/ostream_sink.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <sstream>

namespace {

using stepd::daemon::TroubleLog;
using stepd::engine::StepTrouble;
using namespace std::chrono_literals;

/// What is logged while it lives.
class Logged {
 public:
  Logged() : before_(spdlog::default_logger()) {
    auto logger = std::make_shared<spdlog::logger>(
        "test", std::make_shared<spdlog::sinks::ostream_sink_mt>(text_));
    logger->set_pattern("%l %v");
    spdlog::set_default_logger(std::move(logger));
  }
  ~Logged() { spdlog::set_default_logger(before_); }
  Logged(const Logged&) = delete;
  Logged& operator=(const Logged&) = delete;

  [[nodiscard]] std::string text() const { return text_.str(); }
  [[nodiscard]] std::ptrdiff_t lines() const { return std::ranges::count(text_.str(), '\n'); }

 private:
  std::ostringstream text_;
  std::shared_ptr<spdlog::logger> before_;  // the library's, too
};

}  // namespace

TEST_CASE("what needs a person is warned of with job and step and reason") {
  const Logged logged;
  TroubleLog().tell({.kind = StepTrouble::Kind::attention,
                     .step = "pay",
                     .type = "bank.pay",
                     .call = 3,
                     .reason = "crashes",
                     .error = {"crashed", "it is gone", {}},
                     .tenant = "acme"},
                    {});
  CHECK(logged.text() ==
        "warning job needs a person job=" + stepd::engine::to_text(stepd::engine::JobId{}) +
            R"( step="pay" type="bank.pay" call=3 reason=crashes error="crashed" )" +
            "tenant=\"acme\"\n");
}

TEST_CASE("steps that fail again and again do not flood the log") {
  const Logged logged;
  TroubleLog log;
  stepd::engine::SteadyPoint now(1h);
  const StepTrouble pay{.type = "bank.pay", .reason = "retry"};
  for (int failure = 0; failure < 100; ++failure) log.tell(pay, now);
  CHECK(logged.lines() == 5);
  log.tell({.type = "bank.audit", .reason = "retry"}, now);
  CHECK(logged.lines() == 6);
  log.tell(pay, now + 10s);
  CHECK(logged.text().ends_with("reason=retry tenant=\"\" not_logged=95\n"));
}
