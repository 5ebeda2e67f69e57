#pragma once

#include <boost/describe.hpp>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace brokers {

/// How the bytes of a source's messages become their bodies (M29).
enum class Format : std::uint8_t { guessed, json, text, bytes, confluent, confluent_protobuf };
BOOST_DESCRIBE_ENUM(Format, guessed, json, text, bytes, confluent, confluent_protobuf)

/// What the configuration states about a source, besides its type.
struct SourceOptions {
  Format format = Format::guessed;
  /// The first read of a Kafka topic starts at its end, or at this time (M31).
  bool starts_at_end = false;
  std::int64_t start_unix_ms = 0;
};
BOOST_DESCRIBE_STRUCT(SourceOptions, (), (format, starts_at_end, start_unix_ms))

/// A broker as the operator has configured it.
struct Broker {
  std::string name;
  std::string url;
  std::string password_file;  // read at each connect, as is the next
  std::string password_env;
  std::string client;                // what stepd calls itself there: the same after a restart
  std::vector<std::string> tenants;  // that may name it
  /// What comes from where, as messages of which type. `{tenant}` in a source stands for each
  /// tenant; what a source without it has is the first one's.
  std::map<std::string, std::string> receive;
  std::map<std::string, SourceOptions> options{};  // Its keys are among those of `receive`.
};
BOOST_DESCRIBE_STRUCT(Broker, (),
                      (name, url, password_file, password_env, client, tenants, receive, options))

struct Settings {
  std::vector<Broker> brokers;
};
BOOST_DESCRIBE_STRUCT(Settings, (), (brokers))

/// Nothing: none of this name is the tenant's.
[[nodiscard]] const Broker* find_broker(const Settings& settings, std::string_view name,
                                        std::string_view tenant);

/// A source of one tenant, as it is configured.
struct Source {
  const Broker& broker;
  std::string type;  // Its messages are published as this type.
  SourceOptions options;
};

/// Throws stepd::Refused if the tenant does not receive from this source.
[[nodiscard]] Source find_source(const Settings& settings, const std::string& broker,
                                 const std::string& source, const std::string& tenant);

/// Empty where none is configured. Throws BrokerError when it cannot be read.
[[nodiscard]] std::string password_of(const Broker& broker);

}  // namespace brokers
