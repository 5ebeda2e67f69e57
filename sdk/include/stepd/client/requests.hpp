#pragma once

#include <boost/json.hpp>
#include <chrono>
#include <mutex>
#include <random>
#include <stepd/client/http.hpp>
#include <stepd/client/job.hpp>
#include <stepd/client/wall_clock.hpp>
#include <string>
#include <thread>
#include <utility>
#include <vector>

/// Requests that are repeated until stepd answers, and answers that become values or exceptions.
namespace stepd::client::detail {

using Span = std::chrono::milliseconds;

/// A time-out, as it runs down.
class TimeLeft {
 public:
  explicit TimeLeft(Span all)
      : until_(Clock::now() + std::min(all, Span(std::chrono::hours(99999)))) {}

  [[nodiscard]] Span now() const {
    return std::max(Span(0), std::chrono::ceil<Span>(until_ - Clock::now()));
  }

 private:
  using Clock = std::chrono::steady_clock;
  Clock::time_point until_;
};

/// The waits between attempts: each twice the one before, a second at most.
class Pause {
 public:
  /// False, and no wait, when that would take longer than there is time.
  [[nodiscard]] bool wait(const TimeLeft& time, Span at_least = Span(0)) {
    const Span span = std::max(span_, at_least);
    if (span >= time.now()) return false;
    std::this_thread::sleep_for(span);
    span_ = std::min(2 * span_, Span(1000));
    return true;
  }
  void renew() { span_ = first; }

 private:
  static constexpr Span first{20};
  Span span_ = first;
};

/// Returns 32 hexadecimal digits: the time in milliseconds, and 80 random bits. Ids that rise with
/// time keep the store's index of them cheap to write.
[[nodiscard]] inline std::string random_id() {
  constexpr std::string_view digits = "0123456789abcdef";
  const auto time = static_cast<std::uint64_t>(unix_time().count());
  std::string id;
  for (unsigned shift = 48; shift != 0; shift -= 4) id += digits[(time >> (shift - 4)) & 0xfU];
  std::random_device chance;
  for (int word = 0; word < 4; ++word) {
    std::uint32_t bits = chance();
    for (int digit = 0; digit < 5; ++digit, bits >>= 4U) id += digits[bits & 0xfU];
  }
  return id;
}

/// In a path or a query.
[[nodiscard]] inline std::string encoded(std::string_view text) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  constexpr std::string_view plain =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-._~";
  std::string result;
  for (const char letter : text) {
    if (plain.find(letter) != std::string_view::npos) {
      result += letter;
      continue;
    }
    const auto byte = static_cast<unsigned char>(letter);
    result += '%';
    result += digits[byte >> 4U];
    result += digits[byte & 0xfU];
  }
  return result;
}

/// Empty where it is none.
[[nodiscard]] inline std::string text_at(const boost::json::object& object, std::string_view name) {
  const boost::json::value* const value = object.if_contains(name);
  return value != nullptr && value->is_string() ? std::string(value->get_string()) : std::string();
}

[[nodiscard]] inline bool truth_at(const boost::json::object& object, std::string_view name) {
  const boost::json::value* const value = object.if_contains(name);
  return value != nullptr && value->is_bool() && value->get_bool();
}

/// Zero where it is none.
[[nodiscard]] inline std::int64_t number_at(const boost::json::object& object,
                                            std::string_view name) {
  const boost::json::value* const value = object.if_contains(name);
  return value != nullptr && value->is_int64() ? value->get_int64() : 0;
}

[[nodiscard]] inline std::vector<Remark> remarks_at(const boost::json::object& object,
                                                    std::string_view name) {
  std::vector<Remark> remarks;
  const boost::json::value* const list = object.if_contains(name);
  if (list == nullptr || !list->is_array()) return remarks;
  for (const boost::json::value& entry : list->get_array()) {
    if (!entry.is_object()) continue;
    const boost::json::object& remark = entry.get_object();
    remarks.push_back(
        {text_at(remark, "code"), text_at(remark, "pointer"), text_at(remark, "message")});
  }
  return remarks;
}

