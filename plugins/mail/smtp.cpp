#include "plugins/mail/smtp.hpp"

#include <arpa/inet.h>
#include <curl/curl.h>
#include <netdb.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <memory>
#include <new>
#include <optional>
#include <stdexcept>
#include <string_view>
#include <system_error>
#include <utility>

#include "base/network/certificate_authorities.hpp"
#include "plugins/mail/header_text.hpp"

namespace mail {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using Trouble = Course::Trouble;

constexpr std::size_t answers_bytes_max = 256'000;  // of a session
constexpr std::size_t answer_bytes_max = 1000;      // that are kept
constexpr auto beginning_max = 1min;                // until the server has let us in
constexpr auto farewell_max = 2s;

/// Hears what goes over the line, and writes down the course up to the farewell.
class Listener {
 public:
  Listener(int stop_fd, Sessions& others) : stop_fd_{stop_fd}, others_{others} {}

  Course course;

  /// A command, or a line of a login that is under way, which is nobody's business.
  void hear_command(std::string_view line) {
    line = line.substr(0, line.find_first_of("\r\n"));
    const auto verb = line.substr(0, line.find(' '));
    if (verb == "QUIT") left_at_ = Clock::now();
    if (verb == "EHLO") left_at_.reset();  // libcurl has left a dead connection for a new one
    constexpr std::array<std::string_view, 7> verbs{"EHLO", "HELO", "STARTTLS", "AUTH",
                                                    "MAIL", "RCPT", "DATA"};
    if (left_at_ || std::find(verbs.begin(), verbs.end(), verb) == verbs.end()) return;
    const bool is_told_whole = verb == "MAIL" || verb == "RCPT";
    begin(std::string{is_told_whole ? line : verb});
  }

  /// A line of an answer (RFC 5321, 4.2); false when it is one too many.
  [[nodiscard]] bool hear_answer(std::string_view line) {
    heard_bytes_ += line.size();
    if (heard_bytes_ > answers_bytes_max) return false;
    int code = 0;
    const auto* const after_code = line.data() + std::min<std::size_t>(line.size(), 3);
    const auto [rest, error] = std::from_chars(line.data(), after_code, code);
    if (left_at_ || error != std::errc{} || code < 200) return true;
    keep(line.substr(0, line.find_first_of("\r\n")));
    if (line.size() > 3 && line[3] == '-') return true;
    course.code = code;
    course.answer = std::exchange(lines_, {});
    if (course.command == "DATA" && course.code == 354) begin("message");
    return true;
  }

  /// A server that does not answer the farewell is left without it.
  [[nodiscard]] bool is_over() {
    if (left_at_) return Clock::now() - *left_at_ > farewell_max;
    if (heard_bytes_ == 0 && Clock::now() - began_ > 1s) others_.make_room();
    pollfd stop{.fd = stop_fd_, .events = POLLIN, .revents = 0};
    is_stopped_ = is_stopped_ || ::poll(&stop, 1, 0) == 1;
    return is_stopped_;
  }
  [[nodiscard]] bool is_stopped() const { return is_stopped_; }

 private:
  void begin(std::string command) {
    course.command = std::move(command);
    course.code = 0;
    course.answer.clear();
    lines_.clear();
  }
  void keep(std::string_view line) {
    if (!lines_.empty()) lines_ += ' ';
    for (const char c : line) {
      if (lines_.size() < answer_bytes_max) lines_ += c >= ' ' && c < 0x7f ? c : '?';
    }
  }

