#include "host/executors/plugin_process/trial/key_watch.hpp"

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdint>
#include <cstring>
#include <string>
#include <system_error>

namespace stepd::contained {
namespace {

std::size_t page_bytes() { return static_cast<std::size_t>(::sysconf(_SC_PAGESIZE)); }

[[noreturn]] void fail(const char* what) {
  throw std::system_error(errno, std::generic_category(), what);
}

/// Mapped and not looked at: written by another way.
void* unseen_page(const std::string& text) {
  const int file = ::memfd_create("stepd key", MFD_CLOEXEC);
  if (file < 0) fail("memfd_create");
  const bool written =
      ::ftruncate(file, static_cast<off_t>(page_bytes())) == 0 &&
      ::pwrite(file, text.data(), text.size(), 0) == static_cast<ssize_t>(text.size());
  void* const page =
      written ? ::mmap(nullptr, page_bytes(), PROT_READ, MAP_SHARED, file, 0) : MAP_FAILED;
  const int error = errno;
  ::close(file);
  errno = error;
  if (page == MAP_FAILED) fail("cannot lay out a page");
  return page;
}

}  // namespace

KeyWatch::KeyWatch(const stepd_call& facts) {
  std::memcpy(&facts_, &facts, std::min<std::size_t>(facts.struct_size, sizeof facts_));
  const std::string key(facts.idempotency_key.ptr, facts.idempotency_key.len);
  const std::string execute_key(facts.execute_key.ptr, facts.execute_key.len);
  page_ = unseen_page(key + execute_key);
  const char* const text = static_cast<const char*>(page_);
  facts_.idempotency_key.ptr = text;
  facts_.execute_key.ptr = text + key.size();
}

KeyWatch::~KeyWatch() { ::munmap(page_, page_bytes()); }

bool KeyWatch::has_been_read() const {
  // proc_pid_pagemap(5): eight bytes a page, the highest bit set once it is there.
  const int map = ::open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC);
  if (map < 0) return true;
  std::uint64_t entry = 0;
  const auto place = reinterpret_cast<std::uintptr_t>(page_) / page_bytes() * sizeof entry;
  const bool read = ::pread(map, &entry, sizeof entry, static_cast<off_t>(place)) == sizeof entry;
  ::close(map);
  return !read || (entry >> 63U) != 0;
}

}  // namespace stepd::contained
