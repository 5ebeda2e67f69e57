#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/cel/document.hpp"
#include "base/cel/value.hpp"
#include "base/json/json_cursor.hpp"

namespace stepd::expression {

/// Whether `Collection::find` can find the value: a bool, a string or a number other than NaN.
[[nodiscard]] bool can_match_key(const Value& key);

/// A list or a map, with its entries in order. One that stands in a variable is indexed on demand,
/// once and only as far as needed, and an entry is decoded when it is first used.
class Collection {
 public:
  /// Without a document in `origin` it starts empty and is filled by `append` or `insert`.
  Collection(Evaluation& evaluation, Type type, const JsonOrigin& origin);
  Collection(const Collection&) = delete;
  Collection& operator=(const Collection&) = delete;

  void append(const Value& value) { values_.push_back(value); }
  /// The key is a bool, an integer or a string that the map does not have yet.
  void insert(const Value& key, const Value& value);
  /// The same, or it replaces the value of a key that the map has.
  void assign(const Value& key, const Value& value);
  /// Returns the key if `insert` may be given it, and otherwise a failure.
  [[nodiscard]] Value new_key(const Value& key);

  [[nodiscard]] std::size_t size();
  [[nodiscard]] bool has_position(std::size_t position);
  /// These two require `has_position`.
  [[nodiscard]] Value at(std::size_t position);
  [[nodiscard]] Value key_at(std::size_t position) const { return keys_[position]; }
  /// The position of a key. Numbers match by value, whatever their types.
  [[nodiscard]] std::optional<std::size_t> find(const Value& key);

  [[nodiscard]] bool stands_for_string() const;
  /// Its text in the variable; empty if the expression built it.
  [[nodiscard]] std::string_view json();
  /// `args.lines[3]`; empty if the expression built it.
  [[nodiscard]] std::string path() const;
  /// The keys indexed so far: all of them after `find` has failed.
  [[nodiscard]] std::span<const Value> known_keys() const { return keys_; }

 private:
  struct KeyOrder {
    bool operator()(const Value& left, const Value& right) const;
  };
  /// The cost limit keeps both numbers small.
  struct Entry {
    std::uint32_t offset = 0;
    std::uint32_t decoded = 0;  // one more than its place in `values_`, or 0
  };

  [[nodiscard]] std::size_t known() const;
  bool index_next();
  void add_key(const Value& key);

  Evaluation& evaluation_;
  Type type_;
  JsonOrigin origin_;
  text::JsonCursor cursor_;  // before the value of the last entry
  bool is_indexed_;
  std::string_view json_;
  std::vector<Entry> entries_;
  std::vector<Value> values_;
  std::vector<Value> keys_;
  std::map<Value, std::size_t, KeyOrder> later_keys_;  // the first few are searched in `keys_`
};

}  // namespace stepd::expression
