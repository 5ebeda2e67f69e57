#include "host/executors/plugin_process/live_process.hpp"

#include <signal.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/object.hpp>
#include <cerrno>
#include <system_error>
#include <utility>

#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"
#include "base/system/spawn.hpp"
#include "host/core/call/secrets.hpp"
#include "host/executors/plugin_process/peak_memory.hpp"
#include "host/executors/plugin_process/process_environment.hpp"
#include "host/executors/plugin_process/thread_time.hpp"

namespace stepd::contained {
namespace {

using plugin::FileDescriptor;
using std::chrono::milliseconds;
using std::chrono::steady_clock;

constexpr std::size_t fact_bytes_max = 2000;
constexpr std::int32_t level_of_print = STEPD_LOG_INFO;

/// While a plugin is described, which may take a thousand schemas, and afterwards.
constexpr std::size_t description_bytes_max = std::size_t{64} << 20U;
constexpr std::size_t word_bytes_max = std::size_t{64} << 10U;

/// Between the end of its lines and that of a process that ends by itself.
constexpr milliseconds ends_within{500};
/// How often that time is granted to a process that may only be short of a processor.
constexpr int ends_within_times_max = 20;
constexpr milliseconds until_next_look{50};
constexpr milliseconds tells_its_place_within{200};

int wait_for_end(pid_t process) {
  int status = 0;
  while (::waitpid(process, &status, 0) < 0 && errno == EINTR) {
  }
  return status;
}

}  // namespace

std::shared_ptr<LiveProcess> LiveProcess::start(ProcessFloor& floor, std::string plugin,
                                                std::filesystem::path module, std::uint32_t index) {
  std::shared_ptr<LiveProcess> process(
      new LiveProcess(floor, std::move(plugin), std::move(module)));
  floor.supervisor.run([&] { process->spawn(index); });
  process->watch();
  return process;
}

LiveProcess::LiveProcess(ProcessFloor& floor, std::string plugin, std::filesystem::path module)
    : floor_(floor),
      plugin_(std::move(plugin)),
      module_(std::move(module)),
      sanitizer_(floor.settings.sanitizer_setup(module_)),
      limits_(floor.settings.limits_of(plugin_)),
      print_([this](std::string_view line) {
        if (!sanitizer_.variables.empty()) sanitizer_report_.take(line);
        if (!print_owners_.log(line)) floor_.settings.log(plugin_, level_of_print, line);
      }) {}

LiveProcess::~LiveProcess() = default;

milliseconds LiveProcess::kill_after() const {
  return std::chrono::ceil<milliseconds>(limits_.kill_after.value_or(floor_.settings.stop_grace));
}

milliseconds LiveProcess::start_limit() const {
  return std::chrono::ceil<milliseconds>(limits_.start_limit.value_or(floor_.settings.start_limit));
}

void LiveProcess::spawn(std::uint32_t index) {
  std::vector<std::string> environment = inherited_environment(floor_.settings.environment);
  if (limits_.fence.writes) add_scratch(environment);
  for (const std::string& variable : limits_.variables) {
    set_variable(environment, with_process_number(variable, index));
  }
  auto [ours, theirs] = PacketLine::open();
  plugin::Pipe print = plugin::open_pipe();
  plugin::SpawnPlan plan{.command = floor_.settings.command,
                         .program = floor_.program.number(),
                         .descriptors = {print.writer.number(), print.writer.number(),
                                         theirs.number(), memory_.descriptor()},
                         .environment = std::move(environment),
                         .own_session = true};
  plan.command.push_back(plugin_);
  add_sanitizer(plan);
  if (limits_.core_dumps) allow_core_dumps();
  process_ = plugin::spawn(plan);
  itself_ = one_process(process_);
  mark_offspring_of(itself_);
  give_back_file_limit();
  control_.emplace(std::move(ours), description_bytes_max);
  printed_ = std::move(print.reader);
}

/// Its hard limit stays: a program that needs more files raises its own.
void LiveProcess::give_back_file_limit() const {
  rlimit limit{};
  if (!floor_.settings.files || ::prlimit(process_, RLIMIT_NOFILE, nullptr, &limit) != 0) return;
  limit.rlim_cur = std::min<rlim_t>(*floor_.settings.files, limit.rlim_max);
  ::prlimit(process_, RLIMIT_NOFILE, &limit, nullptr);
}

/// What writes a temporary file finds a place for it.
void LiveProcess::add_scratch(std::vector<std::string>& environment) {
  if (floor_.settings.scratch.empty()) return;
  const auto folder = floor_.settings.scratch / plugin_;
  std::filesystem::create_directories(folder);
  limits_.fence.writes->push_back(folder.string());
  set_variable(environment, "TMPDIR=" + folder.string());
}

std::filesystem::path LiveProcess::scratch() const {
  if (floor_.settings.scratch.empty()) return {};
  return std::filesystem::absolute(floor_.settings.scratch) / plugin_ /
         ("process-" + std::to_string(process_));
}

/// From here on its end is heard of, whoever has forgotten it.
void LiveProcess::watch() {
  try {
    watched_ = FileDescriptor(static_cast<int>(::syscall(SYS_pidfd_open, process_, 0)));
    if (!watched_.is_open()) {
      throw std::system_error(errno, std::generic_category(), "cannot watch a process");
    }
    if (floor_.record) floor_.record->add(itself_);
    const auto self = shared_from_this();
    stop_reading_ = floor_.supervisor.watch(
        printed_.number(), [self](int own) { return self->print_.take_from(own); });
    static_cast<void>(floor_.supervisor.watch(watched_.number(), [self](int) {
      self->over();
      return false;
    }));
  } catch (const std::system_error&) {
    if (stop_reading_) stop_reading_();
    reap();
    throw;
  }
}

/// Of a process that nobody watches.
void LiveProcess::reap() {
  ::kill(-process_, SIGKILL);
  static_cast<void>(wait_for_end(process_));
  if (floor_.record) floor_.record->remove(itself_);
}

void LiveProcess::over() {
  {
    const std::scoped_lock lock(mutex_);
    // The whole group, while its name cannot be another's: what the plugin has started goes too.
    ::kill(-process_, SIGKILL);
  }
  static_cast<void>(kill_with_offspring(itself_));
  static_cast<void>(print_.take_from(printed_.number()));
  print_.finish();
  {
    const std::scoped_lock lock(mutex_);
    Death death = read_last_words(memory_.page().last_words, wait_for_end(process_), killed_);
    if (overran_) {
      // It was asked where that call is, and may have told of something else.
      if (death.culprit != overran_) {
        death.backtrace.clear();
        death.used = {};
      }
      death.culprit = overran_;
      death.from_outside = false;
      death.used.memory_kib = peak_kib_;
    }
    for (const auto& line : lines_) {
      if (line->busy) death.in_flight.push_back(line->number);
      // A copy of the process that has left its session may hold the other end.
      line->packets.shut();
    }
    control_->shut();
    death.printed = print_.last();
    death_ = std::move(death);
    changed_.notify_all();
  }
  stop_reading_();
  strike_off_record();
}

/// Once nobody is left of what it has started.
void LiveProcess::strike_off_record() {
  if (!floor_.record) return;
  if (kill_with_offspring(itself_).empty()) return floor_.record->remove(itself_);
  floor_.supervisor.run_after(until_next_look,
                              [self = shared_from_this()] { self->strike_off_record(); });
}

PrintOwners::Call LiveProcess::prints_for(plugin::CallPorts* call) {
  return {print_owners_, call, [this](bool alone) {
            static_cast<void>(print_.take_from(printed_.number()));
            if (alone) print_.begin_anew();
          }};
}

bool LiveProcess::is_alive() const {
  const std::scoped_lock lock(mutex_);
  return !death_;
}

void LiveProcess::kill(Death::ByHost why) {
  const std::scoped_lock lock(mutex_);
  kill_locked(why);
}

/// Until its end is noted nobody has asked for its status, so the number is its own.
void LiveProcess::kill_locked(Death::ByHost why) {
  if (death_) return;
  if (killed_ == Death::ByHost::no) killed_ = why;
  ::kill(-process_, SIGKILL);
}

/// Waits for its end: briefly, and longer while its activity is `wait_from` or further. On a loaded
/// machine, seconds can pass between the closing of its lines and its end.
bool LiveProcess::ends_by_itself(std::unique_lock<std::mutex>& lock, Activity wait_from) {
  for (int times = 0; times < ends_within_times_max; ++times) {
    if (changed_.wait_for(lock, ends_within, [this] { return death_.has_value(); })) return true;
    if (activity_of(process_) < wait_from) break;
  }
  return false;
}

const Death& LiveProcess::death() {
  std::unique_lock lock(mutex_);
  if (!ends_by_itself(lock, Activity::busy)) kill_locked(Death::ByHost::line_closed);
  while (!death_) changed_.wait(lock);
  return *death_;
}

// The first words, before anybody else speaks to it.

std::optional<FromModule> LiveProcess::hear_within(milliseconds limit) {
  const auto end = steady_clock::now() + limit;
  while (true) {
    const auto left = std::chrono::ceil<milliseconds>(end - steady_clock::now());
    if (left <= milliseconds::zero()) return std::nullopt;
    auto received = control_->receive_within(left);
    const auto* message = std::get_if<PacketLine::Message>(&received);
    if (message == nullptr) return std::nullopt;
    FromModule said = from_module(message->bytes);
    const auto* aside = std::get_if<Says>(&said);
    if (aside == nullptr) return said;
    floor_.settings.log(plugin_, aside->level, text::readable(aside->text, word_bytes_max));
  }
}

template <class Answer>
std::variant<Answer, LiveProcess::Fault> LiveProcess::ask(const ToModule& wish,
                                                          std::string_view doing,
                                                          milliseconds limit) {
  std::optional<FromModule> said;
  try {
    if (control_->send(encode(wish))) said = hear_within(limit);
  } catch (const BadMessage&) {
    kill(Death::ByHost::nonsense);
  }
  if (said) {
    if (auto* answer = std::get_if<Answer>(&*said)) return std::move(*answer);
    const auto* unfit = std::get_if<Unfit>(&*said);
    kill(Death::ByHost::nonsense);
    if (unfit) {
      return Fault{with_print(text::readable(unfit->fact, fact_bytes_max), death().printed),
                   text::readable(unfit->cure, fact_bytes_max)};
    }
  }
  return fault_of_end(doing, limit);
}

std::variant<Described, LiveProcess::Fault> LiveProcess::open(const std::string& configuration,
                                                              const plugin::SecretPlaces& secrets) {
  if (auto fault = sanitizer_fault()) return *std::move(fault);
  auto filled = plugin::with_secrets(text::value_of(configuration).as_object(), secrets);
  if (auto* missing = std::get_if<plugin::MissingSecret>(&filled)) {
    return Fault{std::move(missing->fact), "put it there, then run stepctl config reload"};
  }
  const std::string text = text::text_of(std::get<boost::json::object>(filled));
  // A static constructor may do the slow work of a start.
  const milliseconds limit =
      std::max(floor_.settings.open_limit, limits_.start_limit ? start_limit() : milliseconds{});
  return ask<Described>(OpenModule{module_.string(), text, ::getpid(), limits_,
                                   core_folder().string(), !sanitizer_.preload.empty()},
                        "load", limit);
}

std::optional<LiveProcess::Fault> LiveProcess::start_plugin(bool runs_init) {
  const ProcessSettings& settings = floor_.settings;
  auto started =
      ask<Started>(StartPlugin{settings.host_version, settings.limits, scratch(), runs_init},
                   "start", start_limit());
  if (auto* fault = std::get_if<Fault>(&started)) return std::move(*fault);
  has_threads_ = std::get<Started>(started).has_threads;
  measure_room();
  control_->set_bytes_max(word_bytes_max);
  static_cast<void>(floor_.supervisor.watch(
      control_->descriptor(), [self = shared_from_this()](int) { return self->hear(); }));
  return std::nullopt;
}

/// It did not answer: it has ended, or takes too long.
LiveProcess::Fault LiveProcess::fault_of_end(std::string_view doing, milliseconds limit) {
  const bool too_slow = [this] {
    std::unique_lock lock(mutex_);
    const bool was_killed = killed_ != Death::ByHost::no;
    return !ends_by_itself(lock, Activity::exiting) && !was_killed;
  }();
  if (too_slow) kill(Death::ByHost::overran);
  const Death end = diagnosed_death();
  for (const std::string& block : crash_report(end)) {
    floor_.settings.log(plugin_, STEPD_LOG_WARNING, block);
  }
  const std::string verb(doing);
  if (too_slow) {
    return {with_print("does not " + verb + " within " + std::to_string(limit.count()) + " ms",
                       end.printed) +
            "; if it needs longer, raise start_limit under [process]"};
  }
  return {with_print(in_words(end, "does not " + verb + ": its process"), end.printed)};
}

// While calls run.

bool LiveProcess::hear() {
  try {
    auto received = control_->receive();
    const auto* message = std::get_if<PacketLine::Message>(&received);
    if (message == nullptr) return false;
    const FromModule said = from_module(message->bytes);
    if (const auto* aside = std::get_if<Says>(&said)) {
      floor_.settings.log(plugin_, aside->level, text::readable(aside->text, word_bytes_max));
      return true;
    }
    if (const auto* quiesced = std::get_if<Quiesced>(&said)) {
      const std::scoped_lock lock(mutex_);
      quiesced_ = text::readable(quiesced->trouble, fact_bytes_max);
      changed_.notify_all();
      return true;
    }
  } catch (const std::exception& error) {
    floor_.settings.log(plugin_, STEPD_LOG_WARNING,
                        std::string("its process cannot be heard: ") + error.what());
  }
  kill(Death::ByHost::nonsense);
  return false;
}

std::optional<std::string> LiveProcess::quiesce(milliseconds budget) {
  if (!is_alive()) return std::nullopt;
  if (control_->send(encode(ToModule(Quiesce{budget})))) {
    std::unique_lock lock(mutex_);
    changed_.wait_for(lock, budget, [this] { return quiesced_ || death_; });
    if (quiesced_) return quiesced_->empty() ? std::nullopt : quiesced_;
    if (!death_) return "has not quiesced within " + std::to_string(budget.count()) + " ms";
  }
  return in_words(diagnosed_death(), "has not quiesced: its process");
}

/// Until its end is noted its number is its own. A thread that it names and has not is not found.
std::optional<engine::Duration> LiveProcess::cpu_of_line(std::uint32_t line) const {
  const std::scoped_lock lock(mutex_);
  const pid_t thread = memory_.page().thread[line].load();
  if (death_ || thread <= 0) return std::nullopt;
  const auto seen = observe_thread(process_, thread);
  return seen ? std::optional(seen->cpu) : std::nullopt;
}

/// A thread that /proc hides counts as asleep, so that it holds back no other call.
engine::CallsObserved LiveProcess::observe(const std::vector<engine::CallId>& calls) const {
  engine::CallsObserved seen;
  const std::scoped_lock lock(mutex_);
  for (const auto& line : lines_) {
    const pid_t thread = memory_.page().thread[line->number].load();
    if (death_ || thread <= 0 || !line->call || !std::ranges::contains(calls, *line->call))
      continue;
    seen.threads[*line->call] =
        observe_thread(process_, thread).value_or(engine::CallsObserved::Thread{});
  }
  return seen;
}

void LiveProcess::kill_if_busy(std::uint32_t number, std::uint32_t serial) {
  const std::scoped_lock lock(mutex_);
  const Line& line = *lines_[number];
  if (death_ || !line.busy || line.serial.load() != serial) return;
  if (overran_) return;
  overran_ = number;
  killed_ = Death::ByHost::overran;
  peak_kib_ = peak_memory_of(process_);
  // It tells where the call is, if it still hears anything.
  ::syscall(SYS_tgkill, process_, memory_.page().thread[number].load(), SIGABRT);
  floor_.supervisor.run_after(tells_its_place_within, [process = weak_from_this()] {
    if (const auto alive = process.lock()) alive->kill(Death::ByHost::overran);
  });
}

}  // namespace stepd::contained
