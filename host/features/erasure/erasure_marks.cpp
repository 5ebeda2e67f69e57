#include "host/features/erasure/erasure_marks.hpp"

#include <algorithm>
#include <fstream>
#include <ranges>
#include <system_error>

#include "base/system/durable_files.hpp"

namespace stepd::http {
namespace {

namespace fs = std::filesystem;

void write_durably(const fs::path& file, const std::string& content) {
  if (fs::create_directory(file.parent_path()))
    system::sync_to_disk(file.parent_path().parent_path());
  system::replace_file(file, content);
}

/// The name of a mark begins with its time.
void collect_marks(const fs::path& folder, ErasureMarks::Names& marks) {
  std::error_code unreachable;
  for (const fs::path& file : fs::directory_iterator(folder, unreachable)) {
    const std::string name = file.filename().string();
    if (name.front() >= '0' && name.front() <= '9') marks.insert(name);
  }
}

}  // namespace

std::vector<std::string> ErasureMarks::add(const std::string& mark) {
  adopt({mark});
  if (on_added_) on_added_(mark);
  std::vector<std::string> missed;
  for (const fs::path& backup : backups()) {
    try {
      // Without the backup, the folder may be another, or unmounted.
      static_cast<void>(fs::file_size(backup));
      write_durably(backup.parent_path() / marks_folder_name / mark, "");
    } catch (const std::system_error&) {
      missed.push_back(backup.parent_path().string());
    }
  }
  return missed;
}

void ErasureMarks::adopt(const Names& marks) {
  for (const std::string& mark : marks) {
    if (!fs::exists(folder_ / mark)) write_durably(folder_ / mark, "");
  }
}

void ErasureMarks::note_backup(const fs::path& file) {
  constexpr std::size_t folders_max = 20;
  const std::scoped_lock lock(mutex_);
  std::string lines = file.string() + '\n';
  for (const fs::path& earlier : backups() | std::views::take(folders_max - 1)) {
    if (earlier.parent_path() != file.parent_path()) lines += earlier.string() + '\n';
  }
  write_durably(folder_ / "backups", lines);
}

void ErasureMarks::take_over(const fs::path& file) {
  Names marks = all();
  if (!file.empty()) collect_marks(file.parent_path() / marks_folder_name, marks);
  adopt(marks);
  fs::remove(folder_ / "backups");
}

ErasureMarks::Names ErasureMarks::all() const {
  Names marks;
  collect_marks(folder_, marks);
  for (const fs::path& backup : backups())
    collect_marks(backup.parent_path() / marks_folder_name, marks);
  return marks;
}

std::string ErasureMarks::stamp() const {
  std::string stamp;
  std::ifstream(folder_ / "applied") >> stamp;
  return stamp;
}

void ErasureMarks::set_stamp(const std::string& stamp) {
  write_durably(folder_ / "applied", stamp);
}

/// Each line has the newest backup of one folder, and the newest line is the first.
std::vector<fs::path> ErasureMarks::backups() const {
  std::vector<fs::path> files;
  std::ifstream list(folder_ / "backups");
  for (std::string line; std::getline(list, line);) files.emplace_back(line);
  return files;
}

}  // namespace stepd::http
