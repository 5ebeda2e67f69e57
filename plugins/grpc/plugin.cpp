#include <memory>
#include <optional>

#include "plugins/grpc/steps.hpp"

STEPD_PLUGIN("grpc", "0.1.7", plugin) {
  rpc::describe(plugin, std::make_shared<std::optional<rpc::Servers>>());
}
