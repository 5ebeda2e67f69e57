#include <Poco/Crypto/DigestEngine.h>
#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include "base/time/instant.hpp"
#include "tools/stepctl/client/response.hpp"
#include "tools/stepctl/client/wall_clock.hpp"
#include "tools/stepctl/commands/backup_target.hpp"
#include "tools/stepctl/commands/commands.hpp"
#include "tools/stepctl/terminal/problem.hpp"

namespace stepd::stepctl {
namespace {

namespace fs = std::filesystem;

/// A file that has its name only once it is whole and on disk; it is its owner's alone.
class WholeFile {
 public:
  explicit WholeFile(const fs::path& file)
      : file_(fs::absolute(file)), part_(file_.string() + ".part-" + random_id()) {
    if (fs::exists(fs::symlink_status(file_))) {
      throw std::runtime_error(file.string() +
                               " already exists and is not overwritten: name another file");
    }
    // Without a name nothing is left of it when stepctl is killed; not every file system can.
    descriptor_ = ::open(file_.parent_path().c_str(), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    if (descriptor_ < 0)
      descriptor_ = ::open(part_.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, 0600);
    if (descriptor_ < 0) fail();
  }
  ~WholeFile() {
    ::close(descriptor_);
    ::unlink(part_.c_str());
  }
  WholeFile(const WholeFile&) = delete;
  WholeFile& operator=(const WholeFile&) = delete;

  /// Nothing: the file system does not tell.
  [[nodiscard]] std::optional<std::uint64_t> room() const {
    const fs::space_info space = fs::space(file_.parent_path());
    return space.capacity == 0 ? std::nullopt : std::optional(space.available);
  }

  /// It goes to the disk as it comes: all at once would hold up the daemon's commits there.
  void write(std::string_view bytes) {
    unsynced_ += bytes.size();
    while (!bytes.empty()) {
      const ssize_t written = ::write(descriptor_, bytes.data(), bytes.size());
      if (written < 0) fail();
      bytes.remove_prefix(static_cast<std::size_t>(written));
    }
    if (unsynced_ < (4U << 20U)) return;
    unsynced_ = 0;
    ::sync_file_range(descriptor_, 0, 0, SYNC_FILE_RANGE_WRITE);
  }

  void finish() {
    if (::fsync(descriptor_) != 0) fail();
    const std::string open_file = "/proc/self/fd/" + std::to_string(descriptor_);
    if (!fs::exists(part_) &&
        ::linkat(AT_FDCWD, open_file.c_str(), AT_FDCWD, part_.c_str(), AT_SYMLINK_FOLLOW) != 0) {
      fail();
    }
    if (::rename(part_.c_str(), file_.c_str()) != 0) fail();
    const int folder = ::open(file_.parent_path().c_str(), O_RDONLY | O_CLOEXEC);
    const int error = folder < 0 || ::fsync(folder) == 0 ? 0 : errno;
    ::close(folder);
    errno = error;
    if (error != 0 && error != EINVAL) fail();  // Not every file system can sync a folder.
  }

 private:
  [[noreturn]] void fail() const {
    throw std::runtime_error(file_.string() + " cannot be written: " +
                             std::generic_category().message(errno) + "; choose another place");
  }

  fs::path file_;
  std::string part_;
  int descriptor_ = -1;
  std::size_t unsynced_ = 0;
};

/// A backup ends with the SHA-256 of all before it.
class BackupCheck {
 public:
  void add(std::string_view piece) {
    constexpr std::size_t digits = 64;
    bytes_ += piece.size();
    end_ += piece;
    const std::size_t content = end_.size() - std::min(end_.size(), digits);
    hash_.update(end_.data(), content);
    end_.erase(0, content);
  }
  [[nodiscard]] const std::string& checked_hash() {
    if (end_ == Poco::DigestEngine::digestToHex(hash_.digest())) return end_;
    throw ConnectionLost("the backup has not arrived as it was sent: make it again");
  }
  [[nodiscard]] std::int64_t bytes() const { return static_cast<std::int64_t>(bytes_); }

