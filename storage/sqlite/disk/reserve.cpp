#include "storage/sqlite/disk/reserve.hpp"

#include <algorithm>
#include <cerrno>
#include <limits>
#include <system_error>

#include "storage/sqlite/disk/open_file.hpp"

namespace stepd::storage::sqlite {
namespace {

constexpr std::uint64_t reserve_bytes_max = 16 << 20;
constexpr std::uint64_t reserve_piece_bytes = 512 << 10;
constexpr std::uint64_t audit_piece_bytes = 64 << 10;

}  // namespace

DiskSize disk_size(const std::filesystem::path& folder) {
  constexpr std::uint64_t unlimited = std::numeric_limits<std::uint64_t>::max();
  std::error_code unknown;
  const std::filesystem::space_info space = std::filesystem::space(folder, unknown);
  if (unknown || space.capacity == 0) return {.capacity = unlimited, .free = unlimited};
  return {.capacity = space.capacity, .free = ::geteuid() == 0 ? space.free : space.available};
}

Reserve::Reserve(const std::filesystem::path& folder)
    : file_(folder / "reserve"),
      bytes_wanted_(std::min(reserve_bytes_max, disk_size(folder).capacity / 8)) {}

std::uint64_t Reserve::bytes() const {
  std::error_code absent;
  const std::uintmax_t size = std::filesystem::file_size(file_, absent);
  return absent ? 0 : size;
}

bool Reserve::refill() const {
  const std::uint64_t before = bytes();
  if (before >= bytes_wanted_) return true;
  // One piece stays free for the small files of the state folder.
  const std::uint64_t needed = bytes_wanted_ - before + reserve_piece_bytes;
  if (disk_size(file_.parent_path()).free < needed) return false;
  const OpenFile file(file_, O_RDWR | O_CREAT | O_NOFOLLOW);
  if (file.number() < 0) return false;
  if (::posix_fallocate(file.number(), 0, static_cast<off_t>(bytes_wanted_)) == 0) return true;
  std::error_code ignored;  // A part that stays allocated is a larger reserve.
  std::filesystem::resize_file(file_, before, ignored);
  return false;
}

bool Reserve::allows(Purpose purpose) const {
  if (purpose == Purpose::new_work) return false;
  return bytes() > (purpose == Purpose::progress ? bytes_wanted_ / 2 : 0);
}

bool Reserve::release(Purpose purpose) const {
  if (!allows(purpose)) return false;
  const std::uint64_t piece = purpose == Purpose::audit ? audit_piece_bytes : reserve_piece_bytes;
  const std::uint64_t before = bytes();
  std::error_code error;
  std::filesystem::resize_file(file_, before - std::min(before, piece), error);
  return !error;
}

}  // namespace stepd::storage::sqlite