/// The problem document in an answer, or what stands in its place.
[[nodiscard]] inline Refusal refusal_in(int status, const boost::json::object& problem) {
  Refusal refusal;
  refusal.status = status;
  refusal.code = text_at(problem, "code");
  refusal.detail = text_at(problem, "detail");
  refusal.job = text_at(problem, "id");
  refusal.remarks = remarks_at(problem, "errors");
  if (refusal.detail.empty()) refusal.detail = "stepd answers with " + std::to_string(status);
  return refusal;
}

/// The highest value of the daemon's `[limits] json_depth_max`.
inline constexpr std::size_t configurable_depth_max = 1000;

[[nodiscard]] inline boost::json::object object_in(const std::string& body) {
  boost::json::parse_options options;
  options.max_depth = configurable_depth_max + 32;  // a response wraps the values that it shows
  boost::system::error_code trouble;
  boost::json::value value = boost::json::parse(body, trouble, {}, options);
  return !trouble && value.is_object() ? std::move(value.get_object()) : boost::json::object();
}

/// Says whether stepd may take the same request in a moment.
[[nodiscard]] inline bool is_temporary(int status, const boost::json::object& problem) {
  if (status != 429) return status == 503;
  const std::string code = text_at(problem, "code");
  return code == "unsettled_jobs_quota" || code == "connections_quota";
}
[[nodiscard]] inline bool is_temporary(const HttpAnswer& answer) {
  return answer.status == 429 ? is_temporary(429, object_in(answer.body)) : answer.status == 503;
}

[[noreturn]] inline void throw_refusal(Refusal refusal) {
  const std::string& code = refusal.code;
  const bool taken = code.size() > 6 && code.compare(code.size() - 6, 6, "_taken") == 0;
  if (code == "priority_quota") throw Refused(std::move(refusal));
  switch (refusal.status) {
    case 400:
    case 413:
    case 422:
      throw Refused(std::move(refusal));
    case 401:
    case 403:
      throw NotAllowed(std::move(refusal));
    case 404:
      throw NotFound(std::move(refusal));
    case 409:
      if (taken) throw KeyTaken(std::move(refusal));
      throw WrongState(std::move(refusal));
    case 507:
      throw NotStored(std::move(refusal));
    default:
      throw Error(std::move(refusal));
  }
}

/// What changes something has a key, under which a repeat has no second effect.
struct Asked {
  HttpRequest request;
  std::string key;
};

/// What came of it, and whether an earlier attempt may have had its effect already.
struct Told {
  int status = 0;
  std::string body;
  bool repeated = false;
};

/// Speaks with one stepd; any thread, any number at once.
class Requests {
 public:
  Requests(Server server, std::vector<std::string> headers, Span timeout)
      : server_(std::move(server)), headers_(std::move(headers)), timeout_(timeout) {}
  Requests(const Requests&) = delete;
  Requests& operator=(const Requests&) = delete;

  [[nodiscard]] Span timeout() const { return timeout_; }

  /// The answer, good or not. Repeats while nobody answers or stepd says that it cannot now; throws
  /// Unreachable or Unsure when the time is up, and NotAllowed at once for an untrusted
  /// certificate.
  [[nodiscard]] Told ask(const Asked& asked, Span at_most) {
    const TimeLeft time(at_most);
    Pause pause;
    bool unsure = false;
    for (;;) {
      HttpAnswer answer = exchange(asked.request, time.now());
      const bool answered = answer.end == HttpAnswer::End::answered;
      if (answered && !is_temporary(answer)) {
        // These refusals come before stepd looks for the key.
        const bool is_early = answer.status >= 500 || answer.status == 401 || answer.status == 403;
        if (is_early && unsure && !asked.key.empty()) throw_unsure(refusal_of(answer), asked.key);
        return {answer.status, std::move(answer.body), unsure};
      }
      Refusal refusal = refusal_of(answer);
      unsure = unsure || answer.end == HttpAnswer::End::lost || refusal.code == "unsure";
      if (unsure && asked.key.empty() && asked.request.method != "GET") {
        refusal.code = "unsure";
        refusal.detail += "; the request may have had its effect: check before you repeat it";
        throw Unsure(std::move(refusal), {});
      }
      if (!answer.is_untrusted && pause.wait(time, answer.retry_after)) continue;
      if (unsure && !asked.key.empty()) throw_unsure(std::move(refusal), asked.key);
      if (answer.is_untrusted) throw NotAllowed(std::move(refusal));
      throw Unreachable(std::move(refusal));
    }
  }

