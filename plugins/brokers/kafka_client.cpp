#include "plugins/brokers/kafka_client.hpp"

#include <algorithm>
#include <array>
#include <future>
#include <stdexcept>
#include <system_error>
#include <thread>
#include <utility>

#include "plugins/brokers/url.hpp"

namespace brokers {
namespace {

/// Removes the text up to the next separator, and returns it.
[[nodiscard]] std::string_view take_until(std::string_view& text, char separator) {
  const std::string_view part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(part.size() + 1, text.size()));
  return part;
}

void read_option(KafkaSettings& settings, std::string_view option) {
  const std::map<std::string_view, std::string> keys{{"sasl", "sasl.mechanism"},
                                                     {"ssl_ca", "ssl.ca.location"},
                                                     {"ssl_cert", "ssl.certificate.location"},
                                                     {"ssl_key", "ssl.key.location"}};
  const std::string name{take_until(option, '=')};
  if (!keys.contains(name)) {
    throw std::invalid_argument{"has the option " + name +
                                ", and known are sasl, ssl_ca, ssl_cert and ssl_key"};
  }
  const std::string value = percent_decoded(option);
  if (name != "sasl" && !settings.at("security.protocol").ends_with("ssl")) {
    throw std::invalid_argument{"has the option " + name + ", which needs kafkas://"};
  }
  if (name == "sasl" && !settings.contains("sasl.username")) {
    throw std::invalid_argument{"has the option sasl, but no user"};
  }
  if (name == "sasl" && value != "PLAIN" && value != "SCRAM-SHA-256" && value != "SCRAM-SHA-512") {
    throw std::invalid_argument{"has the SASL mechanism " + value +
                                ", and known are PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512"};
  }
  settings[keys.at(name)] = value;
}

[[nodiscard]] KafkaSettings login_settings(const Broker& broker) {
  KafkaSettings settings = kafka_settings_in(broker.url);
  const std::string password = password_of(broker);
  if (settings.contains("sasl.username") == password.empty()) {
    throw BrokerError{Trouble::unreachable,
                      "SASL needs both a user in the url, and password_file or password_env"};
  }
  if (!password.empty()) settings["sasl.password"] = password;
  return settings;
}

}  // namespace

