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
  // A log that was extended before its first commit lacks the magic number.
  if (header.size() < log_header_bytes || !header.starts_with("\x37\x7f\x06")) return;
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

void extend_log(const std::filesystem::path& file, std::uint64_t frames) {
  const std::filesystem::path path = file.string() + "-wal";
  const OpenFile log(path, O_RDWR);
  if (log.number() < 0) fail_rewrite(SQLITE_CANTOPEN, path);
  // Pages often end in zeros, so zeros could complete a frame that a full disk has cut short.
  std::string padding(frame_header_bytes + 4096, '\xa5');
  const auto end = static_cast<off_t>(log_header_bytes + frames * padding.size());
  off_t offset = ::lseek(log.number(), 0, SEEK_END);
  if (offset < 0) fail_rewrite(SQLITE_IOERR_SEEK, path);
  while (offset < end) {
    const ssize_t written = ::pwrite(log.number(), padding.data(), padding.size(), offset);
    if (written <= 0) break;  // The commit that needs this room will report the error.
    offset += written;
    padding.assign(padding.size(), '\0');
  }
  if (::fdatasync(log.number()) != 0) fail_rewrite(SQLITE_IOERR_FSYNC, path);
}

}  // namespace stepd::storage::sqlite
