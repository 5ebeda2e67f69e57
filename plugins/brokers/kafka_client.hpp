#pragma once

#include <librdkafka/rdkafka.h>

#include <chrono>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "plugins/brokers/connection.hpp"

namespace brokers {

struct KafkaFree {
  /// Waits at most half a second. The destruction then continues in the background.
  void operator()(rd_kafka_t* client) const;
  void operator()(rd_kafka_conf_t* settings) const { rd_kafka_conf_destroy(settings); }
  void operator()(rd_kafka_error_t* error) const { rd_kafka_error_destroy(error); }
  void operator()(rd_kafka_event_t* event) const { rd_kafka_event_destroy(event); }
  void operator()(rd_kafka_headers_t* headers) const { rd_kafka_headers_destroy(headers); }
  void operator()(rd_kafka_message_t* record) const { rd_kafka_message_destroy(record); }
  void operator()(const rd_kafka_metadata_t* found) const { rd_kafka_metadata_destroy(found); }
  void operator()(rd_kafka_queue_t* queue) const { rd_kafka_queue_destroy(queue); }
  void operator()(rd_kafka_topic_t* topic) const { rd_kafka_topic_destroy(topic); }
  void operator()(rd_kafka_topic_partition_list_t* list) const {
    rd_kafka_topic_partition_list_destroy(list);
  }
};
template <class Object>
using KafkaOwned = std::unique_ptr<Object, KafkaFree>;

/// Values under the names of librdkafka's CONFIGURATION.md.
using KafkaSettings = std::map<std::string, std::string>;

/// Reads kafka://USER@HOST:PORT,HOST:PORT?OPTIONS. Throws std::invalid_argument.
[[nodiscard]] KafkaSettings kafka_settings_in(std::string_view url);

/// A producer or consumer of librdkafka that has logged in to a cluster. One thread at a time may
/// use it.
class KafkaClient {
 public:
  /// Throws BrokerError if no broker accepts the client in time.
  KafkaClient(rd_kafka_type_t type, const Broker& broker, const Patience& patience,
              KafkaSettings settings);
  KafkaClient(const KafkaClient&) = delete;
  KafkaClient& operator=(const KafkaClient&) = delete;

  [[nodiscard]] rd_kafka_t* get() const { return client_.get(); }
  /// The time for one request, in milliseconds.
  [[nodiscard]] int timeout() const { return static_cast<int>(answer_.count()); }
  /// Says whether the client has ever lost all connections, or has had a fatal error.
  [[nodiscard]] bool has_failed() const;
  /// Describes the error. A timeout gets the latest connection error as its likely cause.
  [[nodiscard]] std::string explain(rd_kafka_resp_err_t error) const;
  /// Throws BrokerError, which says that `action` has failed, unless `error` means success.
  void require(rd_kafka_resp_err_t error, const std::string& action) const;

 private:
  /// The errors that the library has reported since the client was created.
  struct Errors {
    std::string latest{};
    bool is_rejected = false;  // The login or the TLS handshake has failed.
    bool has_failed = false;
  };

  static void note_error(rd_kafka_t* client, int error, const char* reason, void* errors);
  void wait_for_login(std::chrono::milliseconds wait, int stop);

  std::chrono::milliseconds answer_;
  std::unique_ptr<Errors> errors_ = std::make_unique<Errors>();
  KafkaOwned<rd_kafka_t> client_;
};

}  // namespace brokers
