#pragma once

#include <curl/curl.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstring>
#include <exception>
#include <functional>
#include <memory>
#include <new>
#include <stepd/client/server.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

/// One HTTP exchange with stepd, over libcurl and a connection that is kept for the next one.
namespace stepd::client::detail {

struct HttpRequest {
  std::string method;
  std::string path;
  std::string body;
  std::string type = "application/json";  // of the body
  std::string last_event;                 // of a stream that is gone on with
};

/// An older stepd refuses this parameter, and with it the request, before anything has happened.
[[nodiscard]] inline std::string target_of(const HttpRequest& request) {
  if (request.method != "POST") return request.path;
  return request.path + (request.path.find('?') == std::string::npos ? '?' : '&') +
         "needs_stepd_1.5";
}

struct HttpAnswer {
  enum class End {
    answered,
    unsent,  // stepd has not seen the request
    lost,    // it may have
  };
  End end = End::unsent;
  int status = 0;
  std::string body;
  std::string trouble;        // why it was not answered
  bool is_untrusted = false;  // The certificate was refused, which no repeat would change.
  std::chrono::seconds retry_after{0};  // A proxy has asked the client to wait this long.
};

/// Takes a good answer piece by piece.
using BodyTaker = std::function<void(std::string_view piece)>;

class HttpHeaders {
 public:
  HttpHeaders() = default;
  ~HttpHeaders() { curl_slist_free_all(first_); }
  HttpHeaders(const HttpHeaders&) = delete;
  HttpHeaders& operator=(const HttpHeaders&) = delete;

  void add(const std::string& line) {
    curl_slist* const longer = curl_slist_append(first_, line.c_str());
    if (longer == nullptr) throw std::bad_alloc();
    first_ = longer;
  }
  [[nodiscard]] curl_slist* first() const { return first_; }

 private:
  curl_slist* first_ = nullptr;
};

/// One thread at a time.
class HttpConnection {
 public:
  /// The server and the headers that each request has outlive it.
  HttpConnection(const Server& server, const std::vector<std::string>& headers)
      : server_(server), headers_(headers), curl_(opened()) {
    set(CURLOPT_NOSIGNAL, 1L);
    set(CURLOPT_PROXY, "");  // $http_proxy is for other hosts
    set(CURLOPT_CONNECTTIMEOUT_MS, 5000L);
    set(CURLOPT_MAXAGE_CONN, 8L);  // stepd closes one that is idle for 10 s
    // With a proxy's HTTP/2, libcurl would keep a dead connection after each timeout.
    set(CURLOPT_HTTP_VERSION, static_cast<long>(CURL_HTTP_VERSION_1_1));
    set(CURLOPT_ERRORBUFFER, static_cast<char*>(error_));
    set(CURLOPT_WRITEFUNCTION, &HttpConnection::on_bytes);
    set(CURLOPT_WRITEDATA, static_cast<void*>(this));
    if (!server_.socket.empty()) set(CURLOPT_UNIX_SOCKET_PATH, server_.socket.c_str());
    if (!server_.ca_file.empty()) {
      set(CURLOPT_CAINFO, server_.ca_file.c_str());
      set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
#if LIBCURL_VERSION_NUM >= 0x075700
      set(CURLOPT_CA_CACHE_TIMEOUT, 0L);  // Each connection reads the file.
#endif
    }
  }

  /// Never throws but for want of memory, and what the taker throws.
  HttpAnswer exchange(const HttpRequest& request, std::chrono::milliseconds at_most,
                      const BodyTaker& taker = {}) {
    answer_ = {};
    taker_ = &taker;
    thrown_ = nullptr;
    error_[0] = '\0';
    HttpHeaders own;
    const std::string token = file_token();
    if (!token.empty()) own.add("Authorization: Bearer " + token);
    prepare(request, at_most, own);
    const CURLcode code = curl_easy_perform(curl_.get());
    if (thrown_ != nullptr) std::rethrow_exception(thrown_);
    judge(code);
    if ((answer_.status == 401 || answer_.status == 403) && file_token() != token) {
      answer_.end = HttpAnswer::End::unsent;  // The repeat has the new token.
      answer_.trouble = "the token was replaced during the request";
    }
    return std::move(answer_);
  }

 private:
  struct Closer {
    void operator()(CURL* curl) const { curl_easy_cleanup(curl); }
  };

  [[nodiscard]] std::string file_token() const {
    return server_.token_file ? server_.token_file->read().value : std::string();
  }

  static CURL* opened() {
    // Once for the process, before any connection; a local static is safe with threads.
    static const CURLcode ready = curl_global_init(CURL_GLOBAL_DEFAULT);
    CURL* const curl = ready == CURLE_OK ? curl_easy_init() : nullptr;
    if (curl == nullptr) throw std::bad_alloc();
    return curl;
  }

  template <class Value>
  void set(CURLoption option, Value value) {
    if (curl_easy_setopt(curl_.get(), option, value) == CURLE_OUT_OF_MEMORY) throw std::bad_alloc();
  }

