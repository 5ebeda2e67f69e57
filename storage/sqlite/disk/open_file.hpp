#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <filesystem>

namespace stepd::storage::sqlite {

/// A file descriptor. Its number is negative, and errno says why, if the file cannot be opened.
class OpenFile {
 public:
  OpenFile(const std::filesystem::path& path, int flags)
      : number_(::open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
  ~OpenFile() {
    if (number_ >= 0) ::close(number_);
  }
  OpenFile(const OpenFile&) = delete;
  OpenFile& operator=(const OpenFile&) = delete;

  [[nodiscard]] int number() const { return number_; }

 private:
  int number_;
};

}  // namespace stepd::storage::sqlite
