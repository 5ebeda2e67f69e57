#pragma once

#include <condition_variable>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <span>
#include <string>
#include <thread>
#include <vector>

#include "host/core/runtime/host.hpp"

namespace stepd::daemon {

/// Stores a workflow document for each function of the catalogue, and rewrites it when the
/// function's `args_schema` changes. It never removes a row. A host writes only after a change of
/// its own catalogue, so hosts with different builds do not keep overwriting each other.
///
/// In the same way it stores the queues, limits and settings that step types declare (U19), and
/// the methods of each class (I10).
///
/// It has a thread of its own, because a write may wait. `start` and `stop` are for the main
/// thread, and the rest for any.
class FunctionRegistry {
 public:
  using Documents = std::map<engine::DefinitionKey, text::JsonText>;  // An empty one is removed.

  /// The host is borrowed. On a shared store, other hosts change its catalogue without notice.
  FunctionRegistry(runtime::Host& host, bool is_shared) : host_(host), is_shared_(is_shared) {}

  /// Call it after the host has started. It returns as `store` does for the host's catalogue.
  void start();
  /// Call it after the host has stopped, which ends a write that waits.
  void stop() { thread_ = {}; }
  /// Has the rows compared with the catalogue. It does not block.
  void wake();

  /// Returns the documents to store before these types join the catalogue. It does not block.
  [[nodiscard]] Documents missing(std::span<const engine::StepType> types);
  /// The registry's thread calls `then` once the documents are stored, or that has failed.
  void store_then(Documents documents, std::function<void()> then);
  /// Stores the functions of a coming catalogue, and waits for that for at most a few seconds.
  void store(const engine::Catalogue& catalogue);

 private:
  struct Request {
    Documents documents;
    std::function<void()> then;
  };

  void run(const std::stop_token& stop);
  /// Returns those of the declared queues and limits whose rows an operator has deleted.
  [[nodiscard]] Documents deleted_of(const Documents& declared);
  /// Returns false, and logs the reason, if the documents may not be stored.
  bool write(const Documents& documents);
  /// Returns why the documents may not be stored, or an empty string. Throws StoreError.
  [[nodiscard]] std::string write_changed(const Documents& documents);

  runtime::Host& host_;
  const bool is_shared_;
  std::string trouble_;                 // Only the thread uses it, to log each failure once.
  std::uint64_t checked_revision_ = 0;  // The thread has looked for deleted rows up to here.

  std::mutex mutex_;  // It guards the next three.
  std::vector<Request> requests_;
  bool is_woken_ = false;
  Documents stored_;  // The rows had these contents when they were last read or written.

  std::condition_variable_any changed_;
  std::jthread thread_;
};

}  // namespace stepd::daemon
