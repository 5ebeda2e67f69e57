#pragma once

#include <chrono>
#include <string>
#include <string_view>

#include "plugins/mail/letter.hpp"
#include "plugins/mail/servers.hpp"
#include "plugins/mail/smtp.hpp"

namespace mail {

struct Mail {
  std::string id;  // "<…@example.org>"
  Envelope envelope;
  Message message;
};

/// What tells one mail from another.
struct Postmark {
  std::string_view idempotency_key;  // the Message-ID is made of it
  std::chrono::sys_time<std::chrono::milliseconds> now;
  const stepd::Context& context;  // Its job names the files.
};

/// What is sent for a letter. Throws stepd::Refused, which names the member, for what no server
/// could send.
[[nodiscard]] Mail composed(const Letter& letter, const Servers& servers, const Server& server,
                            const Postmark& postmark);

}  // namespace mail
