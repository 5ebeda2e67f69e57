#include "tests/cluster/judge.hpp"

#include <algorithm>
#include <chrono>

#include "model/names.hpp"
#include "tests/cluster/workload.hpp"

namespace stepd::cluster_tests {

using namespace engine;
using namespace std::chrono_literals;

namespace {

constexpr Duration news_patience = 1s;
constexpr Duration heartbeat_patience = 1500ms;  // for what a host learns from its heartbeats

std::string call_text(const CallRequest& call) {
  return "step " + call.step + " of job " + to_text(call.id.job);
}

std::string host_text(Epoch host) { return "host " + std::to_string(host.value); }

}  // namespace

void Judge::call_begins(Epoch host, const Catalogue& own, const CallRequest& call) {
  const JobId job = call.id.job;
  const bool is_limited = limit_is_confirmed && call.type == "credit";
  if (!running_.emplace(std::pair(job, call.step_index), Running{host, is_limited}).second) {
    if (call.on_worker && call.phase == Phase::compensate) {
      throw Breach("U6: the undo of " + call_text(call) + " begins before its call has ended");
    }
    throw Breach("N4: two calls of " + call_text(call) + " overlap");
  }
  if (shared_.holder(job) != host) throw Breach("N1: " + call_text(call) + " runs off its holder");
  if (call.phase == Phase::execute && paused.contains(job)) {
    throw Breach("N7: " + call_text(call) + " starts although the job was paused");
  }
  const auto draining = draining_since_.find(host);
  if (draining != draining_since_.end() && now_.steady - draining->second > heartbeat_patience) {
    throw Breach("N9: " + call_text(call) + " starts on a draining host");
  }
  const auto limited =
      std::ranges::count_if(running_, [](const auto& one) { return one.second.is_limited; });
  if (std::cmp_greater(limited, credits_max)) throw Breach("Q2: the limit is exceeded");
  if (std::cmp_equal(limited, credits_max)) ++seen["full limits"];
  check_token(host, call);
  check_build(own, call);
  if (call.on_worker) check_worker_call(call);
  ++calls_by_host[host];
  if (has_effect(call.type) && call.phase == Phase::execute) {
    effects_[job].insert(idempotency_key(call, Phase::execute));
  }
}

void Judge::check_token(Epoch host, const CallRequest& call) {
  LastCall& last = last_calls_.try_emplace(call.id.job, LastCall{host, call.epoch}).first->second;
  if (last.host != host) ++seen["changes of holder"];
  if (call.epoch < last.token || (last.host != host && call.epoch == last.token)) {
    throw Breach("N5: " + call_text(call) + " has an old fencing token");
  }
  last = {host, call.epoch};
}

void Judge::check_build(const Catalogue& own, const CallRequest& call) {
  const StepType* type = own.find(call.type);
  if (type == nullptr || type->module != call.module) {
    throw Breach("N8: " + call_text(call) + " needs a build that its host lacks");
  }
  ModuleHash& executed_by = executed_by_[{call.id.job, call.step_index}];
  if (call.phase == Phase::execute) {
    executed_by = call.module;
    return;
  }
  ++seen["compensations"];
  if (hosts_stay && executed_by != call.module) {
    throw Breach("N8: " + call_text(call) + " is compensated by another build");
  }
}

void Judge::check_worker_call(const CallRequest& call) {
  jobs_on_workers_.insert(call.id.job);
  ++seen[call.phase == Phase::execute ? "calls on workers" : "undos on workers"];
  const auto [known, is_first] =
      worker_calls_.try_emplace({call.id.job, call.step_index, call.phase}, false);
  if (is_first) return;
  ++seen["repeated calls"];
  if (std::exchange(known->second, false)) return;
  throw Breach("U17: " + call_text(call) + " is repeated although its worker was within reach");
}

void Judge::allow_repeat(const CallRequest& call) {
  worker_calls_.at({call.id.job, call.step_index, call.phase}) = true;
}

void Judge::call_is_adopted(const CallId& call) {
  ++seen[adopted_.insert(call).second ? "adoptions" : "further adoptions"];
}

void Judge::call_ends(const CallRequest& call, bool succeeded) {
  running_.erase({call.id.job, call.step_index});
  if (succeeded && call.phase == Phase::compensate) {
    effects_[call.id.job].erase(idempotency_key(call, Phase::execute));
  }
}

bool Judge::has_call_of(JobId job) const {
  const auto first = running_.lower_bound({job, 0});
  return first != running_.end() && first->first.first == job;
}

void Judge::note_delay(const std::string& complaint, Duration patience) {
  const auto known = delays_before_.find(complaint);
  const SteadyPoint since = known == delays_before_.end() ? now_.steady : known->second;
  if (now_.steady - since > patience) throw Breach(complaint);
  delays_.emplace(complaint, since);
}

void Judge::look(std::span<const Epoch> well) {
  for (const auto& [job, holder] : shared_.holders()) {
    if (shared_.is_on_record(holder)) continue;
    throw Breach("N2: job " + to_text(job) + " is held by the buried " + host_text(holder));
  }
  delays_before_ = std::exchange(delays_, {});
  const auto draining_before = std::exchange(draining_since_, {});
  for (const storage::HostLine& host : shared_.list().hosts) {
    if (std::ranges::find(well, host.epoch) == well.end()) continue;
    look_at_host(host);
    if (!host.draining) continue;
    const auto known = draining_before.find(host.epoch);
    draining_since_[host.epoch] = known == draining_before.end() ? now_.steady : known->second;
  }
}

void Judge::look_at_host(const storage::HostLine& host) {
  const storage::MemoryRecord& record = shared_.record();
  for (const auto& [job, holder] : shared_.holders()) {
    if (holder != host.epoch) continue;
    for (const GivenEvent& post : mail_of(record, job).posts) {
      ++seen["mail for held jobs"];
      note_delay("N7: mail " + post.event.id + " does not reach " + host_text(holder),
                 news_patience);
    }
    // A worker's call may be open for its whole lease after it has ended.
    if (!host.draining || has_call_of(job) || jobs_on_workers_.contains(job)) continue;
    ++seen["jobs of draining hosts"];
    note_delay("N9: the draining " + host_text(holder) + " keeps job " + to_text(job),
               heartbeat_patience);
  }
  const auto runs_here = [&host](const auto& call) { return call.second.host == host.epoch; };
  if (host.draining || std::ranges::any_of(running_, runs_here)) return;
  for (const auto& [id, job] : record.jobs) {
    const JobHead& head = job->kept.head;
    if (!head.due || *head.due > now_.wall || head.target != 0 || shared_.holder(id)) continue;
    note_delay("N7: job " + to_text(id) + " is due while " + host_text(host.epoch) + " is idle",
               heartbeat_patience);
  }
}

void Judge::check_jobs() const {
  for (const auto& [id, job] : shared_.record().jobs) {
    const std::string& name = job->kept.name;
    if (name == "tally") continue;
    const JobWord word = job->kept.head.word;
    const bool succeeded = word == JobWord::succeeded;
    const auto cancel = cancels.find(job->parent ? job->parent->job : id);
    const bool may_fail = name == "doomed" || cancel != cancels.end();
    const bool must_fail = name == "doomed" || (may_fail && !job->parent && cancel->second);
    const auto effects = effects_.find(id);
    const std::size_t found = effects == effects_.end() ? 0 : effects->second.size();
    std::size_t expected = 0;
    if (succeeded && name == "transfer") expected = 2;
    if (succeeded && name == "part") expected = 1;
    if (is_settled(word) && !(succeeded ? must_fail : !may_fail) && found == expected) continue;
    throw Breach("N6: job " + to_text(id) + " (" + name + ") is " + std::string(name_of(word)) +
                 " with " + std::to_string(found) + " effects");
  }
}

}  // namespace stepd::cluster_tests
