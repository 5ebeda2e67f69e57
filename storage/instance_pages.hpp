#pragma once

#include <optional>
#include <string>

#include "storage/pages.hpp"

namespace stepd::storage {

/// Visits all of a tenant's lines in `list`, which is `Reader::instances` or
/// `Reader::instance_states`. It holds one page at a time (D14).
template <class List, class Visit>
void visit_instances(Reader& reader, List list, const std::string& tenant, const Visit& visit) {
  for (std::optional<InstancePlace> last;;) {
    const auto page = (reader.*list)({.tenant = tenant}, last, lines_per_read);
    for (const auto& line : page) visit(line);
    if (page.size() < lines_per_read) return;
    last = InstancePlace{page.back().saga, page.back().correlation};
  }
}

}  // namespace stepd::storage
