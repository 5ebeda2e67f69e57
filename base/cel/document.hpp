#pragma once

#include <cstddef>
#include <string_view>

#include "base/cel/value.hpp"

namespace stepd::expression {

class Document;
class Evaluation;

/// Where a value stands in a variable.
struct JsonOrigin {
  Document* document = nullptr;
  std::size_t offset = 0;
  const Collection* parent = nullptr;
  std::size_t position = 0;  // in the parent
};

/// The JSON text of one variable, and how much of it has been charged for.
class Document {
 public:
  Document(Evaluation& evaluation, std::string_view name, std::string_view json);

  [[nodiscard]] std::string_view name() const { return name_; }
  /// The offset of the outermost value.
  [[nodiscard]] std::size_t start();
  [[nodiscard]] std::string_view from(std::size_t offset) const { return json_.substr(offset); }

  /// Charges for scanning these bytes: in full the first time, and a sixteenth when they are
  /// scanned again as part of a nested value.
  void charge_scan(std::size_t offset, std::size_t length);

  [[nodiscard]] Value value_at(const JsonOrigin& origin);
  /// The text of the value at the offset.
  [[nodiscard]] std::string_view text_at(std::size_t offset);
  /// The value of a JSON string, given with its quotes.
  [[nodiscard]] Value string_of(std::string_view literal);

 private:
  Evaluation& evaluation_;
  std::string_view name_;
  std::string_view json_;
  std::size_t scanned_ = 0;
};

}  // namespace stepd::expression