  /// Lets stepd delay its answer by `hold`. Repeats ask for no delay, because a proxy would end
  /// each of them like the first.
  [[nodiscard]] Told get_held(const std::string& path, Span hold) {
    if (hold > Span(0)) {
      const char separator = path.find('?') == std::string::npos ? '?' : '&';
      const std::string held = path + separator + "wait=" + std::to_string(hold.count()) + "ms";
      HttpAnswer answer = exchange({"GET", held, {}, {}, {}}, TimeLeft(timeout_).now() + hold);
      if (answer.end == HttpAnswer::End::answered && !is_temporary(answer)) {
        return {answer.status, std::move(answer.body), false};
      }
      if (answer.retry_after > Span(0) && !Pause().wait(TimeLeft(timeout_), answer.retry_after)) {
        throw Unreachable(refusal_of(answer));
      }
    }
    return ask({{"GET", path, {}, {}, {}}, {}}, timeout_);
  }

  /// The object in a good answer; what is not good is thrown.
  boost::json::object call(const Asked& asked) { return call(asked, timeout_); }
  boost::json::object call(const Asked& asked, Span at_most) {
    const Told told = ask(asked, at_most);
    boost::json::object object = object_in(told.body);
    if (told.status < 200 || told.status > 299) throw_refusal(refusal_in(told.status, object));
    return object;
  }

  boost::json::object get(const std::string& path) { return call({{"GET", path, {}, {}, {}}, {}}); }
  boost::json::object post(const std::string& path, const boost::json::object& body,
                           const std::string& key) {
    return call(posted(path, body, key));
  }
  [[nodiscard]] static Asked posted(const std::string& path, const boost::json::object& body,
                                    const std::string& key) {
    return {{"POST", path, text_of(body), "application/json", {}}, key};
  }

  /// One attempt, over a connection that nobody else uses meanwhile.
  HttpAnswer exchange(const HttpRequest& request, Span at_most, const BodyTaker& taker = {}) {
    std::unique_ptr<HttpConnection> connection = idle_one();
    HttpAnswer answer = connection->exchange(request, at_most, taker);
    const std::lock_guard<std::mutex> lock(mutex_);
    idle_.push_back(std::move(connection));
    return answer;
  }

  /// Why there is no answer that could be used.
  [[nodiscard]] Refusal refusal_of(const HttpAnswer& answer) const {
    if (answer.end == HttpAnswer::End::answered) {
      return refusal_in(answer.status, object_in(answer.body));
    }
    Refusal refusal;
    if (answer.is_untrusted) {
      refusal.code = "cannot_connect";
      refusal.detail = "cannot connect to stepd at " + server_.name + ": " + answer.trouble;
      return refusal;
    }
    if (answer.status == 429 || answer.status == 500) refusal.status = answer.status;
    refusal.code = answer.end == HttpAnswer::End::lost ? "connection_lost" : "unreachable";
    refusal.detail = "no stepd answers at " + server_.name + ": " + answer.trouble;
    return refusal;
  }

 private:
  [[noreturn]] static void throw_unsure(Refusal refusal, const std::string& key) {
    refusal.code = "unsure";
    refusal.detail += "; it may have been recorded: the same again under the key " + key + " tells";
    throw Unsure(std::move(refusal), key);
  }

  std::unique_ptr<HttpConnection> idle_one() {
    {
      const std::lock_guard<std::mutex> lock(mutex_);
      if (!idle_.empty()) {
        std::unique_ptr<HttpConnection> connection = std::move(idle_.back());
        idle_.pop_back();
        return connection;
      }
    }
    return std::make_unique<HttpConnection>(server_, headers_);
  }

  const Server server_;
  const std::vector<std::string> headers_;
  const Span timeout_;
  std::mutex mutex_;
  std::vector<std::unique_ptr<HttpConnection>> idle_;  // as many as threads have asked at once
};

}  // namespace stepd::client::detail