  void prepare(const HttpRequest& request, std::chrono::milliseconds at_most, HttpHeaders& own) {
    set(CURLOPT_URL, (server_.url + target_of(request)).c_str());
    constexpr std::int64_t longest = 1'000'000'000;  // libcurl counts in an int
    set(CURLOPT_TIMEOUT_MS,
        static_cast<long>(std::clamp<std::int64_t>(at_most.count(), 1, longest)));
    const bool streams = *taker_ != nullptr;
    // A stream says something every 15 s at least.
    set(CURLOPT_LOW_SPEED_LIMIT, streams ? 1L : 0L);
    set(CURLOPT_LOW_SPEED_TIME, streams ? 40L : 0L);
    for (const std::string& line : headers_) own.add(line);
    if (!request.last_event.empty()) own.add("Last-Event-ID: " + request.last_event);
    if (request.method == "POST" || !request.body.empty()) {
      own.add("Content-Type: " + request.type);
      own.add("Expect:");
      set(CURLOPT_POST, 1L);
      set(CURLOPT_POSTFIELDS, request.body.c_str());
      set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request.body.size()));
    } else {
      set(CURLOPT_HTTPGET, 1L);
    }
    set(CURLOPT_CUSTOMREQUEST, request.method.c_str());
    set(CURLOPT_HTTPHEADER, own.first());
  }

  void judge(CURLcode code) {
    long status = 0;
    long sent = 0;
    long reason = 0;
    curl_easy_getinfo(curl_.get(), CURLINFO_RESPONSE_CODE, &status);
    curl_easy_getinfo(curl_.get(), CURLINFO_REQUEST_SIZE, &sent);
    curl_easy_getinfo(curl_.get(), CURLINFO_OS_ERRNO, &reason);
    answer_.status = static_cast<int>(status);
    if (code == CURLE_OK && is_gateway_error(status)) {
      // A proxy that answers 429 has not passed the request on.
      answer_.end = status == 429 ? HttpAnswer::End::unsent : HttpAnswer::End::lost;
      if (status == 429 || status == 500) answer_.retry_after = retry_after();
      answer_.trouble = "a proxy answered with status " + std::to_string(status);
      return;
    }
    if (code == CURLE_OK) {
      answer_.end = HttpAnswer::End::answered;
      return;
    }
    answer_.end = sent > 0 ? HttpAnswer::End::lost : HttpAnswer::End::unsent;
    answer_.trouble = error_[0] != '\0' ? &error_[0] : curl_easy_strerror(code);
    if (code == CURLE_COULDNT_CONNECT && reason != 0) {
      answer_.trouble = std::strerror(static_cast<int>(reason));
    } else if (code == CURLE_PEER_FAILED_VERIFICATION) {
      answer_.is_untrusted = true;
      answer_.trouble += " (check the host name, or trust the certificate with STEPD_CA_FILE)";
    }
  }

  [[nodiscard]] std::chrono::seconds retry_after() const {
    constexpr curl_off_t longest = 1'000'000'000;  // This still fits as nanoseconds.
    curl_off_t seconds = 0;
#if LIBCURL_VERSION_NUM >= 0x074200
    curl_easy_getinfo(curl_.get(), CURLINFO_RETRY_AFTER, &seconds);
#endif
    return std::chrono::seconds(std::clamp<curl_off_t>(seconds, 0, longest));
  }

  /// Says whether a proxy reports a failure that may pass. stepd's own errors are problem documents
  /// with a code, apart from the JSON of its health.
  [[nodiscard]] bool is_gateway_error(long status) const {
    if (status != 429 && status != 500 && (status < 502 || status > 504)) return false;
    const char* type = nullptr;
    curl_easy_getinfo(curl_.get(), CURLINFO_CONTENT_TYPE, &type);
    if (type == nullptr) return true;
    if (status == 503 && begins_with(type, "application/json")) return false;
    return !begins_with(type, "application/problem+json") ||
           answer_.body.find(R"("code")") == std::string::npos;
  }

  static std::size_t on_bytes(char* bytes, std::size_t size, std::size_t count, void* self) {
    return static_cast<HttpConnection*>(self)->take(std::string_view(bytes, size * count));
  }

  /// No exception may cross libcurl.
  std::size_t take(std::string_view piece) try {
    long status = 0;
    curl_easy_getinfo(curl_.get(), CURLINFO_RESPONSE_CODE, &status);
    if (*taker_ != nullptr && status == 200) {
      (*taker_)(piece);
    } else {
      answer_.body.append(piece);
    }
    return piece.size();
  } catch (...) {
    thrown_ = std::current_exception();
    return 0;
  }

  const Server& server_;
  const std::vector<std::string>& headers_;
  std::unique_ptr<CURL, Closer> curl_;
  char error_[CURL_ERROR_SIZE] = {};
  HttpAnswer answer_;
  const BodyTaker* taker_ = nullptr;
  std::exception_ptr thrown_;
};

}  // namespace stepd::client::detail
