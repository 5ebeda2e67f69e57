#pragma once

#include <cstdint>
#include <string_view>

#include "base/cel/tree.hpp"

/// Tells the author's own parts of a text from the values that are inserted into it (F10).
namespace stepd::expression {

/// Says how the author wants a value inserted.
enum class Mark : std::uint8_t { none, encoded, raw };

/// Returns the strongest mark of a function anywhere in the node.
[[nodiscard]] Mark mark_of(const Node& node, Syntax syntax);

/// The node joins strings, as `'?q=' + args.q` does.
[[nodiscard]] bool is_concatenation(const Node& node, Syntax syntax);

/// The node, or a branch of it, is such a concatenation.
[[nodiscard]] bool builds_text(const Node& node, Syntax syntax);

/// Returns the first `conflict_with_literal` in the node, or nothing.
[[nodiscard]] std::string_view conflict_in(const Node& node, Syntax syntax);

/// Returns what `Insertion::after` is if this node follows.
[[nodiscard]] std::string_view start_of(const Node& node);

}  // namespace stepd::expression
