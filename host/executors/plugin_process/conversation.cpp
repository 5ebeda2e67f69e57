#include "host/executors/plugin_process/conversation.hpp"

#include <algorithm>
#include <chrono>
#include <exception>
#include <utility>
#include <variant>
#include <vector>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/core/call/stream_chunk.hpp"
#include "host/executors/plugin_process/outcome_check.hpp"
#include "host/executors/plugin_process/print_log.hpp"

namespace stepd::contained {
namespace {

/// A name that is given once more is checked once more, and so many are enough.
constexpr std::size_t checks_max =
    (4 * plugin::call_limits::spawns_max) + plugin::call_limits::submits_max;

/// One call, as its process speaks of it.
class Conversation final {
 public:
  Conversation(LiveProcess::Seat& seat, const engine::CallRequest& request,
               plugin::CallPorts& ports, const engine::Limits& limits)
      : seat_(seat),
        line_(seat.line()),
        request_(request),
        ports_(ports),
        limits_(limits),
        prints_([&ports](std::string_view line) { ports.log(STEPD_LOG_INFO, line, {}); }) {}

  /// Nothing: nobody speaks any more.
  [[nodiscard]] std::optional<engine::Outcome> listen() {
    while (true) {
      auto received = seat_.receive(request_.quick);
      auto* message = std::get_if<PacketLine::Message>(&received);
      if (message == nullptr) return std::nullopt;
      auto memory = message->mapping ? ports_.lease_memory(message->bytes.size()) : nullptr;
      FromCall said = from_call(message->bytes);
      message->mapping.reset();
      if (auto* ended = std::get_if<Ended>(&said)) {
        ended->outcome.memory = std::move(memory);
        return outcome_of(std::move(*ended));
      }
      if (!std::visit([this](auto& one) { return hear(one); }, said)) return std::nullopt;
    }
  }

  /// The end of it. To be asked once nobody speaks any more.
  [[nodiscard]] std::string printed() {
    prints_.finish();
    return prints_.last();
  }

 private:
  [[nodiscard]] engine::Outcome outcome_of(Ended ended) {
    prints_.finish();
    if (ended.serial != seat_.serial()) throw BadMessage("the outcome of another call");
    auto& spawns = ended.outcome.spawns;
    if (spawns.size() != ended.kept.size()) throw BadMessage("an outcome with too few jobs");
    for (std::size_t at = 0; at < spawns.size(); ++at) {
      const std::uint32_t place = ended.kept[at];
      if (place >= checked_.size()) throw BadMessage("an outcome with a job nobody has checked");
      spawns[at].definition = checked_[place].definition;
      spawns[at].undo = checked_[place].undo;
    }
    require_possible(ended.outcome, request_, limits_);
    if (!ended.thrown_at.empty()) explain_exception(ended.outcome.error, ended.thrown_at);
    return std::move(ended.outcome);
  }

  /// Without debug information, the exception's own message says more than addresses would.
  void explain_exception(engine::Error& error, const StackTrace& thrown_at) {
    if (thrown_at.size() > LastWords::frames_max) throw BadMessage("too long a stack trace");
    StackTrace addresses;
    for (const StackFrame& frame : thrown_at) {
      addresses.push_back({frame.binary.substr(0, LastWords::path_bytes), frame.address});
    }
    StackTrace trace = seat_.process().symbolized(addresses);
    const auto has_line = [](const StackFrame& frame) {
      return !frame.source.empty() && !is_of_runtime(frame);
    };
    if (std::ranges::none_of(trace, has_line)) return;
    std::string fields = R"({"error_message":)" + text::in_quotes(error.message) + '}';
    for (const std::string& block : add_throw_site(error, std::move(trace))) {
      ports_.log(STEPD_LOG_ERROR, block, std::exchange(fields, {}));
    }
  }

  /// Asks the host and says what it answers. False: nobody hears it.
  template <class Question>
  bool answer(Question question) {
    ToCall reply;
    try {
      reply = question();
    } catch (const BadMessage&) {
      throw;
    } catch (const std::exception& error) {
      reply = Trouble{error.what()};
    }
    return line_.send(encode(reply));
  }

