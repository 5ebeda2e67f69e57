#include "host/core/cluster/verb_relay.hpp"

#include <algorithm>
#include <string>
#include <utility>

#include "model/codec.hpp"

namespace stepd::cluster {
namespace {

using Why = engine::Refused::Why;

constexpr engine::Duration answer_within = std::chrono::seconds(2);
constexpr engine::Duration give_up_after = std::chrono::seconds(30);
constexpr engine::Duration between_rounds = std::chrono::milliseconds(20);
constexpr std::size_t tasks_max = 8192;

bool is_refused_as(const engine::Verdict& verdict, Why why) {
  const auto* refused = std::get_if<engine::Refused>(&verdict);
  return refused != nullptr && refused->why == why;
}

/// The refusal is about the host that was asked, and not about the job.
bool is_about_host(const engine::Verdict& verdict) {
  return is_refused_as(verdict, Why::not_stored) || is_refused_as(verdict, Why::ending) ||
         is_refused_as(verdict, Why::unsure);
}

std::vector<std::size_t> held_elsewhere(const VerbRelay::Verdicts& verdicts) {
  std::vector<std::size_t> places;
  for (std::size_t place = 0; place < verdicts.size(); ++place) {
    if (is_refused_as(verdicts[place], Why::held_elsewhere)) places.push_back(place);
  }
  return places;
}

VerbRelay::Verbs verbs_at(const VerbRelay::Verbs& verbs, const std::vector<std::size_t>& places) {
  VerbRelay::Verbs chosen;
  chosen.reserve(places.size());
  for (const std::size_t place : places) chosen.push_back(verbs[place]);
  return chosen;
}

engine::Refused unanswered(engine::JobId job) {
  const std::string id = engine::to_text(job);
  return {Why::unsure,
          "the host that holds job " + id +
              " has not answered; it is not known whether this was recorded: ask again with the "
              "same request id",
          {{"show_why", id}}};
}

}  // namespace

VerbRelay::VerbRelay(Surroundings surroundings) : at_(std::move(surroundings)), tasks_(tasks_max) {}

void VerbRelay::start(engine::Epoch epoch) {
  epoch_ = epoch;
  receiver_.start([this] { return receive(); });
  worker_.start([this] {
    work();
    return engine::Duration::zero();
  });
}

void VerbRelay::request_stop() {
  receiver_.request_stop();
  worker_.request_stop();
  tasks_.close();
}

bool VerbRelay::wait_for_end(std::chrono::steady_clock::time_point until) {
  return receiver_.wait_for_end(until) && worker_.wait_for_end(until);
}

VerbRelay::Verdicts VerbRelay::act(Verbs verbs) {
  Verdicts verdicts = at_.act_here(verbs);
  Places open = held_elsewhere(verdicts);
  if (open.empty()) return verdicts;
  const std::string own_id =
      "forwarded-" + std::to_string(epoch_.load().value) + "-" + std::to_string(next_number_++);
  for (engine::VerbRequested& asked : verbs) {
    if (asked.verb.request_id.empty()) asked.verb.request_id = own_id;
  }
  const engine::SteadyPoint deadline = at_.clock.steady() + give_up_after;
  do {
    forward(verbs, open, verdicts);
    retry_here(verbs, held_elsewhere(verdicts), verdicts);
    open = held_elsewhere(verdicts);
  } while (!open.empty() && retries_ && at_.clock.steady() < deadline);
  for (const std::size_t place : open) verdicts[place] = unanswered(verbs[place].job);
  return verdicts;
}

/// The job may have become free. A holder may have recorded the verb without an answer arriving, so
/// this host can no longer say that nothing was recorded.
void VerbRelay::retry_here(const Verbs& verbs, const Places& open, Verdicts& verdicts) const {
  if (open.empty()) return;
  Verdicts here = at_.act_here(verbs_at(verbs, open));
  for (std::size_t at = 0; at < open.size(); ++at) {
    verdicts[open[at]] =
        is_about_host(here[at]) ? unanswered(verbs[open[at]].job) : std::move(here[at]);
  }
}

/// The tickets that are now awaited. When the database fails, the next round finds out why.
std::map<std::uint64_t, VerbRelay::Places> VerbRelay::send_to_holders(const Verbs& verbs,
                                                                      const Places& open) {
  std::map<std::uint64_t, Places> tickets;
  try {
    std::map<engine::Epoch, Places> by_holder;
    std::vector<engine::JobId> jobs;
    for (const std::size_t place : open) jobs.push_back(verbs[place].job);
    const auto holders = at_.hosts.holders_of(jobs);
    for (std::size_t at = 0; at < open.size(); ++at) {
      if (const auto& holder = holders.at(at)) by_holder[*holder].push_back(open[at]);
    }
    std::vector<storage::HostMessage> messages;
    for (auto& [holder, places] : by_holder) {
      const std::uint64_t ticket = next_number_++;
      const engine::TimePoint expires_at = at_.clock.now().wall + answer_within;
      messages.push_back(
          {epoch_, holder,
           encode_message(ForwardedVerbs{ticket, expires_at, verbs_at(verbs, places)})});
      tickets[ticket] = std::move(places);
      const std::scoped_lock lock(mutex_);
      awaited_.try_emplace(ticket);
    }
    if (!messages.empty()) at_.hosts.send(messages);
  } catch (const storage::StoreError& error) {
    at_.log({LogLine::Level::warning, "verb not forwarded", {{"reason", error.what()}}});
  }
  receiver_.wake();
  return tickets;
}

/// An answer that comes after its round is dropped: a refusal may be out of date by then, and an
/// accepted verb is accepted again.
void VerbRelay::forward(const Verbs& verbs, const Places& open, Verdicts& verdicts) {
  const std::map<std::uint64_t, Places> tickets = send_to_holders(verbs, open);
  const auto is_answered = [this](const auto& sent) { return awaited_[sent.first].has_value(); };
  std::unique_lock lock(mutex_);
  answered_.wait_for(lock, answer_within,
                     [&] { return std::ranges::all_of(tickets, is_answered); });
  for (const auto& [ticket, places] : tickets) {
    std::optional<Verdicts> answer = std::move(awaited_.extract(ticket).mapped());
    if (!answer || answer->size() != places.size()) continue;
    for (std::size_t at = 0; at < places.size(); ++at) {
      if (!is_about_host((*answer)[at])) verdicts[places[at]] = std::move((*answer)[at]);
    }
  }
  if (held_elsewhere(verdicts).empty()) return;
  answered_.wait_for(lock, between_rounds, [] { return false; });
}

void VerbRelay::tell(engine::VerbRequested verb) {
  Task task{.asked = {.expires_at = at_.clock.now().wall + give_up_after}};
  task.asked.verbs.push_back(std::move(verb));
  static_cast<void>(
      tasks_.put_when_room([&](std::vector<Task>& tasks) { tasks.push_back(std::move(task)); }));
}

engine::Duration VerbRelay::receive() {
  using std::chrono::milliseconds;
  try {
    for (const storage::HostMessage& message : at_.hosts.receive(epoch_)) take(message);
  } catch (const storage::StoreError&) {
    return milliseconds(250);  // the heartbeat reports it, and senders try again
  }
  const std::scoped_lock lock(mutex_);
  return milliseconds(awaited_.empty() ? 50 : 10);
}

/// Beyond its capacity the queue drops what other hosts send, as the database may.
void VerbRelay::take(const storage::HostMessage& message) try {
  VerbMessage decoded = decode_message(message.body);
  if (auto* wanted = std::get_if<engine::JobsWanted>(&decoded))
    return at_.on_wanted(std::move(*wanted));
  if (const auto* report = std::get_if<HostReport>(&decoded)) return at_.on_report(report->bytes);
  if (auto* asked = std::get_if<ForwardedVerbs>(&decoded)) {
    return tasks_.put([&](std::vector<Task>& tasks) {
      if (tasks.size() < 2 * tasks_max) tasks.push_back({message.from, std::move(*asked)});
    });
  }
  auto& returned = std::get<ReturnedVerdicts>(decoded);
  const std::scoped_lock lock(mutex_);
  const auto awaited = awaited_.find(returned.ticket);
  if (awaited == awaited_.end()) return;
  awaited->second = std::move(returned.verdicts);
  answered_.notify_all();
} catch (const engine::UnreadableRecord& error) {
  at_.log({LogLine::Level::warning,
           "message of another host ignored",
           {{"epoch", std::to_string(message.from.value)}, {"reason", error.what()}}});
}

/// All that has collected goes to the engine together, and so into few commits.
void VerbRelay::work() {
  std::vector<Task> tasks;
  tasks_.take(tasks, std::nullopt);
  const engine::TimePoint now = at_.clock.now().wall;
  std::erase_if(tasks, [now](const Task& task) { return task.asked.expires_at < now; });
  Verbs verbs;
  for (const Task& task : tasks) {
    verbs.insert(verbs.end(), task.asked.verbs.begin(), task.asked.verbs.end());
  }
  if (verbs.empty()) return;
  const Verdicts all = at_.act_here(std::move(verbs));
  try {
    std::vector<storage::HostMessage> messages;
    auto next = all.begin();
    for (auto& [from, asked] : tasks) {
      const auto first = std::exchange(next, next + std::ssize(asked.verbs));
      Verdicts verdicts(first, next);
      if (asked.ticket != 0) {
        messages.push_back(
            {epoch_, from, encode_message(ReturnedVerdicts{asked.ticket, std::move(verdicts)})});
        continue;
      }
      asked.verbs = verbs_at(asked.verbs, held_elsewhere(verdicts));
      pass_on(std::move(asked), messages);
    }
    if (!messages.empty()) at_.hosts.send(messages);
  } catch (const storage::StoreError& error) {
    at_.log({LogLine::Level::warning, "verbs or verdicts not sent", {{"reason", error.what()}}});
  }
}

/// Verbs that nobody waits for follow their jobs until they expire.
void VerbRelay::pass_on(ForwardedVerbs told, std::vector<storage::HostMessage>& messages) {
  for (engine::VerbRequested& verb : told.verbs) {
    const auto holder = at_.hosts.holder(verb.job);
    ForwardedVerbs one{.expires_at = told.expires_at};
    one.verbs.push_back(std::move(verb));
    if (holder) {
      messages.push_back({epoch_, *holder, encode_message(std::move(one))});
    } else {
      tasks_.put([&](std::vector<Task>& tasks) { tasks.push_back({.asked = std::move(one)}); });
    }
  }
}

}  // namespace stepd::cluster
