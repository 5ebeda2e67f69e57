/// Hosts write at once, and their commits are then replayed one at a time on the store in memory.
/// A trigger records the order of the commits while they hold all their locks, and slows them down
/// so that they overlap.

#include <atomic>
#include <catch2/catch.hpp>
#include <cstdlib>
#include <deque>
#include <future>
#include <map>
#include <mutex>

#include "tests/storage/permit_builders.hpp"
#include "tests/storage/postgres_host.hpp"
#include "tests/storage/state_builders.hpp"
#include "tests/support/chance.hpp"

using namespace stepd::storage;
using namespace stepd::storage::testing;
using stepd::engine::ChildWait;
using stepd::engine::ParentLink;

namespace {

constexpr std::size_t all = 100'000;

/// It is either a batch or a claim.
struct Commit {
  std::vector<LogChunk> chunks{};
  std::vector<NewJob> submits{};
  std::vector<Change> changes{};
  std::vector<Posting> postings{};
  BatchResult result{};
  std::vector<LoadedJob> taken{};
  Epoch token{};
};

bool frees_job(const Change& change) {
  return change.release || (change.head && change.head->settled_at);
}

/// Such a job always waits for an event, in its second step.
bool awaits_events(JobId job) { return (job.value - id_of(0).value) / 1000 % 3 == 0; }

/// The stores number events differently, and early items get their mail first.
std::vector<Mail> comparable(std::vector<Mail> mail) {
  std::ranges::stable_sort(mail, {}, &Mail::job);
  for (Mail& each : mail) {
    for (auto& post : each.posts) post.event.number = {};
  }
  return mail;
}

std::optional<LoadedJob> comparable(std::optional<LoadedJob> job) {
  if (job) job->mail = comparable(std::vector{job->mail}).front();
  return job;
}

std::vector<EventResult> comparable(std::vector<EventResult> results) {
  for (EventResult& result : results) {
    if (auto* repeat = std::get_if<EventRepeated>(&result)) repeat->first.number = {};
  }
  return results;
}

std::vector<EventLine> events_in_order(Reader& reader) {
  std::vector<EventLine> events = reader.events({"default"}, {}, all);
  for (EventLine& event : events) event.number = {};
  return events;
}

/// All hosts draw their ids from it, so that they meet on the newest jobs and keys.
class Cluster {
 public:
  [[nodiscard]] std::int64_t next_job() { return ++jobs_; }
  [[nodiscard]] std::int64_t last_job() const { return jobs_; }

  void link(JobId child, const ParentLink& parent) {
    const std::scoped_lock lock(mutex_);
    parents_.emplace(child, parent);
  }
  [[nodiscard]] std::optional<ParentLink> parent_of(JobId child) {
    const std::scoped_lock lock(mutex_);
    const auto found = parents_.find(child);
    return found == parents_.end() ? std::nullopt : std::optional(found->second);
  }

  void queue(JobId job, std::int64_t ticket) {
    const std::scoped_lock lock(mutex_);
    tickets_.emplace(job, ticket);
  }
  [[nodiscard]] std::optional<std::int64_t> take_ticket(JobId job) {
    const std::scoped_lock lock(mutex_);
    const auto found = tickets_.extract(job);
    return found ? std::optional(found.mapped()) : std::nullopt;
  }

 private:
  std::atomic<std::int64_t> jobs_ = 0;
  std::mutex mutex_;
  std::map<JobId, ParentLink> parents_;
  std::map<JobId, std::int64_t> tickets_;
};

class RandomHost {
 public:
  RandomHost(const std::string& url, Cluster& cluster, std::uint64_t seed)
      : host(url, sharing), cluster_(cluster), chance_(seed) {}

  void run(std::size_t count) {
    while (commits.size() < count) {
      if (one_in(10)) {
        load(id_of(cluster_.last_job() - static_cast<std::int64_t>(chance_.below(8))));
      } else if (one_in(2) && held_.size() < 4) {
        note_taken(host.store.claim(host.epoch, far_future, 2).jobs);
      } else {
        write_batch();
      }
    }
  }

  JoinedHost host;
  std::deque<Commit> commits;

 private:
  bool one_in(std::uint64_t count) { return chance_.below(count) == 0; }

  void load(JobId id) {
    if (held_.contains(id)) return;
    const std::optional<LoadedJob> job = host.store.load(host.epoch, id);
    if (job && !job->head.settled_at) note_taken({*job});
  }

  void note_taken(std::vector<LoadedJob> jobs) {
    if (jobs.empty()) return;
    for (const LoadedJob& job : jobs) {
      held_[job.id] = job.rows.back().number;
      given_.erase(job.id);
      note_given(job.id, job.mail);
    }
    commits.push_back({.taken = std::move(jobs), .token = host.store.fencing_token()});
  }

  void note_given(JobId job, const Mail& mail) {
    for (const auto& post : mail.posts) given_[job] = post.event.number;
  }

