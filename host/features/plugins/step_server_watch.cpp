#include "host/features/plugins/step_server_watch.hpp"

#include <chrono>
#include <cstdint>
#include <exception>
#include <optional>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "base/system/alternate_stack.hpp"
#include "host/config/log.hpp"
#include "host/executors/workers/step_description.hpp"
#include "host/features/connectors/jobless_ports.hpp"

namespace stepd::daemon {
namespace {

constexpr std::chrono::seconds poll_interval{1};
constexpr std::chrono::seconds poll_timeout{5};
constexpr std::chrono::seconds first_polls_within{2};
constexpr std::size_t poll_error_bytes_max = 500;

/// The description of one server, as it follows from its polls so far.
class PolledServer {
 public:
  explicit PolledServer(std::string name) : name_(std::move(name)) {}

  void take(const engine::Outcome& outcome) {
    // The plugin is not loaded or has no room, which says nothing about the server.
    if (outcome.kind == engine::OutcomeKind::not_started) return;
    if (outcome.kind == engine::OutcomeKind::succeeded) return take_answer(outcome.output.view());
    // One failure is forgiven: a connection can break although the server is well.
    if (std::exchange(has_answered_, false)) return;
    answer_.reset();
    description_ = {.problem = "step server " + name_ + " gives no description (" +
                               text::readable(outcome.error.message, poll_error_bytes_max) +
                               "), so its jobs wait; start it, or correct [plugin.remote.servers." +
                               name_ + "]"};
  }

  [[nodiscard]] const plugin::ServerDescription& description() const { return description_; }

 private:
  void take_answer(std::string_view answer) {
    has_answered_ = true;
    if (answer_ == answer) return;
    description_ = workers::read_description(name_, answer);
    answer_.emplace(answer);
    log::info("step server described" + log::field("server", name_) +
              " step_types=" + std::to_string(description_.types.size()));
  }

  std::string name_;
  bool has_answered_ = false;          // the last poll
  std::optional<std::string> answer_;  // that the description was read from
  plugin::ServerDescription description_;
};

}  // namespace

std::set<std::string> step_server_names(const Config& config) {
  const auto table = config.plugin.find(plugin::remote_plugin_id);
  const auto* servers =
      table == config.plugin.end() ? nullptr : table->second.if_contains("servers");
  if (servers == nullptr || !servers->is_object()) return {};
  std::set<std::string> names;
  for (const auto& server : servers->get_object()) names.emplace(server.key());
  return names;
}

void StepServerWatch::watch_only(const std::set<std::string>& servers) {
  std::erase_if(threads_, [&servers](const auto& each) { return !servers.contains(each.first); });
  std::unique_lock lock(mutex_);
  unpolled_.clear();
  for (const std::string& name : servers) {
    if (threads_.contains(name)) continue;
    unpolled_.insert(name);
    threads_[name] = std::jthread([this, name, number = ++threads_started_](
                                      const std::stop_token& stop) { watch(name, number, stop); });
  }
  changed_.wait_for(lock, first_polls_within, [this] { return unpolled_.empty(); });
}

void StepServerWatch::stop() {
  for (auto& [name, thread] : threads_) thread.request_stop();
  threads_.clear();
}

void StepServerWatch::watch(const std::string& name, std::int64_t number,
                            const std::stop_token& stop) {
  const plugin::AlternateStack stack;
  PolledServer server(name);
  while (!stop.stop_requested()) {
    try {
      const engine::Outcome outcome = poll(name, number, stop);
      if (stop.stop_requested()) return;
      server.take(outcome);
      on_description_(name, server.description());
    } catch (const std::exception& error) {
      log::warn("step server not polled" + log::field("server", name) +
                log::field("reason", error.what()));
    }
    std::unique_lock lock(mutex_);
    if (unpolled_.erase(name) != 0) changed_.notify_all();
    changed_.wait_for(lock, stop, poll_interval, [] { return false; });
  }
}

/// It names no build, so that a failure does not count against a build that is on trial.
engine::Outcome StepServerWatch::poll(const std::string& name, std::int64_t number,
                                      const std::stop_token& stop) {
  engine::CallRequest request{.tenant = "default",
                              .job_name = "stepd",
                              .step = "describe",
                              .type = std::string(plugin::describe_server_type)};
  request.id = {.job = {number}, .number = 1};  // no job has it
  request.version = 1;
  request.timeout = poll_timeout;
  request.args = text::JsonText("{\"server\":" + text::in_quotes(name) + "}");
  JoblessPorts ports(host_);
  return caller_.run(request, ports, stop);
}

}  // namespace stepd::daemon
