#pragma once

#include <concepts>
#include <cstdint>
#include <stdexcept>
#include <string>
#include <utility>
#include <vector>

#include "base/json/json_text.hpp"
#include "host/operations/operations.hpp"

/// The types of the fields in the generated structs of `types.hpp`.
namespace stepd::api {

/// A whole number. It converts from every integer type, so that a count can initialise a field.
struct Integer {
  Integer() = default;
  template <std::integral T>
  requires(!std::same_as<T, bool>)
      // NOLINTNEXTLINE(google-explicit-constructor)
      Integer(T number)
      : value(static_cast<std::int64_t>(number)) {}
  // NOLINTNEXTLINE(google-explicit-constructor)
  operator std::int64_t() const { return value; }

  std::int64_t value = 0;
};

/// A value without a schema stays text, so its numbers keep their digits. An empty one is written
/// as null in a required field, and is left out otherwise.
using Json = text::JsonText;

/// An object whose keys are data. It keeps their order.
template <class T>
using Map = std::vector<std::pair<std::string, T>>;

/// What every request is about.
struct Target {
  const operations::Operation& operation;
  std::string tenant;
  std::string subject;           // This stands for the {…} of the operation's path.
  bool names_tenant = false;     // The request has the header X-Stepd-Tenant.
  std::string_view body_text{};  // It is as it was sent, and valid until the function returns.
};

/// The response of an operation that has several statuses, such as 201 for something new.
template <class Body>
struct WithStatus {
  int status = 200;
  Body body{};
};

/// Reading throws this if an integer's field has another number.
struct NotWhole : std::runtime_error {
  explicit NotWhole(const std::string& name)
      : std::runtime_error("the field " + name + " is not a whole number"), field(name) {}
  std::string field;
};

}  // namespace stepd::api
