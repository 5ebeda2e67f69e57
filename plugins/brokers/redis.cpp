#include <hiredis/hiredis.h>

#include <algorithm>
#include <array>
#include <limits>
#include <map>
#include <memory>
#include <span>
#include <utility>

#include "plugins/brokers/line.hpp"
#include "plugins/brokers/redis_sieve.hpp"
#include "plugins/brokers/steps.hpp"

namespace brokers {
namespace {

using std::chrono::milliseconds;
using Clock = Line::Clock;

constexpr std::size_t any_length = std::numeric_limits<std::size_t>::max();  // of entries
constexpr std::size_t confirmation_bytes_max = std::size_t{1} << 20U;

struct Free {
  void operator()(redisReader* reader) const { redisReaderFree(reader); }
  void operator()(redisReply* reply) const { freeReplyObject(reply); }
};
using Reply = std::unique_ptr<redisReply, Free>;

[[nodiscard]] std::string text_of(const redisReply& reply) {
  return reply.str == nullptr ? std::string{} : std::string{reply.str, reply.len};
}
/// The sieve has left a number in the place of one of these strings.
[[nodiscard]] bool is_sieved(const redisReply& strings) {
  return std::ranges::contains(std::span{strings.element, strings.elements}, REDIS_REPLY_INTEGER,
                               &redisReply::type);
}
[[nodiscard]] bool is_error(const redisReply& reply) { return reply.type == REDIS_REPLY_ERROR; }

/// hiredis speaks the protocol; the bytes go over a line that can be secured and ends each wait.
class RedisConnection {
 public:
  using Words = std::vector<std::string>;

  RedisConnection(const Broker& broker, const Patience& patience)
      : url_{Url::from(broker.url)},
        line_{url_, {.port = 6379, .is_secured = url_.scheme == "rediss"}, patience},
        answer_{patience.answer} {
    if (const std::string password = password_of(broker); !password.empty()) {
      log_in(url_.user.empty() ? Words{"AUTH", password} : Words{"AUTH", url_.user, password});
    }
    if (!url_.path.empty()) log_in({"SELECT", url_.path});
  }

  /// To be sent with the next others.
  void add(const Words& words) {
    unsent_ += "*" + std::to_string(words.size()) + "\r\n";
    for (const std::string& word : words) {
      unsent_ += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
    }
  }
  void send() { line_.write(std::exchange(unsent_, {})); }
  /// The next answer; null: `stop` can be read.
  [[nodiscard]] Reply reply(Clock::time_point until, int stop = -1,
                            std::size_t bytes_max = any_length) {
    for (std::size_t bytes = 0; bytes <= bytes_max;) {
      void* found = nullptr;
      if (redisReaderGetReply(reader_.get(), &found) != REDIS_OK) {
        throw BrokerError{Trouble::lost,
                          "it does not speak as Redis does: " + std::string{reader_->errstr}};
      }
      if (found != nullptr) return Reply{static_cast<redisReply*>(found)};
      const std::string more = line_.read(until, stop);
      if (more.empty() && Clock::now() < until) return nullptr;
      if (more.empty()) throw BrokerError{Trouble::lost, "it has not answered in time"};
      const std::string kept = sieve_.passed(more);
      redisReaderFeed(reader_.get(), kept.data(), kept.size());
      // A large entry that is given up would come again and hold up the stream for good.
      if (stop >= 0) until = Clock::now() + answer_;
      bytes += more.size();
    }
    throw BrokerError{Trouble::lost, "its answer is longer than any that Redis gives"};
  }
  [[nodiscard]] Reply ask(const Words& words) {
    add(words);
    send();
    return reply(Clock::now() + answer_);
  }
  [[nodiscard]] bool is_quiet() const { return line_.is_quiet(); }
  /// Longer strings of the next answers are not kept.
  void limit_strings(std::size_t bytes_max) { sieve_ = RedisSieve{bytes_max}; }

 private:
  void log_in(const Words& words) {
    add(words);
    send();
    const Reply answer = reply(Clock::now() + answer_, -1, confirmation_bytes_max);
    if (!is_error(*answer)) return;
    throw BrokerError{Trouble::unreachable, "it does not let stepd in: " + text_of(*answer)};
  }

