#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

#include "storage/postgres/write_transaction.hpp"

/// Lets code that reads and writes one row at a time use one statement for many rows.
///
/// A `Cache` is told which keys will be needed. The first miss in any cache sends all pending
/// writes, and then fetches what all caches want, in one round trip. So a query always sees every
/// earlier write, and a forgotten `want` costs time but never gives a wrong answer.
///
/// A shared write throws AccessTooNarrow at any statement or lookup that needs more access (N21).
namespace stepd::storage::postgres {

class BulkStatement;

/// This marks SQL whose callers check the jobs of its rows, or which reads only rows that no shared
/// write changes.
inline constexpr Access shareable = Access::jobs;
/// This marks SQL on events, waits, messages, letters, instances and their states. They have the
/// lock of the permits, so its holders give them their numbers in the order of the commits.
inline constexpr Access of_events = Access::permits;

/// What `RowBuffer` asks of a cache.
class BufferedRows {
 public:
  virtual ~BufferedRows() = default;
  /// Adds its changed rows to their statements.
  virtual void write_back() = 0;
  virtual void send_lookups(Connection& connection) = 0;
  virtual void read_answers() = 0;
};

/// The caches and pending statements of one transaction. They register themselves, and must stay
/// where they are for as long as it is used.
class RowBuffer {
 public:
  explicit RowBuffer(WriteTransaction& transaction) : transaction_(transaction) {}
  RowBuffer(const RowBuffer&) = delete;
  RowBuffer& operator=(const RowBuffer&) = delete;

  void enlist(BufferedRows& cache) { caches_.push_back(&cache); }
  void enlist(BulkStatement& statement) { statements_.push_back(&statement); }

  /// Queues the pending statements, in the order in which they were constructed.
  void queue_writes();
  /// Does the same, and returns the connection for SQL that needs this access. What is then sent
  /// sees their rows; it must refresh the caches whose rows it changes.
  Connection& flush(Access needed = Access::store);
  /// Flushes, and answers what the caches want and what is queued. One round trip.
  void fetch();
  /// A single query, which shares the round trip of `fetch`.
  template <class... Values>
  Rows query(std::string sql, const Values&... values) {
    return query(Access::store, std::move(sql), values...);
  }
  template <class... Values>
  Rows query(Access needed, std::string sql, const Values&... values) {
    Rows rows = flush(needed).send(std::move(sql), values...);
    fetch();
    return rows;
  }

  [[nodiscard]] Epoch epoch() const { return transaction_.epoch(); }
  [[nodiscard]] bool is_shared() const { return transaction_.access() != Access::store; }
  void require(Access needed) const { transaction_.require(needed); }
  /// Queues the pending statements, and behind them the request for the permit lock.
  void take_permit_lock() {
    queue_writes();
    transaction_.take_permit_lock();
  }
  [[nodiscard]] Totals& totals() { return transaction_.totals(); }
  [[nodiscard]] LogNews& news() { return transaction_.news(); }
  /// For an event, wait, message or letter.
  [[nodiscard]] engine::EventNumber next_number() { return {++totals().last_number}; }

 private:
  WriteTransaction& transaction_;
  std::vector<BufferedRows*> caches_;
  std::vector<BulkStatement*> statements_;
};

/// Rows as one array parameter for each column, in parts of about 4 MiB.
class ColumnArrays {
 public:
  static constexpr std::size_t part_bytes = 4U << 20U;

  template <class... Values>
  void add(const Values&... values) {
    if (parts_.empty() || is_full()) parts_.push_back({Array(type_of<Values>())...});
    auto column = parts_.back().begin();
    ((column++)->add(values), ...);
  }
  [[nodiscard]] bool empty() const { return parts_.empty(); }
  /// Queues the statement once for each part, and is empty afterwards. `$*` in it stands for all
  /// parameters.
  std::vector<Rows> send(Connection& connection, std::string_view sql);

 private:
  [[nodiscard]] bool is_full() const;

  std::vector<std::vector<Array>> parts_;
};

/// A write of many rows, such as `INSERT INTO t SELECT * FROM unnest($*)`.
///
/// Join a table to the arrays with `t.id = ANY(ARRAY[new.id])`, or through a subquery. With a plain
/// `=`, the planner scans a table that was small when it was last analysed.
class BulkStatement {
 public:
  BulkStatement(RowBuffer& buffer, std::string_view sql, Access access = Access::store)
      : sql_(sql), access_(access) {
    buffer.enlist(*this);
  }
  BulkStatement(const BulkStatement&) = delete;
  BulkStatement& operator=(const BulkStatement&) = delete;

  template <class... Values>
  void add(const Values&... values) {
    rows_.add(values...);
  }
  /// Adds a row that begins with the elements of a key.
  template <class... Key, class... Values>
  void add(const std::tuple<Key...>& key, const Values&... values) {
    std::apply([&](const auto&... element) { rows_.add(element..., values...); }, key);
  }
  void send(WriteTransaction& transaction) {
    if (rows_.empty()) return;
    transaction.require(access_);
    rows_.send(transaction.connection(), sql_);
  }