  int stop_fd_;
  Sessions& others_;
  Clock::time_point began_ = Clock::now();
  std::string lines_;  // of an answer that is not whole yet
  std::size_t heard_bytes_ = 0;
  std::optional<Clock::time_point> left_at_;
  bool is_stopped_ = false;
};

int on_line(CURL*, curl_infotype kind, char* bytes, std::size_t size, void* listener) noexcept {
  if (kind == CURLINFO_HEADER_OUT) {
    static_cast<Listener*>(listener)->hear_command({bytes, size});
  }
  return 0;
}

std::size_t on_answer(char* bytes, std::size_t size, std::size_t count, void* listener) noexcept {
  const std::string_view line{bytes, size * count};
  return static_cast<Listener*>(listener)->hear_answer(line) ? line.size() : 0;
}

int on_progress(void* listener, curl_off_t, curl_off_t, curl_off_t, curl_off_t) noexcept {
  return static_cast<Listener*>(listener)->is_over() ? 1 : 0;
}

struct Free {
  void operator()(curl_mime* mime) const { curl_mime_free(mime); }
  void operator()(curl_slist* lines) const { curl_slist_free_all(lines); }
};
using Mime = std::unique_ptr<curl_mime, Free>;
using Lines = std::unique_ptr<curl_slist, Free>;

/// Of what can fail for want of memory alone.
void demand(bool done) {
  if (!done) throw std::bad_alloc{};
}
void demand(CURLcode code) { demand(code == CURLE_OK); }

[[nodiscard]] Lines lines_of(const std::vector<std::string>& texts) {
  Lines lines;
  for (const auto& text : texts) {
    curl_slist* const longer = curl_slist_append(lines.get(), text.c_str());
    demand(longer != nullptr);
    (void)lines.release();
    lines.reset(longer);
  }
  return lines;
}

[[nodiscard]] curl_mimepart* new_part(curl_mime* mime) {
  curl_mimepart* const part = curl_mime_addpart(mime);
  demand(part != nullptr);
  return part;
}

/// The part owns the lines.
void set_disposition(curl_mimepart* part, const std::string& disposition) {
  auto lines = lines_of({"Content-Disposition: " + disposition});
  demand(curl_mime_headers(part, lines.get(), 1));
  (void)lines.release();
}

void add_text(curl_mime* mime, const std::string& text, const char* type) {
  if (text.empty()) return;
  curl_mimepart* const part = new_part(mime);
  const auto lines = with_line_ends(text);
  demand(curl_mime_data(part, lines.data(), lines.size()));
  demand(curl_mime_type(part, type));
  demand(curl_mime_encoder(part, "quoted-printable"));
}

void add_attached(curl_mime* mime, const Attached& attached) {
  curl_mimepart* const part = new_part(mime);
  if (const auto* file = std::get_if<files::Upload>(&attached.content)) {
    if (curl_mime_filedata(part, file->open_path().c_str()) != CURLE_OK) {
      throw std::runtime_error{"the file " + attached.name + " cannot be read"};
    }
  } else {
    const auto& bytes = std::get<std::string>(attached.content);
    demand(curl_mime_data(part, bytes.data(), bytes.size()));
  }
  demand(curl_mime_filename(part, attached.name.c_str()));  // libcurl tells the type by it
  if (!attached.type.empty()) demand(curl_mime_type(part, attached.type.c_str()));
  demand(curl_mime_encoder(part, attached.is_7bit ? "7bit" : "base64"));
  set_disposition(part, "attachment; " + header_parameter("filename", attached.name));
}

void add_texts(curl_mime* mime, const Message& message) {
  add_text(mime, message.text, "text/plain; charset=utf-8");
  add_text(mime, message.html, "text/html; charset=utf-8");
}

/// The text, and then what is attached. Of two forms of one text the reader's program shows the
/// last it can (RFC 2046, 5.1.4).
[[nodiscard]] Mime mime_of(CURL* session, const Message& message) {
  Mime mime{curl_mime_init(session)};
  demand(mime != nullptr);
  if (message.text.empty() || message.html.empty()) {
    add_texts(mime.get(), message);
  } else {
    Mime forms{curl_mime_init(session)};
    demand(forms != nullptr);
    add_texts(forms.get(), message);
    curl_mimepart* const part = new_part(mime.get());
    demand(curl_mime_subparts(part, forms.get()));
    (void)forms.release();  // the part's from now on
    demand(curl_mime_type(part, "multipart/alternative"));
  }
  for (const auto& attached : message.attachments) add_attached(mime.get(), attached);
  return mime;
}

template <class Value>
void set(const Session& session, CURLoption option, Value value) {
  if (curl_easy_setopt(session.get(), option, value) == CURLE_OK) return;
  throw std::runtime_error{"libcurl does not take its option " + std::to_string(option)};
}

/// This host's fully qualified name or, if it has none, its address (RFC 5321, 4.1.4).
[[nodiscard]] std::string qualified_host_name() {
  std::array<char, 256> host{};
  ::gethostname(host.data(), host.size() - 1);
  std::string name = host.data();
  if (name.find('.') != std::string::npos) return name;
  addrinfo hints{};
  hints.ai_flags = AI_CANONNAME;
  hints.ai_family = AF_INET;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.data(), nullptr, &hints, &found) != 0) return "[127.0.0.1]";
  const std::unique_ptr<addrinfo, decltype(&::freeaddrinfo)> owner{found, &::freeaddrinfo};
  if (found->ai_canonname != nullptr) name = found->ai_canonname;
  if (name.find('.') != std::string::npos) return name;
  std::array<char, INET_ADDRSTRLEN> address{};
  ::inet_ntop(AF_INET, &reinterpret_cast<const sockaddr_in*>(found->ai_addr)->sin_addr,
              address.data(), address.size());
  return std::string{"["} + address.data() + "]";
}

/// libcurl sends the URL's path with EHLO; without one it sends the host name up to the first dot.
[[nodiscard]] std::string url_with_ehlo_name(const Server& server) {
  if (!server.ehlo_name.empty()) return server.url + "/" + server.ehlo_name;
  static const std::string own = qualified_host_name();
  return server.url + "/" + own;
}

