#include "host/core/flow/functions/held_operations.hpp"

#include <algorithm>
#include <iterator>
#include <memory>
#include <set>
#include <utility>

#include "host/core/flow/functions/function_record.hpp"
#include "host/core/flow/functions/map_operation.hpp"
#include "host/core/flow/functions/operation.hpp"
#include "host/core/flow/spawn_size.hpp"
#include "host/core/rules/job_state.hpp"
#include "model/codec_bytes.hpp"

namespace stepd::flow {
namespace {

constexpr std::uint64_t held_format_version = 1;
constexpr std::size_t held_bytes_max = std::size_t{32} << 20U;

/// An operation without a child is discarded before it has started, and has no type here.
std::string recorded_type(const FlowCall& call, std::uint32_t number) {
  const auto child = call.reader.child(
      call.parent(), {.step = call.request.step_index, .key = std::to_string(number)});
  const auto loaded = child ? call.reader.find(child->job) : std::nullopt;
  return loaded ? target_of(*engine::fold(*loaded).definition) : std::string();
}

void add_discarded(const FlowCall& call, FunctionState& state) {
  std::vector<HeldOperations::Discarded>& known = state.held.discarded;
  for (const auto& open : state.open) {
    if (open.second != OpenOperation::discarded) continue;
    const auto place =
        std::ranges::lower_bound(known, open.first, {}, &HeldOperations::Discarded::number);
    if (place != known.end() && place->number == open.first) continue;
    known.insert(place, {.number = open.first, .type = recorded_type(call, open.first)});
  }
}

/// The spawn is no undo, no wait, and not discarded itself.
bool is_wanted_work(const FunctionState& state, const engine::Spawn& spawn) {
  const auto open = state.open.find(operation_of(spawn.key));
  return open != state.open.end() && open->second == OpenOperation::wanted;
}

bool must_be_held(const FunctionState& state, const engine::Spawn& spawn) {
  if (!is_wanted_work(state, spawn)) return false;
  const std::uint32_t number = operation_of(spawn.key);
  return std::ranges::any_of(state.held.discarded, [&](const HeldOperations::Discarded& each) {
    return each.number < number && each.type == target_of(*spawn.definition);
  });
}

/// A discarded wait may hold an event, which must return before a later one is taken (I20).
bool follows_discarded_wait(const FunctionState& state, std::uint32_t number) {
  return std::ranges::any_of(state.held.discarded, [&](const HeldOperations::Discarded& each) {
    return each.number < number &&
           (each.type == engine::event_step_type || each.type == engine::multi_wait_type);
  });
}

}  // namespace

HeldOperations HeldOperations::from(std::string_view bytes) {
  HeldOperations held;
  if (bytes.empty()) return held;
  engine::codec::Reader reader("held operations", bytes);
  reader.version(held_format_version);
  std::uint32_t count = 0;
  for (reader(count); count != 0; --count) {
    Discarded& each = held.discarded.emplace_back();
    reader(each.number, each.type);
  }
  for (reader(count); count != 0; --count) {
    engine::Spawn& spawn = held.spawns.emplace_back();
    std::string body;
    reader(spawn.key, body, spawn.operation);
    spawn.definition =
        std::make_shared<const engine::JobDefinition>(engine::decode_definition(body));
  }
  reader.end();
  return held;
}

std::string HeldOperations::stored() const {
  if (discarded.empty() && spawns.empty()) return {};
  engine::codec::Writer writer;
  writer.version(held_format_version);
  writer(discarded.size());
  for (const Discarded& each : discarded) writer(each.number, each.type);
  writer(spawns.size());
  // A new field of Spawn does not compile here until it is stored too.
  for (const auto& [key, definition, undo, operation] : spawns) {
    writer(key, engine::encode(*definition), operation);
  }
  return writer.take();
}

std::vector<engine::Spawn> hold_or_release(const FlowCall& call, FunctionState& state,
                                           std::vector<engine::Spawn> spawns) {
  HeldOperations& held = state.held;
  std::erase_if(held.discarded,
                [&](const auto& each) { return !state.open.contains(each.number); });
  std::set<std::uint32_t> held_waits;
  for (const engine::Spawn& spawn : held.spawns) {
    const auto open = state.open.find(operation_of(spawn.key));
    if (open != state.open.end() && open->second == OpenOperation::wanted_wait) {
      held_waits.insert(open->first);
    }
  }
  if (!held.spawns.empty()) {
    std::ranges::move(spawns, std::back_inserter(held.spawns));
    spawns = std::exchange(held.spawns, {});
  }
  const auto is_discarded = [](const auto& open) {
    return open.second == OpenOperation::discarded;
  };
  const auto is_work = [&](const engine::Spawn& spawn) { return is_wanted_work(state, spawn); };
  if (std::ranges::none_of(state.open, is_discarded) ||
      (held_waits.empty() && std::ranges::none_of(spawns, is_work))) {
    return spawns;
  }

  add_discarded(call, state);
  std::vector<engine::Spawn> starting;
  std::size_t bytes = 0;
  for (engine::Spawn& spawn : spawns) {
    const std::uint32_t number = operation_of(spawn.key);
    const bool waits = held_waits.contains(number) ? follows_discarded_wait(state, number)
                                                   : must_be_held(state, spawn);
    if (waits) bytes += spawn_bytes(spawn);
    (waits ? held.spawns : starting).push_back(std::move(spawn));
  }
  if (bytes > held_bytes_max) {
    refuse_as_too_long("the operations that wait for discarded ones have more than 32 MiB");
  }
  return starting;
}

}  // namespace stepd::flow
