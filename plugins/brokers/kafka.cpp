#include <algorithm>
#include <memory>
#include <set>
#include <utility>
#include <variant>

#include "plugins/brokers/kafka_client.hpp"
#include "plugins/brokers/kafka_receiver.hpp"
#include "plugins/brokers/steps.hpp"

namespace brokers {
namespace {

/// A record stays with its producer for so long, as with `delivery.timeout.ms` in Kafka's own
/// client. Only that producer can send it again without doubling it.
constexpr std::chrono::milliseconds delivery_timeout = std::chrono::minutes{2};
/// This is a record's result until its delivery report comes.
constexpr rd_kafka_resp_err_t in_flight = RD_KAFKA_RESP_ERR__IN_PROGRESS;

[[nodiscard]] KafkaSettings producer_settings(const Patience& patience) {
  return {
      {"enable.idempotence", "true"},  // This implies acks=all.
      {"partitioner", "murmur2_random"},
      {"linger.ms", "1"},
      {"message.timeout.ms", std::to_string(std::max(patience.answer, delivery_timeout).count())},
      {"message.max.bytes", "104857600"},  // The topic's limit decides.
      {"topic.metadata.propagation.max.ms", "0"}};
}

/// Kafka refuses a whole batch for one bad record, so only a record that failed alone is refused.
[[nodiscard]] Trouble trouble_of(rd_kafka_resp_err_t error, bool is_alone) {
  switch (error) {
    case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
      return Trouble::missing;
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION:
      return Trouble::refused;
    case RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE:
    case RD_KAFKA_RESP_ERR_INVALID_RECORD:
      return is_alone ? Trouble::refused : Trouble::suspected;
    default:
      return Trouble::lost;
  }
}

/// A record that outlasts its `send` stays in flight, and its retry awaits it (M33).
class KafkaSender final : public Sender {
 public:
  KafkaSender(const Broker& broker, const Patience& patience)
      : client_{RD_KAFKA_PRODUCER, broker, patience, producer_settings(patience)} {}

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    // A failed client is kept only for its records in flight, and then it is replaced.
    const bool takes_records = !client_.has_failed();
    const auto unusable = look_up_topics(messages);
    for (const Outgoing* message : messages) {
      if (!takes_records || results_.contains(message->id)) continue;
      rd_kafka_resp_err_t& result = results_[message->id] = in_flight;
      if (const auto found = unusable.find(message->to); found != unusable.end()) {
        result = found->second;
      } else {
        produce(*message, result);
      }
    }
    await_reports(messages);
    std::vector<Refusal> refusals;
    refusals.reserve(messages.size());
    for (const Outgoing* message : messages) refusals.push_back(refusal_of(*message));
    for (const Outgoing* message : messages) {
      if (!is_in_flight(message)) results_.erase(message->id);
    }
    return refusals;
  }
  [[nodiscard]] bool is_usable() const override {
    return (!client_.has_failed() && !is_stale_) || has_records_in_flight();
  }
  /// A record that has failed late is forgotten, so its retry produces it again.
  std::vector<std::string> take_late_confirmations() override {
    std::vector<std::string> confirmed;
    for (const auto& [id, result] : results_) {
      if (result == RD_KAFKA_RESP_ERR_NO_ERROR) confirmed.push_back(id);
    }
    std::erase_if(results_, [](const auto& entry) { return entry.second != in_flight; });
    return confirmed;
  }
  /// The constructor has already logged in and read the cluster's metadata.
  void check() override {}

 private:
  [[nodiscard]] bool has_records_in_flight() const {
    return std::ranges::any_of(results_,
                               [](const auto& entry) { return entry.second == in_flight; });
  }

  [[nodiscard]] bool is_in_flight(const Outgoing* message) const {
    const auto found = results_.find(message->id);
    return found != results_.end() && found->second == in_flight;
  }

  /// A flush waits for the records of earlier calls too, so each one is short.
  void await_reports(const std::vector<const Outgoing*>& messages) const {
    using Clock = std::chrono::steady_clock;
    const auto until = Clock::now() + std::chrono::milliseconds{client_.timeout()};
    const auto is_awaited = [this](const Outgoing* message) { return is_in_flight(message); };
    while (std::ranges::any_of(messages, is_awaited) && Clock::now() < until) {
      static_cast<void>(rd_kafka_flush(client_.get(), 20));
    }
  }

  [[nodiscard]] Refusal refusal_of(const Outgoing& message) {
    const auto found = results_.find(message.id);
    if (found == results_.end()) {
      return BrokerError{Trouble::unreachable, client_.explain(RD_KAFKA_RESP_ERR__TRANSPORT)};
    }
    const rd_kafka_resp_err_t error = found->second;
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) return std::nullopt;
    const std::string topic = "topic " + message.to + ": ";
    if (error == in_flight) {
      return BrokerError{Trouble::lost, topic + client_.explain(RD_KAFKA_RESP_ERR__TIMED_OUT)};
    }
    const auto is_alike = [error](const auto& entry) { return entry.second == error; };
    const Trouble trouble = trouble_of(error, std::ranges::count_if(results_, is_alike) == 1);
    is_stale_ = is_stale_ || trouble == Trouble::lost;
    known_topics_.erase(message.to);
    return BrokerError{trouble, topic + client_.explain(error)};
  }

