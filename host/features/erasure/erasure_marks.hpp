#pragma once

#include <filesystem>
#include <functional>
#include <mutex>
#include <set>
#include <string>
#include <vector>

/// An erasure leaves a mark outside the store, so that it can be repeated after a restore (D19).
namespace stepd::http {

/// The state folder, and each folder with backups, has its marks in a folder of this name.
inline constexpr const char* marks_folder_name = ".stepd-erasures";

/// A mark is an empty file, so that marks from several places merge by copying. Any thread.
class ErasureMarks {
 public:
  using Names = std::set<std::string>;

  /// `on_added` is told of each mark that an erasure of this host makes.
  explicit ErasureMarks(const std::filesystem::path& state_dir,
                        std::function<void(const std::string&)> on_added = {})
      : folder_(state_dir / marks_folder_name), on_added_(std::move(on_added)) {}

  /// Keeps a new erasure's mark, and returns the folders with backups that could not take it.
  /// Throws std::system_error if the state folder cannot.
  std::vector<std::string> add(const std::string& mark);
  /// Keeps marks that were made elsewhere in the state folder. Throws std::system_error.
  void adopt(const Names& marks);
  /// Notes that later marks also belong beside this backup. Throws std::system_error.
  void note_backup(const std::filesystem::path& file);
  /// Adopts the marks beside the backups and `file`. It then forgets those backups, because a test
  /// copy must not add marks to the original's. Throws std::system_error.
  void take_over(const std::filesystem::path& file = {});
  /// Returns the marks in the state folder, and beside the backups that can be reached.
  [[nodiscard]] Names all() const;

  /// The stamp names the restore and the marks that were last applied.
  [[nodiscard]] std::string stamp() const;
  void set_stamp(const std::string& stamp);

 private:
  [[nodiscard]] std::vector<std::filesystem::path> backups() const;

  const std::filesystem::path folder_;
  const std::function<void(const std::string&)> on_added_;
  std::mutex mutex_;  // It guards the rewriting of the list of backups.
};

}  // namespace stepd::http
