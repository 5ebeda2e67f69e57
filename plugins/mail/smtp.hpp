#pragma once

#include <chrono>
#include <filesystem>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "plugins/files/files.hpp"
#include "plugins/mail/servers.hpp"

namespace mail {

struct Attached {
  std::string name;
  std::string type;                                  // "application/pdf"; empty: by the name's end
  std::variant<std::string, files::Upload> content;  // bytes, or the file that has them
  bool is_7bit = false;                              // sent as it is instead of in base64
};

struct Message {
  std::vector<std::string> headers;  // whole fields, without the line end
  std::string text;                  // UTF-8; this or `html` may be empty
  std::string html;
  std::vector<Attached> attachments;
};

struct Envelope {
  std::string from;
  std::vector<std::string> to;  // each gets the message, or none does
};

/// How far a session has come.
struct Course {
  enum class Trouble { none, unreachable, tls, login, timed_out, stopped, broken };

  std::string command;  // the last one that was sent; "message" for the message itself
  int code = 0;         // of the server's last answer to it; 0: none has come
  std::string answer;   // in the server's words
  Trouble trouble = Trouble::none;
  std::string reason;  // of the trouble, for people

  [[nodiscard]] bool is_message_sent() const { return command == "message"; }
  /// The server has taken the message over.
  [[nodiscard]] bool is_accepted() const { return is_message_sent() && code / 100 == 2; }
};

struct Bounds {
  std::chrono::milliseconds timeout{};
  int stop_fd = -1;  // once readable, the session ends within a second; -1: none
};

/// The text with CRLF at each line end (RFC 5321, 2.3.8).
[[nodiscard]] std::string with_line_ends(std::string_view text);

/// Hands one message to a server (RFC 5321). Any thread.
[[nodiscard]] Course deliver(const Server& server, const Envelope& envelope, const Message& message,
                             const Bounds& bounds);

}  // namespace mail
