#include "plugins/archive/archive_reader.hpp"

#include <archive.h>
#include <archive_entry.h>

#include <cerrno>
#include <filesystem>
#include <new>
#include <stepd/outcome.hpp>
#include <utility>

#include "base/encoding/unicode.hpp"
#include "base/encoding/utf8.hpp"

namespace archives {

void ArchiveReader::Free::operator()(archive* reader) const { archive_read_free(reader); }

void ArchiveReader::Free::operator()(gzFile file) const { gzclose(file); }

void ArchiveReader::Free::operator()(locale_t locale) const {
  ::uselocale(LC_GLOBAL_LOCALE);
  ::freelocale(locale);
}

/// libarchive converts names to the thread's locale.
ArchiveReader::ArchiveReader(const files::Upload& file, std::string name,
                             const std::optional<std::string>& encoding)
    : name_{std::move(name)},
      locale_{::newlocale(LC_CTYPE_MASK, "C.UTF-8", nullptr)},
      reader_{archive_read_new()},
      buffer_(std::size_t{1} << 18U, '\0') {
  if (!reader_) throw std::bad_alloc{};
  ::uselocale(locale_.get());
  archive_read_support_format_zip(reader_.get());
  archive_read_support_format_tar(reader_.get());
  archive_read_support_format_raw(reader_.get());
  archive_read_support_format_empty(reader_.get());
  if (encoding && archive_read_set_format_option(reader_.get(), nullptr, "hdrcharset",
                                                 encoding->c_str()) != ARCHIVE_OK) {
    throw stepd::Refused{"bad_field", "/encoding: " + *encoding +
                                          " is not supported: give one such as cp437 or shift_jis"};
  }
  if (open(file) != ARCHIVE_OK) refuse_as_damaged();
}

/// libarchive's own filter for gzip does not verify the checksum, so zlib takes its place.
int ArchiveReader::open(const files::Upload& file) {
  gzip_.reset(gzopen(file.open_path().c_str(), "rbe"));
  if (!gzip_ || gzdirect(gzip_.get()) != 0) {
    gzip_.reset();
    return archive_read_open_filename(reader_.get(), file.open_path().c_str(), buffer_.size());
  }
  inflated_.resize(buffer_.size());
  const auto read = [](archive*, void* self, const void** bytes) -> la_ssize_t {
    *bytes = static_cast<ArchiveReader*>(self)->inflated_.data();
    return static_cast<ArchiveReader*>(self)->inflate();
  };
  return archive_read_open(reader_.get(), this, nullptr, read, nullptr);
}

int ArchiveReader::inflate() {
  const int count = gzread(gzip_.get(), inflated_.data(), static_cast<unsigned>(inflated_.size()));
  int error = Z_OK;
  gzerror(gzip_.get(), &error);
  if (error == Z_OK) return count;
  archive_set_error(reader_.get(), EILSEQ, "%s",
                    error == Z_BUF_ERROR ? "it ends too early" : "its data is damaged");
  return -1;
}

std::optional<std::string> ArchiveReader::next() {
  if (is_at_only_file_) return std::nullopt;
  while (true) {
    archive_entry* entry = nullptr;
    const int status = archive_read_next_header(reader_.get(), &entry);
    if (status < ARCHIVE_WARN) refuse_as_damaged();
    const int format = archive_format(reader_.get());
    const bool is_one_file = format == ARCHIVE_FORMAT_RAW || format == ARCHIVE_FORMAT_EMPTY;
    if (is_one_file) {
      is_at_only_file_ = true;
      if (!gzip_) refuse("it is not a ZIP, gzip or tar file: check what has written it");
      // The name inside a gzip file is often missing, and gunzip ignores it too.
      const std::filesystem::path own = name_;
      return own.has_extension() ? own.stem().string() : own.filename().string() + ".out";
    }
    if (status == ARCHIVE_EOF) {
      // The checksum follows the padding of a tar file, which fits into one more block.
      if (gzip_ && inflate() < 0) refuse_as_damaged();
      return std::nullopt;
    }
    const char* const stored = archive_entry_pathname(entry);
    if (stored == nullptr || !stepd::text::is_utf8(stored)) {
      refuse("a name in it is not UTF-8: set encoding, for example to cp437 or shift_jis");
    }
    std::string name = stored;
    if (status != ARCHIVE_OK) refuse_as_damaged();
    // macOS stores the attributes of its files in this folder.
    if (archive_entry_filetype(entry) == AE_IFDIR || name.starts_with("__MACOSX/")) continue;
    if (archive_entry_filetype(entry) != AE_IFREG || archive_entry_hardlink(entry) != nullptr) {
      refuse("\"" + name +
             "\" is a link or a device, which could lead out of the folder: pack only files");
    }
    if (archive_entry_is_encrypted(entry) != 0) refuse("it is encrypted: unpack it with a script");
    return name;
  }
}

std::string_view ArchiveReader::read() {
  if (archive_format(reader_.get()) == ARCHIVE_FORMAT_EMPTY) return {};
  const la_ssize_t count = archive_read_data(reader_.get(), buffer_.data(), buffer_.size());
  if (count < 0) refuse_as_damaged();
  return {buffer_.data(), static_cast<std::size_t>(count)};
}

void ArchiveReader::refuse(const std::string& fact_and_remedy) const {
  throw stepd::Refused{"bad_archive", name_ + ": " + fact_and_remedy};
}

void ArchiveReader::refuse_as_damaged() const {
  const char* const cause = archive_error_string(reader_.get());
  const std::string_view words = cause != nullptr ? cause : "it ends too early";
  refuse("it cannot be read (" + std::string{words.substr(0, stepd::text::utf8_prefix(words))} +
         "): get the whole file again");
}

}  // namespace archives