  Posting new_event() {
    const std::string id = std::to_string(chance_.bits());
    if (one_in(3)) {
      std::int64_t number = cluster_.next_job();
      while (!awaits_events(id_of(number))) number = cluster_.next_job();
      return send_to_function(id, std::to_string(number / 60), job(number));
    }
    if (one_in(3)) {
      const std::uint64_t version = chance_.below(2);
      return state_write("contended", version, version == 0 ? R"({"by":)" + id + "}" : "");
    }
    SentEvent event = event_of_key(one_in(4) ? std::to_string(chance_.below(9)) : id, "k");
    if (one_in(4)) event.job = id_of(cluster_.last_job() - static_cast<int>(chance_.below(8)));
    return event;
  }

  /// It takes the event that it knows of, or says the same wait again.
  void await_event(Change& change) {
    if (const auto given = given_.extract(change.job)) change.taken = {given.mapped()};
    change.waits.push_back({.step = 1, .call = 1, .key = "k"});
  }

  NewJob new_job() {
    const std::int64_t number = cluster_.next_job();
    NewJob made = one_in(4) ? claimed_job(number) : job(number);
    if (one_in(2)) {
      made.permits = job_asking({permit_of(number)}).permits;
      cluster_.queue(made.id, number);
    }
    if (one_in(2)) made.key = SubmitKey{"key " + std::to_string(number / 6), content('a')};
    return made;
  }

  Change change_of(JobId id, std::uint64_t row_number) {
    Change change{.job = id, .row = row_number, .at = noon, .entries = "row"};
    const std::optional<ParentLink> parent = cluster_.parent_of(id);
    if (parent) change.for_parent = stepd::engine::ForParent{*parent};
    if (const auto ticket = one_in(2) ? cluster_.take_ticket(id) : std::nullopt) {
      change.permits = permit_release(*ticket).permits;
    }
    if (one_in(parent ? 2 : 8)) {
      change.head = settled(JobWord::succeeded);
      if (one_in(4)) change.state = state_write(std::to_string(id.value), 0, "{}");
      if (parent) change.for_parent->outcome = {.word = JobWord::succeeded};
      return change;
    }
    for (int left = one_in(parent ? 12 : 2) ? 2 : 0; left != 0; --left) {
      NewJob& child = change.children.emplace_back(job(cluster_.next_job()));
      child.parent = ParentLink{id, 0, std::to_string(child.id.value)};
      cluster_.link(child.id, *child.parent);
    }
    if (!parent || !change.children.empty()) change.waits = {{.children = ChildWait{}}};
    change.release = !one_in(3);
    change.head = change.waits.empty() || one_in(4) ? queued() : waiting(std::nullopt);
    if (awaits_events(id)) await_event(change);
    return change;
  }

  void write_batch() {
    Commit commit;
    if (one_in(3)) commit.submits.push_back(new_job());
    while (one_in(4)) commit.postings.push_back(new_event());
    for (const auto& [id, last_row] : held_) {
      if (one_in(2)) continue;
      commit.changes.push_back(change_of(id, last_row + 1));
      if (one_in(8)) commit.chunks.push_back({{id, 1}, 1, 0, std::to_string(chance_.bits())});
    }
    commit.result = host.store.commit_with_logs(host.epoch, commit.chunks, commit.submits,
                                                commit.changes, commit.postings);
    for (const Change& change : commit.changes) {
      held_[change.job] = change.row;
      if (frees_job(change)) held_.erase(change.job);
    }
    for (const Mail& mail : commit.result.mail) note_given(mail.job, mail);
    for (const NewJob& job : commit.submits) {
      if (job.claimed && commit.result.submits.at(0) == SubmitResult{Committed{}})
        held_[job.id] = 1;
    }
    commits.push_back(std::move(commit));
  }

  Cluster& cluster_;
  stepd::tests::Chance chance_;
  std::map<JobId, std::uint64_t> held_;  // It has the last journal row of each job.
  std::map<JobId, stepd::engine::EventNumber> given_;
};

Posting narrow_queue() { return policy_edit(0, {{.overall = {.concurrency = 20}}}); }

class Replay {
 public:
  Replay() { std::ignore = memory.store().commit(epoch_, {}, {}, std::array{narrow_queue()}); }

  void add(Epoch host, Commit commit) {
    for (Change& change : commit.changes) {
      if (change.taken.empty()) continue;
      const Mail mail = memory.reader().find(change.job).value_or(LoadedJob{}).mail;
      change.taken = {mail.posts.at(0).event.number};
    }
    for (const LoadedJob& job : commit.taken) {
      REQUIRE(holders_.emplace(job.id, host).second);
      REQUIRE(std::exchange(tokens_[job.id], commit.token) < commit.token);
      const std::optional<LoadedJob> expected = memory.store().load(epoch_, job.id);
      REQUIRE((expected && job.rows == expected->rows));
    }
    BatchResult expected = memory.log_writer().commit_with_logs(
        epoch_, commit.chunks, commit.submits, commit.changes, commit.postings);
    REQUIRE(commit.result.submits == expected.submits);
    REQUIRE(commit.result.changes == std::vector(commit.changes.size(), committed));
    REQUIRE(commit.result.changes == expected.changes);
    REQUIRE(comparable(commit.result.postings) == comparable(expected.postings));
    for (const NewJob& job : commit.submits) {
      if (job.claimed && expected.submits.at(0) == SubmitResult{Committed{}})
        holders_[job.id] = host;
    }
    for (const Change& change : commit.changes) {
      if (frees_job(change)) holders_.erase(change.job);
    }
    std::erase_if(expected.mail, [&](const Mail& mail) {
      return !holders_.contains(mail.job) || holders_.at(mail.job) != host;
    });
    REQUIRE(comparable(commit.result.mail) == comparable(expected.mail));
  }

