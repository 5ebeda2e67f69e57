#include "plugins/rows/row_index.hpp"

#include <algorithm>
#include <utility>

namespace rows {

RowIndex::RowIndex(RowReader& reader) {
  constexpr std::size_t bytes_between_entries = 131'072;
  for (auto position = reader.position(); reader.next(); position = reader.position(), ++total_) {
    if (entries_.empty() ||
        position.chunk_start >= entries_.back().position.chunk_start + bytes_between_entries) {
      entries_.push_back({total_, position});
    }
  }
  skipped_ = reader.skipped();
}

void RowIndex::seek(RowReader& reader, std::int64_t row) const {
  const Entry& nearest = *std::prev(std::ranges::upper_bound(entries_, row, {}, &Entry::row));
  reader.seek(nearest.position);
  for (std::int64_t at = nearest.row; at < row; ++at) {
    if (!reader.next()) throw files::FileError{"the file was changed while it was read"};
  }
}

IndexCache::Shared IndexCache::find(const TextFile& file, const Options& options) {
  const std::lock_guard lock{mutex_};
  const auto found = std::ranges::find_if(kept_, [&](const Kept& one) {
    return one.version == file.version() && one.options == options;
  });
  if (found == kept_.end()) return nullptr;
  kept_.splice(kept_.begin(), kept_, found);
  return found->index;
}

void IndexCache::add(const TextFile& file, const Options& options, Shared index) {
  constexpr std::size_t files_max = 64;
  const std::lock_guard lock{mutex_};
  kept_.push_front({file.version(), options, std::move(index)});
  if (kept_.size() > files_max) kept_.pop_back();
}

}  // namespace rows
