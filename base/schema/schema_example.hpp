#pragma once

#include <boost/json/value.hpp>
#include <string>

namespace stepd::text {

/// The part of a JSON Schema that is about the member or element `token`; empty where it says
/// nothing. `root` holds what `$ref`s of the schema point at.
[[nodiscard]] const boost::json::object& schema_of_child(const boost::json::object& schema,
                                                         const boost::json::object& root,
                                                         const std::string& token);

/// What stands where the schema names no value.
enum class Filling {
  sample,  // something of the type that fits its bounds, to be called with
  blank,   // "", 0, false: for a person to fill in
};

/// A value that fits the schema, as far as a guess can: what is required, with its default, its
/// first choice or a filling.
[[nodiscard]] boost::json::value example_value(const boost::json::object& schema,
                                               const boost::json::object& root,
                                               Filling filling = Filling::sample);

}  // namespace stepd::text
