#include "host/executors/workers/call_ticket.hpp"

#include <charconv>

#include "base/system/sha256.hpp"

namespace stepd::workers {

std::string ticket_text(const CallTicket& ticket) {
  return std::to_string(ticket.call.job.value) + '.' + std::to_string(ticket.call.number) + '.' +
         std::to_string(ticket.session_token) + '.' + std::to_string(ticket.secrets_digest);
}

std::optional<CallTicket> read_ticket(std::string_view text) {
  const char* next = text.data();
  const char* const end = next + text.size();
  const auto read = [&](auto& number) {
    next = std::from_chars(next, end, number).ptr;
    if (next != end) ++next;
  };
  CallTicket ticket;
  read(ticket.call.job.value);
  read(ticket.call.number);
  read(ticket.session_token);
  read(ticket.secrets_digest);
  return ticket_text(ticket) == text ? std::optional(ticket) : std::nullopt;
}

std::uint64_t digest_of_arguments(std::string_view arguments) {
  std::uint64_t digest = 0;
  for (const char byte : plugin::sha256(arguments).substr(0, sizeof digest)) {
    digest = (digest << 8U) | static_cast<unsigned char>(byte);
  }
  return digest;
}

}  // namespace stepd::workers
