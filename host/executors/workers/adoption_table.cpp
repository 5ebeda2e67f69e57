#include "host/executors/workers/adoption_table.hpp"

#include <algorithm>
#include <exception>
#include <functional>
#include <utility>

#include "host/core/rules/job_state.hpp"
#include "host/core/rules/rules.hpp"
#include "host/executors/workers/call_messages.hpp"

namespace stepd::workers {
namespace {

constexpr std::size_t open_candidates_max = 200'000;

/// Says whether the journal has no outcome of the call yet. A job that cannot be read may have
/// none.
bool is_open_on_record(storage::Reader& reader, const CallTicket& ticket) try {
  const auto loaded = reader.find(ticket.call.job);
  if (!loaded) return false;
  return std::ranges::any_of(engine::fold(*loaded).steps, [&ticket](const engine::StepState& step) {
    return engine::is_in_call(step) && step.last_call == ticket.call.number &&
           step.worker.session_token == ticket.session_token;
  });
} catch (const std::exception&) {
  return true;
}

void ask_for_jobs(const Settings& settings, engine::JobsWanted wanted) try {
  if (settings.ask_for_jobs && !wanted.jobs.empty()) settings.ask_for_jobs(std::move(wanted));
} catch (const storage::StoreError&) {
  return;  // The worker's next `hello` asks again.
}

void append_number(std::string& list, std::uint64_t number) {
  list.append(list.empty() ? "" : ",").append(std::to_string(number));
}

}  // namespace

AdoptionTable::Entry AdoptionTable::naming(const engine::CallId& id) {
  return std::ranges::find_if(adoptions_,
                              [&id](const Adoption& each) { return each.candidates.contains(id); });
}

/// A busy worker names thousands of results that are recorded already. So the engine loads only
/// the jobs of the calls that may be open, which are the longest and the latest.
void AdoptionTable::begin(Connection& connection, Hello hello) {
  std::vector<NamedCall> calls = std::exchange(hello.calls, {});
  std::size_t open = 0;
  for (const Adoption& each : adoptions_) open += each.candidates.size();
  const auto is_named = [this](const NamedCall& call) {
    return naming(call.ticket.call) != adoptions_.end();
  };
  if (open > open_candidates_max || std::ranges::any_of(calls, is_named)) {
    throw Refusal("unavailable", "stepd is still adopting the calls of an earlier connection");
  }
  const std::size_t held_max = hello.slots + hello.turn_slots + engine::calls_ahead_max;
  const auto adoption = adoptions_.insert(
      adoptions_.end(),
      Adoption{.connection = &connection, .hello = std::move(hello), .awaited = 1});
  std::ranges::sort(calls, std::greater{}, &NamedCall::elapsed);
  for (std::size_t rank = 0; rank < calls.size(); ++rank) {
    const NamedCall& call = calls[rank];
    if (!adoption->candidates.emplace(call.ticket.call, Candidate{.named = call}).second) continue;
    ask_engine(adoption, call,
               rank < held_max || call.number + held_max > adoption->hello.last_call);
  }
  count_down(adoption);
}

void AdoptionTable::ask_engine(Entry adoption, const NamedCall& named, bool may_load) {
  const engine::CallId id = named.ticket.call;
  const auto on_answer = [this, adoption, id](engine::Holder holder) {
    hub_.tasks.put([this, adoption, id, holder]() -> TaskThreads::Completion {
      return [this, adoption, id, holder] {
        adoption->candidates.at(id).is_elsewhere = holder == engine::Holder::other_host;
        count_down(adoption);
      };
    });
  };
  const engine::CallNamed question{.call = id,
                                   .pool = adoption->hello.pool,
                                   .session_token = named.ticket.session_token,
                                   .may_load = may_load};
  if (hub_.at.host.adopt_then(question, on_answer)) {
    ++adoption->awaited;
  } else {
    adoption->candidates.at(id).is_elsewhere = true;
  }
}

void AdoptionTable::closed(const Connection& connection) {
  for (Adoption& each : adoptions_) {
    if (each.connection == &connection) each.connection = nullptr;
  }
}

void AdoptionTable::take(engine::BoxedCall request) {
  const engine::CallId id = request->id;
  const auto adoption = naming(id);
  if (adoption == adoptions_.end() ||
      !std::ranges::binary_search(adoption->hello.types, request->type, {},
                                  &engine::StepType::name)) {
    return hub_.pending.reports.push_back({.call = id, .detachment = engine::Detachment{}});
  }
  adoption->has_match = true;
  ++adoption->awaited;
  hub_.tasks.put(
      [this, adoption, id,
       call = PreparedCall{.request = std::move(request)}]() mutable -> TaskThreads::Completion {
        // Only the digest needs the arguments, so no budget delays the worker's welcome.
        const bool has_secrets = call.request->secrets.empty() || !fill_in(call, hub_.at);
        call.request->args = {};
        return [this, adoption, id, has_secrets, prepared = std::move(call)]() mutable {
          Candidate& candidate = adoption->candidates.at(id);
          if (has_secrets && prepared.secrets_digest == candidate.named.ticket.secrets_digest) {
            candidate.call = std::move(prepared);
          } else {
            hub_.pending.reports.push_back({.call = id, .detachment = engine::Detachment{}});
          }
          count_down(adoption);
        };
      });
}

bool AdoptionTable::stop(const engine::CallId& id, engine::StopCause cause) {
  const auto adoption = naming(id);
  if (adoption == adoptions_.end()) return false;
  adoption->candidates.at(id).stop_cause = cause;
  return true;
}

/// Most results that a busy worker names are recorded already, and their jobs have gone on. The
/// worker must not wait for the holders of those.
void AdoptionTable::ask_holders(Entry adoption) {
  std::vector<CallTicket> tickets;
  for (const auto& [id, candidate] : adoption->candidates) {
    if (candidate.is_elsewhere) tickets.push_back(candidate.named.ticket);
  }
  if (tickets.empty()) return;
  ++adoption->awaited;
  hub_.tasks.put([this, adoption, tickets = std::move(tickets)]() -> TaskThreads::Completion {
    engine::JobsWanted wanted;
    std::vector<engine::CallId> ended;
    for (const CallTicket& ticket : tickets) {
      if (is_open_on_record(hub_.at.host.reader(), ticket)) {
        wanted.jobs.push_back(ticket.call.job);
      } else {
        ended.push_back(ticket.call);
      }
    }
    ask_for_jobs(hub_.settings, std::move(wanted));
    return [this, adoption, ended = std::move(ended)] {
      for (const engine::CallId& id : ended) adoption->candidates.at(id).is_elsewhere = false;
      count_down(adoption);
    };
  });
}

void AdoptionTable::count_down(Entry adoption) {
  if (--adoption->awaited != 0) return;
  if (adoption->hello.has_call_leases && !std::exchange(adoption->has_asked_holders, true))
    ask_holders(adoption);
  if (adoption->awaited != 0) return;
  if (Connection* connection = adoption->connection; connection != nullptr && connection->link) {
    try {
      welcome(*adoption);
    } catch (const Refusal& refusal) {
      hub_.sessions.refuse(*connection, refusal);
    }
  }
  for (const auto& [id, candidate] : adoption->candidates) {
    if (candidate.call.request)
      hub_.pending.reports.push_back({.call = id, .detachment = engine::Detachment{}});
  }
  adoptions_.erase(adoption);
}

/// A turn has no effect until its result is recorded, so it is simply repeated.
void AdoptionTable::welcome(Adoption& adoption) {
  std::string elsewhere;
  for (const auto& [id, candidate] : adoption.candidates) {
    if (candidate.is_elsewhere) append_number(elsewhere, candidate.named.number);
  }
  if (!adoption.has_match && !elsewhere.empty()) {
    throw Refusal("unknown_session", "another host has the jobs of the worker's calls");
  }
  Session& session = hub_.sessions.begin(*adoption.connection, std::move(adoption.hello));
  for (auto& [id, candidate] : adoption.candidates) {
    PreparedCall call = std::exchange(candidate.call, {});
    if (!call.request) continue;
    if (call.request->is_function) {
      hub_.pending.reports.push_back({id, busy_outcome()});
      continue;
    }
    hub_.calls.adopt(std::move(call), session, candidate.named);
    if (candidate.stop_cause) hub_.calls.stop(id, *candidate.stop_cause);
  }
  std::string numbers;
  for (const auto& [number, call] : session.calls) append_number(numbers, number);
  session.adopted = "[" + numbers + "]";
  if (session.hello.has_call_leases && !elsewhere.empty())
    session.elsewhere = "[" + elsewhere + "]";
  hub_.sessions.attach(*adoption.connection, session, false);
}

}  // namespace stepd::workers