  Url url_;
  Line line_;
  milliseconds answer_;
  RedisSieve sieve_{body_bytes_max};
  std::unique_ptr<redisReader, Free> reader_{redisReaderCreate()};
  std::string unsent_;
};

/// The errors of Redis 7.0 for XADD, by their beginning. All others are temporary: LOADING, BUSY,
/// OOM, MISCONF, READONLY, MASTERDOWN, NOREPLICAS, MOVED, ASK, TRYAGAIN, CLUSTERDOWN and
/// "ERR max number of clients reached".
constexpr auto redis_errors = std::to_array<std::pair<std::string_view, Trouble>>(
    {{"NOAUTH ", Trouble::unreachable},
     {"DENIED ", Trouble::unreachable},
     {"NOPERM ", Trouble::refused},
     {"WRONGTYPE ", Trouble::refused},
     {"ERR unknown command", Trouble::refused},
     {"ERR The stream has exhausted", Trouble::refused},
     {"ERR Elements are too large", Trouble::refused}});

[[nodiscard]] Refusal refusal_in(const redisReply& reply) {
  if (!is_error(reply)) return std::nullopt;
  const std::string text = text_of(reply);
  for (const auto& [beginning, trouble] : redis_errors) {
    if (text.starts_with(beginning)) return BrokerError{trouble, text};
  }
  return BrokerError{Trouble::busy, text};
}

class RedisSender final : public Sender {
 public:
  RedisSender(const Broker& broker, const Patience& patience)
      : connection_{broker, patience}, answer_{patience.answer} {}

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    for (const Outgoing* message : messages) {
      RedisConnection::Words words{"XADD", message->to, "*", "id", message->id};
      if (!message->correlation.empty()) {
        words.insert(words.end(), {"correlation", message->correlation});
      }
      for (const auto& [name, text] : message->headers) words.insert(words.end(), {name, text});
      words.insert(words.end(), {"body", message->body});
      connection_.add(words);
    }
    connection_.send();
    const auto until = Clock::now() + answer_;
    std::vector<Refusal> refusals;
    while (refusals.size() < messages.size()) {
      refusals.push_back(refusal_in(*connection_.reply(until, -1, confirmation_bytes_max)));
      const Refusal& refusal = refusals.back();
      if (refusal && refusal->trouble() != Trouble::refused) is_stale_ = true;
    }
    return refusals;
  }
  [[nodiscard]] bool is_usable() const override { return !is_stale_ && connection_.is_quiet(); }
  /// Without a password nothing has been sent yet. NOPERM shows that the user is logged in.
  void check() override {
    connection_.add({"PING"});
    connection_.send();
    const Reply reply = connection_.reply(Clock::now() + answer_, -1, confirmation_bytes_max);
    if (!is_error(*reply) || text_of(*reply).starts_with("NOPERM")) return;
    throw BrokerError{Trouble::unreachable, text_of(*reply)};
  }

 private:
  RedisConnection connection_;
  milliseconds answer_;
  bool is_stale_ = false;  // after a failover, only a new connection reaches the new primary
};

/// A consumer of the group that has the client's name. What it has been given and has not confirmed
/// it reads first.
class RedisReceiver final : public Receiver {
 public:
  RedisReceiver(const Broker& broker, std::string stream, const Patience& patience)
      : connection_{broker, patience},
        stream_{std::move(stream)},
        group_{broker.client},
        answer_{patience.answer} {
    const Reply made = connection_.ask({"XGROUP", "CREATE", stream_, group_, "0", "MKSTREAM"});
    if (is_error(*made) && !text_of(*made).starts_with("BUSYGROUP")) {
      throw BrokerError{Trouble::refused, text_of(*made)};
    }
  }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
    while (true) {
      RedisConnection::Words words{"XREADGROUP", "GROUP", group_,
                                   group_,       "COUNT", std::to_string(count_)};
      const bool is_waiting = !is_behind_ && wait.count() > 0;
      if (is_waiting) words.insert(words.end(), {"BLOCK", std::to_string(wait.count())});
      words.insert(words.end(), {"STREAMS", stream_, is_behind_ ? "0" : ">"});
      connection_.limit_strings(count_ == 1 ? any_length : body_bytes_max);
      connection_.add(words);
      connection_.send();
      const Reply reply = connection_.reply(Clock::now() + wait + answer_, stop);
      if (!reply) return {};
      if (is_error(*reply)) throw BrokerError{Trouble::refused, text_of(*reply)};
      auto messages = messages_in(*reply);
      if (std::exchange(is_cut_, false) && messages.empty()) {
        confirm();
        continue;
      }
      if (!messages.empty() || (ids_.empty() && !is_behind_)) return messages;
      is_behind_ = is_behind_ && !ids_.empty();
      confirm();  // of entries that have been deleted there is nothing but the id
    }
  }

  void confirm() override {
    if (ids_.empty()) return;
    RedisConnection::Words words{"XACK", stream_, group_};
    words.insert(words.end(), ids_.begin(), ids_.end());
    ids_.clear();
    const Reply reply = connection_.ask(words);
    if (is_error(*reply)) throw BrokerError{Trouble::lost, text_of(*reply)};
  }

