#include "host/executors/plugin_process/print_owners.hpp"

#include <algorithm>
#include <utility>

namespace stepd::contained {

PrintOwners::Call::Call(PrintOwners& owners, plugin::CallPorts* ports,
                        std::function<void(bool alone)> read_out)
    : owners_(owners), ports_(ports), read_out_(std::move(read_out)) {
  const std::scoped_lock lock(owners_.mutex_);
  owners_.calls_.push_back(ports_);
}

PrintOwners::Call::~Call() {
  const bool alone = [this] {
    const std::scoped_lock lock(owners_.mutex_);
    return owners_.calls_.size() == 1;
  }();
  read_out_(alone);
  const std::scoped_lock lock(owners_.mutex_);
  owners_.calls_.erase(std::ranges::find(owners_.calls_, ports_));
}

bool PrintOwners::log(std::string_view line) {
  const std::scoped_lock lock(mutex_);
  if (calls_.size() != 1 || calls_.front() == nullptr) return false;
  calls_.front()->log_process_output(line);
  return true;
}

}  // namespace stepd::contained
