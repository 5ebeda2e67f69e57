#include "host/executors/plugin_process/confinement.hpp"

#include <fcntl.h>
#include <linux/landlock.h>
#include <linux/seccomp.h>
#include <mntent.h>
#include <seccomp.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <climits>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <string_view>
#include <system_error>
#include <variant>

#include "base/system/file_descriptor.hpp"

namespace stepd::contained {
namespace {

using plugin::Fence;
using plugin::FileDescriptor;

/// What Landlock holds back, by the version that brought it (see landlock(7)).
constexpr std::uint64_t to_files = LANDLOCK_ACCESS_FS_WRITE_FILE;
constexpr std::uint64_t to_folders =
    LANDLOCK_ACCESS_FS_REMOVE_DIR | LANDLOCK_ACCESS_FS_REMOVE_FILE | LANDLOCK_ACCESS_FS_MAKE_CHAR |
    LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_REG | LANDLOCK_ACCESS_FS_MAKE_SOCK |
    LANDLOCK_ACCESS_FS_MAKE_FIFO | LANDLOCK_ACCESS_FS_MAKE_BLOCK | LANDLOCK_ACCESS_FS_MAKE_SYM;
constexpr int moves_between_folders_since = 2;
constexpr int truncates_since = 3;
constexpr std::uint64_t truncates = 1U << 14U;  // LANDLOCK_ACCESS_FS_TRUNCATE in newer headers

/// Written to by programs that mean nothing by it.
constexpr std::array nowhere{"/dev/null", "/dev/zero"};

std::string in_words(int error) { return std::generic_category().message(error); }

struct Rights {
  std::uint64_t files = to_files;
  std::uint64_t all = to_files | to_folders;
};

Rights rights_of(int landlock) {
  Rights rights;
  if (landlock >= moves_between_folders_since) rights.all |= LANDLOCK_ACCESS_FS_REFER;
  if (landlock >= truncates_since) {
    rights.files |= truncates;
    rights.all |= truncates;
  }
  return rights;
}

/// And so is all that is mounted below it.
bool is_read_only(const FileDescriptor& place, const std::string& path) {
  struct statvfs facts {};
  if (::fstatvfs(place.number(), &facts) != 0 || (facts.f_flag & ST_RDONLY) == 0) return false;
  const std::unique_ptr<std::FILE, int (*)(std::FILE*)> mounts(
      ::setmntent("/proc/self/mounts", "r"), ::endmntent);
  const std::string below = path.ends_with('/') ? path : path + '/';
  mntent mount{};
  std::array<char, 2 * PATH_MAX> text{};
  while (mounts && ::getmntent_r(mounts.get(), &mount, text.data(), text.size()) != nullptr) {
    if (std::string_view(mount.mnt_dir).starts_with(below) && ::hasmntopt(&mount, "rw") != nullptr)
      return false;
  }
  return true;
}

/// Errno, or 0.
int allow(const FileDescriptor& rules, const char* path, const Rights& rights) {
  const FileDescriptor place(::open(path, O_PATH | O_CLOEXEC));
  struct stat facts {};
  if (!place.is_open() || ::fstat(place.number(), &facts) != 0) return errno;
  if (is_read_only(place, path)) return EROFS;
  landlock_path_beneath_attr rule{};
  rule.allowed_access = S_ISDIR(facts.st_mode) ? rights.all : rights.files;
  rule.parent_fd = place.number();
  const long added =
      ::syscall(SYS_landlock_add_rule, rules.number(), LANDLOCK_RULE_PATH_BENEATH, &rule, 0);
  return added == 0 ? 0 : errno;
}

std::variant<FileDescriptor, FenceFault> rules_of(const std::vector<std::string>& writes,
                                                  int landlock) {
  if (landlock < 1) {
    return FenceFault{"may write to some folders alone, and this kernel cannot see to that",
                      "start a Linux of 5.13 or later with landlock among its lsm=, or take "
                      "`writes` out of [process] in stepd.toml"};
  }
  const Rights rights = rights_of(landlock);
  landlock_ruleset_attr held_back{};
  held_back.handled_access_fs = rights.all;
  FileDescriptor rules(
      static_cast<int>(::syscall(SYS_landlock_create_ruleset, &held_back, sizeof held_back, 0)));
  if (!rules.is_open()) {
    return FenceFault{"cannot be kept to the folders that it may write to: " + in_words(errno),
                      "free memory and files, then restart stepd"};
  }
  for (const char* device : nowhere) static_cast<void>(allow(rules, device, rights));
  for (const std::string& place : writes) {
    const int error = allow(rules, place.c_str(), rights);
    if (error == 0) continue;
    return FenceFault{"may write to " + place + ", and cannot: " + in_words(error),
                      "see to that folder, or correct `writes` under [process] in stepd.toml; then "
                      "restart stepd"};
  }
  return rules;
}

bool knows_filters() {
  const std::uint32_t action = SECCOMP_RET_ERRNO;
  return ::syscall(SYS_seccomp, SECCOMP_GET_ACTION_AVAIL, 0, &action) == 0;
}

/// System calls that are refused.
class Filter final {
 public:
  Filter() : filter_(::seccomp_init(SCMP_ACT_ALLOW), ::seccomp_release) {
    if (!filter_) {
      error_ = ENOMEM;
      return;
    }
    // Calls of other processor modes, by which a 32-bit program would pass.
    error_ = -::seccomp_attr_set(filter_.get(), SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_ERRNO(ENOSYS));
    // What goes that way passes every other rule here; programs do without it.
    refuse(ENOSYS, SCMP_SYS(io_uring_setup));
  }
  template <class... When>
  void refuse(int error, int call, When... when) {
    if (error_ != 0) return;
    error_ = -::seccomp_rule_add(filter_.get(), SCMP_ACT_ERRNO(static_cast<std::uint16_t>(error)),
                                 call, sizeof...(when), when...);
  }
  /// Errno, or 0.
  [[nodiscard]] int load() const { return error_ != 0 ? error_ : -::seccomp_load(filter_.get()); }

