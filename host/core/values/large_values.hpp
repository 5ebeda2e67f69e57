#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <mutex>

#include "base/system/byte_budget.hpp"
#include "host/core/definition/value_reads.hpp"
#include "storage/store.hpp"

namespace stepd::values {

/// What the calls and requests of one host share for their large values. Any thread may call it.
class LargeValues {
 public:
  /// The reader is borrowed.
  explicit LargeValues(storage::Reader& reader, const engine::Limits& limits = {})
      : reader_(reader),
        readable_bytes_(std::max(
            {engine::readable_bytes_max, limits.inline_args_max(), limits.inline_output_max()})) {}

  [[nodiscard]] storage::Reader& reader() const { return reader_; }
  /// Expressions can look into values of this size, which a stated limit raises (Z4).
  [[nodiscard]] std::size_t readable_bytes() const { return readable_bytes_; }

  /// A result of more than `readable_bytes_max` leases its size from this before it is received,
  /// and until it is stored (Z6).
  [[nodiscard]] plugin::ByteBudget& incoming() { return incoming_; }
  /// A call's values lease from this before they are read, and until they have been sent.
  [[nodiscard]] plugin::ByteBudget& outgoing() { return outgoing_; }
  /// Clients set the pace of their requests and downloads, so these two never hold up a call.
  [[nodiscard]] plugin::ByteBudget& uploads() { return uploads_; }
  [[nodiscard]] plugin::ByteBudget& downloads() { return downloads_; }

  /// Returns what the keys and conditions of all queues and limits read of `args`. The callers
  /// share the result. Throws StoreError.
  [[nodiscard]] std::shared_ptr<const engine::ValueReads> reads_of_semaphores();

 private:
  static constexpr std::size_t budget_bytes = std::size_t{64} << 20U;

  storage::Reader& reader_;
  const std::size_t readable_bytes_;
  plugin::ByteBudget incoming_{budget_bytes};
  plugin::ByteBudget outgoing_{budget_bytes};
  plugin::ByteBudget uploads_{budget_bytes};
  plugin::ByteBudget downloads_{budget_bytes};
  std::mutex mutex_;  // It guards the reads and the revision of the definitions that they are from.
  std::shared_ptr<const engine::ValueReads> reads_;
  std::uint64_t revision_ = 0;
};

}  // namespace stepd::values
