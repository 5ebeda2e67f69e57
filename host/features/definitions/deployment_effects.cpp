#include <algorithm>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "host/features/definitions/deployment.hpp"

/// The part of a deployment that tells what its changes do to waiting and running work (V7).
namespace stepd::http {

using engine::DefinitionKind;

/// A deleted definition counts too, because its jobs may still be under way.
text::JsonText Deployment::last_content(DefinitionKind kind, const std::string& name) const {
  if (auto row = stored(kind, name)) return std::move(row->content);
  if (kind == DefinitionKind::queue || kind == DefinitionKind::limit) return {};
  std::uint32_t version = 1;
  if (kind == DefinitionKind::workflow) {
    const auto& versions = workflows_.at(name);
    const auto last = std::find_if(versions.rbegin(), versions.rend(), [](const auto& each) {
      return each.second.deleted_at.has_value();
    });
    if (last == versions.rend()) return {};
    version = last->first;
  }
  auto row = stored(kind, name, version);
  return row ? std::move(row->content) : text::JsonText();
}

/// A workflow's jobs come from its latest version, whichever versions the deployment touches.
Transition Deployment::transition_of(const DefinitionChange& change) const {
  const std::string& row_name = change.row_name.empty() ? change.name : change.row_name;
  Transition transition{.key = definition_key(tenant_, change.kind, change.name),
                        .before = last_content(change.kind, row_name)};
  if (change.kind == DefinitionKind::workflow) {
    Names uses;
    if (auto latest = lookup(uses)({change.name})) transition.after = std::move(latest->json);
  } else if (change.action != Action::deleted) {
    const Wanted* wanted = wanted_as(change.kind, row_name);
    if (wanted != nullptr && change.kind == DefinitionKind::subscription &&
        !stored(change.kind, row_name)) {
      // An applied subscription takes over one that was added with the same type and name.
      const std::string type = string_member(wanted->row.content.view(), "type");
      if (auto posted = stored(change.kind, posted_subscription_name(type, change.name))) {
        transition.before = std::move(posted->content);
      }
    }
    // A damaged definition says nothing of what the jobs were promised.
    if (const auto old = stored(change.kind, row_name); old && old->damaged && wanted != nullptr) {
      transition.before = wanted->row.content;
    }
    const bool is_edited = wanted != nullptr && !transition.before.empty() &&
                           !differences(transition.before, wanted->row.content).empty();
    transition.after = is_edited ? wanted->row.content : transition.before;
  }
  return transition;
}

void Deployment::plan_effects() {
  std::set<Name> described;
  Names uses;
  const engine::WorkflowLookup workflows = lookup(uses);
  for (DefinitionChange& change : plan_.changes) {
    const Wanted* wanted = wanted_as(change.kind, change.name);
    const bool is_workflow = change.kind == DefinitionKind::workflow;
    if (change.action == Action::unchanged) {
      if (is_workflow && changed_workflows_.contains(change.name)) continue;
      if (wanted != nullptr && !uses_changed_workflow(change.kind, change.name)) continue;
    }
    if (is_workflow && !described.emplace(change.kind, change.name).second) continue;
    Impact impact = impact_of(scope_, transition_of(change), workflows);
    if (change.kind != DefinitionKind::subscription) change.follows = std::move(impact.follows);
    for (ChangeEffect& effect : impact.effects) {
      // Of a deleted predecessor's jobs, only a broken promise concerns a new definition.
      if (change.action == Action::created && !effect.needs_force) continue;
      if (effect.needs_force) {
        plan_.unforced.push_back({"force_needed", wanted == nullptr ? "" : wanted->pointer,
                                  "the change of the " + std::string(kind_name(change.kind)) + " " +
                                      text::in_quotes(change.name) + " needs force, because " +
                                      effect.message +
                                      ": let that work settle or cancel it first, or add --force "
                                      "(\"force\" in the API)"});
      }
      change.effects.push_back(std::move(effect));
    }
  }
  std::erase_if(plan_.changes, [this](const DefinitionChange& change) {
    return change.action == Action::unchanged && change.follows.empty() &&
           change.kind != DefinitionKind::subscription &&
           !places_.contains({change.kind, change.name});
  });
}

bool Deployment::uses_changed_workflow(DefinitionKind kind, const std::string& name) const {
  return std::ranges::any_of(places_.at({kind, name}), [this](std::size_t place) {
    return !changed_among(wanted_[place].uses).empty();
  });
}

}  // namespace stepd::http
