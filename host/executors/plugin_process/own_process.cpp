#include "host/executors/plugin_process/own_process.hpp"

#include <sys/mman.h>

#include <atomic>
#include <cerrno>
#include <new>
#include <system_error>

namespace stepd::contained {
namespace {

constexpr std::size_t page_bytes = 4096;

/// Stands on a page that the kernel empties in a forked copy. Set before there are threads.
constinit std::atomic<bool>* mark = nullptr;

}  // namespace

void mark_own_process() {
  void* page =
      ::mmap(nullptr, page_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (page == MAP_FAILED || ::madvise(page, page_bytes, MADV_WIPEONFORK) != 0) {
    throw std::system_error(errno, std::generic_category(), "cannot mark a process");
  }
  mark = new (page) std::atomic<bool>(true);
}

bool is_own_process() noexcept { return mark->load(std::memory_order_relaxed); }

}  // namespace stepd::contained