  /// Returns the error of each topic that is missing or forbidden. By itself, the library takes a
  /// second to fail a record for such a topic, and then remembers the error for minutes.
  [[nodiscard]] std::map<std::string, rd_kafka_resp_err_t> look_up_topics(
      const std::vector<const Outgoing*>& messages) {
    std::map<std::string, rd_kafka_resp_err_t> unusable;
    for (const Outgoing* message : messages) {
      const std::string& name = message->to;
      if (known_topics_.contains(name) || unusable.contains(name) || is_in_flight(message))
        continue;
      const KafkaOwned<rd_kafka_topic_t> topic{
          rd_kafka_topic_new(client_.get(), name.c_str(), nullptr)};
      if (!topic) continue;
      const rd_kafka_metadata_t* found = nullptr;
      const int wait = std::min(client_.timeout(), 1000);
      // During an outage, the records themselves wait and fail.
      if (rd_kafka_metadata(client_.get(), 0, topic.get(), &found, wait)) break;
      const KafkaOwned<const rd_kafka_metadata_t> owner{found};
      if (found->topic_cnt == 1 && trouble_of(found->topics->err, true) != Trouble::lost) {
        unusable.emplace(name, found->topics->err);
      } else {
        known_topics_.insert(name);
      }
    }
    return unusable;
  }

  void produce(const Outgoing& message, rd_kafka_resp_err_t& result) {
    OutgoingHeaders fields = message.headers;
    fields.emplace("id", message.id);
    KafkaOwned<rd_kafka_headers_t> headers{rd_kafka_headers_new(fields.size())};
    for (const auto& [name, value] : fields) {
      rd_kafka_header_add(headers.get(), name.c_str(), -1, value.data(), std::ssize(value));
    }
    std::string body = message.body;  // The library copies it, but takes no constant.
    void* const value = message.is_tombstone ? nullptr : body.data();
    const void* const key = message.correlation.empty() ? nullptr : message.correlation.data();
    rd_kafka_headers_t* const passed = headers.release();  // Only a successful call takes it over.
    const rd_kafka_resp_err_t error = rd_kafka_producev(
        client_.get(), RD_KAFKA_VTYPE_TOPIC, message.to.c_str(), RD_KAFKA_VTYPE_MSGFLAGS,
        RD_KAFKA_MSG_F_COPY, RD_KAFKA_VTYPE_VALUE, value, body.size(), RD_KAFKA_VTYPE_KEY, key,
        message.correlation.size(), RD_KAFKA_VTYPE_HEADERS, passed, RD_KAFKA_VTYPE_OPAQUE,
        static_cast<void*>(&result), RD_KAFKA_VTYPE_END);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) return;
    headers.reset(passed);
    result = error;
  }

  /// The key is a message's id. The client's delivery reports write the values.
  std::map<std::string, rd_kafka_resp_err_t> results_;
  KafkaClient client_;
  std::set<std::string> known_topics_;
  bool is_stale_ = false;  // The client has lost a record.
};

struct ToKafka {
  std::string broker;
  std::string topic;
  std::optional<std::variant<std::string, std::int64_t>> key;
  std::optional<stepd::JsonText> body;
  std::optional<OutgoingHeaders> headers;
  std::optional<bool> tombstone;
  std::optional<BodyEncoding> body_encoding;
};
BOOST_DESCRIBE_STRUCT(ToKafka, (), (broker, topic, key, body, headers, tombstone, body_encoding))

/// A number is sent as its decimal digits, so that 7 and "7" reach the same partition.
[[nodiscard]] std::string key_of(const ToKafka& target) {
  if (!target.key) return {};
  const auto* number = std::get_if<std::int64_t>(&*target.key);
  return number != nullptr ? std::to_string(*number) : std::get<std::string>(*target.key);
}

void check_record(const ToKafka& target) {
  const auto refuse = [](const std::string& reason) { throw stepd::Refused{"bad_record", reason}; };
  constexpr std::string_view letters =
      "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
  if (target.topic.empty() || target.topic.size() > 249 ||
      target.topic.find_first_not_of(letters) != std::string::npos) {
    refuse("\"" + target.topic + "\" is no Kafka topic: use 1 to 249 letters, digits, ., _ and -");
  }
  if (!target.tombstone.value_or(false)) {
    if (!target.body) refuse("the record has no body: give one, or set tombstone to true");
  } else if (target.body || key_of(target).empty()) {
    refuse("a tombstone deletes a key: give it a key and no body");
  }
}

[[nodiscard]] Outgoing outgoing_of(const ToKafka& target) {
  check_record(target);
  Outgoing message = outgoing(target.body.value_or(stepd::JsonText{"\"\""}), target.body_encoding,
                              key_of(target), target.headers);
  for (const auto& [name, value] : message.headers) {
    if (name.find('\0') != std::string::npos) refuse_header(name, "its name has a zero byte");
  }
  message.to = target.topic;
  message.is_tombstone = !target.body;
  return message;
}

}  // namespace

// NOLINTNEXTLINE(bugprone-throwing-static-initialization): Only its two schemes are allocated.
const Driver kafka{
    .kind = Kind::kafka,
    .plugin = "kafka",
    .address = "kafka://user@host:9092,host:9092",
    .schemes = {"kafka", "kafkas"},
    .open_sender = [](const Broker& broker, const Patience& patience) -> std::unique_ptr<Sender> {
      return std::make_unique<KafkaSender>(broker, patience);
    },
    .open_receiver = &open_kafka_receiver,
    .describe_publish =
        [](stepd::Plugin& plugin, const SharedBrokers& brokers) {
          describe_publish_to<ToKafka>(plugin, brokers);
        },
    .check_url = [](std::string_view url) { static_cast<void>(kafka_settings_in(url)); }};

}  // namespace brokers
