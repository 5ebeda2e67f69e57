#include "plugins/mail/compose.hpp"

#include <openssl/evp.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <ctime>
#include <fstream>
#include <iomanip>
#include <iterator>
#include <locale>
#include <new>
#include <sstream>
#include <stepd/outcome.hpp>
#include <utility>

#include "base/encoding/base64.hpp"
#include "base/encoding/hexadecimal.hpp"
#include "plugins/mail/header_text.hpp"

namespace mail {
namespace {

// Every server takes as many (RFC 5321, 4.5.3.1.8).
constexpr std::size_t recipients_max = 100;
constexpr std::size_t name_bytes_max = 255;

[[noreturn]] void refuse(std::string code, const std::string& where, const std::string& what) {
  throw stepd::Refused{std::move(code), where + ": " + what};
}

/// What would begin a header field of its own is refused.
void demand_one_line(const std::string& text, const std::string& where) {
  const bool is_line = std::all_of(text.begin(), text.end(), [](char c) {
    return static_cast<unsigned char>(c) >= ' ' && c != 0x7f;
  });
  if (!is_line) refuse("bad_header", where, "must be one line, without control characters");
}

[[nodiscard]] std::vector<Mailbox> mailboxes_in(const std::vector<std::string>& texts,
                                                const std::string& where) {
  std::vector<Mailbox> mailboxes;
  for (std::size_t at = 0; at < texts.size(); ++at) {
    mailboxes.push_back(mailbox_in(texts[at], where + "/" + std::to_string(at)));
  }
  return mailboxes;
}

[[nodiscard]] Mailbox sender_of(const Letter& letter, const Server& server) {
  if (letter.from) return mailbox_in(*letter.from, "/from");
  if (server.from) return *server.from;
  refuse("no_sender", "/from", "is missing, and the server has none in stepd's configuration");
}

[[nodiscard]] std::string field(const std::string& name, const std::vector<Mailbox>& mailboxes) {
  std::string result = name + ": ";
  for (const auto& mailbox : mailboxes) {
    result += (&mailbox == mailboxes.data() ? "" : ",\r\n ") + header_text(mailbox);
  }
  return result;
}

/// The first half of the key's SHA-256: it tells nothing of the job, and fits any server.
[[nodiscard]] std::string message_id(std::string_view key, const Mailbox& sender) {
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  if (EVP_Digest(key.data(), key.size(), digest.data(), nullptr, EVP_sha256(), nullptr) != 1) {
    throw std::bad_alloc{};  // nothing else can fail here
  }
  return "<" + stepd::text::hexadecimal({digest.data(), 16}) +
         sender.address.substr(sender.address.rfind('@')) + ">";
}

/// RFC 5322, 3.3, whatever the process speaks.
[[nodiscard]] std::string date_text(std::chrono::sys_time<std::chrono::milliseconds> now) {
  const std::time_t seconds =
      std::chrono::floor<std::chrono::seconds>(now).time_since_epoch().count();
  std::tm parts{};
  gmtime_r(&seconds, &parts);
  std::ostringstream text;
  text.imbue(std::locale::classic());
  text << std::put_time(&parts, "%a, %d %b %Y %H:%M:%S +0000");
  return text.str();
}

[[nodiscard]] std::string filled_text(const std::optional<std::string>& text, const Letter& letter,
                                      Escaping escaping, const std::string& where) {
  return text && letter.values ? filled(*text, *letter.values, escaping, where) : text.value_or("");
}

/// With parameters or without.
[[nodiscard]] bool is_type(const std::string& text) {
  return text.find('/') != std::string::npos &&
         std::all_of(text.begin(), text.end(), [](char c) { return c >= ' ' && c < 0x7f; });
}

/// A media type in lower case, without spaces and quotes.
[[nodiscard]] std::string normalized_type(const std::string& type) {
  std::string result;
  for (const unsigned char c : type) {
    if (c != ' ' && c != '"') result += static_cast<char>(std::tolower(c));
  }
  return result;
}

[[nodiscard]] bool is_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](unsigned char byte) { return byte < 0x80; });
}

