#include "host/features/access/token_file.hpp"

#include <sys/stat.h>
#include <unistd.h>

#include <atomic>
#include <system_error>

#include "host/config/log.hpp"

namespace stepd::daemon {

namespace {

namespace fs = std::filesystem;

constexpr std::size_t shortest = 16;

[[noreturn]] void refuse(const std::filesystem::path& file, const std::string& fact) {
  throw std::runtime_error("token file " + file.string() + " " + fact);
}

/// Kubernetes mounts a Secret as root's file, which stepd can read only through its own group.
bool is_lent_by_root(const fs::path& file) {
  struct stat status {};
  return ::stat(file.c_str(), &status) == 0 && status.st_uid == 0 && ::geteuid() != 0 &&
         status.st_gid == ::getegid();
}

std::string parse_token(const fs::path& file, const std::string& content) {
  auto others = fs::perms::group_all | fs::perms::others_all;
  if (is_lent_by_root(file)) others &= ~fs::perms::group_read;
  if ((fs::status(file).permissions() & others) != fs::perms::none) {
    throw std::runtime_error("can be used by others than its owner");
  }
  std::string token = CredentialFile::first_line(content);
  if (token.size() >= shortest) return token;
  throw std::runtime_error("holds fewer than 16 characters, which can be guessed");
}

}  // namespace

std::shared_ptr<CredentialFile> open_token_file(const fs::path& file) {
  const std::string make = "umask 077; openssl rand -hex 32 > " + file.string();
  std::error_code error;
  const auto status = fs::status(file, error);
  if (status.type() == fs::file_type::not_found) refuse(file, "is not there; make it: " + make);
  if (error) refuse(file, "cannot be looked at: " + error.message());
  if (status.type() != fs::file_type::regular) refuse(file, "is no regular file; " + make);
  auto opened =
      std::make_shared<CredentialFile>(file, std::bind_front(parse_token, absolute(file)));
  const std::string fault = opened->read().fault;
  if (!fault.empty()) refuse(file, fault + "; make a new one: " + make);
  return opened;
}

std::function<std::string()> logged_source(std::shared_ptr<CredentialFile> file) {
  // The copies of the function share the flag.
  return [source = std::move(file), is_logged = std::make_shared<std::atomic<bool>>()] {
    const auto reading = source ? source->read() : CredentialFile::Reading{};
    if (!is_logged->exchange(!reading.fault.empty()) && !reading.fault.empty()) {
      log::warn("credential refused, the one before stays" +
                log::field("reason", source->path().string() + " " + reading.fault));
    }
    return reading.value;
  };
}

}  // namespace stepd::daemon
