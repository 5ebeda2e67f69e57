#pragma once

#include <zlib.h>

#include <clocale>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>

#include "plugins/files/files.hpp"

struct archive;

namespace archives {

/// Reads the files in a ZIP, tar or gzip file in order. Its functions throw stepd::Refused. The
/// thread that has made it uses and destroys it.
class ArchiveReader final {
 public:
  /// `encoding` is that of the names that the archive does not mark as UTF-8.
  ArchiveReader(const files::Upload& file, std::string name,
                const std::optional<std::string>& encoding);
  ArchiveReader(const ArchiveReader&) = delete;
  ArchiveReader& operator=(const ArchiveReader&) = delete;
  ~ArchiveReader() = default;

  /// Goes to the next regular file, and returns its name. Folders are passed over.
  [[nodiscard]] std::optional<std::string> next();
  /// Returns the next bytes of that file, which are empty at its end.
  [[nodiscard]] std::string_view read();

  [[noreturn]] void refuse(const std::string& fact_and_remedy) const;

 private:
  struct Free {
    void operator()(archive* reader) const;
    void operator()(gzFile file) const;
    void operator()(locale_t locale) const;
  };

  [[nodiscard]] int open(const files::Upload& file);
  /// Returns the count of bytes in `inflated_`, or -1.
  [[nodiscard]] int inflate();
  [[noreturn]] void refuse_as_damaged() const;

  std::string name_;
  std::unique_ptr<std::remove_pointer_t<locale_t>, Free> locale_;
  std::unique_ptr<gzFile_s, Free> gzip_;  // It is null for other files.
  std::unique_ptr<archive, Free> reader_;
  std::string inflated_;
  std::string buffer_;
  bool is_at_only_file_ = false;
};

}  // namespace archives
