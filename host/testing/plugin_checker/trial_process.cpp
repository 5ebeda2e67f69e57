#include "host/testing/plugin_checker/trial_process.hpp"

#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>

#include "base/system/scratch_folder.hpp"
#include "host/executors/diagnostics/sanitizers.hpp"
#include "host/executors/diagnostics/symbolizer.hpp"
#include "host/executors/plugin_loader/plugin_libraries.hpp"
#include "host/executors/plugin_process/conversation.hpp"
#include "host/executors/plugin_process/description.hpp"

namespace stepd::workshop {

using std::chrono::steady_clock;

namespace {

/// Asks a call to stop once its time is over or its caller says so, whichever is first.
class StopWatch final {
 public:
  StopWatch(std::chrono::milliseconds limit, std::stop_token stop)
      : passed_on_(std::move(stop), [this] { source_.request_stop(); }) {
    if (limit == std::chrono::milliseconds::zero()) return;
    thread_ = std::jthread([this, limit](const std::stop_token& over) {
      std::unique_lock lock(mutex_);
      over_.wait_for(lock, over, limit, [] { return false; });
      if (!over.stop_requested()) source_.request_stop();
    });
  }
  [[nodiscard]] std::stop_token token() const { return source_.get_token(); }

 private:
  std::stop_source source_;
  std::mutex mutex_;
  std::condition_variable_any over_;
  std::stop_callback<std::function<void()>> passed_on_;
  std::jthread thread_;
};

contained::ProcessSettings settings_of(const ModuleCopy& module,
                                       const TrialProcess::Setting& setting) {
  const auto program = contained::plugin_program(std::filesystem::read_symlink("/proc/self/exe"));
  return {
      .command = {program.string(), std::string(contained::trial_flag), to_text(setting.tricks)},
      // The scratch folders of killed calls are removed with the copy.
      .scratch = plugin::make_scratch_folder(module.folder()),
      .stop_grace = setting.stop_grace,
      // The daemon's `start_limit` is not known here.
      .process = {.start_limit = std::chrono::minutes(10)},
      .host_version = "workshop",
      .limits = {},
      .log = [heard = setting.heard](std::string_view, std::int32_t,
                                     std::string_view text) { heard(text); },
      .symbolize = diagnostics::make_symbolizer(),
      .sanitizer_setup =
          [](const std::filesystem::path& file) {
            return diagnostics::sanitizer_setup(file, diagnostics::OnFinding::crash);
          }};
}

}  // namespace

TrialProcess::TrialProcess(const ModuleCopy& module, const Setting& setting)
    : floor_(settings_of(module, setting)),
      live_(contained::LiveProcess::start(floor_, module.original().note.id, module.file())) {}

TrialProcess::~TrialProcess() { static_cast<void>(end()); }

std::variant<std::unique_ptr<TrialProcess>, TrialProcess::Fault> TrialProcess::start(
    const ModuleCopy& module, const Setting& setting) {
  std::unique_ptr<TrialProcess> process(new TrialProcess(module, setting));
  auto described = process->live_->open(setting.configuration, setting.secrets);
  if (auto* fault = std::get_if<contained::LiveProcess::Fault>(&described)) {
    if (fault->cure.empty()) fault->cure = plugin::cure_of_loader_error(module.file(), fault->fact);
    if (!fault->cure.empty()) fault->fact += "; " + fault->cure;
    return Fault{.fact = std::move(fault->fact)};
  }
  auto checked = contained::checked_again(std::get<contained::Described>(described));
  if (auto* bad = std::get_if<plugin::BadDescription>(&checked))
    return Fault{.fact = std::move(bad->fact)};
  process->description_ = std::get<plugin::PluginDescription>(std::move(checked));
  if (auto fault = process->live_->start_plugin()) {
    return Fault{.fact = std::move(fault->fact), .description = std::move(process->description_)};
  }
  return process;
}

CallEnd TrialProcess::call(TrialJob& job, const Wish& wish, const Listener& listener) {
  engine::CallRequest request = job.next_call(wish.phase);
  request.quick = wish.quick;
  TrialPorts ports(job.records(), wish.phase, listener);
  const StopWatch watch(wish.limit, wish.stop);
  const auto began = steady_clock::now();
  std::optional<engine::Outcome> outcome;
  std::string printed;
  if (const auto seat = live_->take_seat()) {
    auto heard = contained::converse(*seat, request, ports, watch.token(), floor_.settings.limits);
    if (auto* said = std::get_if<engine::Outcome>(&heard)) outcome = std::move(*said);
    if (auto* unheard = std::get_if<contained::Unheard>(&heard)) printed = unheard->printed;
  }
  CallEnd end{.how = contained::Death{}};
  end.took = std::chrono::floor<std::chrono::microseconds>(steady_clock::now() - began);
  end.was_stopped = watch.token().stop_requested();
  job.ended(wish.phase, outcome ? &*outcome : nullptr);
  if (outcome) {
    end.how = *std::move(outcome);
  } else {
    contained::Death death = live_->diagnosed_death();
    death.printed.insert(0, printed);
    end.how = std::move(death);
  }
  return end;
}

std::optional<std::string> TrialProcess::quiesce(std::chrono::milliseconds budget) {
  return live_->quiesce(budget);
}

const contained::Death& TrialProcess::end() {
  live_->kill(contained::Death::ByHost::trouble);
  return live_->death();
}

}  // namespace stepd::workshop