  void keep(const plugin::HostAnswer& answer) {
    auto job = startable(answer);
    if (!job) return;
    if (checked_.size() == checks_max) throw BadMessage("too many jobs to check");
    checked_.push_back(*std::move(job));
  }

  [[noreturn]] bool hear(Ended&) { throw BadMessage("ended twice"); }
  bool hear(plugin::CallQuestion& question) {
    require_possible(question, limits_);
    return answer([&] {
      auto answer = ports_.answer(std::move(question));
      keep(answer);
      return answer;
    });
  }
  bool hear(TellTime&) {
    return answer([&] {
      const engine::Now now = ports_.now();
      return TimeNow{now.wall, now.steady.time_since_epoch()};
    });
  }

  bool hear(Alive&) {
    ports_.heartbeat();
    return true;
  }
  bool hear(Progress& said) {
    ports_.progress(std::min(said.permille, 1000U),
                    text::readable(said.note, plugin::call_limits::note_bytes_max));
    return true;
  }
  bool hear(LogLine& said) {
    require_possible(said);
    ports_.log(said.level, text::readable(said.message, plugin::call_limits::log_bytes_max),
               said.fields_json);
    return true;
  }
  bool hear(Chunk& said) {
    ports_.stream(plugin::is_chunk(said.json) ? std::string_view(said.json) : std::string_view{});
    return true;
  }

  bool hear(Prints& said) {
    prints_.take(said.text);
    return true;
  }

  LiveProcess::Seat& seat_;
  PacketLine& line_;
  const engine::CallRequest& request_;
  plugin::CallPorts& ports_;
  const engine::Limits& limits_;
  PrintLog prints_;
  std::vector<engine::Spawn> checked_;  // what it may start with its end
};

}  // namespace

bool send_calls(LiveProcess::Seat& seat, engine::TimePoint now,
                std::span<const engine::CallRequest* const> requests) {
  try {
    const auto board = seat.open(static_cast<std::uint16_t>(requests.size()));
    if (!board) return false;
    const RunCalls calls{.serial = seat.serial(), .now = now, .board = *board, .requests = {}};
    return seat.line().send(encode_calls(calls, requests));
  } catch (const std::exception&) {
    seat.process().kill(Death::ByHost::trouble);
  }
  return false;
}

std::variant<engine::Outcome, Unheard> hear_call(LiveProcess::Seat& seat,
                                                 const engine::CallRequest& request,
                                                 plugin::CallPorts& ports, std::stop_token stop,
                                                 const engine::Limits& limits) {
  Conversation conversation(seat, request, ports, limits);
  try {
    const std::stop_callback pass_on(std::move(stop), [&seat] { seat.ask_to_stop(); });
    if (auto outcome = conversation.listen()) return *std::move(outcome);
    seat.note_closed();
    if (seat.was_refused()) return Unheard{};
  } catch (const BadMessage&) {
    seat.process().kill(Death::ByHost::nonsense);
  } catch (const std::exception&) {
    seat.process().kill(Death::ByHost::trouble);
  }
  // Nothing begins any more once the process has ended.
  static_cast<void>(seat.process().death());
  return Unheard{seat.has_begun(), conversation.printed()};
}

std::variant<engine::Outcome, Unheard> converse(LiveProcess::Seat& seat,
                                                const engine::CallRequest& request,
                                                plugin::CallPorts& ports, std::stop_token stop,
                                                const engine::Limits& limits) {
  ports.begins([&seat] { return seat.cpu_clock(); });
  const engine::CallRequest* const only = &request;
  if (!send_calls(seat, ports.now().wall, {&only, 1})) {
    seat.note_closed();
    return Unheard{};
  }
  if (!request.quick) seat.note_sent(request.id);
  return hear_call(seat, request, ports, std::move(stop), limits);
}

}  // namespace stepd::contained
