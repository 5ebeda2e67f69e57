#include "host/workers/call_preparer.hpp"

#include <utility>

#include "host/model/damage.hpp"
#include "host/text/json_check.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t preparer_threads = 4;
constexpr std::size_t stored_depth_max = 1000;

/// A phase without a checkpoint of its own gets that of execute.
std::string stored_checkpoint(runtime::AttemptSink& sink, const engine::CallRequest& request) {
  plugin::HostAnswer answer = sink.answer(request, plugin::TellRecords{});
  std::string of_execute;
  for (engine::StepBlob& blob : std::get<std::vector<engine::StepBlob>>(answer)) {
    if (blob.kind != engine::StepBlob::Kind::checkpoint) continue;
    if (blob.phase == request.phase) return std::move(blob.bytes);
    if (blob.phase == engine::Phase::execute) of_execute = std::move(blob.bytes);
  }
  return of_execute;
}

}  // namespace

void CallPreparer::start() {
  while (threads_.size() < preparer_threads) {
    threads_.emplace_back([this](const std::stop_token& stop) { run(stop); });
  }
}

void CallPreparer::put(engine::BoxedCall request) {
  const std::scoped_lock lock(mutex_);
  queue_.push_back(std::move(request));
  queued_.notify_one();
}

void CallPreparer::run(const std::stop_token& stop) {
  while (!stop.stop_requested()) {
    std::unique_lock lock(mutex_);
    if (!queued_.wait(lock, stop, [this] { return !queue_.empty(); })) return;
    PreparedCall call{.request = std::move(queue_.front())};
    queue_.pop_front();
    lock.unlock();
    auto failure = prepare(call);
    on_prepared_(std::move(call), std::move(failure));
  }
}

std::optional<engine::Outcome> CallPreparer::prepare(PreparedCall& call) const try {
  engine::CallRequest& request = *call.request;
  if (request.has_blobs) request.checkpoint = stored_checkpoint(at_.sink, request);
  if (!request.checkpoint.empty() &&
      text::find_syntax_fault(request.checkpoint, stored_depth_max)) {
    return engine::Outcome{
        .kind = engine::OutcomeKind::bad_answer,
        .error = {"bad_checkpoint",
                  "a plugin has saved the step's checkpoint, which is not JSON and cannot go to a "
                  "worker; load that plugin again, then retry the step"}};
  }
  if (request.secrets.empty()) return std::nullopt;
  auto filled = at_.secrets.fill(request);
  if (auto* outcome = std::get_if<engine::Outcome>(&filled)) return std::move(*outcome);
  auto& [args, given] = std::get<runtime::CallSecrets::Filled>(filled);
  request.args = std::move(args);
  call.secrets = std::move(given);
  return std::nullopt;
} catch (const engine::DamagedRecord& damage) {
  return engine::outcome_of_damage(damage, call.request->phase);
} catch (const std::exception& error) {
  return engine::Outcome{
      .kind = engine::OutcomeKind::not_started,
      .error = {"host_trouble",
                std::string("the host could not prepare the call: ") + error.what()},
      .retry_after = std::chrono::seconds(1)};
}

}  // namespace stepd::workers
