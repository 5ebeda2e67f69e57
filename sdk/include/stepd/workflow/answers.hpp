#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <stepd/json_writer.hpp>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Knows what an instance has answered, in its history and in this turn, so that neither a rollback
/// nor a deploy takes an answer back. Only the function's thread may call this class.
class Answers final {
 public:
  explicit Answers(const JsonFields& memo);

  /// `key` is JSON.
  void note_event(const std::string& id, std::string key);

  /// `content` is the canonical form of a value, or the code of an error.
  void add(const std::string& id, std::string_view content, bool is_value, std::size_t results);

  /// Returns whether an event with one of these keys has had a value since the last commit.
  [[nodiscard]] bool has_uncommitted(const std::vector<std::string>& keys) const;
  void note_commit();

  /// Call it whenever the function blocks after so many results.
  void compare(std::size_t results);

  /// The change is named by the record, so that an operator can also accept replies that differ in
  /// every replay.
  [[nodiscard]] std::optional<Retry> refusal(const std::vector<std::string>& accepted) const;

  /// Adds the digest to the changes of the memo, if it is another.
  void append_to(JsonFields& changes) const;
  /// Call it when the host has recorded these changes.
  void advance();

 private:
  [[nodiscard]] ReplyDigest present() const { return {ids_.size(), results_, hex_of(sum_)}; }

  ReplyDigest recorded_;
  std::map<std::string, std::string> keys_;  // These are the keys of the read events, by id.
  std::set<std::string> ids_;
  std::set<std::string> uncommitted_keys_;
  std::uint64_t sum_ = 0;  // A sum does not depend on the order of the replies.
  std::size_t results_ = 0;
  bool differs_ = false;
};

#if STEPD_DEFINITIONS

STEPD_INLINE Answers::Answers(const JsonFields& memo) {
  if (const auto found = memo.find("replies"); found != memo.end()) {
    recorded_ = read_leniently<ReplyDigest>(found->second.text());
  }
}

STEPD_INLINE void Answers::note_event(const std::string& id, std::string key) {
  keys_.emplace(id, std::move(key));
}

STEPD_INLINE void Answers::add(const std::string& id, std::string_view content, bool is_value,
                               std::size_t results) {
  if (!ids_.insert(id).second) return;
  sum_ += hash_of(content, hash_of(id, is_value ? 0U : 1U));
  results_ = results;
  const auto key = keys_.find(id);
  if (is_value && key != keys_.end()) uncommitted_keys_.insert(key->second);
}

STEPD_INLINE bool Answers::has_uncommitted(const std::vector<std::string>& keys) const {
  return std::ranges::any_of(keys, [&](const auto& key) { return uncommitted_keys_.count(key); });
}

STEPD_INLINE void Answers::note_commit() { uncommitted_keys_.clear(); }

STEPD_INLINE void Answers::compare(std::size_t results) {
  if (recorded_.count == 0 || recorded_.results != results) return;
  differs_ = recorded_.digest != hex_of(sum_);
}

STEPD_INLINE std::optional<Retry> Answers::refusal(const std::vector<std::string>& accepted) const {
  if (!differs_) return std::nullopt;
  const std::string name = "replies " + recorded_.digest;
  if (std::ranges::count(accepted, name) != 0) return std::nullopt;
  return Retry{"workflow_changed",
               "the function gives other replies than the " + std::to_string(recorded_.count) +
                   " that it has sent, so its state would change; restore the old code or " +
                   "guard the change with flow.patched(), and take times and random numbers " +
                   "from the flow",
               {{"change", name}}};
}

STEPD_INLINE void Answers::append_to(JsonFields& changes) const {
  if (ids_.empty() && recorded_.count == 0) return;
  if (present() != recorded_) changes.emplace("replies", JsonText(json_text_of(present())));
}

STEPD_INLINE void Answers::advance() {
  recorded_ = present();
  differs_ = false;
}

#endif

}  // namespace stepd::detail
