#include "host/executors/plugin_process/trial/host_tricks.hpp"

#include <signal.h>
#include <stepd/plugin.h>
#include <unistd.h>

#include <atomic>
#include <boost/json.hpp>
#include <boost/pfr/core.hpp>
#include <cstddef>
#include <type_traits>
#include <utility>

#include "host/core/call/call_context.hpp"
#include "host/executors/plugin_process/trial/key_watch.hpp"

namespace stepd::contained {

namespace json = boost::json;

namespace {

/// A plan begins with its table, which is how a host function finds it.
struct Plan {
  stepd_host_calls table{};
  mutable std::atomic<std::uint32_t> called{0};
  std::uint32_t crash_at = 0;  // 0: nowhere
  bool crash_after = false;
  // This watches the call under way, where calls are counted.
  mutable std::atomic<const KeyWatch*> watch{nullptr};
};

constexpr std::string_view count_message = "stepd --workshop: host functions called";
constexpr std::string_view count_field = "called";
constexpr std::string_view key_field = "asked_for_key";

/// That of a call whose host functions are the tricky ones.
const Plan& plan_of(const stepd_context& context) {
  static_assert(std::is_standard_layout_v<Plan>);
  return *reinterpret_cast<const Plan*>(context.host);
}

[[noreturn]] void die() {
  ::kill(::getpid(), SIGKILL);
  while (true) ::pause();
}

/// One host function, from its beginning to its end.
class Visit final {
 public:
  explicit Visit(const stepd_context& context) : plan_(plan_of(context)), at_(++plan_.called) {
    if (at_ == plan_.crash_at && !plan_.crash_after) die();
  }
  ~Visit() {
    if (at_ == plan_.crash_at && plan_.crash_after) die();
  }
  Visit(const Visit&) = delete;
  Visit& operator=(const Visit&) = delete;

 private:
  const Plan& plan_;
  const std::uint32_t at_;
};

template <std::size_t at, class Function>
struct Around;
template <std::size_t at, class Answer, class... Arguments>
struct Around<at, Answer (*)(stepd_context*, Arguments...)> {
  static Answer call(stepd_context* context, Arguments... arguments) {
    const Visit visit(*context);
    return boost::pfr::get<at>(plugin::host_calls())(context, arguments...);
  }
};

const stepd_call* facts(stepd_context* context) {
  const Visit visit(*context);
  const KeyWatch* const watch = plan_of(*context).watch;
  return watch != nullptr ? &watch->facts() : plugin::host_calls().call(context);
}

stepd_host_calls counting_table() {
  constexpr std::size_t before = 2;  // struct_size and abi_minor; all else are functions
  constexpr std::size_t functions = boost::pfr::tuple_size_v<stepd_host_calls> - before;
  stepd_host_calls table = plugin::host_calls();
  const auto put_around = [&table]<std::size_t at>(std::integral_constant<std::size_t, at>) {
    auto& function = boost::pfr::get<at>(table);
    if (function != nullptr) function = &Around<at, std::decay_t<decltype(function)>>::call;
  };
  [&]<std::size_t... at>(std::index_sequence<at...>) {
    (put_around(std::integral_constant<std::size_t, before + at>{}), ...);
  }
  (std::make_index_sequence<functions>{});
  table.call = &facts;
  return table;
}

/// The table lasts as long as the process.
const stepd_host_calls& laid_out(const HostTricks& tricks) {
  auto* const plan = new Plan{.table = counting_table()};
  if (tricks.crash) {
    plan->crash_at = tricks.crash->at;
    plan->crash_after = tricks.crash->after;
  }
  return plan->table;
}

/// What `self` of a step points at while tricks are played.
struct Tricked {
  const stepd_host_calls& table;
  plugin::StepModule step;
  bool counts = false;
};

void tell_count(stepd_context* context, const KeyWatch& watch) {
  const Plan& plan = plan_of(*context);
  const std::string fields = json::serialize(
      json::object{{count_field, plan.called.load()}, {key_field, watch.has_been_read()}});
  plugin::host_calls().log(context, STEPD_LOG_DEBUG, {count_message.data(), count_message.size()},
                           {fields.data(), fields.size()});
}

template <plugin::StepModule::Callback plugin::StepModule::*phase>
stepd_outcome run_tricked(void* self, stepd_context* context) {
  const auto& tricked = *static_cast<const Tricked*>(self);
  context->host = &tricked.table;
  const auto run = [&] { return (tricked.step.*phase)(tricked.step.self, context); };
  if (!tricked.counts) return run();
  const KeyWatch watch(*plugin::host_calls().call(context));
  plan_of(*context).watch = &watch;
  const stepd_outcome outcome = run();
  plan_of(*context).watch = nullptr;
  tell_count(context, watch);
  return outcome;
}

template <plugin::StepModule::Callback plugin::StepModule::*phase>
void replace(plugin::StepModule& step) {
  if (step.*phase != nullptr) step.*phase = &run_tricked<phase>;
}

}  // namespace

std::string to_text(const HostTricks& tricks) {
  json::object text{{"traced", tricks.may_be_traced}, {"counts", tricks.counts}};
  if (tricks.crash) {
    text["crash_at"] = tricks.crash->at;
    text["after"] = tricks.crash->after;
  }
  return json::serialize(text);
}

HostTricks tricks_of(std::string_view text) {
  const json::object read = json::parse(text).as_object();
  HostTricks tricks{.may_be_traced = read.at("traced").as_bool(),
                    .counts = read.at("counts").as_bool()};
  if (read.contains("crash_at")) {
    tricks.crash = {.at = read.at("crash_at").to_number<std::uint32_t>(),
                    .after = read.at("after").as_bool()};
  }
  return tricks;
}

std::optional<Count> told_count(std::string_view message, std::string_view fields_json) {
  if (message != count_message) return std::nullopt;
  const json::value fields = json::parse(fields_json);
  return Count{.called = fields.at(count_field).to_number<std::uint32_t>(),
               .asked_for_key = fields.at(key_field).as_bool()};
}

void play(const HostTricks& tricks, std::vector<plugin::StepModule>& steps) {
  if (!tricks.crash && !tricks.counts) return;
  const stepd_host_calls& table = laid_out(tricks);
  for (plugin::StepModule& step : steps) {
    step.self = new Tricked{table, step, tricks.counts};
    replace<&plugin::StepModule::execute>(step);
    replace<&plugin::StepModule::compensate>(step);
    replace<&plugin::StepModule::probe>(step);
  }
}

}  // namespace stepd::contained
