#include "base/cel/collection.hpp"

#include <algorithm>
#include <cmath>

#include "base/cel/evaluation.hpp"
#include "base/cel/lexer.hpp"
#include "base/json/stand_in.hpp"

namespace stepd::expression {
namespace {

constexpr std::size_t linear_keys_max = 16;

bool is_same_key(const Value& left, const Value& right) {
  if (left.is_number() && right.is_number()) return left.number() == right.number();
  if (left.type != right.type) return false;
  return left.type == Type::string ? left.string == right.string : left.boolean == right.boolean;
}

}  // namespace

bool can_match_key(const Value& key) {
  if (key.type == Type::real) return !std::isnan(key.real);
  return key.is_number() || key.type == Type::string || key.type == Type::boolean;
}

bool Collection::KeyOrder::operator()(const Value& left, const Value& right) const {
  if (left.is_number() && right.is_number()) return left.number() < right.number();
  if (left.type != right.type) return left.type < right.type;
  return left.type == Type::string ? left.string < right.string : !left.boolean && right.boolean;
}

Collection::Collection(Evaluation& evaluation, Type type, const JsonOrigin& origin)
    : evaluation_(evaluation),
      type_(type),
      origin_(origin),
      cursor_(origin.document == nullptr ? "" : origin.document->from(origin.offset)),
      is_indexed_(origin.document == nullptr) {
  cursor_.open();
}

std::size_t Collection::known() const {
  return origin_.document == nullptr ? values_.size() : entries_.size();
}

bool Collection::index_next() {
  if (is_indexed_) return false;
  Document& document = *origin_.document;
  if (text::is_stand_in(document.from(origin_.offset))) throw StandInRead{};
  const std::size_t begin = cursor_.place();
  if (!entries_.empty()) cursor_.take();
  is_indexed_ = !cursor_.more();
  const bool has_key = !is_indexed_ && type_ == Type::map;
  const std::string_view key = has_key ? cursor_.key() : std::string_view{};
  document.charge_scan(origin_.offset + begin, cursor_.place() - begin);
  if (is_indexed_) {
    json_ = document.from(origin_.offset).substr(0, cursor_.place());
    return false;
  }
  if (has_key) add_key(document.string_of(key));
  entries_.push_back({.offset = static_cast<std::uint32_t>(origin_.offset + cursor_.place())});
  return true;
}

void Collection::add_key(const Value& key) {
  if (keys_.size() >= linear_keys_max) {
    evaluation_.charge(operation_cost);
    later_keys_.emplace(key, keys_.size());
  }
  keys_.push_back(key);
}

void Collection::insert(const Value& key, const Value& value) {
  add_key(key);
  values_.push_back(value);
}

void Collection::assign(const Value& key, const Value& value) {
  if (const std::optional<std::size_t> position = find(key)) {
    values_[*position] = value;
  } else {
    insert(key, value);
  }
}

Value Collection::new_key(const Value& key) {
  if (key.failed()) return key;
  if (key.type == Type::real || !can_match_key(key)) {
    return evaluation_.fail("a map key must be a string, integer or bool, not {1}", key);
  }
  return find(key) ? evaluation_.fail("{1} is a key twice", key) : key;
}

std::size_t Collection::size() {
  while (!is_indexed_) index_next();
  return known();
}

bool Collection::has_position(std::size_t position) {
  while (position >= known()) {
    if (!index_next()) return false;
  }
  return true;
}

Value Collection::at(std::size_t position) {
  if (origin_.document == nullptr) return values_[position];
  Entry& entry = entries_[position];
  if (entry.decoded == 0) {
    values_.push_back(origin_.document->value_at({origin_.document, entry.offset, this, position}));
    entry.decoded = static_cast<std::uint32_t>(values_.size());
  }
  return values_[entry.decoded - 1];
}

std::optional<std::size_t> Collection::find(const Value& key) {
  if (!can_match_key(key)) return std::nullopt;
  evaluation_.charge(key.string.size());
  for (std::size_t position = 0; position < std::min(keys_.size(), linear_keys_max); ++position) {
    if (is_same_key(keys_[position], key)) return position;
  }
  if (const auto found = later_keys_.find(key); found != later_keys_.end()) return found->second;
  while (index_next()) {
    if (is_same_key(keys_.back(), key)) return keys_.size() - 1;
  }
  return std::nullopt;
}

bool Collection::stands_for_string() const {
  return origin_.document != nullptr &&
         text::is_stand_in(origin_.document->from(origin_.offset), text::PartKind::string);
}

std::string_view Collection::json() {
  if (json_.empty() && origin_.document != nullptr) {
    json_ = origin_.document->text_at(origin_.offset);
  }
  return json_;
}

std::string Collection::path() const {
  if (origin_.document == nullptr) return {};
  std::string path;
  for (const JsonOrigin* at = &origin_; at->parent != nullptr; at = &at->parent->origin_) {
    if (at->parent->type_ == Type::list) {
      path.insert(0, "[" + std::to_string(at->position) + "]");
      continue;
    }
    const std::string key = excerpt(at->parent->keys_[at->position].string);
    path.insert(0, is_identifier(key) ? "." + key : "[" + text::in_quotes(key) + "]");
  }
  return path.insert(0, origin_.document->name());
}

}  // namespace stepd::expression
