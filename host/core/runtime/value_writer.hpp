#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "host/core/engine/engine.hpp"
#include "model/large_value.hpp"
#include "storage/store.hpp"

namespace stepd::runtime {

/// Stores the pieces of large values ahead of the records that name them. Its transactions are
/// small, so that other jobs commit in between (Z2). Any thread may call it.
class ValueWriter {
 public:
  struct Surroundings {
    storage::Reader& reader;
    /// Runs one transaction, and throws StoreError if it fails.
    std::function<void(std::span<const storage::Piece>)> commit;
    std::function<void(engine::CallReported)> report;
  };
  explicit ValueWriter(Surroundings surroundings) : at_(std::move(surroundings)) {}

  /// Returns when all pieces are stored. Throws StoreError.
  void write(std::span<const engine::NewPieces> all) const;

  /// Takes a report whose outcome has a `cutter`, and passes it on when its values are stored. It
  /// waits out a full disk and a database that is away, because the call has had its effect.
  void store_and_report(engine::CallReported report);

  /// Drops the reports that wait, whose calls are then lost with this host. It does not wait for a
  /// thread that is in a transaction; the destructor does.
  void stop();

 private:
  void run(const std::stop_token& stop);
  /// Returns false if it was stopped first.
  [[nodiscard]] bool store(engine::Outcome& outcome, const std::stop_token& stop);

  const Surroundings at_;
  std::mutex mutex_;  // It guards the fields below.
  std::condition_variable_any queued_;
  std::deque<engine::CallReported> reports_;
  bool has_stopped_ = false;
  std::vector<std::jthread> threads_;
};

}  // namespace stepd::runtime
