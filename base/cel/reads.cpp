#include "base/cel/reads.hpp"

#include <algorithm>
#include <utility>

namespace stepd::expression {
namespace {

/// The constant name that the node selects from its first operand, or nullptr.
const std::string* selected_name(const Node& node) {
  if (node.operation == Operation::field) return &node.text;
  const bool is_named =
      node.operation == Operation::index && node.operands.back().operation == Operation::string;
  return is_named ? &node.operands.back().text : nullptr;
}

/// Empty unless the node is a variable followed by constant names.
std::vector<std::string> path_of(const Node& node, std::size_t names_after) {
  std::vector<std::string> path;
  if (node.operation == Operation::variable) {
    path.reserve(names_after + 1);
    path.push_back(node.text);
  } else if (const std::string* name = selected_name(node)) {
    path = path_of(node.operands.front(), names_after + 1);
    if (!path.empty()) path.push_back(*name);
  }
  return path;
}

void collect_reads(const Node& node, std::vector<Read>& reads) {
  const bool is_test = node.operation == Operation::has;
  Read read{is_test ? path_of(node.operands.front(), 1) : path_of(node, 0), is_test};
  if (read.path.empty()) {
    for (const Node& operand : node.operands) collect_reads(operand, reads);
    return;
  }
  if (is_test) read.path.push_back(node.text);
  if (std::ranges::find(reads, read) == reads.end()) reads.push_back(std::move(read));
}

}  // namespace

std::vector<Read> reads_of(const Node& root) {
  std::vector<Read> reads;
  collect_reads(root, reads);
  return reads;
}

bool is_constant_path(const Node& node) { return !path_of(node, 0).empty(); }

void mark_secrets(Node& text) {
  for (Node& part : text.operands) {
    std::vector<std::string> path = path_of(part, 0);
    if (path.size() != 2 || path.front() != "secret") continue;
    part.operation = Operation::secret;
    part.operands.clear();
    part.text = std::move(path.back());
  }
}

}  // namespace stepd::expression
