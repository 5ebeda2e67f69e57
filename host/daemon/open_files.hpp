#pragma once

#include <cstdint>
#include <string>

#include "host/config/config.hpp"

/// Open files, as whoever starts this process has left them.
namespace stepd::daemon {

/// What is closed of stdin, stdout and stderr is opened on /dev/null: the next file that is opened
/// would get its number, and with it what is meant for people. First of all.
void open_standard_streams();

/// Services are started with a low limit for the sake of programs that use select(); who needs more
/// raises it. As before once this goes.
class RaisedFileLimit {
 public:
  RaisedFileLimit();
  ~RaisedFileLimit();
  RaisedFileLimit(const RaisedFileLimit&) = delete;
  RaisedFileLimit& operator=(const RaisedFileLimit&) = delete;

  [[nodiscard]] std::uint64_t before() const { return before_; }
  [[nodiscard]] std::uint64_t now() const { return now_; }

 private:
  std::uint64_t before_ = 0;
  std::uint64_t now_ = 0;
};

/// How many files are open at a time when all is used that may be, with so many plugins.
[[nodiscard]] std::uint64_t files_at_most(const Config& config, std::size_t plugins);

/// `connections_max`, lowered so that clients leave enough files for the store and the plugins, but
/// not below 256.
[[nodiscard]] std::size_t connections_within(std::uint64_t allowed, const Config& config,
                                             std::size_t plugins);

/// That these may not all be open, and what to do; empty: they may.
[[nodiscard]] std::string too_few_files(std::uint64_t allowed, std::uint64_t needed);

}  // namespace stepd::daemon
