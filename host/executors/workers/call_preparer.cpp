#include "host/executors/workers/call_preparer.hpp"

#include <utility>

#include "base/json/json_check.hpp"
#include "host/executors/workers/call_ticket.hpp"
#include "host/executors/workers/memo_json.hpp"
#include "model/damage.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t stored_depth_max = 1000;

void load_checkpoints(runtime::AttemptSink& sink, PreparedCall& call) {
  plugin::HostAnswer answer = sink.answer(*call.request, plugin::TellRecords{});
  for (engine::StepBlob& blob : std::get<std::vector<engine::StepBlob>>(answer)) {
    if (blob.kind == engine::StepBlob::Kind::memo) {
      call.memos.append(call.memos.empty() ? "" : ",") += json_of_memo(blob);
    } else if (blob.phase == call.request->phase) {
      call.request->checkpoint = std::move(blob.bytes);
    } else if (blob.phase == engine::Phase::execute) {
      call.execute_checkpoint = std::move(blob.bytes);
    }
  }
}

std::shared_ptr<flow::GuardedTurn> turn_for(const engine::CallRequest& request,
                                            const Surroundings& at, const engine::Limits& limits) {
  const auto check = [&at, &request](plugin::CheckJob wish) {
    return std::get<plugin::CheckedJob>(at.sink.answer(request, std::move(wish)));
  };
  const flow::FlowCall call{
      .request = request, .reader = at.host.reader(), .limits = limits, .now = at.clock.now().wall};
  return std::make_shared<flow::GuardedTurn>(call, check,
                                             [&at, &request] { at.host.await_record(request.id); });
}

bool is_no_json(std::string_view checkpoint) {
  return !checkpoint.empty() && text::find_syntax_fault(checkpoint, stored_depth_max);
}

}  // namespace

engine::Outcome outcome_of_trouble(const std::exception& error, engine::Phase phase) {
  if (const auto* damage = dynamic_cast<const engine::DamagedRecord*>(&error)) {
    return engine::outcome_of_damage(*damage, phase);
  }
  return {.kind = engine::OutcomeKind::not_started,
          .error = {"host_trouble",
                    std::string("the host could not prepare the call: ") + error.what()},
          .retry_after = std::chrono::seconds(1)};
}

bool prepare_from_memory(PreparedCall& call, const Surroundings& at, const engine::Limits& limits) {
  engine::CallRequest& request = *call.request;
  if (!request.secrets.empty() || (request.has_blobs && !request.flow_records)) return false;
  auto turn = turn_for(request, at, limits);
  if (!turn->begin_from_memory()) return false;
  request.turn = turn->json();
  call.turn = std::move(turn);
  return true;
}

std::optional<engine::Outcome> prepare(PreparedCall& call, const Surroundings& at,
                                       const engine::Limits& limits) try {
  engine::CallRequest& request = *call.request;
  if (call.turn) return std::nullopt;
  if (request.is_function) {
    call.turn = turn_for(request, at, limits);
    if (auto outcome = call.turn->begin()) {
      values::attach_cutter(at.host.large_values(), request, *outcome);
      return outcome;
    }
    request.turn = call.turn->json();
  } else if (request.has_blobs) {
    load_checkpoints(at.sink, call);
  }
  if (!is_no_json(request.checkpoint) && !is_no_json(call.execute_checkpoint)) return std::nullopt;
  return engine::Outcome{
      .kind = engine::OutcomeKind::bad_answer,
      .error = {"bad_checkpoint",
                "a plugin has saved the step's checkpoint, which is not JSON and cannot go to a "
                "worker; load that plugin again, then retry the step"}};
} catch (const std::exception& error) {
  return outcome_of_trouble(error, call.request->phase);
}

/// The digest is taken before the schema adds defaults, which a host that adopts the call may lack.
std::optional<engine::Outcome> fill_in(PreparedCall& call, const Surroundings& at) try {
  engine::CallRequest& request = *call.request;
  if (values::needs_filling(request)) {
    call.large_values = std::make_shared<values::CallValues>(at.host.large_values(), request);
    request.args = call.large_values->filled(request.args);
  }
  if (!request.secrets.empty()) {
    auto filled = at.secrets.fill(request);
    if (auto* outcome = std::get_if<engine::Outcome>(&filled)) return std::move(*outcome);
    auto& [args, given] = std::get<runtime::CallSecrets::Filled>(filled);
    request.args = std::move(args);
    call.secrets = std::move(given);
    call.secrets_digest = digest_of_arguments(request.args.view());
  }
  return call.large_values && !request.is_adopted ? call.large_values->fill(request) : std::nullopt;
} catch (const std::exception& error) {
  return outcome_of_trouble(error, call.request->phase);
}

}  // namespace stepd::workers