/// The type of an attachment that is given as text, and is therefore UTF-8.
[[nodiscard]] std::string type_of_text(const std::string& type, std::string_view text,
                                       const std::string& where) {
  if (is_ascii(text)) return type;
  const auto normal = normalized_type(type) + ";";
  if (normal.find(";charset=") == std::string::npos) {
    return normal.starts_with("text/") ? type + "; charset=utf-8" : type;
  }
  if (normal.find(";charset=utf-8;") == std::string::npos &&
      normal.find(";charset=utf8;") == std::string::npos) {
    refuse("bad_attachment", where + "/type",
           "names another charset, but text is sent as UTF-8: give the bytes as base64");
  }
  return type;
}

/// Composite types must not be sent in base64 (RFC 2045, 6.4), except those of RFC 6532.
[[nodiscard]] bool is_composite(const std::string& type) {
  const auto normal = normalized_type(type);
  return normal.starts_with("multipart/") ||
         (normal.starts_with("message/") && !normal.starts_with("message/global"));
}

/// RFC 2045, 2.7.
[[nodiscard]] bool is_7bit_data(std::string_view text) {
  constexpr std::size_t line_length_max = 998;
  while (true) {
    const auto line = text.substr(0, text.find("\r\n"));
    const bool has_control =
        line.find_first_of(std::string_view{"\0\r", 2}) != std::string_view::npos;
    if (line.size() > line_length_max || has_control || !is_ascii(line)) return false;
    if (line.size() == text.size()) return true;
    text.remove_prefix(line.size() + 2);
  }
}

[[nodiscard]] std::string content_of(const Attached& attached) {
  if (const auto* bytes = std::get_if<std::string>(&attached.content)) return *bytes;
  std::ifstream file{std::get<files::Upload>(attached.content).open_path(), std::ios::binary};
  if (!file) throw std::runtime_error{"the file " + attached.name + " cannot be read"};
  return {std::istreambuf_iterator<char>{file}, {}};
}

[[nodiscard]] Attached as_7bit(const Attached& attached, const std::string& where) {
  auto lines = with_line_ends(content_of(attached));
  if (!is_7bit_data(lines)) {
    refuse("bad_attachment", where,
           attached.type +
               " must be ASCII text in lines of at most 998 bytes: attach it as "
               "application/octet-stream");
  }
  return {
      .name = attached.name, .type = attached.type, .content = std::move(lines), .is_7bit = true};
}

[[nodiscard]] Attached attached_of(const Attachment& attachment, const Servers& servers,
                                   const stepd::Context& context, const std::string& where) {
  const int sources = static_cast<int>(attachment.text.has_value()) +
                      static_cast<int>(attachment.base64.has_value()) +
                      static_cast<int>(attachment.file.has_value());
  if (sources != 1) refuse("bad_attachment", where, "must have one of text, base64 and file");
  Attached attached{.type = attachment.type.value_or("")};
  if (attachment.text) {
    attached.content = *attachment.text;
    attached.type = attachment.type ? type_of_text(*attachment.type, *attachment.text, where)
                                    : "text/plain; charset=utf-8";
  } else if (attachment.base64) {
    auto bytes =
        stepd::text::from_base64_lines(*attachment.base64, stepd::text::Base64Padding::required);
    if (!bytes) refuse("bad_attachment", where + "/base64", "is no base64");
    attached.content = *std::move(bytes);
  } else if (attachment.file) {
    attached.name = std::filesystem::path{*attachment.file}.filename();
    attached.content = servers.file(*attachment.file, context, where + "/file");
  }
  attached.name = attachment.name.value_or(attached.name);
  if (attached.name.empty() || attached.name.size() > name_bytes_max) {
    refuse("bad_attachment", where + "/name", "must have 1 to 255 bytes");
  }
  demand_one_line(attached.name, where + "/name");
  if (!attached.type.empty() && !is_type(attached.type)) {
    refuse("bad_attachment", where + "/type", "must be like application/pdf");
  }
  if (is_composite(attached.type)) return as_7bit(attached, where);
  return attached;
}

