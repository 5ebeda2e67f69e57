#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "plugins/brokers/connection.hpp"

/// Turns the bytes of a received message into a body, by the format of its source (M29).
namespace brokers {

/// Publishes a JSON text as the body. Returns false if it is invalid, or the host does not keep it.
using TryBody = std::function<bool(std::string_view json)>;

/// Tries the bodies that the format allows for the message. Returns false if none was taken.
[[nodiscard]] bool publish_in_format(const Incoming& message, Format format,
                                     const TryBody& try_body);

/// Adds the headers `schema_id` and `message_indexes` to a message in Confluent's framing.
void add_registry_headers(Incoming& message, Format format);

/// Names what a stated format expects, such as "UTF-8 text". It is empty if any bytes fit.
[[nodiscard]] std::string_view expected_by(Format format);

}  // namespace brokers
