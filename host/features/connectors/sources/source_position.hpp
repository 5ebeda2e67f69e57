#pragma once

#include <string>
#include <string_view>

#include "model/cause_digest.hpp"
#include "model/source_message.hpp"
#include "storage/store.hpp"

/// The store keeps a position for a source whose broker may keep none (M36).
namespace stepd::daemon {

/// A plugin publishes its source's new position as a message of this type.
inline constexpr std::string_view plugin_position_type = "stepd.position";

/// Returns the name under which a source's position is stored. It must never change.
[[nodiscard]] inline std::string position_name(const std::string& broker,
                                               const std::string& source) {
  return engine::cause_digest({broker, source});
}

/// Returns an empty text if the source has no position. A damaged one stands for the oldest
/// message, since repeats are dropped. Throws StoreError.
[[nodiscard]] inline text::JsonText stored_position(storage::Reader& reader,
                                                    const std::string& tenant,
                                                    const std::string& name) {
  const auto row = reader.definition(engine::position_key(tenant, name));
  if (!row) return {};
  return row->damaged ? text::JsonText(R"({"since":0})") : row->content;
}

}  // namespace stepd::daemon