  InMemory memory;

 private:
  Epoch epoch_ = memory.store().acquire();
  std::map<JobId, Epoch> holders_;
  std::map<JobId, Epoch> tokens_;
};

std::vector<LogChunk> log_of(JobLogReader& reader, JobId job) {
  std::vector<LogChunk> chunks;
  for (const ListedChunk& each : reader.log_chunks({job}, all)) chunks.push_back(each.chunk);
  return chunks;
}

void record_commit_order(postgres::Connection& connection) {
  connection.send("CREATE TABLE commit_order (place bigserial, epoch bigint)");
  connection.send(R"sql(CREATE FUNCTION record() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
    INSERT INTO commit_order (epoch) VALUES (NEW.epoch);
    PERFORM pg_sleep(random() * 0.008);
    RETURN NULL; END $$)sql");
  connection.query(
      "CREATE TRIGGER record AFTER INSERT ON commit_log FOR EACH ROW EXECUTE FUNCTION record()");
}

/// Returns the last journal row of each job that the follower has heard of.
std::map<JobId, std::uint64_t> follow(JoinedHost& follower, std::vector<std::future<void>> runs) {
  std::map<JobId, std::uint64_t> last_rows;
  const auto read = [&] {
    for (const JournalNews& each : follower.news().rows) {
      REQUIRE(each.row.number == ++last_rows[each.job]);
    }
  };
  for (std::future<void>& run : runs) {
    while (run.wait_for(10ms) == std::future_status::timeout) read();
    run.get();
  }
  read();
  return last_rows;
}

void check_exactness(std::uint64_t seed) {
  const std::string url = new_schema_url();
  Cluster cluster;
  std::map<Epoch, std::unique_ptr<RandomHost>> hosts;
  for (std::uint64_t number = 0; number < 4; ++number) {
    auto host = std::make_unique<RandomHost>(url, cluster, 4 * seed + number);
    const Epoch epoch = host->host.epoch;
    hosts.emplace(epoch, std::move(host));
  }
  JoinedHost follower(url);
  follower.post(narrow_queue());
  postgres::Connection connection({.url = url});
  record_commit_order(connection);

  std::vector<std::future<void>> runs;
  runs.reserve(hosts.size());
  for (auto& [epoch, host] : hosts) {
    runs.push_back(std::async(std::launch::async, &RandomHost::run, host.get(), 200));
  }
  const std::map<JobId, std::uint64_t> last_rows = follow(follower, std::move(runs));

  Replay replay;
  for (const auto& row : connection.query("SELECT epoch FROM commit_order ORDER BY place")) {
    std::deque<Commit>& commits = hosts.at(row.get<Epoch>(0))->commits;
    REQUIRE(!commits.empty());
    replay.add(row.get<Epoch>(0), commits.front());
    commits.pop_front();
  }
  PostgresReader found(url);
  Reader& expected = replay.memory.reader();
  const std::vector<JobLine> jobs = expected.page({}, {}, all);
  REQUIRE(found.page({}, {}, all) == jobs);
  REQUIRE(found.counts() == expected.counts());
  REQUIRE(found.semaphore({the_queue()}) == expected.semaphore({the_queue()}));
  REQUIRE(events_in_order(found) == events_in_order(expected));
  REQUIRE(found.instances({"default"}, {}, all) == expected.instances({"default"}, {}, all));
  REQUIRE(found.instance_states({"default"}, {}, all) ==
          expected.instance_states({"default"}, {}, all));
  REQUIRE(follower.store.highest_id() == replay.memory.store().highest_id());
  for (const JobLine& job : jobs) {
    REQUIRE(comparable(found.find(job.id)) == comparable(expected.find(job.id)));
    REQUIRE(found.children(job.id, {}, all) == expected.children(job.id, {}, all));
    REQUIRE(log_of(found, job.id) == log_of(replay.memory.log_reader(), job.id));
    REQUIRE(last_rows.at(job.id) == expected.find(job.id).value_or(LoadedJob{}).rows.size());
  }
  for (const auto& [epoch, host] : hosts) {
    const LockUse use = host->host.store.lock_use();
    CHECK((host->commits.empty() && use.shared - use.repeated > 80 && use.repeated > 0));
  }
}

}  // namespace

TEST_CASE("N21 N5 N7: concurrent commits have the results that they have one at a time",
          "[postgres]") {
  // NOLINTNEXTLINE(concurrency-mt-unsafe): nothing changes the environment
  const char* asked = std::getenv("STEPD_COMPARISON_SEEDS");
  const std::uint64_t seeds = asked != nullptr ? std::strtoull(asked, nullptr, 10) : 1;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    CAPTURE(seed);
    check_exactness(seed);
  }
}
