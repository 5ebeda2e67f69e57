#include "plugins/mail/send.hpp"

#include <algorithm>
#include <array>
#include <string_view>

#include "plugins/mail/compose.hpp"
#include "plugins/mail/smtp.hpp"

namespace mail {
namespace {

using namespace std::chrono_literals;
using Trouble = Course::Trouble;

/// A wrong password is tried seldom: servers shut out who tries often.
constexpr auto login_pause = 1min;

enum class Fault : unsigned char {
  temporary,
  mail,     // permanent
  login,    // the operator can correct it
  greeting  // likewise
};

struct KnownReply {
  int code = 0;              // 0: any 5xx
  std::string_view command;  // how the command begins; empty: any
  std::string_view text;     // a part of the reply; empty: any
  Fault fault = Fault::temporary;
};

/// The 5xx replies that need more than their first digit. The first match counts.
constexpr auto known_replies = std::to_array<KnownReply>({
    {0, "AUTH", "", Fault::login},
    {530, "", "", Fault::login},  // login or TLS required (RFC 4954, 6; RFC 3207, 4)
    {534, "", "", Fault::login},  // mechanism too weak (RFC 4954, 6)
    {535, "", "", Fault::login},  // credentials invalid
    {538, "", "", Fault::login},  // encryption required
    {0, "EHLO", "", Fault::greeting},
    {0, "HELO", "", Fault::greeting},
    {0, "", "Helo command rejected", Fault::greeting},  // Postfix delays this until RCPT
    {502, "", "", Fault::temporary},                    // command not implemented (RFC 5321, 4.2.2)
    {503, "", "", Fault::temporary},                    // bad sequence of commands
    {552, "RCPT", " 5.2.3 ", Fault::mail},  // message too long for the mailbox (RFC 3463, 3.3)
    {552, "RCPT", " 5.3.4 ", Fault::mail},  // message too big for the system (RFC 3463, 3.4)
    {552, "RCPT", "", Fault::temporary},    // to be read as 452 (RFC 5321, 4.5.3.1.10)
});

/// 4xx is temporary and 5xx permanent (RFC 5321, 4.2.1), but only a reply to the envelope or the
/// message says anything about the mail.
[[nodiscard]] Fault fault_of(const Course& course) {
  // The enhanced status code follows the reply code; its class 4 is temporary (RFC 3463, 2).
  if (course.code / 100 != 5 || course.answer.find("4.", 4) == 4) return Fault::temporary;
  const auto known = std::ranges::find_if(known_replies, [&](const KnownReply& reply) {
    return (reply.code == 0 || reply.code == course.code) &&
           course.command.starts_with(reply.command) &&
           course.answer.find(reply.text) != std::string::npos;
  });
  if (known != known_replies.end()) return known->fault;
  const bool is_about_the_mail = course.command.starts_with("MAIL") ||
                                 course.command.starts_with("RCPT") || course.command == "DATA" ||
                                 course.is_message_sent();
  if (is_about_the_mail) return Fault::mail;
  return course.trouble == Trouble::login ? Fault::login : Fault::temporary;
}

/// For a reply of 400 and above.
[[noreturn]] void throw_answered(const Course& course, const std::string& server) {
  const auto code = "smtp_" + std::to_string(course.code);
  const auto asked = course.command.empty() ? "at once" : "to " + course.command;
  const auto message = server + " answered " + asked + ": " + course.answer;
  constexpr bool no_effect = true;  // A server that answers with an error has not taken the mail.
  switch (fault_of(course)) {
    case Fault::mail:
      throw stepd::Refused{code, message};
    case Fault::login:
      throw stepd::RetryAfter{
          login_pause,
          "login_refused",
          message + "; see user and password of this server in stepd's configuration",
          {},
          no_effect};
    case Fault::greeting:
      throw stepd::Retry{
          code, message + "; see ehlo_name of this server in stepd's configuration", {}, no_effect};
    case Fault::temporary:
      break;
  }
  throw stepd::Retry{code, message, {}, no_effect};
}

[[noreturn]] void throw_unanswered(const Course& course, const std::string& server) {
  const auto message = server + ": " + course.reason;
  const bool no_effect = !course.is_message_sent();
  if (!no_effect) {
    if (course.trouble == Trouble::stopped) throw stepd::Cancelled{};
    throw stepd::EffectUnknown{"answer_lost",
                               message + "; the mail was on its way, and may have been taken"};
  }
  switch (course.trouble) {
    case Trouble::stopped:
      throw stepd::Retry{"stopped", message, {}, no_effect};
    case Trouble::unreachable:
      throw stepd::Retry{"unreachable", message, {}, no_effect};
    case Trouble::tls:
      throw stepd::Retry{"tls", message, {}, no_effect};
    case Trouble::timed_out:
      throw stepd::Retry{"timed_out", message, {}, no_effect};
    case Trouble::login:
      throw stepd::RetryAfter{login_pause, "login_refused", message, {}, no_effect};
    default:
      throw stepd::Retry{"broken_answer", message, {}, no_effect};
  }
}

}  // namespace

Receipt Send::execute(stepd::Context& context, const Letter& letter) try {
  const Servers& servers = **servers_;
  const Server& server = servers.named(letter.server);
  const auto mail =
      composed(letter, servers, server, {context.idempotency_key(), context.now(), context});
  context.throw_if_stop_requested();
  const auto course = deliver(server, mail.envelope, mail.message,
                              {.timeout = context.facts().request_timeout(servers.timeout()),
                               .stop_fd = context.stop_fd()});
  if (course.is_accepted()) return {mail.id, course.answer};
  if (course.code >= 400) throw_answered(course, server.name);
  throw_unanswered(course, server.name);
} catch (const files::FileError& error) {
  files::throw_answer(error);
}

void describe(stepd::Plugin& plugin, const SharedServers& servers) {
  plugin.on_init<Settings>([servers](const Settings& settings) { servers->emplace(settings); });
  plugin.step<Send>("mail.send", servers)
      .title("Send a mail")
      .description(
          "By SMTP, to all recipients or to none. With values, {{name}} in subject, text and html "
          "is replaced. 4xx is tried again, 5xx refused. Every attempt has the same "
          "Message-ID, made of the idempotency key.")
      .sends_requests({.timeout = Settings{}.timeout, .is_configurable = true})
      .outage(std::chrono::days(1))
      .default_value(&Letter::cc, {})
      .default_value(&Letter::bcc, {})
      .default_value(&Letter::headers, {})
      .default_value(&Letter::attachments, {});
}

}  // namespace mail
