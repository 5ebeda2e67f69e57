#pragma once

#include <string>
#include <vector>

#include "host/http/json_writer.hpp"

namespace stepd::http {

/// The member "tenants"; null where there are none, which stands for all.
inline void write_tenants(JsonWriter& json, const std::vector<std::string>& tenants) {
  json.key("tenants");
  if (tenants.empty()) return json.null();
  json.begin_array();
  for (const std::string& tenant : tenants) json.text(tenant);
  json.end_array();
}

}  // namespace stepd::http
