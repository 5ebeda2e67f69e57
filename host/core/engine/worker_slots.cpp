#include "host/core/engine/worker_slots.hpp"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "host/core/engine/job_size.hpp"
#include "host/core/rules/sick_workers.hpp"
#include "model/assertion.hpp"
#include "model/worker_label.hpp"
#include "model/worker_pool.hpp"

namespace stepd::engine {
namespace {

constexpr Duration sent_ahead_below = std::chrono::milliseconds(1);
constexpr Duration counted_duration_max = 4 * sent_ahead_below;
constexpr std::size_t reserve_max = 1024;
constexpr std::size_t backlog_claim_max = 1024;

std::size_t minus(std::size_t whole, std::size_t part) { return whole - std::min(whole, part); }

bool is_quick_type(const WorkerSlots::Type& type) {
  return type.mean && *type.mean < sent_ahead_below;
}

/// A quick call needs a slot that no long call occupies, but shares it with other quick calls.
/// Those are sent ahead to so many `workers`.
std::size_t free_places(const WatchedSlots& load, std::size_t workers, bool is_quick) {
  const std::size_t unoccupied = minus(load.slots, load.calls);
  const std::size_t places =
      minus(unoccupied + std::min(unoccupied, workers) * calls_ahead_max, load.quick_calls);
  return is_quick ? places : std::min(unoccupied, places);
}

/// A resting worker takes nothing from the backlog, which other hosts may be able to serve (U21).
void leave_out_resting(WorkerSlots::Type& type, std::span<const StepType* const> pools) {
  if (!spares_failing(pools)) return;
  for (const StepType* pool : pools) {
    bool has_other = pool->workers.members.empty();
    for (const PoolMember& member : pool->workers.members) {
      if (member.elsewhere) continue;
      if (member.health == Health::resting) type.resting.push_back(member.key);
      has_other = has_other || member.health != Health::resting;
    }
    const auto listed = std::ranges::find(type.pools, pool->module);
    if (!has_other && listed != type.pools.end()) type.pools.erase(listed);
  }
}

}  // namespace

std::size_t WorkerSlots::Pool::free_slots(bool is_quick, std::span<const WorkerKey> barred) const {
  const auto free_of = [&](const WatchedSlots& load, std::size_t workers) {
    return free_places(load, is_stalled ? 0 : workers, is_quick);
  };
  std::size_t free = free_of({.slots = offered.slots,
                              .calls = minus(calls, offered.detached_calls),
                              .quick_calls = minus(quick_calls, offered.detached_quick_calls)},
                             offered.workers);
  for (const WorkerKey worker : barred) {
    for (const WatchedSlots& each :
         std::ranges::equal_range(offered.watched, worker, {}, &WatchedSlots::worker)) {
      free = minus(free, free_of(each, 1));
    }
  }
  return free;
}

void WorkerSlots::set_catalogue(const Catalogue& catalogue) {
  std::erase_if(types_, [&catalogue](const auto& entry) {
    if (entry.second.users != 0) return false;
    const std::string_view label = needed_label(entry.first);
    if (!label.empty()) return !has_worker(catalogue, needed_type(entry.first), label);
    const StepType* loaded = catalogue.find(entry.first);
    return loaded == nullptr || !loaded->is_of_workers();
  });
  for (auto& [name, type] : types_) {
    type.pools.clear();
    type.resting.clear();
  }
  const auto add_under = [this](const StepType& build, std::string_view label) {
    Type& type = types_[backlog_key(build.name, label)];
    if (build.pool != PoolState::serving || build.elsewhere) return;
    if (type.pools.empty()) type.is_function = build.is_function;
    type.pools.push_back(build.module);
  };
  const auto add = [&add_under](const StepType& build) {
    if (!build.is_of_workers()) return;
    add_under(build, {});
    for (const std::string& label : build.workers.labels) add_under(build, label);
  };
  for (const auto& [name, loaded] : catalogue.types) {
    add(loaded);
    for (const EarlierBuild& build : catalogue.earlier_builds(name)) add(build.type);
  }
  for (auto& [name, type] : types_)
    leave_out_resting(type,
                      present_and_absent_pools(catalogue, needed_type(name), needed_label(name)));
  doubt_backlogs();
}

void WorkerSlots::set_slots(std::span<const PoolSlots> slots) {
  for (auto& [build, each] : pools_) each.offered = {};
  for (const PoolSlots& each : slots) pools_[{each.pool, each.is_for_turns}].offered = each;
  std::erase_if(pools_, [](const auto& entry) {
    const Pool& each = entry.second;
    return each.offered == PoolSlots{} && each.calls + each.quick_calls + each.suspects == 0;
  });
}

WorkerSlots::Type* WorkerSlots::find(std::string_view name) {
  const auto found = types_.find(name);
  return found == types_.end() ? nullptr : &found->second;
}

const WorkerSlots::Pool& WorkerSlots::pool(ModuleHash build, bool is_turn) const {
  static const Pool without_slots;
  const auto turns = is_turn ? pools_.find({build, true}) : pools_.end();
  if (turns != pools_.end() && turns->second.offered.is_for_turns) return turns->second;
  const auto found = pools_.find({build, false});
  return found == pools_.end() ? without_slots : found->second;
}

WorkerSlots::Ticket WorkerSlots::wait(const Demand& demand, JobId job, StepIndex step) {
  auto line = std::ranges::find(lines_, demand, &Line::demand);
  if (line == lines_.end()) line = lines_.insert(line, {.demand = demand});
  const bool is_new = line->steps.emplace(job, step).second;
  assert_that(is_new, job, "a step waits for a worker once");
  ++demand.type->users;
  ++demand.tenant->waiting;
  ++waiting_;
  if (demand.avoids_worker) ++avoiding_;
  if (demand.takes_room) ++demand.type->waiting;
  return {line, step};
}

void WorkerSlots::withdraw(JobId job, const Ticket& ticket) {
  const Demand& demand = ticket.line->demand;
  --demand.type->users;
  --demand.tenant->waiting;
  --waiting_;
  if (demand.avoids_worker) --avoiding_;
  if (demand.takes_room) --demand.type->waiting;
  ticket.line->steps.erase({job, ticket.step});
  if (ticket.line->steps.empty()) lines_.erase(ticket.line);
}

std::optional<WorkerSlots::Slot> WorkerSlots::free_slot(const Demand& demand) const {
  if (demand.tenant->is_at_quota) return std::nullopt;
  const bool is_quick = demand.may_go_ahead && !demand.is_suspect && is_quick_type(*demand.type);
  std::optional<Slot> best;
  std::size_t most = 0;
  for (const ModuleHash build : demand.pools) {
    const Pool& each = pool(build, demand.is_turn);
    const std::size_t free = each.free_slots(is_quick, demand.barred);
    if (free <= most) continue;
    if (demand.is_suspect && pool(build, false).suspects >= each.offered.suspects_max) continue;
    if (demand.is_often_lost && each.often_lost >= each.offered.workers) continue;
    most = free;
    best = Slot{demand.type,
                demand.tenant,
                build,
                is_quick,
                demand.is_suspect,
                each.offered.is_for_turns,
                demand.is_often_lost};
  }
  return best;
}

/// The time is linear in the number of lines, which the jobs in memory bound.
std::optional<WorkerSlots::Offer> WorkerSlots::next() const {
  using Candidate = std::pair<const Line*, Slot>;
  boost::container::small_vector<Candidate, 8> candidates;
  for (const Line& line : lines_) {
    if (const auto slot = free_slot(line.demand)) candidates.emplace_back(&line, *slot);
  }
  if (candidates.empty()) return std::nullopt;

  const auto turn = [](const Candidate& each) {
    const Line& line = *each.first;
    const JobId job = line.steps.begin()->first;
    return std::tuple(!line.demand.compensates, turn_of(created_at(job), line.demand.priority),
                      job);
  };
  const std::int32_t leading = std::ranges::min(candidates, {}, turn).first->demand.priority;
  const auto [line, slot] = std::ranges::min(candidates, {}, [&](const Candidate& each) {
    const Demand& demand = each.first->demand;
    return std::tuple(demand.priority < leading && !demand.compensates, demand.tenant->running,
                      demand.tenant->last_start, !demand.compensates, demand.type->last_start,
                      turn(each));
  });
  return Offer{line->steps.begin()->first, line->steps.begin()->second, slot};
}

WorkerSlots::Slot WorkerSlots::slot_of_adopted(const CallRequest& call, Tenant& tenant,
                                               bool is_suspect) {
  return {
      .type = &types_[call.type], .tenant = &tenant, .pool = call.module, .is_suspect = is_suspect};
}

void WorkerSlots::take(const Slot& slot, CallRequest& request) {
  request.on_worker = true;
  request.quick = slot.is_quick;
  request.uses_turn_slot = slot.is_for_turns;
  request.is_suspect = slot.is_suspect;
  request.is_often_lost = slot.is_often_lost;
  Pool& taken = pools_[{slot.pool, slot.is_for_turns}];
  ++(slot.is_quick ? taken.quick_calls : taken.calls);
  if (slot.is_suspect) ++pools_[{slot.pool, false}].suspects;
  if (slot.is_often_lost) ++taken.often_lost;
  ++running_;
  ++slot.type->users;
  ++slot.tenant->running;
  slot.type->last_start = slot.tenant->last_start = ++starts_;
}

void WorkerSlots::measure(const Slot& slot, const CallReported& report, SteadyPoint now) {
  Pool& used = pools_.at({slot.pool, slot.is_for_turns});
  std::optional<Duration>& mean = slot.type->mean;
  if (report.outcome.kind == OutcomeKind::not_started) {
    if (report.outcome.error.code == worker_busy_code) used.is_stalled = true;
    return;
  }
  if (report.outcome.kind == OutcomeKind::lost) return;
  // Hundreds of large results would arrive at once if their calls were sent ahead (D13).
  const bool is_large = report.outcome.output.view().size() > place_bytes;
  const Duration took =
      is_large ? counted_duration_max : std::min(report.took, counted_duration_max);
  mean = (mean.value_or(took) * 7 + took) / 8;
  if (slot.is_quick && took < sent_ahead_below) used.is_stalled = false;
  slot.type->turnover.call_ended(report.took, now);
  used.turnover.call_ended(report.took, now);
}

void WorkerSlots::give_back(const Slot& slot) {
  Pool& taken = pools_.at({slot.pool, slot.is_for_turns});
  --(slot.is_quick ? taken.quick_calls : taken.calls);
  if (slot.is_suspect) --pools_.at({slot.pool, false}).suspects;
  if (slot.is_often_lost) --taken.often_lost;
  if (taken.quick_calls == 0) taken.is_stalled = false;
  --running_;
  --slot.type->users;
  --slot.tenant->running;
}

void WorkerSlots::set_at_quota(Tenant& tenant, bool is_at_quota) {
  if (std::exchange(tenant.is_at_quota, is_at_quota) == is_at_quota) return;
  tenants_at_quota_ = is_at_quota ? tenants_at_quota_ + 1 : tenants_at_quota_ - 1;
}

std::size_t WorkerSlots::waiting_for_slots(const Type& type) const {
  std::size_t steps = type.waiting;
  if (tenants_at_quota_ == 0) return steps;
  for (const Line& line : lines_) {
    const Demand& demand = line.demand;
    if (demand.type == &type && demand.takes_room && demand.tenant->is_at_quota) {
      steps -= line.steps.size();
    }
  }
  return steps;
}

std::size_t WorkerSlots::free_slots(const Type& type) const {
  std::size_t free = 0;
  const bool is_quick = is_quick_type(type) && !lacks_bytes();
  for (const ModuleHash build : type.pools)
    free += pool(build, type.is_function).free_slots(is_quick, type.resting);
  return free;
}

/// The reserves of other types, or steps that must stay, may fill each slot as it becomes free. So
/// one step of every type may wait for such a pool, to compete with them.
std::size_t WorkerSlots::reserve(const Type& type, SteadyPoint now) const {
  const auto is_contested = [&](ModuleHash build) {
    return pool(build, type.is_function).turnover.count(now) != 0 ||
           std::ranges::any_of(lines_, [&](const Line& line) {
             return line.demand.must_stay && std::ranges::count(line.demand.pools, build) != 0;
           });
  };
  if (std::ranges::none_of(type.pools, is_contested)) return 0;
  return std::clamp<std::size_t>(type.turnover.count(now), 1, lacks_bytes() ? 1 : reserve_max);
}

bool WorkerSlots::has_room(const Type& type, bool has_begun, SteadyPoint now) const {
  if (type.is_behind && !has_begun) return false;
  return waiting_for_slots(type) < free_slots(type) + (has_begun ? 2 : 1) * reserve(type, now);
}

std::set<JobId> WorkerSlots::stalled_jobs(bool shares_work, SteadyPoint now) const {
  std::set<JobId> jobs;
  for (const Line& line : lines_) {
    const Type& type = *line.demand.type;
    std::size_t allowed = free_slots(type) + 4 * reserve(type, now);
    for (const ModuleHash build : type.pools)
      allowed += shares_work ? 0 : pool(build, type.is_function).offered.slots;
    if (waiting_for_slots(type) <= allowed) continue;
    for (const auto& [job, step] : line.steps) jobs.insert(job);
  }
  return jobs;
}

std::vector<std::pair<JobId, StepIndex>> WorkerSlots::avoiding_steps() const {
  std::vector<std::pair<JobId, StepIndex>> steps;
  for (const Line& line : lines_) {
    if (line.demand.avoids_worker) steps.insert(steps.end(), line.steps.begin(), line.steps.end());
  }
  return steps;
}

void WorkerSlots::note_backlog(std::string_view name) {
  if (Type* type = find(name)) type->is_behind = type->may_have_backlog = true;
}

void WorkerSlots::doubt_backlogs() {
  for (auto& [name, type] : types_) type.may_have_backlog = true;
}

std::vector<BacklogRoom> WorkerSlots::plan_claim(SteadyPoint now) {
  if (!pending_claim_.empty()) return {};
  for (auto& [name, type] : types_) {
    if (!type.may_have_backlog) continue;
    const std::size_t ahead = reserve(type, now);
    const std::size_t room = minus(free_slots(type) + ahead, waiting_for_slots(type));
    if (room <= ahead / 2) continue;
    type.may_have_backlog = false;
    pending_claim_.push_back({name, std::min(room, backlog_claim_max)});
  }
  // A claim that is cut short serves the first types only.
  std::ranges::stable_sort(pending_claim_, {},
                           [this](const BacklogRoom& room) { return find(room.type)->last_start; });
  return pending_claim_;
}

void WorkerSlots::claimed(const JobsClaimed& answer) {
  std::map<std::string_view, std::size_t> counts;
  for (const LoadedJob& job : answer.jobs) {
    ++counts[job.head.needs];
    for (const std::string& name : job.head.also_needs) ++counts[name];
  }
  const std::vector<BacklogRoom> asked = std::exchange(pending_claim_, {});
  for (const BacklogRoom& room : asked) {
    Type* type = find(room.type);
    if (type == nullptr) continue;
    type->is_behind = answer.is_cut_short || counts[room.type] >= room.jobs;
    type->may_have_backlog = type->may_have_backlog || type->is_behind;
  }
}

}  // namespace stepd::engine
