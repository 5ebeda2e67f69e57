/// Makes each type that has nlohmann's `to_json` and `from_json` usable in arguments and outputs.
/// Include it before the first step that uses one. A `nlohmann::json` itself needs no header.
#pragma once

#include <nlohmann/json.hpp>
#include <stepd/described.hpp>

namespace stepd {
namespace detail {

/// A description goes first, because stored jobs have the described form.
template <class T>
concept NlohmannConverts =
    !BuiltInForm<T> && !FilePath<T> && !NlohmannJson<T> && !HasValueFrom<T> && !HasValueTo<T> &&
    !HasTryValueTo<T> && requires(nlohmann::json & json, T& value) {
  to_json(json, value);
  json.template get<T>();
};

template <class T>
struct ConversionByNlohmann {
  static nlohmann::json to_json(const T& value) { return value; }
  static T from_json(const nlohmann::json& json) { return json.template get<T>(); }
};

}  // namespace detail

/// Such a type is any JSON, unless its `json_schema` says more.
template <detail::NlohmannConverts T>
struct Conversion<T> : detail::ConversionByNlohmann<T> {};

}  // namespace stepd
