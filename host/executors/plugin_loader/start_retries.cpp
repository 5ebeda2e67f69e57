#include "host/executors/plugin_loader/start_retries.hpp"

#include <algorithm>
#include <utility>

namespace stepd::plugin {

void StartRetries::note(const std::filesystem::path& file, Failure failure) {
  constexpr std::chrono::seconds backoff_initial{2};
  constexpr std::chrono::seconds backoff_max{60};
  const std::lock_guard lock(mutex_);
  Retry& retry = retries_[file];
  const bool is_same_build = retry.failure.module == failure.module;
  retry.backoff = is_same_build ? std::min(2 * retry.backoff, backoff_max) : backoff_initial;
  retry.at = std::chrono::steady_clock::now() + retry.backoff;
  retry.failure = std::move(failure);
}

void StartRetries::forget(const std::string& plugin) {
  const std::lock_guard lock(mutex_);
  std::erase_if(retries_, [&](const auto& each) { return each.second.failure.plugin == plugin; });
}

std::optional<StartRetries::Failure> StartRetries::failure_of(
    const std::filesystem::path& file) const {
  const std::lock_guard lock(mutex_);
  const auto found = retries_.find(file);
  if (found == retries_.end() || !found->second.at) return std::nullopt;
  return found->second.failure;
}

void StartRetries::begin(const std::filesystem::path& file) {
  const std::lock_guard lock(mutex_);
  if (const auto found = retries_.find(file); found != retries_.end()) found->second.at.reset();
}

std::vector<std::filesystem::path> StartRetries::due() const {
  const auto now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  std::vector<std::filesystem::path> files;
  for (const auto& [file, retry] : retries_) {
    if (retry.at && *retry.at <= now) files.push_back(file);
  }
  return files;
}

}  // namespace stepd::plugin
