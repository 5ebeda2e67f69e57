#include "host/executors/plugin_process/answer_board.hpp"

#include <algorithm>
#include <cstring>

namespace stepd::contained {
namespace {

/// Stands before each answer.
struct Head {
  std::uint32_t serial = 0;
  std::uint32_t length = 0;
};

}  // namespace

bool AnswerBoard::put(std::uint32_t serial, std::string_view answer) {
  std::uint32_t end = state_.load();
  const std::size_t needed = sizeof(Head) + answer.size();
  if ((end & closed) != 0 || end > bytes_.size() || bytes_.size() - end < needed) return false;
  const Head head{serial, static_cast<std::uint32_t>(answer.size())};
  std::memcpy(&bytes_[end], &head, sizeof head);
  std::memcpy(&bytes_[end] + sizeof head, answer.data(), answer.size());
  return state_.compare_exchange_strong(end, end + static_cast<std::uint32_t>(needed));
}

std::string AnswerBoard::read_from(std::size_t read) const {
  const auto end = std::min<std::size_t>(state_.load() & ~closed, bytes_.size());
  if (end <= read) return {};
  return {&bytes_[read], end - read};
}

std::optional<std::string_view> BoardReader::answer_to(std::uint32_t serial) {
  if (at_ == copied_.size()) {
    read_ += at_;
    copied_ = board_.read_from(read_);
    at_ = 0;
  }
  const std::string_view left = std::string_view(copied_).substr(at_);
  Head head;
  if (left.size() < sizeof head) return std::nullopt;
  std::memcpy(&head, left.data(), sizeof head);
  if (head.serial != serial || head.length > left.size() - sizeof head) return std::nullopt;
  at_ += sizeof head + head.length;
  return left.substr(sizeof head, head.length);
}

void BoardReader::close() {
  board_.close();
  closed_ = true;
}

}  // namespace stepd::contained
