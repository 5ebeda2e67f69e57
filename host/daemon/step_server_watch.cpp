#include "host/daemon/step_server_watch.hpp"

#include <chrono>
#include <cstdint>
#include <exception>
#include <optional>
#include <utility>

#include "host/daemon/jobless_ports.hpp"
#include "host/daemon/log.hpp"
#include "host/system/alternate_stack.hpp"
#include "host/text/json_cursor.hpp"
#include "host/text/utf8.hpp"
#include "host/workers/step_description.hpp"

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

std::vector<std::string> step_server_names(const Config& config) {
  const auto table = config.plugin.find(plugin::remote_plugin_id);
  const auto* servers =
      table == config.plugin.end() ? nullptr : table->second.if_contains("servers");
  if (servers == nullptr || !servers->is_object()) return {};
  std::vector<std::string> names;
  names.reserve(servers->get_object().size());
  for (const auto& server : servers->get_object()) names.emplace_back(server.key());
  return names;
}

void StepServerWatch::start(const OnDescription& on_description) {
  threads_.reserve(servers_.size());
  for (std::size_t index = 0; index < servers_.size(); ++index) {
    threads_.emplace_back([this, index, on_description](const std::stop_token& stop) {
      watch(index, on_description, stop);
    });
  }
  std::unique_lock lock(mutex_);
  changed_.wait_for(lock, first_polls_within, [this] { return polled_ == servers_.size(); });
}

void StepServerWatch::stop() {
  for (std::jthread& thread : threads_) thread.request_stop();
  threads_.clear();
}

void StepServerWatch::watch(std::size_t index, const OnDescription& on_description,
                            const std::stop_token& stop) {
  const plugin::AlternateStack stack;
  PolledServer server(servers_[index]);
  for (bool is_first = true; !stop.stop_requested(); is_first = false) {
    try {
      const engine::Outcome outcome = poll(index, stop);
      if (stop.stop_requested()) return;
      server.take(outcome);
      on_description(servers_[index], server.description());
    } catch (const std::exception& error) {
      log::warn("step server not polled" + log::field("server", servers_[index]) +
                log::field("reason", error.what()));
    }
    std::unique_lock lock(mutex_);
    if (is_first && ++polled_ == servers_.size()) changed_.notify_all();
    changed_.wait_for(lock, stop, poll_interval, [] { return false; });
  }
}

/// It names no build, so that a failure does not count against a build that is on trial.
engine::Outcome StepServerWatch::poll(std::size_t index, const std::stop_token& stop) {
  engine::CallRequest request{.tenant = "default",
                              .job_name = "stepd",
                              .step = "describe",
                              .type = std::string(plugin::describe_server_type)};
  request.id = {.job = {static_cast<std::int64_t>(index + 1)}, .number = 1};  // no job has it
  request.version = 1;
  request.timeout = poll_timeout;
  request.args = text::JsonText("{\"server\":" + text::in_quotes(servers_[index]) + "}");
  JoblessPorts ports(host_);
  return caller_.run(request, ports, stop);
}

}  // namespace stepd::daemon