/// The library waits for a pending commit and for a name lookup. It calls no callback meanwhile.
void KafkaFree::operator()(rd_kafka_t* client) const {
  const auto destroy = [client] {
    rd_kafka_destroy_flags(client, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
  };
  try {
    std::packaged_task<void()> task{destroy};
    const std::future<void> done = task.get_future();
    std::thread thread{std::move(task)};
    if (done.wait_for(std::chrono::milliseconds{500}) == std::future_status::ready) {
      thread.join();
    } else {
      thread.detach();
    }
  } catch (const std::system_error&) {
    destroy();  // No thread could be started.
  }
}

KafkaSettings kafka_settings_in(std::string_view url) {
  const std::string scheme{take_until(url, '/')};
  if ((scheme != "kafka:" && scheme != "kafkas:") || !url.starts_with('/')) {
    throw std::invalid_argument{"does not begin with kafka:// or kafkas://"};
  }
  url.remove_prefix(1);
  std::string_view hosts = take_until(url, '?');
  // The user is parsed first, so that no error quotes a part of a password.
  const std::size_t user_end = hosts.rfind('@') + 1;
  const std::string user = Url::from("://" + std::string{hosts.substr(0, user_end)} + "host").user;
  hosts.remove_prefix(user_end);
  std::string servers;
  do {
    const Url one = Url::from("://" + std::string{take_until(hosts, ',')});
    if (!one.path.empty()) throw std::invalid_argument{"has a path"};
    servers += servers.empty() ? "" : ",";
    servers += one.host.find(':') == std::string::npos ? one.host : "[" + one.host + "]";
    servers += ":" + std::to_string(one.port == 0 ? 9092 : one.port);
  } while (!hosts.empty());
  const std::string transport = scheme == "kafkas:" ? "ssl" : "plaintext";
  KafkaSettings settings{{"bootstrap.servers", servers},
                         {"security.protocol", user.empty() ? transport : "sasl_" + transport}};
  if (!user.empty()) settings.insert({{"sasl.username", user}, {"sasl.mechanism", "PLAIN"}});
  while (!url.empty()) read_option(settings, take_until(url, '&'));
  return settings;
}

KafkaClient::KafkaClient(rd_kafka_type_t type, const Broker& broker, const Patience& patience,
                         KafkaSettings settings)
    : answer_{patience.answer} {
  settings.merge(login_settings(broker));
  settings.insert({{"client.id", broker.client},
                   {"allow.auto.create.topics", "false"},
                   {"reconnect.backoff.max.ms", "1000"},
                   {"socket.keepalive.enable", "true"},
                   {"socket.nagle.disable", "true"},
                   {"ssl.endpoint.identification.algorithm", "https"}});
  KafkaOwned<rd_kafka_conf_t> made{rd_kafka_conf_new()};
  std::array<char, 512> reason{};
  for (const auto& [name, value] : settings) {
    if (rd_kafka_conf_set(made.get(), name.c_str(), value.c_str(), reason.data(), reason.size()) !=
        RD_KAFKA_CONF_OK) {
      throw BrokerError{Trouble::unreachable, reason.data()};
    }
  }
  rd_kafka_conf_set_log_cb(made.get(), nullptr);
  rd_kafka_conf_set_opaque(made.get(), errors_.get());
  rd_kafka_conf_set_error_cb(made.get(), &note_error);
  if (type == RD_KAFKA_PRODUCER) {
    // The sender passes the place for each record's result with the record.
    rd_kafka_conf_set_dr_msg_cb(made.get(), [](rd_kafka_t*, const rd_kafka_message_t* sent, void*) {
      *static_cast<rd_kafka_resp_err_t*>(sent->_private) = sent->err;
    });
  }
  rd_kafka_conf_t* const passed = made.release();  // Only a successful call takes it over.
  client_.reset(rd_kafka_new(type, passed, reason.data(), reason.size()));
  if (!client_) {
    made.reset(passed);
    throw BrokerError{Trouble::unreachable, reason.data()};
  }
  wait_for_login(patience.connect, patience.stop);
}

/// A refused connection does not end the wait, because a host may have further addresses.
void KafkaClient::wait_for_login(std::chrono::milliseconds wait, int stop) {
  const auto until = std::chrono::steady_clock::now() + wait;
  while (!errors_->is_rejected && std::chrono::steady_clock::now() < until &&
         !is_asked_to_stop(stop)) {
    char* const cluster = rd_kafka_clusterid(get(), 50);
    const bool is_logged_in = cluster != nullptr;
    rd_kafka_mem_free(get(), cluster);
    rd_kafka_poll(get(), is_logged_in ? 0 : 1);
    if (!is_logged_in) continue;
    *errors_ = {};
    return;
  }
  throw BrokerError{Trouble::unreachable,
                    errors_->latest.empty() ? "it does not answer in time" : errors_->latest};
}

void KafkaClient::note_error(rd_kafka_t*, int error, const char* reason, void* errors) {
  Errors& noted = *static_cast<Errors*>(errors);
  const bool is_down = error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
  noted.has_failed |= is_down || error == RD_KAFKA_RESP_ERR__FATAL;
  if (is_down || noted.is_rejected) return;
  noted.is_rejected = error == RD_KAFKA_RESP_ERR__AUTHENTICATION || error == RD_KAFKA_RESP_ERR__SSL;
  noted.latest = reason;
  // Earlier versions repeat the client's nonce (librdkafka's pull request 4895).
  if (noted.latest.find("mechanism SCRAM") != std::string::npos &&
      rd_kafka_version() < 0x02060100) {
    noted.latest += "; Kafka 4 also refuses the right password with SCRAM and librdkafka " +
                    std::string{rd_kafka_version_str()} + ": use PLAIN, or librdkafka 2.6.1";
  }
}

bool KafkaClient::has_failed() const {
  rd_kafka_poll(get(), 0);
  return errors_->has_failed;
}

std::string KafkaClient::explain(rd_kafka_resp_err_t error) const {
  rd_kafka_poll(get(), 0);
  const bool is_timeout =
      error == RD_KAFKA_RESP_ERR__TIMED_OUT || error == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT ||
      error == RD_KAFKA_RESP_ERR__TRANSPORT || error == RD_KAFKA_RESP_ERR__WAIT_COORD;
  const std::string text = rd_kafka_err2str(error);
  return is_timeout && !errors_->latest.empty() ? text + ", after " + errors_->latest : text;
}

void KafkaClient::require(rd_kafka_resp_err_t error, const std::string& action) const {
  if (error == RD_KAFKA_RESP_ERR_NO_ERROR) return;
  throw BrokerError{Trouble::lost, "stepd cannot " + action + ": " + explain(error)};
}

}  // namespace brokers
