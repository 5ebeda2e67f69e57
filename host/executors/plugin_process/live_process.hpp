#pragma once

#include <sys/types.h>

#include <array>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/system/spawn.hpp"
#include "host/core/call/step_call.hpp"
#include "host/executors/plugin_process/crash/sanitizer_report.hpp"
#include "host/executors/plugin_process/death.hpp"
#include "host/executors/plugin_process/line_messages.hpp"
#include "host/executors/plugin_process/offspring.hpp"
#include "host/executors/plugin_process/packet_line.hpp"
#include "host/executors/plugin_process/print_log.hpp"
#include "host/executors/plugin_process/print_owners.hpp"
#include "host/executors/plugin_process/process_floor.hpp"
#include "host/executors/plugin_process/shared_page.hpp"

namespace stepd::contained {

/// One process of a plugin, from its start to its end. Any thread. What watches it keeps this
/// object until the process has ended, so somebody has to kill it.
class LiveProcess final : public std::enable_shared_from_this<LiveProcess> {
 public:
  /// Throws std::system_error; then there is no process. `index` is its number in `variables`.
  [[nodiscard]] static std::shared_ptr<LiveProcess> start(ProcessFloor& floor, std::string plugin,
                                                          std::filesystem::path module,
                                                          std::uint32_t index = 0);
  ~LiveProcess();
  LiveProcess(const LiveProcess&) = delete;
  LiveProcess& operator=(const LiveProcess&) = delete;

  struct Fault {
    std::string fact;    // what is wrong, to be read after the file's name
    std::string cure{};  // empty: another build
  };
  /// Before anything else. The configuration is a JSON object.
  [[nodiscard]] std::variant<Described, Fault> open(const std::string& configuration,
                                                    const plugin::SecretPlaces& secrets = {});
  /// Then this, before any call. Nothing: it has started.
  [[nodiscard]] std::optional<Fault> start_plugin(bool runs_init = true);

  /// A call's way to the process.
  class Seat;
  /// Nothing: the process is ending, or has no room for another call. Throws std::exception when
  /// the host has no means for another one.
  [[nodiscard]] std::unique_ptr<Seat> take_seat();
  /// It takes no more calls, ever.
  [[nodiscard]] bool is_ending() const;
  /// The host kills it, or has killed it, because a call did not stop.
  [[nodiscard]] bool has_overrun() const;
  /// How long a call may ignore a request to stop.
  [[nodiscard]] std::chrono::milliseconds kill_after() const;

  /// What it prints is the call's while the owner lives; null: that of several calls.
  [[nodiscard]] PrintOwners::Call prints_for(plugin::CallPorts* call);

  [[nodiscard]] bool is_alive() const;
  /// The process id, for whoever wants to look into it.
  [[nodiscard]] pid_t number() const { return process_; }
  /// What it is kept to; its own folder is among what it may write to.
  [[nodiscard]] const plugin::Fence& fence() const { return limits_.fence; }
  /// Returns the folder that holds the scratch folders of its calls, or an empty path.
  [[nodiscard]] std::filesystem::path scratch() const;
  /// Returns zero if it cannot be read.
  [[nodiscard]] std::uint64_t resident_bytes() const;
  /// Returns what the threads of these calls are doing, as far as they run here.
  [[nodiscard]] engine::CallsObserved observe(const std::vector<engine::CallId>& calls) const;
  /// Once it has started: it may be at work though no call is.
  [[nodiscard]] bool has_threads() const { return has_threads_; }
  void kill(Death::ByHost why);
  /// Returns once the process has ended; nobody is to speak to it any more, and it is killed if it
  /// does not end by itself.
  [[nodiscard]] const Death& death();
  /// The same with a symbolized stack trace and the core dump. It may take seconds, so it is not
  /// for the supervisor's thread.
  [[nodiscard]] Death diagnosed_death();
  /// Resolves addresses of this process, which may take as long.
  [[nodiscard]] StackTrace symbolized(const StackTrace& trace) const;

  /// Nothing: it has quiesced; else what is wrong with that, to be read after the file's name.
  [[nodiscard]] std::optional<std::string> quiesce(std::chrono::milliseconds budget);

 private:
  struct Line {
    Line(std::uint32_t at, plugin::FileDescriptor socket, std::size_t bytes_max)
        : number(at), packets(std::move(socket), bytes_max) {}
    const std::uint32_t number;
    PacketLine packets;
    std::atomic<std::uint32_t> serial{0};  // of its last call
    bool busy = false;                     // guarded by the process's mutex
    bool refused = false;                  // likewise: the process had no room to serve it
    std::optional<engine::CallId> call;    // likewise; see `Seat::note_sent`
  };

