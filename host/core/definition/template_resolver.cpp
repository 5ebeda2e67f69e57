#include <algorithm>
#include <forward_list>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "base/json/json_check.hpp"
#include "base/json/json_children.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "host/core/definition/document.hpp"

namespace stepd::engine {
namespace {

/// What a reference points at, or why nothing is there.
using Target = std::variant<std::string, Error>;

Error unresolved(std::string_view target, const std::string& why) {
  return {.code = "unresolved_reference",
          .message = "the reference " + text::in_quotes(target) + " cannot be resolved: " + why};
}

/// The cursor stands before the value of a first member `$default`.
bool is_followed_by_reference(text::JsonCursor cursor) {
  cursor.take();
  return cursor.more() && text::stands_for(cursor.key(), "$ref");
}

/// Copies a template and puts in what its references and expressions yield, text for text.
class Resolver {
 public:
  Resolver(const Document& document, std::size_t bytes_max)
      : document_(document), bytes_max_(bytes_max) {
    for (const SyntaxSite& site : document.sites) sites_.emplace(site.json.data(), &site);
  }

  Resolution resolved(std::string_view json) && {
    text::JsonCursor cursor(json);
    if (!copy(cursor)) return std::move(error_).value_or(Error{});
    if (whole_size(text_) > bytes_max_) return too_large();
    return text::JsonText(std::move(text_));
  }

 private:
  // All of these are false once something could not be resolved.
  [[nodiscard]] bool copy(text::JsonCursor& cursor);
  [[nodiscard]] bool copy_object(text::JsonCursor& cursor);
  [[nodiscard]] bool copy_array(text::JsonCursor& cursor);
  [[nodiscard]] bool copy_site(const SyntaxSite& site);
  [[nodiscard]] bool put(std::string_view text);
  [[nodiscard]] bool put_result(Resolution result);
  /// Absent if the object, whose first key has been read, is plain data.
  [[nodiscard]] std::optional<bool> put_special(std::string_view key, text::JsonCursor& cursor);
  [[nodiscard]] bool put_reference(std::string_view key, text::JsonCursor& cursor);

  [[nodiscard]] Target find(std::string_view target);
  [[nodiscard]] Target find_in_step(std::string_view target,
                                    const std::vector<std::string>& tokens);
  [[nodiscard]] Target part_of(std::string_view target, std::string_view value,
                               std::span<const std::string> tokens, const std::string& of);
  [[nodiscard]] Error too_large() const {
    return {.code = "too_large",
            .message = "with its references resolved it has more than " +
                       std::to_string(bytes_max_) + " bytes, the limit"};
  }

  bool fail(Error error) {
    error_ = std::move(error);
    return false;
  }

