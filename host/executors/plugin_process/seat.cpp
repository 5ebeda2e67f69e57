#include <algorithm>
#include <utility>
#include <variant>

#include "host/executors/plugin_process/live_process.hpp"

namespace stepd::contained {
namespace {

/// Of many calls; a host that is woken for each does little else.
constexpr std::chrono::microseconds answers_wait_at_most{1000};

}  // namespace

LiveProcess::Seat::~Seat() {
  const std::scoped_lock lock(process_->mutex_);
  if (board_) process_->board_taken_[*board_] = false;
  line_.busy = false;
  line_.call.reset();
  line_.refused = refused_;
}

PacketLine::Received LiveProcess::Seat::receive(bool quick) {
  if (answers_) return receive_together(*answers_);
  return line().receive_soon(quick ? awake_for_quick_calls : std::chrono::microseconds::zero());
}

PacketLine::Received LiveProcess::Seat::receive_together(BoardReader& answers) {
  const SharedMemory& memory = process_->memory_;
  bool has_waited = false;
  while (true) {
    const std::uint32_t rings = memory.page().rings[number()].load();
    const bool has_arrived = line().has_arrived();
    // After the look at the line: what is there may be the next call's word, or the end of the
    // process, and then this call's answer stands on the board already.
    if (const auto answer = answers.answer_to(serial())) return PacketLine::Message{*answer, {}};
    if (has_arrived || answers.is_closed()) {
      auto received = line().receive();
      if (std::holds_alternative<PacketLine::Message>(received)) return received;
      // The process may outlive its line. An open board would let it finish this call and begin
      // the next, and this call would be blamed for what the next one does.
      answers.close();
      if (const auto last = answers.answer_to(serial())) return PacketLine::Message{*last, {}};
      return received;
    }
    if (has_waited) {
      // The call takes its time: from now on each says on the line that it is over.
      answers.close();
      continue;
    }
    memory.wait_for_ring(number(), rings, answers_wait_at_most);
    has_waited = true;
  }
}

std::optional<std::uint32_t> LiveProcess::Seat::open(std::uint16_t calls) {
  if (calls > 1) {
    const std::scoped_lock lock(process_->mutex_);
    const auto free = std::ranges::find(process_->board_taken_, false);
    if (free == process_->board_taken_.end()) return std::nullopt;
    *free = true;
    board_ = static_cast<std::uint32_t>(free - process_->board_taken_.begin());
  }
  if (board_) {
    AnswerBoard& board = process_->memory_.page().boards[*board_];
    board.open();
    answers_.emplace(board);
  }
  sent_ = calls;
  gate().open(first_, calls);
  return board_.value_or(0);
}

void LiveProcess::Seat::note_sent(const engine::CallId& call) {
  const std::scoped_lock lock(process_->mutex_);
  line_.call = call;
}

bool LiveProcess::Seat::has_begun() const { return gate().has_begun(first_, serial() - first_); }

std::size_t LiveProcess::Seat::take_back() {
  const auto kept = static_cast<std::uint16_t>(serial() - first_ + 1);
  const auto open = gate().close_after(first_, kept);
  if (open && *open <= sent_) return sent_ - *open;
  // The plugin has written there: nobody knows which calls begin.
  process_->kill(Death::ByHost::nonsense);
  return 0;
}

void LiveProcess::Seat::ask_to_stop() {
  const std::uint32_t call = serial();
  process_->memory_.ask_to_stop(line_.number, call);
  process_->floor_.supervisor.run_after(
      process_->kill_after(), [process = std::weak_ptr(process_), line = line_.number, call] {
        if (const auto alive = process.lock()) alive->kill_if_busy(line, call);
      });
}

plugin::CpuClock LiveProcess::Seat::cpu_clock() const {
  const std::uint32_t line = line_.number;
  const auto before = process_->cpu_of_line(line).value_or(engine::Duration::zero());
  return [process = std::weak_ptr(process_), line, before]() -> std::optional<engine::Duration> {
    const auto alive = process.lock();
    const auto now = alive ? alive->cpu_of_line(line) : std::nullopt;
    return now ? std::optional(std::max(*now - before, engine::Duration::zero())) : std::nullopt;
  };
}

}  // namespace stepd::contained
