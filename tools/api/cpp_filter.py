"""Writes the C++ client's search filter from the parameters of `GET /v1/jobs`."""

from .package_types import NOTICE, TIME_TYPES, search_filters, wrapped
from .table import Table

# The keys are the filters' types in TypeScript.
TYPES = {"string": "std::string", "boolean": "std::optional<bool>", "true": "bool",
         TIME_TYPES[1]: "SearchTime"}
TYPES_BY_NAME = {"state": "std::vector<std::string>", "tags": "std::map<std::string, std::string>"}


def cpp_job_filter(table: Table) -> str:
    filters = list(search_filters(table))
    fields = "".join(wrapped(text.removesuffix(".") + ".", "  /// ", "  /// ")
                     + f"  {TYPES_BY_NAME.get(name) or TYPES[kind]} {name}{{}};\n"
                     for name, _, kind, text in filters)
    visits = "".join(f'    visitor("{name}", {name});\n' for name, *_ in filters)
    return f"""// {NOTICE}
#pragma once

#include <map>
#include <optional>
#include <stepd/client/search_time.hpp>
#include <string>
#include <vector>

namespace stepd::client {{

/// Selects the jobs of `Client::search`. A job must match every field that is set.
struct JobFilter {{
{fields}
  /// Calls `visitor(name, field)` for each field.
  template <class Visitor>
  void visit(Visitor& visitor) const {{
{visits}  }}
}};

}}  // namespace stepd::client
"""
