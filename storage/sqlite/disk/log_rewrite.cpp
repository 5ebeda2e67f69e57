#include "storage/sqlite/disk/log_rewrite.hpp"

#include <sqlite3.h>

#include <cerrno>
#include <string>

#include "storage/sqlite/disk/open_file.hpp"
#include "storage/sqlite/failure.hpp"

namespace stepd::storage::sqlite {
namespace {

// The format is that of https://sqlite.org/fileformat2.html, section 4.1.
constexpr std::size_t log_header_bytes = 32;
constexpr std::size_t frame_header_bytes = 24;
constexpr std::size_t salt_bytes = 8;

[[noreturn]] void fail_rewrite(int code, const std::filesystem::path& path) {
  const int error = errno;
  throw judge({code, error, "disk I/O error"}, path);
}

/// Returns fewer bytes at the end of the file.
std::string read_log(const OpenFile& log, off_t offset, std::size_t count,
                     const std::filesystem::path& path) {
  std::string bytes(count, '\0');
  const ssize_t read = ::pread(log.number(), bytes.data(), count, offset);
  if (read < 0) fail_rewrite(SQLITE_IOERR_READ, path);
  bytes.resize(static_cast<std::size_t>(read));
  return bytes;
}

void rewrite_frames(const OpenFile& log, const std::filesystem::path& path) {
  const std::string header = read_log(log, 0, log_header_bytes, path);
  if (header.size() < log_header_bytes) return;
  const auto byte = [&header](std::size_t at) -> std::size_t {
    return static_cast<unsigned char>(header[at]);
  };
  const std::size_t frame_bytes = frame_header_bytes + (byte(9) << 16U | byte(10) << 8U);
  off_t offset = 0;
  std::string piece = header;
  // A frame with another salt is left from before the last restart of the log.
  do {
    errno = ENOSPC;  // A short write sets no error.
    const auto size = static_cast<ssize_t>(piece.size());
    if (::pwrite(log.number(), piece.data(), piece.size(), offset) != size) {
      fail_rewrite(SQLITE_IOERR_WRITE, path);
    }
    offset += size;
    piece = read_log(log, offset, frame_bytes, path);
  } while (piece.size() == frame_bytes &&
           piece.compare(8, salt_bytes, header, 16, salt_bytes) == 0);
}

}  // namespace

std::filesystem::path with_rewritten_log(std::filesystem::path file) {
  std::error_code absent;
  if (!std::filesystem::exists(file, absent)) return file;
  // SQLite holds no lock on the log, so closing this descriptor releases none.
  const std::filesystem::path path = file.string() + "-wal";
  if (const OpenFile log(path, O_RDWR); log.number() >= 0) {
    rewrite_frames(log, path);
    if (::fdatasync(log.number()) != 0) fail_rewrite(SQLITE_IOERR_FSYNC, path);
  }
  const std::filesystem::path parent = std::filesystem::absolute(file).parent_path();
  const OpenFile folder(parent, O_RDONLY);
  // EINVAL comes from a file system that cannot sync a folder.
  if (folder.number() >= 0 && ::fsync(folder.number()) != 0 && errno != EINVAL) {
    fail_rewrite(SQLITE_IOERR_DIR_FSYNC, parent);
  }
  return file;
}

}  // namespace stepd::storage::sqlite