 private:
  const std::unique_ptr<void, decltype(&::seccomp_release)> filter_;
  int error_ = 0;
};

void refuse_sockets(Filter& filter) { filter.refuse(EACCES, SCMP_SYS(socket)); }

/// For a Landlock that does not know of it. By an open file it can be done still.
void refuse_to_truncate(Filter& filter) {
  filter.refuse(EACCES, SCMP_SYS(truncate));
  constexpr std::uint64_t looked_at = O_TRUNC | O_ACCMODE;
  // For reading, and for neither reading nor writing: Landlock sees no wish to write in either.
  for (const std::uint64_t unseen : {O_TRUNC | O_RDONLY, O_TRUNC | O_ACCMODE}) {
    filter.refuse(EACCES, SCMP_SYS(open), SCMP_A1(SCMP_CMP_MASKED_EQ, looked_at, unseen));
    filter.refuse(EACCES, SCMP_SYS(openat), SCMP_A2(SCMP_CMP_MASKED_EQ, looked_at, unseen));
  }
  // Its flags lie in memory, where no filter looks; programs fall back to openat.
  filter.refuse(ENOSYS, SCMP_SYS(openat2));
}

bool needs_filter(const Fence& fence, int landlock) {
  return !fence.network || (fence.writes && landlock < truncates_since);
}

}  // namespace

int landlock_version() {
  const long version =
      ::syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION);
  return version < 0 ? 0 : static_cast<int>(version);
}

std::optional<FenceFault> fault_of(const Fence& fence, int landlock) {
  if (fence.writes) {
    auto rules = rules_of(*fence.writes, landlock);
    if (auto* fault = std::get_if<FenceFault>(&rules)) return std::move(*fault);
  }
  if (needs_filter(fence, landlock) && !knows_filters()) {
    return FenceFault{"is to be fenced in, and this kernel has no seccomp filters",
                      "start a Linux that has them, or take `network` and `writes` out of "
                      "[process] in stepd.toml"};
  }
  return std::nullopt;
}

std::optional<FenceFault> step_behind(const Fence& fence, int landlock) {
  const auto refused = [](int error) {
    return FenceFault{"cannot be kept behind its fence: " + in_words(error),
                      "see what else confines stepd, or take `network` and `writes` out of "
                      "[process] in stepd.toml"};
  };
  if (fence.writes) {
    auto rules = rules_of(*fence.writes, landlock);
    if (auto* fault = std::get_if<FenceFault>(&rules)) return std::move(*fault);
    const int number = std::get<FileDescriptor>(rules).number();
    if (::syscall(SYS_landlock_restrict_self, number, 0) != 0) return refused(errno);
  }
  if (!needs_filter(fence, landlock)) return std::nullopt;
  Filter filter;
  if (!fence.network) refuse_sockets(filter);
  if (fence.writes && landlock < truncates_since) refuse_to_truncate(filter);
  const int error = filter.load();
  return error == 0 ? std::nullopt : std::optional(refused(error));
}

}  // namespace stepd::contained