  const Document& document_;
  std::size_t bytes_max_;
  std::map<const char*, const SyntaxSite*> sites_;
  std::forward_list<std::string> opened_;  // `children_` points into these parts.
  text::JsonChildren children_;
  std::string job_;  // buffers of the document's variables
  std::string tenant_;
  std::string text_;
  std::optional<Error> error_;
};

bool Resolver::copy(text::JsonCursor& cursor) {
  const auto site = sites_.find(cursor.position());
  if (site != sites_.end()) {
    cursor.take();
    return copy_site(*site->second);
  }
  switch (cursor.kind()) {
    case text::JsonCursor::Kind::object:
      return copy_object(cursor);
    case text::JsonCursor::Kind::array:
      return copy_array(cursor);
    default:
      return put(cursor.take());
  }
}

bool Resolver::copy_site(const SyntaxSite& site) {
  if (!site.is_filter_value && document_.job.expressions) {
    const auto [pattern, cel] = text::fields_named(site.json, "$text", "$cel");
    return put_result(cel.empty() ? evaluate_text(text::unquoted(pattern), document_, site.syntax)
                                  : evaluate(text::unquoted(cel), document_, site.syntax));
  }
  const std::size_t start = text_.size();
  text::JsonCursor cursor(site.json);
  if (!copy_object(cursor)) return false;
  if (!site.is_filter_value) return true;
  auto error = operator_error(site, std::string_view(text_).substr(start));
  return !error || fail(*std::move(error));
}

bool Resolver::copy_object(text::JsonCursor& cursor) {
  cursor.open();
  if (!cursor.more()) return put("{}");
  std::string_view key = cursor.key();
  if (const auto done = put_special(key, cursor)) return *done;
  text_ += '{';
  while (true) {
    text_ += key;
    text_ += ':';
    if (!copy(cursor)) return false;
    if (!cursor.more()) return put("}");
    text_ += ',';
    key = cursor.key();
  }
}

/// These objects have no other members: that was checked when the job was accepted.
std::optional<bool> Resolver::put_special(std::string_view key, text::JsonCursor& cursor) {
  const auto is = [key](std::string_view name) { return text::stands_for(key, name); };
  if (is("$ref") || (is("$default") && is_followed_by_reference(cursor))) {
    return put_reference(key, cursor);
  }
  if (is("$literal")) return put(cursor.take()) && !cursor.more();
  if (!document_.job.expressions || !(is("$cel") || is("$text"))) return std::nullopt;
  const std::string source = text::unquoted(cursor.take());
  return put_result(is("$cel") ? evaluate(source, document_) : evaluate_text(source, document_)) &&
         !cursor.more();
}

bool Resolver::put_reference(std::string_view key, text::JsonCursor& cursor) {
  std::string_view reference;
  std::string_view fallback;
  while (true) {
    (text::stands_for(key, "$ref") ? reference : fallback) = cursor.take();
    if (!cursor.more()) break;
    key = cursor.key();
  }
  Target target = find(text::unquoted(reference));
  if (const auto* value = std::get_if<std::string>(&target)) return put(*value);
  auto& error = std::get<Error>(target);
  if (fallback.empty() || error.code == "too_large") return fail(std::move(error));
  text::JsonCursor inner(fallback);
  return copy(inner);
}

bool Resolver::copy_array(text::JsonCursor& cursor) {
  cursor.open();
  text_ += '[';
  for (bool first = true; cursor.more(); first = false) {
    if (!first) text_ += ',';
    if (!copy(cursor)) return false;
  }
  return put("]");
}

bool Resolver::put(std::string_view text) {
  if (text_.size() + text.size() > bytes_max_) return fail(too_large());
  text_ += text;
  return true;
}

bool Resolver::put_result(Resolution result) {
  if (auto* error = std::get_if<Error>(&result)) return fail(std::move(*error));
  const std::string_view value = std::get<text::JsonText>(result).view();
  if (auto error = nesting_error(value)) return fail(*std::move(error));
  return put(value);
}

Target Resolver::find(std::string_view target) {
  const auto tokens = text::pointer_tokens(target);
  if (!tokens) return unresolved(target, "it is no JSON pointer");
  if (tokens->size() >= 2 && tokens->front() == "steps") return find_in_step(target, *tokens);
  const std::string name = tokens->empty() ? "" : tokens->front();
  const std::string_view value = document_.variable(name, name == "job" ? job_ : tenant_);
  if (value.empty() && target == "/now" && document_.now) {
    return std::get<text::JsonText>(evaluate("now", document_)).text();
  }
  if (value.empty()) {
    return unresolved(target, "it must begin with /args or with /steps and a step's id");
  }
  return part_of(target, value, std::span(*tokens).subspan(1),
                 name == "args" ? "the job's arguments" : name);
}

Target Resolver::find_in_step(std::string_view target, const std::vector<std::string>& tokens) {
  const std::string& id = tokens[1];
  const auto output = document_.step_output(id);
  if (!output) return unresolved(target, "the job has no step " + id);
  if (output->empty()) return unresolved(target, "the step " + id + " left no output");
  if (tokens.size() == 2) return R"({"output":)" + text::without_blanks(*output) + "}";
  if (tokens[2] != "output") return unresolved(target, "of a step there is only its output");
  return part_of(target, *output, std::span(tokens).subspan(3), "the output of the step " + id);
}

Target Resolver::part_of(std::string_view target, std::string_view value,
                         std::span<const std::string> tokens, const std::string& of) {
  std::string_view part = value;
  for (const std::string& token : tokens) {
    const auto large = parse_stand_in(part);
    if (large && large->kind != StandIn::Kind::string) {
      if (document_.parts == nullptr) {
        const Error error = unresolved(target, std::string(expression::large_value_refusal));
        return Error{.code = "too_large", .message = error.message};
      }
      part = opened_.emplace_front(document_.parts->text_of(*large));
    }
    part = children_.child(part, token);
    if (part.empty()) {
      return unresolved(target, "there is no " + text::in_quotes(token) + " in " + of);
    }
  }
  return text::without_blanks(part);
}

}  // namespace

std::optional<Error> nesting_error(std::string_view json) {
  constexpr std::size_t depth_max = Limits{}.json_depth_max;
  if (json.size() <= 2 * depth_max || !text::find_syntax_fault(json, depth_max))
    return std::nullopt;
  return Error{"bad_arguments", "the value is nested more than 100 levels deep, the limit"};
}

Resolution resolve_template(std::string_view json, const Document& document,
                            std::size_t bytes_max) {
  return Resolver(document, bytes_max).resolved(json);
}

}  // namespace stepd::engine