void set_server(const Session& session, const Server& server) {
  set(session, CURLOPT_URL, url_with_ehlo_name(server).c_str());
  set(session, CURLOPT_PROXY, "");  // those of the environment are for the web
  set(session, CURLOPT_USE_SSL,
      server.security == Security::none ? CURLUSESSL_NONE : CURLUSESSL_ALL);
  set(session, CURLOPT_SSLVERSION, static_cast<long>(CURL_SSLVERSION_TLSv1_2));
  set(session, CURLOPT_CAINFO,
      server.ca_file.empty() ? stepd::network::system_authorities_file() : server.ca_file.c_str());
  if (server.user.empty()) return;
  set(session, CURLOPT_USERNAME, server.user.c_str());
  set(session, CURLOPT_PASSWORD, server.password.c_str());
  // Under TLS there is no reason for more, and others fail where a user's name holds an @.
  set(session, CURLOPT_LOGIN_OPTIONS, "AUTH=PLAIN;AUTH=LOGIN");
}

void set_bounds(const Session& session, const Bounds& bounds, Listener& listener) {
  constexpr std::int64_t longest = 1'000'000'000;  // libcurl counts in an int
  const auto timeout = std::clamp<std::int64_t>(bounds.timeout.count(), 1, longest);
  set(session, CURLOPT_TIMEOUT_MS, static_cast<long>(timeout));
  set(session, CURLOPT_CONNECTTIMEOUT_MS,
      static_cast<long>(std::chrono::milliseconds{beginning_max}.count()));
  // Of each answer, which otherwise has two minutes.
  set(session, CURLOPT_SERVER_RESPONSE_TIMEOUT, static_cast<long>(timeout / 1000 + 1));
  set(session, CURLOPT_NOSIGNAL, 1L);
  set(session, CURLOPT_QUICK_EXIT, 1L);  // no wait for a resolver that does not answer
  set(session, CURLOPT_VERBOSE, 1L);
  set(session, CURLOPT_DEBUGFUNCTION, &on_line);
  set(session, CURLOPT_DEBUGDATA, static_cast<void*>(&listener));
  set(session, CURLOPT_HEADERFUNCTION, &on_answer);
  set(session, CURLOPT_HEADERDATA, static_cast<void*>(&listener));
  set(session, CURLOPT_NOPROGRESS, 0L);
  set(session, CURLOPT_XFERINFOFUNCTION, &on_progress);
  set(session, CURLOPT_XFERINFODATA, static_cast<void*>(&listener));
}

[[nodiscard]] Trouble trouble_of(CURLcode code) {
  switch (code) {
    case CURLE_OK:
      return Trouble::none;
    case CURLE_COULDNT_RESOLVE_HOST:
    case CURLE_COULDNT_CONNECT:
      return Trouble::unreachable;
    case CURLE_USE_SSL_FAILED:
    case CURLE_SSL_CONNECT_ERROR:
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_PEER_FAILED_VERIFICATION:
      return Trouble::tls;
    case CURLE_LOGIN_DENIED:
      return Trouble::login;
    case CURLE_OPERATION_TIMEDOUT:
      return Trouble::timed_out;
    default:
      return Trouble::broken;
  }
}

Course deliver_in(const Session& session, const Server& server, const Envelope& envelope,
                  const Message& message, const Bounds& bounds) {
  demand(session != nullptr);
  Listener listener{bounds.stop_fd, *server.sessions};
  std::array<char, CURL_ERROR_SIZE> reason{};
  set(session, CURLOPT_ERRORBUFFER, reason.data());
  set_server(session, server);
  set_bounds(session, bounds, listener);
  const auto recipients = lines_of(envelope.to);
  const auto headers = lines_of(message.headers);
  const auto mime = mime_of(session.get(), message);
  set(session, CURLOPT_MAIL_FROM, envelope.from.c_str());
  set(session, CURLOPT_MAIL_RCPT, recipients.get());
  set(session, CURLOPT_HTTPHEADER, headers.get());
  set(session, CURLOPT_MIMEPOST, mime.get());

  const CURLcode ended = curl_easy_perform(session.get());

  auto course = std::move(listener.course);
  course.trouble = listener.is_stopped() ? Trouble::stopped : trouble_of(ended);
  course.reason = reason.front() != '\0' ? reason.data() : curl_easy_strerror(ended);
  return course;
}

}  // namespace

std::string with_line_ends(std::string_view text) {
  std::string result;
  for (std::size_t at = 0; at < text.size(); ++at) {
    if (text[at] == '\r' && at + 1 < text.size() && text[at + 1] == '\n') continue;
    if (text[at] == '\n') result += '\r';
    result += text[at];
  }
  return result;
}

Course deliver(const Server& server, const Envelope& envelope, const Message& message,
               const Bounds& bounds) {
  Sessions::Turn turn{*server.sessions};
  const auto began = Clock::now();
  const auto attempt = [&](Session session) {
    Bounds left = bounds;
    left.timeout -= std::chrono::floor<std::chrono::milliseconds>(Clock::now() - began);
    Course course = deliver_in(session, server, envelope, message, left);
    if (course.is_accepted()) turn.session = std::move(session);
    return course;
  };
  if (turn.session) {
    // Servers take only so much in one session: what they say to the envelope counts in a new one.
    Course course = attempt(std::move(turn.session));
    if (course.is_message_sent() || course.trouble != Trouble::broken) return course;
  }
  return attempt(Session{curl_easy_init()});
}

}  // namespace mail
