#include "host/features/definitions/documents.hpp"

#include <algorithm>
#include <array>
#include <charconv>
#include <map>

#include "base/json/json_cursor.hpp"
#include "base/json/json_place.hpp"
#include "base/text/spelling.hpp"
#include "model/name_check.hpp"

namespace stepd::http {
namespace {

using Members = std::map<std::string, std::string_view>;

Members members_of(std::string_view object) {
  Members members;
  text::JsonCursor cursor(object);
  cursor.open();
  while (cursor.more()) {
    std::string name = text::unquoted(cursor.key());
    members.emplace(std::move(name), cursor.take());
  }
  return members;
}

std::vector<std::string_view> elements_of(std::string_view array) {
  std::vector<std::string_view> elements;
  text::JsonCursor cursor(array);
  cursor.open();
  while (cursor.more()) elements.push_back(cursor.take());
  return elements;
}

/// Numbers are compared as written, because steps receive their digits: 1.0 is not 1 for everyone.
bool is_same_value(std::string_view one, std::string_view other) {
  if (one == other) return true;
  if (one.empty() || other.empty() || one.front() != other.front()) return false;
  if (one.starts_with('"')) return text::unquoted(one) == text::unquoted(other);
  if (one.starts_with('[')) {
    return std::ranges::equal(elements_of(one), elements_of(other), is_same_value);
  }
  return one.starts_with('{') &&
         std::ranges::equal(
             members_of(one), members_of(other), [](const auto& left, const auto& right) {
               return left.first == right.first && is_same_value(left.second, right.second);
             });
}

class Comparison {
 public:
  void values(std::string_view before, std::string_view after, const text::Place& place) {
    constexpr std::size_t differences_max = 100;
    if (found.size() == differences_max || is_same_value(before, after)) return;
    if (before.starts_with('{') && after.starts_with('{')) return objects(before, after, place);
    if (before.starts_with('[') && after.starts_with('[')) return arrays(before, after, place);
    found.push_back(
        {place.pointer(), text::JsonText(std::string(before)), text::JsonText(std::string(after))});
  }

  std::vector<Difference> found;

 private:
  void objects(std::string_view before, std::string_view after, const text::Place& place) {
    Members old = members_of(before);
    for (const auto& [name, value] : members_of(after)) {
      values(old[name], value, place.at(std::string_view(name)));
      old.erase(name);
    }
    for (const auto& [name, value] : old) values(value, {}, place.at(std::string_view(name)));
  }

  /// The common end is left out, so that one inserted step is one difference.
  void arrays(std::string_view before, std::string_view after, const text::Place& place) {
    std::vector<std::string_view> old = elements_of(before);
    std::vector<std::string_view> now = elements_of(after);
    while (!old.empty() && !now.empty() && is_same_value(old.back(), now.back())) {
      old.pop_back();
      now.pop_back();
    }
    const std::size_t size = std::max(old.size(), now.size());
    old.resize(size);
    now.resize(size);
    for (std::size_t index = 0; index < size; ++index)
      values(old[index], now[index], place.at(index));
  }
};

/// Users apply these kinds. Only a host stores rows of the others.
constexpr auto kind_names = [] {
  using enum engine::DefinitionKind;
  return std::array{kind_name(workflow), kind_name(subscription), kind_name(queue),
                    kind_name(limit),    kind_name(schedule),     kind_name(webhook)};
}();

text::Problem kind_problem(const std::string& kind) {
  const std::string remedy = "use one of " + text::listed(kind_names);
  if (kind.empty()) {
    return {"missing_member", "/kind",
            "is required: " + remedy + "; a job is submitted, not applied"};
  }
  return {"unknown_kind", "/kind",
          "is " + text::in_quotes(kind.substr(0, 60)) + ", which is not a kind of definition: " +
              remedy + text::suggestion(kind, kind_names)};
}

}  // namespace

std::variant<DefinitionDocument, text::Problem> read_document(std::string_view json,
                                                              std::size_t name_bytes_max) {
  if (!json.starts_with('{')) {
    return text::Problem{"wrong_type", "", "must be an object with a kind and a name"};
  }
  const std::string kind = string_member(json, "kind");
  if (std::ranges::count(kind_names, kind) == 0) return kind_problem(kind);
  const auto& kinds = engine::enumerators<engine::DefinitionKind>;
  DefinitionDocument document{
      .kind = static_cast<engine::DefinitionKind>(std::ranges::find(kinds, kind) - kinds.begin()),
      .name = string_member(json, "name"),
      .content = text::JsonText(without_members(json, {"$schema"}))};
  if (!engine::is_word(document.name) || document.name.size() > name_bytes_max) {
    return text::Problem{"bad_name", "/name",
                         "must be a string of 1 to " + std::to_string(name_bytes_max) +
                             " letters, digits, dots, dashes and underscores"};
  }
  if (document.kind != engine::DefinitionKind::workflow) return document;
  const std::string_view version = text::child(json, "version");
  if (version.empty()) return document;
  const char* const end = version.data() + version.size();
  const auto read =
      std::from_chars(version.data(), version.data() + version.size(), document.version);
  if (read.ec != std::errc() || read.ptr != end || document.version == 0) {
    return text::Problem{"out_of_range", "/version",
                         "must be a whole number from 1, or left out for the next number"};
  }
  return document;
}

std::string without_members(std::string_view object,
                            std::initializer_list<std::string_view> names) {
  std::string rest = "{";
  text::JsonCursor cursor(object);
  cursor.open();
  while (cursor.more()) {
    const std::string_view key = cursor.key();
    const std::string_view value = cursor.take();
    const auto is_named = [key](std::string_view name) { return text::stands_for(key, name); };
    if (std::ranges::any_of(names, is_named)) continue;
    if (rest.size() > 1) rest += ',';
    rest.append(key).append(":").append(text::without_blanks(value));
  }
  return rest + "}";
}

std::string with_default(std::string_view object, std::string_view name, std::string_view value) {
  std::string whole = text::without_blanks(object);
  if (!whole.starts_with('{') || !text::child(whole, name).empty()) return whole;
  return whole.insert(
      1, text::in_quotes(name) + ":" + std::string(value) + (whole == "{}" ? "" : ","));
}

std::string string_member(std::string_view object, std::string_view name) {
  const std::string_view value = text::child(object, name);
  return value.starts_with('"') ? text::unquoted(value) : std::string();
}

std::vector<Difference> differences(const text::JsonText& before, const text::JsonText& after) {
  Comparison comparison;
  comparison.values(without_members(before.view(), {"version"}),
                    without_members(after.view(), {"version"}), {});
  return std::move(comparison.found);
}

}  // namespace stepd::http