/// A name is printable ASCII without a colon (RFC 5322, 3.6.8).
[[nodiscard]] std::string custom_field(const std::string& name, std::string_view value) {
  constexpr std::size_t field_name_bytes_max = 76;
  constexpr auto reserved = std::to_array<std::string_view>(
      {"bcc", "cc", "content-disposition", "content-transfer-encoding", "content-type", "date",
       "from", "message-id", "mime-version", "reply-to", "subject", "to"});
  const std::string where = "/headers/" + name;
  if (name.empty() || name.size() > field_name_bytes_max ||
      !std::ranges::all_of(name, [](char c) { return c > ' ' && c < 0x7f && c != ':'; })) {
    refuse("bad_header", where, "is no header name: use one such as List-Unsubscribe");
  }
  if (std::ranges::count(reserved, normalized_type(name)) != 0) {
    refuse("bad_header", where, "is set by the step from its other arguments: remove it");
  }
  demand_one_line(std::string{value}, where);
  std::string line = header_field(name, value);
  if (line.empty()) refuse("bad_header", where, "has over 900 bytes without a space: shorten it");
  return line;
}

[[nodiscard]] Message message_of(const Letter& letter, const Servers& servers,
                                 const stepd::Context& context) {
  Message message;
  message.text = filled_text(letter.text, letter, Escaping::none, "/text");
  message.html = filled_text(letter.html, letter, Escaping::html, "/html");
  if (message.text.empty() && message.html.empty()) {
    refuse("no_text", "/text", "the mail would be empty: give text, html or both");
  }
  for (std::size_t at = 0; at < letter.attachments.size(); ++at) {
    const auto where = "/attachments/" + std::to_string(at);
    message.attachments.push_back(attached_of(letter.attachments[at], servers, context, where));
  }
  return message;
}

}  // namespace

Mail composed(const Letter& letter, const Servers& servers, const Server& server,
              const Postmark& postmark) {
  const auto sender = sender_of(letter, server);
  const auto to = mailboxes_in(letter.to, "/to");
  const auto cc = mailboxes_in(letter.cc, "/cc");
  const auto bcc = mailboxes_in(letter.bcc, "/bcc");
  if (to.empty()) refuse("no_recipient", "/to", "must have an address at least");
  if (to.size() + cc.size() + bcc.size() > recipients_max) {
    refuse("too_many_recipients", "/to", "with cc and bcc a mail has 100 recipients at most");
  }
  const auto subject = filled_text(letter.subject, letter, Escaping::none, "/subject");
  demand_one_line(subject, "/subject");

  auto message = message_of(letter, servers, postmark.context);
  Mail mail{.id = message_id(postmark.idempotency_key, sender),
            .envelope = {.from = sender.address, .to = {}},
            .message = std::move(message)};
  for (const auto* list : {&to, &cc, &bcc}) {
    for (const auto& mailbox : *list) mail.envelope.to.push_back(mailbox.address);
  }
  auto& headers = mail.message.headers;
  headers = {"Date: " + date_text(postmark.now), field("From", {sender}), field("To", to)};
  if (!cc.empty()) headers.push_back(field("Cc", cc));
  if (letter.reply_to) {
    headers.push_back(field("Reply-To", {mailbox_in(*letter.reply_to, "/reply_to")}));
  }
  headers.push_back("Subject: " + header_text(subject));
  headers.push_back("Message-ID: " + mail.id);
  for (const auto& [name, value] : letter.headers) {
    if (!value.empty()) headers.push_back(custom_field(name, value));
  }
  return mail;
}

}  // namespace mail
