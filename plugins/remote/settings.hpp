#pragma once

#include <boost/describe.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace remote {

/// Absent members are the host's default.
struct RetrySettings {
  std::optional<std::uint32_t> attempts_max;
  std::optional<std::chrono::milliseconds> initial;
  std::optional<std::chrono::milliseconds> max;
  std::optional<double> multiplier;
  std::optional<double> jitter;
};
BOOST_DESCRIBE_STRUCT(RetrySettings, (), (attempts_max, initial, max, multiplier, jitter))

/// One step type: who serves it, and what the daemon is to know of it.
struct StepSettings {
  std::string url;
  std::string token;            // sent as a bearer token; empty: none
  bool compensate = false;      // the server can undo it
  bool probe = false;           // the server knows whether a call took effect
  bool not_repeatable = false;  // the server does not heed the idempotency key
  std::chrono::milliseconds timeout = std::chrono::seconds{30};  // of one call
  std::string title;
  std::string description;
  std::optional<boost::json::object> args_schema;    // absent: any object
  std::optional<boost::json::object> output_schema;  // absent: anything
  RetrySettings retry;
  std::optional<boost::json::value> read_only;  // a boolean, or {"method": ["GET"]}
};
BOOST_DESCRIBE_STRUCT(StepSettings, (),
                      (url, token, compensate, probe, not_repeatable, timeout, title, description,
                       args_schema, output_schema, retry, read_only))

/// A server that describes its own step types.
struct ServerSettings {
  std::string url;
  std::string token;  // sent as a bearer token; empty: none
};
BOOST_DESCRIBE_STRUCT(ServerSettings, (), (url, token))

/// What the operator may set.
struct Settings {
  std::map<std::string, StepSettings> steps;      // by type: "shop.charge"
  std::map<std::string, ServerSettings> servers;  // by the first word of their types: "shop"
  std::string ca_file;  // PEM; empty: the system's certificate authorities
  std::int64_t body_bytes_max = std::int64_t{64} << 20U;  // of an answer
};
BOOST_DESCRIBE_STRUCT(Settings, (), (steps, servers, ca_file, body_bytes_max))

}  // namespace remote
