#include "host/executors/plugin_process/step_prints.hpp"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <ext/stdio_sync_filebuf.h>
#include <iostream>
#include <string>
#include <string_view>
#include <utility>

#include "host/executors/plugin_process/own_process.hpp"

namespace stepd::contained {
namespace {

constexpr std::size_t piece_bytes_max = 4096;

constinit thread_local RemotePorts* this_call = nullptr;

void write_out(int descriptor, std::string_view text) {
  while (!text.empty()) {
    const ssize_t written = ::write(descriptor, text.data(), text.size());
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return;  // the plugin has closed it
    text.remove_prefix(static_cast<std::size_t>(written));
  }
}

/// What a thread has printed of a line that has not ended, beside all calls: several threads print
/// at a time, and an iostream hands over a line in pieces.
class HeldLine final {
 public:
  HeldLine() = default;
  ~HeldLine() { let_go(); }
  HeldLine(const HeldLine&) = delete;
  HeldLine& operator=(const HeldLine&) = delete;

  void add(std::string_view text) {
    text_ += text;
    if (text.find('\n') != std::string_view::npos || text_.size() > piece_bytes_max) let_go();
  }

 private:
  void let_go() { write_out(STDOUT_FILENO, std::exchange(text_, {})); }

  std::string text_;
};

thread_local HeldLine held_line;

void say(int descriptor, std::string_view text) {
  // A copy of the process that a step has forked has no part in its call.
  if (!is_own_process()) return write_out(descriptor, text);
  if (this_call == nullptr) {
    return descriptor == STDOUT_FILENO ? held_line.add(text) : write_out(descriptor, text);
  }
  for (; !text.empty(); text.remove_prefix(std::min(text.size(), piece_bytes_max))) {
    this_call->print(text.substr(0, piece_bytes_max));
  }
}

/// As stdio asks for it: it returns how many bytes were taken. Never noexcept: a thread may be
/// cancelled in it.
template <int descriptor>
ssize_t take(void*, const char* bytes, std::size_t length) {
  try {
    say(descriptor, {bytes, length});
    return static_cast<ssize_t>(length);
  } catch (const std::exception&) {
    return 0;  // the host is gone, or there is no memory
  }
}

// The streams live as long as the process, and so do these.
void print_to(std::ostream& stream, std::FILE* file) {
  stream.rdbuf(new __gnu_cxx::stdio_sync_filebuf<char>(file));
}

/// What a plugin prints after it has closed a stream goes out past it.
template <int descriptor>
int close(void* process_stream) {
  auto* const file = static_cast<std::FILE*>(process_stream);
  if constexpr (descriptor == STDOUT_FILENO) {
    stdout = file;
    print_to(std::cout, file);
  } else {
    stderr = file;
    print_to(std::cerr, file);
    print_to(std::clog, file);
  }
  return 0;
}

template <int descriptor>
std::FILE* open_stream(std::FILE* process_stream) {
  std::FILE* const stream = ::fopencookie(
      process_stream, "w",
      {.read = nullptr, .write = take<descriptor>, .seek = nullptr, .close = close<descriptor>});
  if (stream == nullptr) return nullptr;
  // One buffer would mix what several threads print.
  ::setvbuf(stream, nullptr, _IONBF, 0);
  // What prints wide characters, opens the stream anew or asks for its descriptor finds them here.
  stream->_fileno = descriptor;
  stream->_wide_data = process_stream->_wide_data;
  stream->_mode = 0;  // wide or not, as it is first used
  return stream;
}

}  // namespace

void give_prints_to_calls() {
  // Some go past the new streams, and are not to wait for a full buffer.
  ::setvbuf(stdout, nullptr, _IOLBF, 0);
  std::FILE* const out = open_stream<STDOUT_FILENO>(stdout);
  std::FILE* const err = open_stream<STDERR_FILENO>(stderr);
  if (out == nullptr || err == nullptr) return;
  stdout = out;
  stderr = err;
  print_to(std::cout, out);
  print_to(std::cerr, err);
  print_to(std::clog, err);
}

StepPrints::StepPrints(RemotePorts& ports) { this_call = &ports; }

StepPrints::~StepPrints() { this_call = nullptr; }

}  // namespace stepd::contained
