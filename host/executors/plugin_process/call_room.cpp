#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <string>
#include <utility>

#include "host/core/call/call_limits.hpp"
#include "host/executors/plugin_process/live_process.hpp"

/// How many calls a process takes at a time. Each needs a line: a socket and a thread, which count
/// against the limits of the process and stay for later calls.
namespace stepd::contained {
namespace {

/// A call may send its output, an error's details or an event, jobs or a function's operations, and
/// messages; never much more at once.
std::size_t message_bytes_max(const engine::Limits& limits) {
  return (4 * std::max(limits.output_bytes_max, limits.args_bytes_max)) +
         plugin::call_limits::turn_bytes_max + plugin::call_limits::published_bytes_max;
}

/// The standard streams, the control line, the shared page, and a few for the plugin as a whole.
constexpr std::uint64_t files_of_process = 8;
/// Its line, its stop descriptor, and a large message or a file of the step's own.
constexpr std::uint64_t files_of_call = 3;

constexpr std::chrono::seconds after_a_refused_line{1};

/// Both are in bytes, and zero if they cannot be read.
struct MemoryUse {
  std::uint64_t address_space = 0;
  std::uint64_t resident = 0;
};

MemoryUse memory_use_of(pid_t process) {
  MemoryUse pages;
  std::ifstream("/proc/" + std::to_string(process) + "/statm") >> pages.address_space >>
      pages.resident;
  const auto page_bytes = static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  return {pages.address_space * page_bytes, pages.resident * page_bytes};
}

}  // namespace

std::uint64_t LiveProcess::resident_bytes() const { return memory_use_of(process_).resident; }

/// Under an unlimited stack, the C library would give a thread only 2 MiB.
std::uint64_t thread_stack_bytes() {
  rlimit stack{};
  const bool is_limited = ::getrlimit(RLIMIT_STACK, &stack) == 0 && stack.rlim_cur != RLIM_INFINITY;
  return is_limited ? stack.rlim_cur : std::uint64_t{8} << 20U;
}

/// Once the plugin has started. Stacks get at most half of the free address space; the rest is for
/// what the calls allocate. The limit on processes is shared with others and cannot be planned: the
/// process refuses a line that it has no thread for.
void LiveProcess::measure_room() {
  const auto left = [](std::uint64_t limit, std::uint64_t used) {
    return limit - std::min(limit, used);
  };
  std::uint64_t calls = lines_max;
  if (limits_.files)
    calls = std::min(calls, left(*limits_.files, files_of_process) / files_of_call);
  if (limits_.memory_bytes) {
    const std::uint64_t free = left(*limits_.memory_bytes, memory_use_of(process_).address_space);
    calls = std::min(calls, free / 2 / thread_stack_bytes());
  }
  const std::scoped_lock lock(mutex_);
  lines_allowed_ = std::max<std::uint64_t>(calls, 1);
}

std::unique_ptr<LiveProcess::Seat> LiveProcess::take_seat() {
  const std::scoped_lock lock(mutex_);
  if (is_ending_locked()) return nullptr;
  Line* line = idle_line();
  if (line == nullptr) line = open_line();
  if (line == nullptr) return nullptr;
  // Here, so that what was to end the call before this one finds another number.
  line->serial.fetch_add(1);
  line->busy = true;
  return std::make_unique<Seat>(shared_from_this(), *line);
}

bool LiveProcess::is_ending() const {
  const std::scoped_lock lock(mutex_);
  return is_ending_locked();
}

bool LiveProcess::is_ending_locked() const {
  return death_ || killed_ != Death::ByHost::no || is_deaf_;
}

bool LiveProcess::has_overrun() const {
  const std::scoped_lock lock(mutex_);
  return killed_ == Death::ByHost::overran;
}

/// Under the lock, as are the next two.
LiveProcess::Line* LiveProcess::idle_line() const {
  const auto idle =
      std::ranges::find_if(lines_, [](const auto& line) { return !line->busy && !line->refused; });
  return idle == lines_.end() ? nullptr : idle->get();
}

/// The number of a line that may be opened now.
std::optional<std::uint32_t> LiveProcess::free_line_number() const {
  if (std::chrono::steady_clock::now() < no_line_before_) return std::nullopt;
  const auto refused = std::ranges::find_if(lines_, [](const auto& line) { return line->refused; });
  if (refused != lines_.end()) return (*refused)->number;
  if (lines_.size() >= lines_allowed_) return std::nullopt;
  return static_cast<std::uint32_t>(lines_.size());
}

/// Null: there is no room, or the process is ending.
LiveProcess::Line* LiveProcess::open_line() {
  const auto number = free_line_number();
  if (!number) return nullptr;
  auto [ours, theirs] = PacketLine::open();
  auto line =
      std::make_unique<Line>(*number, std::move(ours), message_bytes_max(floor_.settings.limits));
  // NOLINTNEXTLINE(bugprone-unchecked-optional-access): it is open while calls are admitted
  is_deaf_ = !control_->send_at_once(encode(ToModule(OpenLine{*number})), theirs.number());
  if (is_deaf_) return nullptr;
  if (*number == lines_.size()) return lines_.emplace_back(std::move(line)).get();
  // A pending stop of an earlier call must not find its serial again.
  line->serial = lines_[*number]->serial.load();
  lines_[*number] = std::move(line);
  return lines_[*number].get();
}

void LiveProcess::Seat::note_closed() {
  const bool was_served = process_->memory_.page().thread[number()].load() != 0;
  if (was_served || has_begun()) return;
  refused_ = true;
  const std::scoped_lock lock(process_->mutex_);
  process_->no_line_before_ = std::chrono::steady_clock::now() + after_a_refused_line;
}

}  // namespace stepd::contained