 private:
  /// [[stream, [[id, [name, value, …]], …]]]; nothing where there is none.
  [[nodiscard]] std::vector<Incoming> messages_in(const redisReply& reply) {
    std::vector<Incoming> messages;
    if (reply.type != REDIS_REPLY_ARRAY || reply.elements == 0) return messages;
    const redisReply& entries = *reply.element[0]->element[1];
    std::size_t bytes = 0;
    for (std::size_t at = 0; at < entries.elements; ++at) {
      const redisReply& entry = *entries.element[at];
      if (is_sieved(*entry.element[1])) {
        // The entry is read again alone, so that only one of its size is in memory.
        is_cut_ = is_behind_ = true;
        count_ = 1;
        return messages;
      }
      ids_.push_back(text_of(*entry.element[0]));
      if (entry.element[1]->type != REDIS_REPLY_ARRAY) continue;
      messages.push_back(message_in(ids_.back(), *entry.element[1]));
      bytes += messages.back().content().size();
    }
    // Redis cannot say how large they are before it sends them.
    const bool has_large = !messages.empty() && messages.back().is_too_large();
    count_ = has_large || bytes > received_bytes_max ? 1 : std::min(count_ * 8, received_max);
    return messages;
  }

  [[nodiscard]] Incoming message_in(const std::string& id, const redisReply& fields) const {
    Incoming message{.mark = id};
    message.metadata.facts = {{"stream", stream_}, {"entry_id", id}};
    const redisReply* body = nullptr;
    for (std::size_t at = 0; at + 1 < fields.elements; at += 2) {
      const std::string name = text_of(*fields.element[at]);
      if (name == "correlation") message.correlation = text_of(*fields.element[at + 1]);
      if (name == "body") body = fields.element[at + 1];
    }
    Metadata others;
    for (std::size_t at = 0; at + 1 < fields.elements; at += 2) {
      const redisReply& value = *fields.element[at + 1];
      if (&value == body) continue;
      others.fields.emplace_back(text_of(*fields.element[at]), text_or_base64(text_of(value)));
    }
    if (body == nullptr) {
      message.body = raw_object_of(fields);
      message.json = stepd::detail::text_of_value(object_of(others.fields));
      return message;
    }
    message.body = text_of(*body);
    message.metadata.fields = std::move(others.fields);
    return message;
  }

  /// What the id of an entry without a body is made of. It need not be valid JSON.
  [[nodiscard]] static std::string raw_object_of(const redisReply& fields) {
    std::string all;
    for (std::size_t at = 0; at < fields.elements; ++at) {
      all += at == 0 ? '{' : at % 2 == 0 ? ',' : ':';
      stepd::detail::append_string(all, text_of(*fields.element[at]));
    }
    return all + "}";
  }

  RedisConnection connection_;
  std::string stream_;
  std::string group_;
  milliseconds answer_;
  bool is_behind_ = true;         // there may be some that an earlier connection was given
  bool is_cut_ = false;           // The last answer was only used up to a large entry.
  std::size_t count_ = 1;         // to be read next
  std::vector<std::string> ids_;  // to be confirmed
};

struct ToRedis {
  std::string broker;
  std::string stream;
  stepd::JsonText body;
  std::optional<std::string> correlation;
  std::optional<OutgoingHeaders> headers;
  std::optional<BodyEncoding> body_encoding;
};
BOOST_DESCRIBE_STRUCT(ToRedis, (), (broker, stream, body, correlation, headers, body_encoding))

[[nodiscard]] Outgoing outgoing_of(const ToRedis& target) {
  Outgoing message =
      outgoing(target.body, target.body_encoding, target.correlation, target.headers);
  for (const char* name : {"id", "correlation", "body"}) {
    if (message.headers.contains(name)) refuse_header(name, "stepd writes this field; rename it");
  }
  message.to = target.stream;
  return message;
}

}  // namespace

const Driver redis{
    .kind = Kind::redis,
    .plugin = "redis",
    .address = "redis://user@host:6379/database",
    .schemes = {"redis", "rediss"},
    .open_sender = [](const Broker& broker, const Patience& patience) -> std::unique_ptr<Sender> {
      return std::make_unique<RedisSender>(broker, patience);
    },
    .open_receiver = [](const Broker& broker, const std::string& source,
                        const Patience& patience) -> std::unique_ptr<Receiver> {
      return std::make_unique<RedisReceiver>(broker, source, patience);
    },
    .describe_publish =
        [](stepd::Plugin& plugin, const SharedBrokers& brokers) {
          describe_publish_to<ToRedis>(plugin, brokers);
        }};

}  // namespace brokers
