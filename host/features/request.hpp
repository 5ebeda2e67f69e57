#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/http/body.hpp"
#include "base/http/head.hpp"
#include "host/operations/field_types.hpp"

namespace stepd::http {

/// The parameters behind the question mark. What the operation does not take is refused, so that a
/// mistyped filter does not go unnoticed; likewise what stands there twice, is needed and absent,
/// or is not as the table of operations says.
class Query {
 public:
  Query(std::string_view text, const operations::Operation& operation);

  [[nodiscard]] std::optional<std::string> one(std::string_view name) const;
  [[nodiscard]] std::vector<std::string> all(std::string_view name) const;
  /// The table's default where it is absent.
  [[nodiscard]] std::optional<std::uint64_t> number(std::string_view name) const;
  [[nodiscard]] std::optional<bool> truth(std::string_view name) const;

  /// These fill the fields of a typed request.
  void read(std::string_view name, std::optional<std::string>& field) const { field = one(name); }
  void read(std::string_view name, std::string& field) const { field = one(name).value_or(""); }
  void read(std::string_view name, std::vector<std::string>& field) const { field = all(name); }
  void read(std::string_view name, std::optional<bool>& field) const { field = truth(name); }
  void read(std::string_view name, std::uint64_t& field) const { field = number(name).value_or(0); }
  void read(std::string_view name, std::optional<std::uint64_t>& field) const {
    field = number(name);
  }

 private:
  struct Parameter {
    std::string name;
    std::string value;
  };
  void take(Parameter parameter);

  const operations::Operation& operation_;
  std::vector<Parameter> given_;
};

/// Undoes percent-encoding; refuses what is not encoded properly.
[[nodiscard]] std::string percent_decoded(std::string_view text);
/// Like `percent_decoded`, for a query or a form, where a plus sign is a space.
[[nodiscard]] std::string form_decoded(std::string_view text);

/// A request as it has arrived. Only the functions of `raw` operations get it.
struct Request : api::Target {
  const Head& head;
  Body& body;
  Query query;
};

}  // namespace stepd::http
