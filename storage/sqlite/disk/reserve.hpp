#pragma once

#include <cstdint>
#include <filesystem>

#include "storage/sqlite/database.hpp"
#include "storage/store.hpp"

namespace stepd::storage::sqlite {

/// What a write is for, which decides how much of the reserve it may use.
enum class Purpose : std::uint8_t {
  new_work,  // It may use none.
  progress,  // Accepted jobs may use half, so that they can settle and be removed.
  upkeep,    // Removals and the start may use all.
  audit      // The audit log may use all, in small pieces, because a removal needs an entry.
};

/// The file `reserve` in a state folder, which holds disk space for a full disk (D12). Its size is
/// its only state, so any thread may use any instance.
class Reserve {
 public:
  explicit Reserve(const std::filesystem::path& folder);

  [[nodiscard]] std::uint64_t bytes() const;
  [[nodiscard]] std::uint64_t bytes_wanted() const { return bytes_wanted_; }

  [[nodiscard]] bool is_whole() const { return bytes() >= bytes_wanted_; }
  /// Restores the whole reserve if the disk has room for that. Returns whether it is whole.
  bool refill() const;
  /// Whether more is left than writes of this purpose must leave untouched.
  [[nodiscard]] bool allows(Purpose purpose) const;

  /// Runs `work`, and repeats it while it finds no room and the purpose allows a further piece of
  /// the reserve to be released. `free_log` runs before each repetition; the first one releases
  /// nothing, because a checkpoint may be enough.
  template <typename Work, typename FreeLog>
  auto spend_on(Purpose purpose, const Work& work, const FreeLog& free_log) const {
    for (bool is_first = true;; is_first = false) {
      try {
        return work();
      } catch (const LockedFromOutside&) {
        throw;
      } catch (const StoreError& error) {
        if (error.kind != StoreError::Kind::full || (!is_first && !release(purpose))) throw;
      }
      free_log();
    }
  }
  template <typename Work>
  auto spend_on(Purpose purpose, const Work& work) const {
    return spend_on(purpose, work, [] {});
  }

 private:
  [[nodiscard]] bool release(Purpose purpose) const;

  std::filesystem::path file_;
  std::uint64_t bytes_wanted_;
};

/// The size and the free space of a folder's file system. Both are the largest number if the file
/// system does not report them.
struct DiskSize {
  std::uint64_t capacity = 0;
  std::uint64_t free = 0;
};
[[nodiscard]] DiskSize disk_size(const std::filesystem::path& folder);

}  // namespace stepd::storage::sqlite
