#include "host/core/definition/reference.hpp"

#include <boost/json/value.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "base/json/secret_name.hpp"

namespace stepd::engine {
namespace {

namespace json = boost::json;

bool needs_search(const json::value& value) {
  const json::string* string = value.if_string();
  return string ? string->find("${") != json::string::npos : value.is_structured();
}

/// Finds references in a value that is about to be accepted.
class ReferenceSearch {
 public:
  explicit ReferenceSearch(bool with_expressions) : with_expressions_(with_expressions) {}

  void in(const json::value& value, const std::string& pointer) {
    if (const json::array* array = value.if_array()) {
      std::size_t index = 0;
      for (const json::value& element : *array) {
        if (needs_search(element)) in(element, text::pointer_to(pointer, index));
        ++index;
      }
    } else if (const json::object* object = value.if_object()) {
      in_object(*object, pointer);
    } else if (const json::string* string = value.if_string()) {
      in_string({string->data(), string->size()}, pointer);
    }
  }

  References references() && { return std::move(references_); }

 private:
  void in_string(std::string_view rest, const std::string& pointer) {
    constexpr std::string_view letters =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";
    std::vector<Reference>& found = references_.placeholders;
    while (found.size() < text::problems_max) {
      const std::size_t at = rest.find_first_not_of("${ ", rest.find("${"));
      if (at == std::string_view::npos) return;
      rest.remove_prefix(at);
      // The variable may be the argument of a function, as in ${url_encode(args.id)}.
      for (std::size_t end = 0;
           (end = rest.find_first_not_of(letters)) < rest.size() && rest[end] == '(';) {
        rest.remove_prefix(end + 1);
      }
      found.push_back({pointer, std::string(rest.substr(0, rest.find_first_not_of(letters)))});
    }
  }

  void in_object(const json::object& object, const std::string& pointer) {
    if (const json::value* target = object.if_contains("$ref")) {
      return reference(object, *target, pointer);
    }
    if (object.contains("$literal")) {
      if (object.size() != 1) refuse(pointer, "\"$literal\" must be the only field of its object");
      return;
    }
    if (expression(object, "$cel", pointer) || expression(object, "$text", pointer)) return;
    if (const auto name = text::named_secret(object)) {
      references_.secrets.push_back({pointer, std::string(*name)});
    }
    for (const auto& [key, member] : object) {
      if (!needs_search(member)) continue;
      in(member, text::pointer_to(pointer, std::string_view(key.data(), key.size())));
    }
  }

  void reference(const json::object& object, const json::value& target,
                 const std::string& pointer) {
    const json::value* fallback = object.if_contains("$default");
    if (object.size() != (fallback ? 2U : 1U)) {
      return refuse(pointer,
                    "\"$ref\" must be the only field of its object, apart from \"$default\"; to "
                    "pass the object through as it is, write {\"$literal\": {…}}");
    }
    if (!target.is_string()) return refuse(pointer, "\"$ref\" must be a string: a JSON pointer");
    const json::string& text = target.get_string();
    if (!text::pointer_tokens(text)) {
      return refuse(pointer,
                    text::in_quotes(text) +
                        " is not a JSON pointer (RFC 6901): write \"/args/NAME\" or "
                        "\"/steps/STEP/output/NAME\", with ~1 for / and ~0 for ~ in names");
    }
    references_.found.push_back({pointer, std::string(text), fallback != nullptr});
    if (!fallback) return;
    const std::size_t secrets = references_.secrets.size();
    in(*fallback, text::pointer_to(pointer, "$default"));
    if (references_.secrets.size() == secrets) return;
    references_.secrets.resize(secrets);
    refuse(pointer, "\"$default\" cannot hold a secret; use two steps with if and else");
  }

  /// False if the object is no expression of this kind.
  bool expression(const json::object& object, const std::string& key, const std::string& pointer) {
    const json::value* source = object.if_contains(key);
    if (!source) return false;
    if (object.size() == 1 && source->is_string()) {
      references_.expressions.push_back(
          {pointer, std::string(source->get_string()), key == "$text"});
      return true;
    }
    if (!with_expressions_) return false;
    refuse(pointer, text::in_quotes(key) +
                        " must be a string and the only field of its object; in YAML, put the "
                        "expression in quotes; to pass the object "
                        "through as it is, write {\"$literal\": {…}}");
    return true;
  }

  void refuse(const std::string& pointer, std::string message) {
    references_.problems.push_back({"bad_reference", pointer, std::move(message)});
  }

  bool with_expressions_;
  References references_;
};

}  // namespace

References references_in(const json::value& value, bool with_expressions) {
  ReferenceSearch search(with_expressions);
  search.in(value, "");
  return std::move(search).references();
}

text::Problem placeholder_warning(const Reference& placeholder, const std::string& pointer) {
  return {"placeholder_in_string", pointer + placeholder.pointer,
          "has ${" + placeholder.target +
              R"(…} in a plain string; to fill it in, write {"$text": "…"}; to keep it, write )"
              R"({"$literal": "…"})"};
}

}  // namespace stepd::engine
