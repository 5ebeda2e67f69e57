#include "storage/expired_ids.hpp"

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "model/cause_digest.hpp"
#include "model/codec.hpp"

namespace stepd::storage {
namespace {

/// In `shape`, # stands for a hexadecimal digit, and ? for the variant of a UUID (RFC 9562).
bool has_shape(std::string_view id, std::string_view shape) {
  return std::ranges::equal(id, shape, [](char given, char wanted) {
    if (wanted == '#') return (given >= '0' && given <= '9') || (given >= 'a' && given <= 'f');
    if (wanted == '?') return given == '8' || given == '9' || given == 'a' || given == 'b';
    return given == wanted;
  });
}

bool is_generated_id(std::string_view id) {
  constexpr std::array<std::string_view, 9> shapes{
      "########-####-4###-?###-############",      "########-####-7###-?###-############",
      "########-####-1###-?###-############",      "############4###?###############",
      "rabbitmq-################################", "redis-################################",
      "nats-################################",     "mqtt-################################",
      "kafka-################################"};
  if (std::ranges::any_of(shapes, [id](auto shape) { return has_shape(id, shape); })) return true;
  // The ids of a call's messages begin with its idempotency key (M2).
  constexpr std::string_view root = "########-####-####-?###-############";
  return has_shape(id.substr(0, root.size()), root) &&
         (id.find("/execute") != std::string_view::npos ||
          id.find("/compensate") != std::string_view::npos);
}

void renew_key_root(engine::NewJob& job, std::uint32_t generation) try {
  engine::JobDefinition definition = engine::decode_definition(job.definition);
  if (definition.key_root.empty()) return;
  definition.key_root = engine::in_generation(std::move(definition.key_root), generation);
  job.definition = engine::encode(definition);
} catch (const engine::UnreadableRecord&) {
  return;  // Such a job makes no call, and reports that itself.
}

}  // namespace

std::optional<std::int64_t> digest_of_id(std::string_view tenant, std::string_view id) {
  if (is_generated_id(id)) return std::nullopt;
  const std::string uuid = engine::cause_digest({tenant, id});
  return std::stoll(uuid.substr(0, 3) + uuid.substr(24), nullptr, 16);
}

void set_generation(engine::Delivery& delivery, std::uint32_t generation) {
  if (generation == 0) return;
  if (delivery.job) renew_key_root(*delivery.job, generation);
  if (delivery.child) renew_key_root(delivery.child.ensure(), generation);
}

}  // namespace stepd::storage
