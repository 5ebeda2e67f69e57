#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "plugins/brokers/kafka_client.hpp"
#include "plugins/brokers/kafka_receiver.hpp"
#include "plugins/brokers/steps.hpp"

namespace brokers {
namespace {

[[nodiscard]] KafkaSettings producer_settings(const Patience& patience) {
  return {{"enable.idempotence", "true"},  // This implies acks=all.
          {"partitioner", "murmur2_random"},
          {"linger.ms", "1"},
          {"message.timeout.ms", std::to_string(std::max<long>(patience.answer.count(), 2))},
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

class KafkaSender final : public Sender {
 public:
  KafkaSender(const Broker& broker, const Patience& patience)
      : client_{RD_KAFKA_PRODUCER, broker, patience, producer_settings(patience)} {}

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    results_.assign(messages.size(), RD_KAFKA_RESP_ERR__MSG_TIMED_OUT);
    const auto unusable = look_up_topics(messages);
    for (std::size_t at = 0; at < messages.size(); ++at) {
      if (const auto found = unusable.find(messages[at]->to); found != unusable.end()) {
        results_[at] = found->second;
      } else {
        produce(*messages[at], results_[at]);
      }
    }
    // A record that is still on its way keeps its initial result, and ends with this producer.
    static_cast<void>(rd_kafka_flush(client_.get(), client_.timeout()));
    std::vector<Refusal> refusals(messages.size());
    for (std::size_t at = 0; at < messages.size(); ++at) {
      const rd_kafka_resp_err_t error = results_[at];
      if (error == RD_KAFKA_RESP_ERR_NO_ERROR) continue;
      const Trouble trouble = trouble_of(error, std::ranges::count(results_, error) == 1);
      is_stale_ = is_stale_ || trouble == Trouble::lost;
      known_topics_.erase(messages[at]->to);
      refusals[at].emplace(trouble, "topic " + messages[at]->to + ": " + client_.explain(error));
    }
    return refusals;
  }
  [[nodiscard]] bool is_usable() const override { return !is_stale_ && !client_.has_failed(); }
  /// The constructor has already logged in and read the cluster's metadata.
  void check() override {}

 private:
  /// Returns the error of each topic that is missing or forbidden. By itself, the library takes a
  /// second to fail a record for such a topic, and then remembers the error for minutes.
  [[nodiscard]] std::map<std::string, rd_kafka_resp_err_t> look_up_topics(
      const std::vector<const Outgoing*>& messages) {
    std::map<std::string, rd_kafka_resp_err_t> unusable;
    for (const Outgoing* message : messages) {
      const std::string& name = message->to;
      if (known_topics_.contains(name) || unusable.contains(name)) continue;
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

  std::vector<rd_kafka_resp_err_t> results_;  // The client's delivery reports write these.
  KafkaClient client_;
  std::set<std::string> known_topics_;
  bool is_stale_ = false;  // A late delivery report would write another record's result.
};

struct ToKafka {
  std::string broker;
  std::string topic;
  std::optional<std::string> key;
  std::optional<stepd::JsonText> body;
  std::optional<OutgoingHeaders> headers;
  std::optional<bool> tombstone;
};
BOOST_DESCRIBE_STRUCT(ToKafka, (), (broker, topic, key, body, headers, tombstone))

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
  } else if (target.body || target.key.value_or("").empty()) {
    refuse("a tombstone deletes a key: give it a key and no body");
  }
}

[[nodiscard]] Outgoing outgoing_of(const ToKafka& target) {
  check_record(target);
  Outgoing message =
      outgoing(target.body.value_or(stepd::JsonText{"\"\""}), target.key, target.headers);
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