  LiveProcess(ProcessFloor& floor, std::string plugin, std::filesystem::path module);
  void spawn(std::uint32_t index);
  [[nodiscard]] std::chrono::milliseconds start_limit() const;
  void give_back_file_limit() const;
  void add_scratch(std::vector<std::string>& environment);
  void add_sanitizer(plugin::SpawnPlan& plan) const;
  [[nodiscard]] std::optional<Fault> sanitizer_fault() const;
  void allow_core_dumps();
  [[nodiscard]] std::filesystem::path core_folder() const;
  void watch();
  void reap();
  void measure_room();
  [[nodiscard]] bool is_ending_locked() const;
  [[nodiscard]] Line* idle_line() const;
  [[nodiscard]] std::optional<std::uint32_t> free_line_number() const;
  [[nodiscard]] Line* open_line();
  [[nodiscard]] bool ends_by_itself(std::unique_lock<std::mutex>& lock, Activity wait_from);
  [[nodiscard]] std::optional<FromModule> hear_within(std::chrono::milliseconds limit);
  template <class Answer>
  [[nodiscard]] std::variant<Answer, Fault> ask(const ToModule& wish, std::string_view doing,
                                                std::chrono::milliseconds limit);
  [[nodiscard]] Fault fault_of_end(std::string_view doing, std::chrono::milliseconds limit);
  [[nodiscard]] bool hear();
  void over();
  void strike_off_record();
  void kill_locked(Death::ByHost why);
  void kill_if_busy(std::uint32_t line, std::uint32_t serial);
  [[nodiscard]] std::optional<engine::Duration> cpu_of_line(std::uint32_t line) const;

  ProcessFloor& floor_;
  const std::string plugin_;
  const std::filesystem::path module_;
  const SanitizerSetup sanitizer_;
  SanitizerReport sanitizer_report_;
  ProcessLimits limits_;
  SharedMemory memory_;
  PrintOwners print_owners_;
  PrintLog print_;
  pid_t process_ = 0;
  OneProcess itself_;
  bool has_threads_ = false;
  plugin::FileDescriptor watched_;  // a pidfd
  plugin::FileDescriptor printed_;  // the reading end of what it prints
  std::optional<PacketLine> control_;
  std::function<void()> stop_reading_;

  mutable std::mutex mutex_;  // guards what follows
  std::condition_variable changed_;
  std::vector<std::unique_ptr<Line>> lines_;
  std::size_t lines_allowed_ = lines_max;                   // by its limits
  std::chrono::steady_clock::time_point no_line_before_{};  // after it has refused one
  bool is_deaf_ = false;  // its control line takes no more messages
  std::array<bool, boards_max> board_taken_{};
  std::optional<Death> death_;
  Death::ByHost killed_ = Death::ByHost::no;
  std::optional<std::uint32_t> overran_;
  std::optional<std::uint64_t> peak_kib_;  // when it was killed for a call that overran
  std::optional<std::string> quiesced_;
};

/// One call's way to the process.
class LiveProcess::Seat final {
 public:
  /// The line is the process's, and busy with the call of this serial.
  Seat(std::shared_ptr<LiveProcess> process, Line& line)
      : process_(std::move(process)), line_(line), first_(line.serial.load()) {}
  ~Seat();
  Seat(const Seat&) = delete;
  Seat& operator=(const Seat&) = delete;

  [[nodiscard]] std::uint32_t number() const { return line_.number; }
  /// Of the call whose turn it is.
  [[nodiscard]] std::uint32_t serial() const { return line_.serial.load(); }
  [[nodiscard]] PacketLine& line() { return line_.packets; }
  /// What the call whose turn it is says next. What many calls answer is waited for together.
  [[nodiscard]] PacketLine::Received receive(bool quick);

  /// So many calls may begin in the process, the first of them with the present serial; once. The
  /// number of the board where they are answered if they are several; nothing: none is free.
  [[nodiscard]] std::optional<std::uint32_t> open(std::uint16_t calls);
  /// The line's thread works for this call from now on, which `observe` needs to know.
  void note_sent(const engine::CallId& call);
  /// It is the next call's turn.
  void turn_to_next() { line_.serial.fetch_add(1); }
  /// The process has begun with the call whose turn it is.
  [[nodiscard]] bool has_begun() const;
  /// Once its line is found closed: notes whether the process never served the line, for lack of a
  /// thread or a descriptor. Then no call has begun on it, and the process may well be alive.
  void note_closed();
  [[nodiscard]] bool was_refused() const { return refused_; }
  /// Any thread. Of the calls after the one whose turn it is none begins any more. Returns how many
  /// of them have not and never will.
  [[nodiscard]] std::size_t take_back();

  /// Any thread: asks the call to stop; if it goes on, the process is killed.
  void ask_to_stop();
  [[nodiscard]] LiveProcess& process() { return *process_; }
  /// Says what the call has had of a processor from now on.
  [[nodiscard]] plugin::CpuClock cpu_clock() const;

 private:
  [[nodiscard]] PacketLine::Received receive_together(BoardReader& answers);
  [[nodiscard]] CallGate& gate() const { return process_->memory_.page().gates[line_.number]; }

  std::shared_ptr<LiveProcess> process_;
  Line& line_;
  const std::uint32_t first_;  // serial
  std::uint16_t sent_ = 0;     // calls
  bool refused_ = false;
  std::optional<std::uint32_t> board_;
  std::optional<BoardReader> answers_;
};

/// Kills a process that nobody has taken over when this goes.
class KillUnlessKept final {
 public:
  explicit KillUnlessKept(std::shared_ptr<LiveProcess> process) : process_(std::move(process)) {}
  ~KillUnlessKept() {
    if (process_) process_->kill(Death::ByHost::trouble);
  }
  KillUnlessKept(const KillUnlessKept&) = delete;
  KillUnlessKept& operator=(const KillUnlessKept&) = delete;

  [[nodiscard]] LiveProcess* operator->() const { return process_.get(); }
  [[nodiscard]] std::shared_ptr<LiveProcess> keep() { return std::exchange(process_, nullptr); }

 private:
  std::shared_ptr<LiveProcess> process_;
};

}  // namespace stepd::contained
