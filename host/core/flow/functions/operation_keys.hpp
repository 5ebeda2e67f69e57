#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepd::flow {

/// Gives a function's operations and deferred steps the names from which their idempotency keys are
/// made (H10). After a restore, results may come in another order, and then parallel branches
/// exchange their numbers. These names are part of the stored format.
///
/// Each `operation` below is a digest, a space and a name, as in `ChildLine`.
class OperationKeys {
 public:
  /// Reads what `store` has added to this JSON object.
  [[nodiscard]] static OperationKeys from(std::string_view json);
  /// Appends fields to an open JSON object that has some already.
  void store(std::string& json) const;

  /// A result has arrived while several operations were open.
  void lose_order() { is_ordered_ = false; }

  /// Returns the name for a new operation, or nothing if its number is to be used.
  [[nodiscard]] std::string add_operation(std::string_view operation);
  [[nodiscard]] std::string add_deferred(std::string_view operation);
  /// Returns the deferred steps that have been added.
  [[nodiscard]] const std::vector<std::string>& deferred() const { return deferred_; }

 private:
  bool is_ordered_ = true;
  /// This has a short hash for each operation that was named by its digest. Two digests with one
  /// hash share a count, and still get different names.
  std::string hashes_;
  std::vector<std::string> deferred_;
};

}  // namespace stepd::flow
