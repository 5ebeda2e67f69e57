#include "host/features/jobs/explain/body_trouble.hpp"

#include <algorithm>
#include <charconv>

#include "host/core/rules/body_paths.hpp"
#include "host/core/rules/function_rules.hpp"
#include "host/features/jobs/render.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/names.hpp"

namespace stepd::http {
namespace {

/// 7 for the keys "7", "7.catch" and "undo:7". The other keys are not those of a loop.
std::optional<std::uint32_t> index_in(std::string_view key) {
  const std::size_t first = key.find_first_of("0123456789");
  if (first == std::string_view::npos) return std::nullopt;
  std::uint32_t index = 0;
  std::from_chars(key.data() + first, key.data() + key.size(), index);
  return index;
}

std::vector<BodyPlace> places_above(storage::Reader& reader, engine::JobId outermost,
                                    const StepIds& steps, std::optional<engine::ParentLink> link) {
  std::vector<BodyPlace> places;
  while (link) {
    const bool is_top = link->job == outermost;
    const auto loaded = is_top ? std::nullopt : engine::unless_damaged(reader.find(link->job));
    if (!is_top && !loaded) break;
    const auto above =
        loaded ? std::optional(engine::decode_definition(loaded->definition)) : std::nullopt;
    places.push_back({.job = link->job,
                      .step_id = above ? above->steps.at(link->step).id : steps.ids.at(link->step),
                      .index = index_in(link->key)});
    link = above ? above->parent : std::nullopt;
  }
  return places;
}

/// The path from the outermost job down to the body.
std::string path_to(const std::vector<BodyPlace>& places) {
  std::string path;
  for (const BodyPlace& place : places) {
    const std::string index = place.index ? "[" + std::to_string(*place.index) + "]" : "";
    path.insert(0, place.step_id + index + (path.empty() ? "" : "."));
  }
  return path;
}

/// A parked step goes before one that is retried, and that before one that waits for a plugin.
std::optional<engine::StepIndex> troubled_step(const engine::JobState& body) {
  const auto is_parked = [](const engine::StepState& step) {
    return std::holds_alternative<engine::Parked>(step.condition);
  };
  auto step = std::ranges::find_if(body.steps, is_parked);
  if (step == body.steps.end()) step = std::ranges::find_if(body.steps, engine::wants_attention);
  if (step != body.steps.end()) return static_cast<engine::StepIndex>(step - body.steps.begin());
  if (body.hidden_effect && !body.quarantine) return body.hidden_effect->step;
  if (body.quarantine || body.progress.active.empty()) return std::nullopt;
  return *body.progress.active.begin();
}

}  // namespace

std::optional<BodyTrouble> body_trouble(storage::Reader& reader, const engine::JobState& job) {
  if (job.progress.broods_open == 0) return std::nullopt;
  const auto id = reader.troubled_body(job.id);
  const auto loaded = id ? reader.find(*id) : std::nullopt;
  if (!loaded) return std::nullopt;
  BodyTrouble trouble{.job = loaded->id};
  try {
    const engine::JobState body = engine::fold(*loaded);
    trouble.path =
        path_to(places_above(reader, job.id, step_ids(*job.definition), body.definition->parent));
    const auto index = troubled_step(body);
    if (!index) return trouble;
    const engine::StepDefinition& step = body.definition->steps[*index];
    trouble.path = path_of_step(trouble.path, body, *index);
    trouble.step_type = step.type;
    trouble.error = body.steps[*index].last_error;
    if (hides_effect(body, *index) && !wants_attention(body.steps[*index])) {
      trouble.error = hidden_effect_error(body);
    }
    if (const auto* parked = std::get_if<engine::Parked>(&body.steps[*index].condition)) {
      trouble.park_reason = engine::name_of(parked->reason);
      if (parked->error != engine::Error{}) trouble.error = parked->error;
    }
  } catch (const engine::UnreadableRecord& damage) {
    trouble.error = {"unreadable_record", damage.what()};
  }
  return trouble;
}

std::vector<BodyPlace> places_of_trouble(storage::Reader& reader, const engine::JobState& job) {
  const auto id = job.progress.broods_open == 0 ? std::nullopt : reader.troubled_body(job.id);
  const auto loaded = id ? engine::unless_damaged(reader.find(*id)) : std::nullopt;
  if (!loaded) return {};
  return places_above(reader, job.id, step_ids(*job.definition),
                      engine::decode_definition(loaded->definition).parent);
}

StepInTree locate_step(storage::Reader& reader, engine::JobId outermost, const StepIds& steps,
                       const engine::JobState& body, engine::StepIndex step) {
  const auto places = places_above(reader, outermost, steps, body.definition->parent);
  if (places.empty()) return {};
  return {.outer_step = places.back().step_id, .path = path_of_step(path_to(places), body, step)};
}

}  // namespace stepd::http
