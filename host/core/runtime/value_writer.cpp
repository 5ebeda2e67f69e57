#include "host/core/runtime/value_writer.hpp"

#include <algorithm>
#include <chrono>
#include <system_error>
#include <utility>

#include "host/core/flow/functions/function_record.hpp"
#include "model/damage.hpp"

namespace stepd::runtime {
namespace {

constexpr std::size_t transaction_bytes_max = std::size_t{1} << 20U;  // (N17)
/// A small value then need not wait for one of 64 MiB.
constexpr std::size_t threads_max = 3;
constexpr std::chrono::milliseconds retry_pause{250};

engine::Outcome unstorable(const std::exception& error) {
  return {
      .kind = engine::OutcomeKind::bad_answer,
      .error = {.code = "bad_answer",
                .message = std::string("the step has ended, but its result cannot be stored: ") +
                           error.what() + "; resolve the step with an output"}};
}

}  // namespace

/// Only an owner that a job keeps alive can have pieces already.
void ValueWriter::write(std::span<const engine::NewPieces> all) const {
  std::vector<storage::Piece> batch;
  std::size_t batch_bytes = 0;
  bool is_divided = false;
  for (const engine::NewPieces& each : all) {
    const std::size_t count = each.digests.size() / engine::digest_bytes;
    const std::vector<bool> is_stored =
        each.job ? at_.reader.has_pieces(each.owner, each.digests) : std::vector<bool>(count);
    for (std::size_t at = 0; at < count; ++at) {
      if (is_stored[at]) continue;
      batch.push_back(
          {.tenant = each.tenant,
           .owner = each.owner,
           .job = each.job,
           .digest = std::string_view(each.digests)
                         .substr(at * engine::digest_bytes, engine::digest_bytes),
           .bytes =
               std::string_view(each.bytes).substr(at * engine::piece_bytes, engine::piece_bytes)});
      batch_bytes += batch.back().bytes.size();
      if (batch_bytes < transaction_bytes_max) continue;
      at_.commit(std::exchange(batch, {}));
      batch_bytes = 0;
      is_divided = true;
    }
  }
  if (!batch.empty()) at_.commit(batch);
  // If the host has stood still between two transactions, the first may have been swept (Z3).
  const auto lacks_some = [this](const engine::NewPieces& each) {
    return !each.job &&
           std::ranges::count(at_.reader.has_pieces(each.owner, each.digests), false) != 0;
  };
  if (!is_divided || std::ranges::none_of(all, lacks_some)) return;
  throw storage::StoreError(storage::StoreError::Kind::away, "storing a large value took too long");
}

void ValueWriter::store_and_report(engine::CallReported report) {
  const std::scoped_lock lock(mutex_);
  if (has_stopped_) return;
  reports_.push_back(std::move(report));
  queued_.notify_one();
  if (threads_.size() == threads_max) return;
  try {
    threads_.emplace_back(std::bind_front(&ValueWriter::run, this));
  } catch (const std::system_error&) {
    // Without any thread, the values stay in the job's record.
    if (!threads_.empty()) return;
    at_.report(std::move(reports_.back()));
    reports_.pop_back();
  }
}

void ValueWriter::stop() {
  std::unique_lock lock(mutex_);
  has_stopped_ = true;
  const auto dropped = std::exchange(reports_, {});
  for (std::jthread& thread : threads_) thread.request_stop();
  lock.unlock();
}

void ValueWriter::run(const std::stop_token& stop) {
  while (true) {
    std::unique_lock lock(mutex_);
    if (!queued_.wait(lock, stop, [this] { return !reports_.empty(); })) return;
    engine::CallReported report = std::move(reports_.front());
    reports_.pop_front();
    lock.unlock();
    if (!store(report.outcome, stop)) return;
    at_.report(std::move(report));
  }
}

bool ValueWriter::store(engine::Outcome& outcome, const std::stop_token& stop) {
  const auto cutter = std::exchange(outcome.cutter, {});
  const auto memory = std::exchange(outcome.memory, {});
  std::optional<std::vector<engine::NewPieces>> pieces;
  while (!stop.stop_requested()) {
    try {
      if (!pieces) pieces = cutter->cut(outcome);
      flow::restate_returned_output(outcome);
      write(*pieces);
      return true;
    } catch (const storage::StoreError& error) {
      if (error.kind == storage::StoreError::Kind::refused) {
        outcome = unstorable(error);
        return true;
      }
    } catch (const engine::DamagedRecord& damage) {
      outcome = engine::outcome_of_damage(damage, engine::Phase::execute);
      return true;
    } catch (const std::exception& error) {
      outcome = unstorable(error);
      return true;
    }
    std::mutex mutex;
    std::unique_lock lock(mutex);
    std::condition_variable_any().wait_for(lock, stop, retry_pause, [] { return false; });
  }
  return false;
}

}  // namespace stepd::runtime
