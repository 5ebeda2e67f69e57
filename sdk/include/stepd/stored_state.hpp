#pragma once

#include <boost/json/object.hpp>
#include <concepts>
#include <exception>
#include <stdexcept>
#include <stepd/json_text.hpp>
#include <string>
#include <utility>

/// What a plugin and a client both know of the class whose members are an instance's state.
namespace stepd::detail {

/// Returns the JSON from which a stored state is read: what the class's `migrate` makes of it.
template <class State>
[[nodiscard]] std::string migrated_state(std::string stored) {
  constexpr bool migrates = requires(boost::json::object json) {
    { State::migrate(std::move(json)) } -> std::convertible_to<boost::json::object>;
  };
  static_assert(
      migrates || !requires { &State::migrate; },
      "stepd: migrate is static boost::json::object migrate(boost::json::object stored)");
  if constexpr (migrates) {
    boost::json::value json = JsonText(stored).value();
    try {
      return text_of_value(boost::json::object(State::migrate(std::move(json.as_object()))));
    } catch (const std::exception& error) {
      throw std::runtime_error(std::string("migrate has failed: ") + error.what());
    }
  } else {
    return stored;
  }
}

}  // namespace stepd::detail