 private:
  std::string_view sql_;
  Access access_;
  ColumnArrays rows_;
};

/// The query for one key: `SELECT columns source`. The source calls the key's elements
/// `wanted.NAME`. In the answer, the columns begin at 1.
struct Lookup {
  std::string_view key_names{};
  std::string_view columns{};
  std::string_view source{};
  Access access = Access::store;

  /// For arrays of positions and keys.
  [[nodiscard]] std::string sql() const;
};

/// Answers by key, which is one value or a tuple. An answer without rows is `Value{}`.
///
/// A cache of a table's rows has a `Write`. One without is an index or a summary: whoever changes
/// the rows behind it updates, forgets or refreshes the answer.
template <class Key, class Value>
class Cache final : public BufferedRows {
 public:
  /// Called for each row of an answer. It may call `want` and `learn` of any cache, but not `get`.
  using Read = std::function<void(const Key&, Value&, const Row&)>;
  using Write = std::function<void(const Key&, Value&)>;

  Cache(RowBuffer& buffer, const Lookup& lookup, Read read, Write write = {})
      : buffer_(buffer), lookup_(lookup), read_(std::move(read)), write_(std::move(write)) {
    buffer.enlist(*this);
  }
  Cache(const Cache&) = delete;
  Cache& operator=(const Cache&) = delete;

  void want(const Key& key) {
    if (!known_.contains(key)) wanted_.insert(key);
  }
  /// Valid until the key is forgotten or refreshed.
  [[nodiscard]] Value& get(const Key& key) {
    if (Value* value = peek(key)) return *value;
    wanted_.insert(key);
    buffer_.fetch();
    return known_.at(key);
  }
  /// Null: it has not been fetched.
  [[nodiscard]] Value* peek(const Key& key) {
    const auto found = known_.find(key);
    return found == known_.end() ? nullptr : &found->second;
  }
  [[nodiscard]] const std::map<Key, Value>& known() const { return known_; }

  /// Like `get`, for a value that the caller changes at once. It is written at the next flush.
  Value& edit(const Key& key) {
    Value& value = get(key);
    if (write_) changed_.insert(key);
    return value;
  }
  /// Replaces the value without reading it.
  void put(const Key& key, Value value) {
    known_.insert_or_assign(key, std::move(value));
    if (write_) changed_.insert(key);
  }
  /// What the database is known to hold, from another answer.
  // NOLINTNEXTLINE(performance-unnecessary-value-param): try_emplace moves it
  void learn(const Key& key, Value value) { known_.try_emplace(key, std::move(value)); }

  /// A change that is not written yet is lost.
  void forget(const Key& key) {
    changed_.erase(key);
    known_.erase(key);
  }
  /// Forgets the keys that match, and wants them again.
  template <class Matches>
  void refresh(const Matches& matches) {
    std::erase_if(changed_, matches);
    std::erase_if(known_, [&](const auto& entry) {
      if (!matches(entry.first)) return false;
      wanted_.insert(entry.first);
      return true;
    });
  }
  void refresh() {
    refresh([](const Key&) { return true; });
  }

  void write_back() override {
    for (const Key& key : changed_) write_(key, known_.at(key));
    changed_.clear();
  }

  void send_lookups(Connection& connection) override {
    if (wanted_.empty()) return;
    ColumnArrays keys;
    for (const Key& key : wanted_) {
      const auto [entry, is_new] = known_.try_emplace(key);
      if (!is_new) continue;
      const auto add = [&](const auto&... element) { keys.add(asked_.size(), element...); };
      if constexpr (requires { std::tuple_size<Key>::value; }) {
        std::apply(add, key);
      } else {
        add(key);
      }
      asked_.push_back(&*entry);
    }
    wanted_.clear();
    if (keys.empty()) return;
    buffer_.require(lookup_.access);
    answers_ = keys.send(connection, lookup_.sql());
  }

  void read_answers() override {
    for (const Rows& rows : answers_) {
      for (const Row& row : rows) {
        auto& [key, value] = *asked_.at(row.get<std::size_t>(0));
        read_(key, value, row);
      }
    }
    answers_.clear();
    asked_.clear();
  }

 private:
  RowBuffer& buffer_;
  Lookup lookup_;
  Read read_;
  Write write_;
  std::map<Key, Value> known_;
  std::set<Key> wanted_;
  std::set<Key> changed_;
  std::vector<std::pair<const Key, Value>*> asked_;  // in `known_`, by position in the lookup
  std::vector<Rows> answers_;
};

/// The `Read` of a cache whose value is what one function of columns.hpp reads.
template <class Line>
[[nodiscard]] auto read_by(Line (*read)(const Row&, int)) {
  return [read](const auto&, auto& value, const Row& row) { value = read(row, 1); };
}

/// The `Read` of a cache whose value is one column.
inline constexpr auto read_column = [](const auto&, auto& value, const Row& row) {
  row.read(1, value);
};

}  // namespace stepd::storage::postgres
