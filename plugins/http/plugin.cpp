#include <memory>
#include <optional>

#include "plugins/http/request.hpp"

STEPD_PLUGIN("http", "0.3.3", plugin) {
  http::describe(plugin, std::make_shared<std::optional<http::Client>>());
}
