#include "host/features/files/files_groups.hpp"

#include <endian.h>
#include <grp.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <charconv>
#include <cstring>
#include <filesystem>
#include <optional>
#include <system_error>
#include <vector>

namespace stepd::daemon {
namespace {

namespace fs = std::filesystem;

constexpr const char* inherited_list = "system.posix_acl_default";

/// This is an access control list as Linux stores it in an extended attribute.
struct AccessList {
  posix_acl_xattr_header header{htole32(POSIX_ACL_XATTR_VERSION)};
  std::array<posix_acl_xattr_entry, 6> entries{};
};

AccessList access_list(gid_t group, bool may_execute) {
  const unsigned all = ACL_READ | ACL_WRITE | (may_execute ? ACL_EXECUTE : 0);
  const auto entry = [](unsigned tag, unsigned rights, unsigned id = UINT32_MAX) {
    return posix_acl_xattr_entry{htole16(static_cast<std::uint16_t>(tag)),
                                 htole16(static_cast<std::uint16_t>(rights)), htole32(id)};
  };
  return {.entries = {entry(ACL_USER_OBJ, all), entry(ACL_USER, all, ::geteuid()),
                      entry(ACL_GROUP_OBJ, 0), entry(ACL_GROUP, all, group), entry(ACL_MASK, all),
                      entry(ACL_OTHER, 0)}};
}

/// Returns false and sets `errno` if it fails. It changes only folders and regular files.
bool open_to_group(const fs::path& path, gid_t group) {
  std::error_code gone;
  const fs::file_status status = fs::symlink_status(path, gone);
  if (!fs::is_directory(status) && !fs::is_regular_file(status)) return true;
  const AccessList list =
      access_list(group, (status.permissions() & fs::perms::owner_exec) != fs::perms::none);
  const auto set = [&](const char* attribute) {
    return ::lsetxattr(path.c_str(), attribute, &list, sizeof list, 0) == 0;
  };
  return set("system.posix_acl_access") && (!fs::is_directory(status) || set(inherited_list));
}

/// The folder itself comes last, so that an interrupted pass is repeated at the next start.
void open_tenant_folder(const fs::path& folder, gid_t group) {
  const AccessList wanted = access_list(group, true);
  AccessList present;
  if (::getxattr(folder.c_str(), inherited_list, &present, sizeof present) == sizeof present &&
      std::memcmp(&present, &wanted, sizeof wanted) == 0) {
    return;
  }
  for (const auto& each :
       fs::recursive_directory_iterator(folder, fs::directory_options::skip_permission_denied)) {
    open_to_group(each.path(), group);  // What another user owns stays as it is.
  }
  if (open_to_group(folder, group)) return;
  const std::string cause = std::generic_category().message(errno);
  throw std::runtime_error("files_groups cannot open " + folder.string() + ": " + cause +
                           "; stepd must own it, on a file system with POSIX access control lists");
}

}  // namespace

std::optional<gid_t> group_number(const std::string& name) {
  gid_t number = 0;
  const char* const end = name.data() + name.size();
  const auto parsed = std::from_chars(name.data(), end, number);
  if (parsed.ec == std::errc() && parsed.ptr == end) return number;
  std::vector<char> members(std::size_t{1} << 20U);
  ::group entry{};
  ::group* found = nullptr;
  ::getgrnam_r(name.c_str(), &entry, members.data(), members.size(), &found);
  return found == nullptr ? std::nullopt : std::optional(found->gr_gid);
}

void open_files_to_groups(const Config& config) {
  for (const auto& [tenant, group] : config.files_groups) {
    fs::create_directory(config.files / tenant);
    const auto number = group_number(group);
    if (!number) throw std::runtime_error("files_groups names " + group + ", which is no group");
    open_tenant_folder(fs::canonical(config.files / tenant), *number);
  }
}

}  // namespace stepd::daemon
