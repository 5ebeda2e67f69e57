#include "host/executors/plugin_process/remote_ports.hpp"

#include <algorithm>
#include <chrono>
#include <stdexcept>
#include <utility>

#include "host/executors/plugin_process/own_process.hpp"
#include "host/executors/plugin_process/process_clock.hpp"

namespace stepd::contained {
namespace {

/// Of a plugin that gives a sign of life in every round of a loop, so many are enough.
constexpr engine::Duration signs_apart = std::chrono::milliseconds(5);

/// A host whose clock is so far from the system's has another one.
constexpr engine::Duration clocks_apart = std::chrono::seconds(1);

/// What a step forks has a copy of everything here, the line to the host included.
void require_own_process() {
  if (!is_own_process()) throw std::runtime_error("this is a copy of the call's process");
}

}  // namespace

RemotePorts::RemotePorts(PacketLine& line, engine::TimePoint host_time,
                         std::function<void()> wake_host)
    : line_(line),
      host_plays_(std::chrono::abs(host_time - process_now().wall) > clocks_apart),
      wake_host_(std::move(wake_host)) {}

ToCall RemotePorts::reply_to(const FromCall& question) {
  require_own_process();
  const std::scoped_lock lock(mutex_);
  has_spoken_ = true;
  if (!line_.send(encode(question))) throw std::runtime_error("the host is gone");
  if (wake_host_) wake_host_();
  auto received = line_.receive();
  const auto* answer = std::get_if<PacketLine::Message>(&received);
  if (answer == nullptr) throw std::runtime_error("the host is gone");
  ToCall reply = to_call(answer->bytes);
  const auto* told = std::get_if<plugin::HostAnswer>(&reply);
  if (auto job = told ? startable(*told) : std::nullopt) kept_.push_back(*std::move(job));
  return reply;
}

void RemotePorts::tell(const FromCall& message) {
  require_own_process();
  const std::scoped_lock lock(mutex_);
  has_spoken_ = true;
  if (!line_.send(encode(message))) throw std::runtime_error("the host is gone");
}

template <class Answer>
Answer RemotePorts::ask_for(const FromCall& question) {
  ToCall answer = reply_to(question);
  if (auto* right = std::get_if<Answer>(&answer)) return std::move(*right);
  if (const auto* trouble = std::get_if<Trouble>(&answer)) throw std::runtime_error(trouble->what);
  throw BadMessage("the host answers something else");
}

plugin::HostAnswer RemotePorts::answer(plugin::CallQuestion question) {
  return ask_for<plugin::HostAnswer>(std::move(question));
}

void RemotePorts::heartbeat() {
  {
    const auto at = now().steady;
    const std::scoped_lock lock(mutex_);
    if (last_sign_ != engine::SteadyPoint::min() && at - last_sign_ < signs_apart) return;
    last_sign_ = at;
  }
  tell(Alive{});
}

void RemotePorts::progress(std::uint32_t permille, std::string note) {
  tell(Progress{permille, std::move(note)});
}

void RemotePorts::log(std::int32_t level, std::string_view message, std::string_view fields_json) {
  tell(LogLine{level, std::string(message), std::string(fields_json)});
}

void RemotePorts::stream(std::string_view chunk) { tell(Chunk{std::string(chunk)}); }

void RemotePorts::print(std::string_view text) { tell(Prints{std::string(text)}); }

engine::Now RemotePorts::now() {
  if (!host_plays_) return process_now();
  const auto told = ask_for<TimeNow>(TellTime{});
  return {told.wall, engine::SteadyPoint(told.steady)};
}

std::vector<std::uint32_t> RemotePorts::kept(const std::vector<engine::Spawn>& spawns) const {
  const std::scoped_lock lock(mutex_);
  std::vector<std::uint32_t> places;
  for (const engine::Spawn& spawn : spawns) {
    const auto place = std::ranges::find_if(kept_, [&spawn](const engine::Spawn& job) {
      return job.definition == spawn.definition && job.undo == spawn.undo;
    });
    places.push_back(static_cast<std::uint32_t>(place - kept_.begin()));
  }
  return places;
}

}  // namespace stepd::contained
