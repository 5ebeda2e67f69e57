#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <stepd/outcome.hpp>
#include <stepd/separate_compilation.hpp>
#include <stepd/workflow/digest.hpp>
#include <stepd/workflow/turn.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace stepd::detail {

/// Collects the operations of a replay whose arguments differ from their records, and judges them
/// as "Changed arguments" in docs/reference/workflow-protocol.md says.
class ChangedArguments final {
 public:
  struct Version {
    std::string digest;
    JsonView args;
  };

  void add(const std::string& name, OperationKind kind, const Version& recorded,
           const Version& present);

  /// Returns whether a multi-wait has all its recorded keys, and more.
  [[nodiscard]] static bool gains_keys(const JsonView& recorded, const JsonView& present);

  /// Returns the answer of the turn, unless all changes are harmless or `accepted`.
  [[nodiscard]] std::optional<Retry> refusal(const std::vector<std::string>& accepted) const;

 private:
  struct Change {
    std::string name{};
    std::string recorded{};  // This and the next field are digests.
    std::string present{};
    bool is_retimed = false;
    std::string differences{};
  };

  /// A wait may also gain keys. Code without a timeout would take the recorded one for its event.
  [[nodiscard]] static bool is_retimed(OperationKind kind, const JsonView& recorded,
                                       const JsonView& present);
  /// Returns the keys of a multi-wait, each as JSON.
  [[nodiscard]] static std::set<std::string_view> keys_in(const JsonView& args);
  [[nodiscard]] static std::string_view field(const JsonView& object, const std::string& name);
  /// An empty text stands for an absent field.
  static void describe(std::string& to, const std::string& path, std::string_view recorded,
                       std::string_view present);
  /// Returns the whole characters around the first difference from the `other` text.
  [[nodiscard]] static std::string excerpt(std::string_view text, std::string_view other);

  std::vector<Change> changes_;
};

#if STEPD_DEFINITIONS

STEPD_INLINE void ChangedArguments::add(const std::string& name, OperationKind kind,
                                        const Version& recorded, const Version& present) {
  Change change{name, recorded.digest, present.digest,
                is_retimed(kind, recorded.args, present.args)};
  describe(change.differences, "args", recorded.args.text(), present.args.text());
  changes_.push_back(std::move(change));
}

STEPD_INLINE bool ChangedArguments::gains_keys(const JsonView& recorded, const JsonView& present) {
  const auto before = keys_in(recorded);
  const auto now = keys_in(present);
  return now.size() > before.size() && std::ranges::includes(now, before);
}

STEPD_INLINE std::optional<Retry> ChangedArguments::refusal(
    const std::vector<std::string>& accepted) const {
  constexpr std::size_t shown_max = 5;
  std::string message;
  std::string first;
  std::string digests;
  std::size_t count = 0;
  for (const Change& change : changes_) {
    const auto was_it = [&](const Change& other) { return other.recorded == change.present; };
    if (change.is_retimed && std::none_of(changes_.begin(), changes_.end(), was_it)) continue;
    digests.append(change.name).append(change.present);
    if (++count == 1) first = change.name;
    if (count > shown_max) continue;
    message.append(count == 1 ? "the function starts " : ", and ").append(change.name);
    message.append(" with other arguments (").append(change.differences) += ')';
  }
  if (count == 0) return std::nullopt;
  const std::string name = first + ' ' + hex_of(hash_of(digests));
  if (std::find(accepted.begin(), accepted.end(), name) != accepted.end()) return std::nullopt;
  if (count > shown_max) message += ", and " + std::to_string(count - shown_max) + " more";
  return Retry{"workflow_changed",
               message + "; restore the old code, or guard the change with flow.patched()",
               {{"change", name}}};
}

STEPD_INLINE bool ChangedArguments::is_retimed(OperationKind kind, const JsonView& recorded,
                                               const JsonView& present) {
  if (kind != OperationKind::event) return kind == OperationKind::timer;
  const auto limit = [](const JsonView& args) {
    return std::pair(field(args, "limit").size(), field(args, "limit"));
  };
  return recorded.is_object() && field(recorded, "key") == field(present, "key") &&
         std::ranges::includes(keys_in(present), keys_in(recorded)) &&
         limit(recorded) <= limit(present) &&
         field(recorded, "on_timeout") == field(present, "on_timeout") &&
         (field(recorded, "timeout").empty() || !field(present, "timeout").empty());
}

STEPD_INLINE std::set<std::string_view> ChangedArguments::keys_in(const JsonView& args) {
  std::set<std::string_view> keys;
  const std::string_view list = args.is_object() ? field(args, "keys") : "";
  if (!list.starts_with('[')) return keys;
  JsonView(list).each_element([&](const JsonView& key) { keys.insert(key.text()); });
  return keys;
}

STEPD_INLINE std::string_view ChangedArguments::field(const JsonView& object,
                                                      const std::string& name) {
  std::string_view found;
  object.each_member([&](const std::string& each, const JsonView& value) {
    if (each == name) found = value.text();
  });
  return found;
}

STEPD_INLINE void ChangedArguments::describe(std::string& to, const std::string& path,
                                             std::string_view recorded, std::string_view present) {
  constexpr std::size_t bytes_max = 1200;
  if (recorded == present || to.ends_with("; ...")) return;
  if (recorded.starts_with('{') && present.starts_with('{')) {
    const JsonView before(recorded);
    const JsonView after(present);
    auto names = fields_in(before);
    names.merge(fields_in(after));
    for (const auto& each : names) {
      describe(to, path + '.' + each.first, field(before, each.first), field(after, each.first));
    }
  } else if (to.size() > bytes_max) {
    to += "; ...";
  } else {
    to.append(to.empty() ? "" : "; ").append(path).append(" was ") += excerpt(recorded, present);
    to.append(", now ") += excerpt(present, recorded);
  }
}

STEPD_INLINE std::string ChangedArguments::excerpt(std::string_view text, std::string_view other) {
  constexpr std::size_t before = 40;
  constexpr std::size_t length = 160;
  if (text.empty()) return "absent";
  const auto boundary = [&](std::size_t at) {
    while (at < text.size() && (static_cast<unsigned char>(text[at]) & 0xC0U) == 0x80U) ++at;
    return at;
  };
  std::size_t same = 0;
  while (same < std::min(text.size(), other.size()) && text[same] == other[same]) ++same;
  const std::size_t begin = boundary(std::max(same, before) - before);
  const std::size_t end = boundary(begin + length);
  return (begin == 0 ? "" : "...") + std::string(text.substr(begin, end - begin)) +
         (end < text.size() ? "..." : "");
}

#endif

}  // namespace stepd::detail