 private:
  Poco::Crypto::DigestEngine hash_{"SHA256"};
  std::string end_;
  std::size_t bytes_ = 0;
};

/// Elsewhere a reader that goes away has seen what it wanted; half a backup is none.
void print_all(Output& output, std::string_view piece) {
  try {
    output.print(piece);
  } catch (const BrokenPipe& gone) {
    throw std::runtime_error(std::string("the backup is cut off: ") + gone.what());
  }
}

/// A restore of an earlier backup in this folder then repeats the erasures since (D19).
void keep_marks_beside(const fs::path& backup, std::span<const std::string> marks) {
  const fs::path folder = backup.parent_path() / ".stepd-erasures";
  for (const std::string& mark : marks) {
    const fs::path file = folder / fs::path(mark).filename();
    fs::create_directory(folder);
    if (!fs::exists(file)) WholeFile(file).finish();
  }
}

/// The backup is whole whatever comes of this. Returns the number of its damaged records, or
/// null if the daemon does not report it. `file` is empty for a pipe.
json::value confirm(const Session& session, const std::string& hash, const fs::path& file,
                    std::optional<Span> every) {
  Asked stored(operations::operation("confirm_backup"));
  stored.set("backup", hash);
  if (!file.empty()) stored.set("file", file.string());
  if (every) stored.set("every", text::to_text(*every));
  sign(stored);
  try {
    const Answer told = send(session.client, stored);
    if (!told.is_good()) throw std::runtime_error("it answered " + std::to_string(told.status));
    const auto report = response_in<api::ConfirmBackupResponse>(told);
    if (!report) return nullptr;
    if (!file.empty()) keep_marks_beside(file, items_of(report->erasures));
    if (!report->damaged_records) return nullptr;
    const std::int64_t damaged = *report->damaged_records;
    if (damaged != 0) {
      session.output.note("warning: the backup has damaged records (" + std::to_string(damaged) +
                          "): keep the earlier backups (see: stepctl doctor --deep)\n");
    }
    return damaged;
  } catch (const std::runtime_error& error) {
    session.output.note(
        std::string("the backup is complete, but stepd's doctor and alerts will not know of it: ") +
        error.what() + "\n");
    return nullptr;
  }
}

/// Names of this form sort by time. They have no colon, which some file systems refuse.
fs::path next_backup_in(const fs::path& folder) {
  require_backup_folder(folder);
  std::string time = text::to_text(wall_clock_time());
  std::erase(time, ':');
  return folder / ("stepd-" + time + ".backup");
}

/// Returns the files whose names differ from this backup's in nothing but digits, newest first.
std::vector<fs::path> backups_beside(const fs::path& newest) {
  const auto form_of = [](const fs::path& file) {
    std::string name = file.filename().string();
    std::ranges::replace_if(
        name, [](char letter) { return letter >= '0' && letter <= '9'; }, '0');
    return name;
  };
  std::vector<fs::path> earlier;
  for (const fs::path& file : fs::directory_iterator(newest.parent_path())) {
    if (file.filename() != newest.filename() && form_of(file) == form_of(newest))
      earlier.push_back(file);
  }
  std::ranges::sort(earlier, std::greater{});
  return earlier;
}

void prune_beside(const fs::path& newest, std::size_t keep) {
  const std::vector<fs::path> earlier = backups_beside(newest);
  for (std::size_t at = keep - 1; at < earlier.size(); ++at) fs::remove(earlier[at]);
}

/// The result of one try. A backup with damaged records is written, but counts as refused.
struct BackupResult {
  ExitCode code = ExitCode::done;
  std::string file{};  // It is empty if nothing was written.
};

BackupResult write_backup(const Session& session, const WriteBackup& command) {
  const std::string name = command.keep == 0 ? command.file : next_backup_in(command.file).string();
  if (name == "-" && session.output.out().terminal) {
    throw std::runtime_error("cannot write a backup to a terminal: name a file, or a pipe");
  }
  const auto file = name == "-" ? nullptr : std::make_unique<WholeFile>(name);
  Asked asked(operations::operation("back_up"));
  sign(asked);
  if (const auto room = file ? file->room() : std::nullopt)
    asked.set("room", std::to_string(*room));
  BackupCheck check;
  const Answer answer = session.client.download(target_of(asked), [&](std::string_view piece) {
    check.add(piece);
    file ? file->write(piece) : print_all(session.output, piece);
  });
  if (!answer.is_good()) return {.code = refuse(session, answer)};
  const std::string& hash = check.checked_hash();
  if (file) file->finish();
  const json::value damaged =
      confirm(session, hash, file ? fs::absolute(name) : fs::path(), command.every);
  if (!file) return {.file = "/dev/stdout"};
  const bool is_sound = damaged == json::value(0);
  if (command.keep != 0 && is_sound) prune_beside(name, command.keep);
  if (session.json) {
    session.output.print(indented(json::serialize(json::object{
        {"file", name}, {"bytes", check.bytes()}, {"id", hash}, {"damaged_records", damaged}})));
  } else {
    session.output.note("wrote " + bytes_text(check.bytes()) + " to " + printable(name) +
                        "; restore it with stepd --restore\n");
  }
  if (command.keep == 0 || is_sound) return {.file = name};
  session.output.say(error_line(
      "the backup is not confirmed as undamaged, so no older one was deleted (see: stepctl doctor)",
      session.output.err()));
  return {.code = ExitCode::refused, .file = name};
}

/// A container may start before stepd does, so an unreachable daemon is always waited for. Other
/// errors end the command only at its first backup, where they show a mistake in the set-up.
BackupResult try_backup(const Session& session, const WriteBackup& command,
                        const BackupFolder& folder, bool is_first) {
  const auto failed = [&session](const std::string& reason) {
    session.output.say(error_line(reason, session.output.err()));
    return BackupResult{.code = ExitCode::unreachable};
  };
  try {
    folder.require_mounted();
    return write_backup(session, command);
  } catch (const Unreachable& error) {
    return failed("no stepd answers at " + to_text(session.client.address()) + ": " + error.what());
  } catch (const std::runtime_error& error) {
    if (is_first) throw;
    return failed(error.what());
  }
}

/// A container that keeps restarting would otherwise replace all kept backups within minutes.
void wait_until_due(const Session& session, const fs::path& folder, Span every) {
  const std::vector<fs::path> kept = backups_beside(next_backup_in(folder));
  if (kept.empty()) return;
  const auto age = std::chrono::floor<Span>(fs::file_time_type::clock::now() -
                                            fs::last_write_time(kept.front()));
  if (age < Span{} || age >= every) return;
  session.output.note("the next backup is due in " + span_text(every - age) + "\n");
  std::this_thread::sleep_for(every - age);
}

ExitCode repeat_backups(const Session& session, const WriteBackup& command) {
  const Span every = command.every.value_or(Span{});
  constexpr Span first_pause = std::chrono::seconds(1);
  constexpr Span pause_max = std::chrono::minutes(5);
  const BackupFolder folder(command.file);
  wait_until_due(session, command.file, every);
  Span pause = first_pause;
  for (bool is_first = true;;) {
    const auto began = std::chrono::steady_clock::now();
    const BackupResult result = try_backup(session, command, folder, is_first);
    if (result.file.empty()) {
      if (is_first && result.code == ExitCode::refused) return result.code;
      std::this_thread::sleep_for(pause);
      pause = std::min({2 * pause, every, pause_max});
      continue;
    }
    if (std::exchange(is_first, false)) warn_if_beside_store(session, result.file);
    pause = first_pause;
    std::this_thread::sleep_until(began + every);
  }
}

}  // namespace

ExitCode run(const Session& session, const WriteBackup& command) {
  if (command.repeats()) return repeat_backups(session, command);
  if (command.every && command.file != "-") {
    const fs::path target = fs::absolute(command.file);
    BackupFolder(command.keep != 0 ? target : target.parent_path()).require_mounted();
  }
  const BackupResult result = write_backup(session, command);
  if (!result.file.empty()) warn_if_beside_store(session, result.file);
  return result.code;
}

}  // namespace stepd::stepctl
