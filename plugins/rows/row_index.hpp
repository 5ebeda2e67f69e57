#pragma once

#include <cstdint>
#include <list>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "plugins/rows/row_reader.hpp"

namespace rows {

/// The number of a file's rows, and the places of some of them.
class RowIndex final {
 public:
  /// Reads all rows, so a bad one is refused before a loop has acted on the first page.
  explicit RowIndex(RowReader& reader);

  [[nodiscard]] std::int64_t total() const { return total_; }
  [[nodiscard]] const Skipped& skipped() const { return skipped_; }
  /// Makes the row, which is below `total`, the next one of a reader of the same file and options.
  void seek(RowReader& reader, std::int64_t row) const;

 private:
  struct Entry {
    std::int64_t row = 0;
    TextFile::Position position{};
  };

  std::vector<Entry> entries_;
  std::int64_t total_ = 0;
  Skipped skipped_;
};

/// Keeps the indexes of the files that were read last, so that a page costs the same wherever it
/// begins. A forgotten index costs time, but changes no result. Any thread.
class IndexCache final {
 public:
  /// The cache and the calls that use an index own it together.
  using Shared = std::shared_ptr<const RowIndex>;

  /// Returns null if it has none for this version of the file and these options.
  [[nodiscard]] Shared find(const TextFile& file, const Options& options);
  void add(const TextFile& file, const Options& options, Shared index);

 private:
  struct Kept {
    std::string version;
    Options options;
    Shared index;
  };

  std::mutex mutex_;
  std::list<Kept> kept_;  // The latest used comes first.
};

}  // namespace rows
