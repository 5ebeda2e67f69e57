#pragma once

#include <bson/bson.h>

#include <boost/json/value.hpp>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace mongodb {

template <auto destroy>
struct Destroy {
  template <class Handle>
  void operator()(Handle* handle) const {
    destroy(handle);
  }
};
/// g++ warns about the alignment attribute of `bson_t` as a template argument.
using Bson = std::unique_ptr<_bson_t, Destroy<&bson_destroy>>;

/// Parses Extended JSON. Throws databases::SqlError.
[[nodiscard]] Bson bson_of(std::string_view json);
/// The field's value in relaxed Extended JSON. Throws databases::SqlError.
[[nodiscard]] boost::json::value json_of(const bson_iter_t& field);

/// Keeps the alignment of `bson_iter_t`, which it would lose as a template argument.
struct Field {
  bson_iter_t position;
};

/// These take a path with dots, such as "writeErrors.0.code".
[[nodiscard]] std::optional<Field> field_at(const bson_t& document, const char* path);
/// 0 if there is no number.
[[nodiscard]] std::int64_t number_at(const bson_t& document, const char* path);
/// Empty if there is no string.
[[nodiscard]] std::string string_at(const bson_t& document, const char* path);

}  // namespace mongodb
