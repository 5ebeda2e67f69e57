#include "host/testing/plugin_checker/workshop_main.hpp"

#include <exception>
#include <string>

#include "host/testing/plugin_checker/order.hpp"
#include "host/testing/plugin_checker/report.hpp"
#include "host/testing/plugin_checker/step_bench.hpp"
#include "host/testing/plugin_checker/step_run.hpp"
#include "host/testing/plugin_checker/validation.hpp"

namespace stepd::workshop {
namespace {

constexpr int exit_unwell = 1;
constexpr int exit_usage = 2;

class Doer final {
 public:
  Doer(const Order& order, Report& report) : order_(order), report_(report) {}
  int operator()(const RunStep& work) const { return run_step(work, order_.json, report_); }
  int operator()(const BenchStep& work) const { return bench_step(work, order_.json, report_); }
  int operator()(const ValidatePlugin& work) const {
    return validate_plugin(work, order_.json, report_);
  }

 private:
  const Order& order_;
  Report& report_;
};

}  // namespace

int workshop_main(std::string_view text) {
  try {
    const Order order = parse_order(text);
    Report report(order.quiet);
    try {
      return std::visit(Doer(order, report), order.work);
    } catch (const BadOrder& wrong) {
      report.say(std::string("error: ") + wrong.what());
      return exit_usage;
    } catch (const std::exception& trouble) {
      report.say(std::string("error: ") + trouble.what());
      return exit_unwell;
    }
  } catch (const BadOrder& wrong) {
    Report(false).say(std::string("stepd: ") + wrong.what());
    return exit_usage;
  }
}

}  // namespace stepd::workshop
