#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <stdexcept>
#include <stepd/bad_value.hpp>
#include <stepd/client/answers.hpp>
#include <stepd/client/batch.hpp>
#include <stepd/client/errors.hpp>
#include <stepd/client/job.hpp>
#include <stepd/client/search.hpp>
#include <stepd/client/transaction.hpp>
#include <stepd/client/watching.hpp>
#include <string>
#include <utility>
#include <vector>

/// Submits jobs to stepd and looks after them, from any program.
namespace stepd::client {

/// What a client may be told at the start.
struct Settings {
  std::string tenant;      ///< whose jobs it is about; empty: the default tenant
  std::string token;       ///< over TCP; empty: the one in `token_file`
  std::string token_file;  ///< empty: $STEPD_TOKEN_FILE
  /// How long a call may take, its repeats included.
  std::chrono::milliseconds timeout = std::chrono::seconds(30);
  /// The certificates to trust over TLS; empty: $STEPD_CA_FILE, or else the system's.
  std::string ca_file{};
};

/// Who asks for something, and why. All of it may be left out.
struct Request {
  std::string reason;  ///< stands in the job's journal
  std::string actor;   ///< stands there, too
  /// The same id has its effect once, however often it is asked for; empty: a random one.
  std::string request_id;
};

/// What is true of a step whose outcome stepd does not know.
enum class Truth {
  done,    ///< it took effect
  none,    ///< it took none
  undone,  ///< it took effect, and that is undone
};

/// What an event may have besides its key.
struct EventOptions {
  std::string job;  ///< only a step of this job may take it
  std::string id;  ///< the same id is the same event, however often it is sent; empty: a random one
};

/// The options of an event for an instance.
struct SendOptions {
  std::string id;  ///< An id is delivered once, however often it is sent. The default is random.
};

/// What a message may have besides its type and body.
struct MessageOptions {
  std::string correlation;  ///< the instance of a saga that it is for; empty: the message's id
  std::string to;           ///< only this subscriber gets it
  std::string
      id;  ///< the same id is the same message, however often it is sent; empty: a random one
};

/// Speaks with one stepd. Any thread may call it, also several at once; after a fork, the child
/// makes its own. Connections are kept open between calls.
///
/// What is sent while stepd is away or restarts is sent again until the time-out is over, and has
/// one effect all the same. What does not work is thrown: see errors.hpp.
class Client {
 public:
  /// `server` is unix:PATH, tcp:HOST:PORT, tls:HOST:PORT or http(s)://HOST[:PORT][/PREFIX].
  /// Empty: what stepctl would speak to, which is $STEPD_SERVER or else the socket in the default
  /// state folder.
  explicit Client(const std::string& server = {}, const Settings& settings = {})
      : requests_(connected(server.empty() ? detail::usual_server() : detail::server_at(server),
                            settings)) {}

  /// Has no effect. Throws std::invalid_argument for a value other than "1.4".
  void defaults(std::string_view release) {
    if (release == "1.4") return;
    throw std::invalid_argument("the defaults \"" + std::string(release) +
                                "\" are not known; remove the call of client.defaults()");
  }

  /// Submits a job, which is on disk when this returns. One without a key gets a random one.
  Submitted submit(const Job& job) {
    const boost::json::object keyed = detail::with_key(detail::as_sent(job.json()));
    const std::string key = detail::text_at(keyed, "key");
    return detail::submitted_in(requests_->post("/v1/jobs", keyed, key), key);
  }
  /// Submits many, each on its own: the answers stand in the order of the jobs, and one that is not
  /// taken has a refusal there.
  [[nodiscard]] std::vector<BatchAnswer> submit_all(const std::vector<Job>& jobs) {
    return detail::Batch(*requests_, jobs).submit();
  }

  /// Submits a `Task` or a `Workflow` of <stepd/client/typed.hpp>, under `key` if that is not
  /// empty. For other fields of the job, submit `target.job(arguments)`.
  template <class Target>
  Submitted start(const Target& target, const typename Target::Arguments& arguments = {},
                  const std::string& key = {}) {
    Job job = target.job(arguments);
    return submit(key.empty() ? job : job.key(key));
  }

  /// Creates or updates a schedule that submits the job at the times of a cron expression.
  /// `fields` are the schedule's others, such as `zone` and `overlap`. It needs the role `operate`.
  void schedule(const std::string& name, const std::string& cron, const Job& job,
                boost::json::object fields = {}) {
    fields["cron"] = cron;
    apply_schedule(name, job, std::move(fields));
  }
  /// Creates or updates a schedule that submits the job once in each period.
  void schedule(const std::string& name, std::chrono::microseconds period, const Job& job,
                boost::json::object fields = {}) {
    fields["every"] = detail::json_of(period);
    apply_schedule(name, job, std::move(fields));
  }
  /// Deletes the schedule, if it exists.
  void unschedule(const std::string& name);

  /// Lists the jobs that match: `for (const JobLine& job : client.search({.state = {"parked"}}))`.
  /// It leaves out bodies and successful undos unless the filter asks for them.
  [[nodiscard]] JobSearch search(const JobFilter& filter = {}) { return {*requests_, filter}; }
  /// The job as it stands now.
  JobRecord job(const std::string& id) { return JobRecord(requests_->get(path_of(id))); }
  /// Waits until the job has settled. One that is parked waits for an operator.
  JobRecord wait(const std::string& id) { return follow(id, {}); }
  /// Waits no longer than this; nothing when the job has not settled by then. However short the
  /// time, a job that has already settled is returned: the call then lasts until
  /// stepd has answered once, or a second at most.
  std::optional<JobRecord> wait_for(const std::string& id, std::chrono::milliseconds at_most) {
    return detail::Watch(*requests_, id, {}).until_settled(at_most);
  }
  /// Tells all that has happened to the job and will, until it has settled. To stop before, throw.
  JobRecord follow(const std::string& id, const std::function<void(const JobNews&)>& listener) {
    return detail::Watch(*requests_, id, listener).until_settled();
  }
  /// Like follow, but also reports the chunks that the job's calls stream. `after` may be the
  /// `cursor` of an earlier update.
  JobRecord follow_chunks(const std::string& id,
                          const std::function<void(const StreamUpdate&)>& listener,
                          const std::string& after = {}) {
    std::optional<detail::Watch> watch;
    const detail::Watch::Listener with_cursor = [&](const JobNews& news) {
      listener({news.kind, news.content, watch->cursor()});
    };
    watch.emplace(*requests_, id, with_cursor).read_chunks_after(after);
    return watch->until_settled();
  }

  /// Returns a value that the job's workflow function has set with `flow.set`, or nothing if it is
  /// not set within `at_most`. Throws NotFound if the job has settled without it.
  std::optional<boost::json::value> value(const std::string& job, const std::string& name,
                                          std::chrono::milliseconds at_most = {}) {
    return awaited(path_of(job) + "/value?name=" + detail::encoded(name), at_most);
  }

  /// Sends an event to the live job of this workflow function and instance, or starts one for it.
  SentToInstance send(const std::string& function, const std::string& instance_name,
                      const std::string& key, const boost::json::value& content = {},
                      const SendOptions& options = {});
  /// The same with a typed key, which is an `EventKey` of <stepd/client/typed.hpp>.
  template <class Key, class Data = typename Key::Data, class Given = Data>
  SentToInstance send(const std::string& function, const std::string& instance_name, const Key& key,
                      const Given& data = {}, const SendOptions& options = {}) {
    return send(function, instance_name, std::string(key.name()), content_of(key, data), options);
  }
  /// Returns what `flow.reply` has answered to the event with this id, or nothing if there is no
  /// reply within `at_most`. Throws Refused for an error reply, and NotFound if none will come.
  std::optional<boost::json::value> reply(const std::string& id,
                                          std::chrono::milliseconds at_most = {}) {
    return awaited("/v1/messages/" + detail::encoded(id) + "/reply", at_most);
  }
  /// Returns an instance's newest `job`, its `state`, and as `saved` a function's values or a
  /// class's stored state, which has a `version`. Throws NotFound.
  boost::json::object instance(const std::string& function, const std::string& name) {
    return get("/v1/sagas/" + detail::encoded(function) + "?correlation=" + detail::encoded(name));
  }

  /// Sends a request to an instance. The method is a `Method` of <stepd/client/typed.hpp>.
  template <class Method>
  SentToInstance send(const Method& method, const std::string& instance_name,
                      const typename Method::Arguments& arguments = {},
                      const SendOptions& options = {}) {
    return send(method.class_name(), instance_name, method.key(), method.data(arguments), options);
  }
  /// Returns the reply to that request, or nothing if there is none within `at_most`. Throws
  /// Refused if the request has failed.
  template <class Method>
  std::optional<typename Method::Reply> reply(const Method& method, const std::string& id,
                                              std::chrono::milliseconds at_most = {}) {
    const auto value = reply(id, at_most);
    if (!value) return std::nullopt;
    return method.reply_in(*value);
  }
  /// Sends a request, and waits for its reply without a time limit.
  template <class Method>
  typename Method::Reply call(const Method& method, const std::string& instance_name,
                              const typename Method::Arguments& arguments = {},
                              const SendOptions& options = {}) {
    const std::string id = send(method, instance_name, arguments, options).id;
    while (true) {
      if (auto value = reply(method, id, std::chrono::hours(1))) return *std::move(value);
    }
  }
  /// Returns the stored state of an instance of an `InstanceClass`. Throws NotFound if it has none.
  template <class Class>
  typename Class::State instance(const Class& of, const std::string& name) {
    return of.state_in(instance(of.name(), name));
  }

  /// Sends an event to the step that waits for this key, now or later.
  EventSent send_event(const std::string& key, const boost::json::value& content = {},
                       const EventOptions& options = {});
  /// The same with an `EventKey`.
  template <class Key, class Data = typename Key::Data, class Given = Data>
  EventSent send_event(const Key& key, const Given& data = {}, const EventOptions& options = {}) {
    return send_event(std::string(key.name()), content_of(key, data), options);
  }
  /// Publishes a message to all who have subscribed to its type.
  MessagePublished publish(const std::string& type, const boost::json::object& body = {},
                           const MessageOptions& options = {});

  /// Turns the job back: what it did is undone.
  VerbAnswer cancel(const std::string& job, const Request& request = {}) {
    return act(job, "cancel", request);
  }
  /// Cancels the job without waiting for the clean-up of its workflow functions.
  VerbAnswer force_cancel(const std::string& job, const Request& request = {}) {
    return act(job, "cancel", request, {{"force", true}});
  }
  /// Starts nothing more of the job; what runs may end.
  VerbAnswer pause(const std::string& job, const Request& request = {}) {
    return act(job, "pause", request);
  }
  /// Lets a paused job go on.
  VerbAnswer resume(const std::string& job, const Request& request = {}) {
    return act(job, "resume", request);
  }
  /// Tries again now what waits or is parked; with a step, only that.
  VerbAnswer retry(const std::string& job, const std::string& step = {},
                   const Request& request = {}) {
    return act(job, "retry", request, with("step", step));
  }
  /// Gives a step up: the job turns back. Needs a reason.
  VerbAnswer abandon(const std::string& job, const std::string& step, const Request& request) {
    return act(job, "abandon", request, with("step", step));
  }
  /// Does not run a step, or its compensation. Needs a reason. Later steps may refer to the output.
  VerbAnswer skip(const std::string& job, const std::string& step, const Request& request,
                  const boost::json::value& output = {}) {
    return act(job, "skip", request, with("step", step, output));
  }
  /// States what is true of a step whose outcome nobody knows. Needs a reason.
  VerbAnswer resolve(const std::string& job, const std::string& step, Truth truth,
                     const Request& request, const boost::json::value& output = {});
  /// Lets the job go before others, or after them: -100 to 100.
  VerbAnswer set_priority(const std::string& job, int priority, const Request& request = {}) {
    return act(job, "priority", request, {{"priority", priority}});
  }
  /// Moves the start of a delayed job to this time, rounded up to a second.
  VerbAnswer reschedule(const std::string& job, std::chrono::system_clock::time_point run_at,
                        const Request& request = {}) {
    return act(job, "reschedule", request, {{"run_at", detail::json_of(run_at)}});
  }
  /// Lets a delayed job start this long from now.
  VerbAnswer reschedule(const std::string& job, std::chrono::microseconds delay,
                        const Request& request = {}) {
    return act(job, "reschedule", request, {{"delay", detail::json_of(delay)}});
  }
  /// Runs a settled job again, as a new one, which the answer names. Where effects stand, a failed
  /// job is resumed and any other refused. With `from`, what comes before that step is kept.
  /// "order[7]" names operation 7 of the function in the step "order".
  VerbAnswer rerun(const std::string& job, const std::string& from = {},
                   const Request& request = {}) {
    return act(job, "rerun", request, with("from", from));
  }
  /// Runs all steps of a settled job again, and repeats the effects that stand.
  VerbAnswer rerun_again(const std::string& job, const Request& request = {}) {
    return act(job, "rerun", request, {{"again", true}});
  }
  /// Continues a failed job where it failed, as a new one, which the answer names. Without
  /// `repeat_cleanups`, that is refused if its `finally` or a deferred step has run.
  VerbAnswer rerun_failed(const std::string& job, const Request& request = {},
                          bool repeat_cleanups = false) {
    return act(job, "rerun", request, {{"failed", true}, {"repeat_cleanups", repeat_cleanups}});
  }
  /// Undoes a job that succeeded, by a new one, which the answer names.
  VerbAnswer undo(const std::string& job, const Request& request = {}) {
    return act(job, "undo", request);
  }
  /// Removes a settled job and its journal.
  void remove(const std::string& job);

  /// Stores a job that runs if and only if a transaction of yours commits. `database` is what
  /// stepd's configuration calls the database. The client outlives what this returns.
  PreparedJob prepare(const std::string& database, const Job& job) {
    return PreparedJob(*requests_, database, job);
  }
  /// Runs `body` in a transaction, and the job if and only if that commits. What `body` returns, a
  /// JSON value or nothing, is the output of the job's step `transaction`. It leaves BEGIN, COMMIT
  /// and ROLLBACK alone; what it throws rolls back and goes on to you. Where an earlier run under
  /// the same key has committed, it is not called.
  template <class Body>
  Transacted transaction(const Database& database, const Job& job, Body&& body) {
    return detail::transact(*requests_, database, job,
                            detail::returning_json(std::forward<Body>(body)));
  }

  /// Asks for anything that the HTTP interface has and this class has not: "/v1/jobs?state=parked".
  boost::json::object get(const std::string& path) { return requests_->get(path); }
  /// Calls any route of the HTTP API that answers with a JSON object. A null `body` is not sent.
  /// If the response to a change is lost, this throws Unsure and does not repeat the request.
  boost::json::object request(const std::string& method, const std::string& path,
                              boost::json::value body = {}) {
    detail::accept_references(body);
    const std::string text = body.is_null() ? "" : detail::text_of(body);
    return requests_->call({{method, path, text, "application/json", {}}, {}});
  }

 private:
  template <class Key>
  static boost::json::value content_of(const Key& key, const typename Key::Data& data) try {
    return key.json_of(data);
  } catch (const BadValue& error) {
    throw Refused(Refusal::own("bad_arguments", "the data of the event " + std::string(key.name()) +
                                                    " cannot be sent: " + error.what()));
  }
  void apply_schedule(const std::string& name, const Job& job, boost::json::object document);
  static std::unique_ptr<detail::Requests> connected(detail::Server server,
                                                     const Settings& settings);
  static std::string path_of(const std::string& job) { return "/v1/jobs/" + detail::encoded(job); }
  static boost::json::object with(std::string_view name, const std::string& value,
                                  const boost::json::value& output = {});
  VerbAnswer act(const std::string& job, const std::string& verb, const Request& request,
                 boost::json::object body = {});
  std::optional<boost::json::value> awaited(const std::string& path,
                                            std::chrono::milliseconds at_most);

  std::unique_ptr<detail::Requests> requests_;  // stays where it is when the client is moved
};

inline std::unique_ptr<detail::Requests> Client::connected(detail::Server server,
                                                           const Settings& settings) {
  std::vector<std::string> headers;
  if (!settings.tenant.empty()) headers.push_back("X-Stepd-Tenant: " + settings.tenant);
  const std::string& token = settings.token;
  if (token.empty() && server.socket.empty()) {
    const std::string file =
        settings.token_file.empty() ? detail::environment("STEPD_TOKEN_FILE") : settings.token_file;
    if (!file.empty()) server.token_file = detail::open_token_file(file);
  }
  if (!token.empty()) headers.push_back("Authorization: Bearer " + token);
  server.ca_file =
      settings.ca_file.empty() ? detail::environment("STEPD_CA_FILE") : settings.ca_file;
  return std::make_unique<detail::Requests>(std::move(server), std::move(headers),
                                            settings.timeout);
}

inline std::optional<boost::json::value> Client::awaited(const std::string& path,
                                                         std::chrono::milliseconds at_most) {
  constexpr detail::Span slice_max{30'000};  // Proxies end requests that are silent for longer.
  const detail::TimeLeft time(at_most);
  detail::Pause pause;
  do {
    const detail::Span slice = std::min(time.now(), slice_max);
    const detail::Told told = requests_->get_held(path, slice);
    boost::json::object answer = detail::object_in(told.body);
    if (told.status == 200) return std::move(answer["value"]);
    Refusal refusal = detail::refusal_in(told.status, answer);
    if (refusal.code == "value_not_set") continue;
    detail::throw_refusal(std::move(refusal));
  } while (pause.wait(time));
  return std::nullopt;
}

inline void Client::apply_schedule(const std::string& name, const Job& job,
                                   boost::json::object document) {
  document["kind"] = "schedule";
  document["name"] = name;
  document["job"] = detail::as_sent(job.json(), true);
  boost::json::object body;
  body["documents"].emplace_array().emplace_back(std::move(document));
  requests_->post("/v1/definitions:apply", body, name);
}

inline void Client::unschedule(const std::string& name) {
  const detail::Told told =
      requests_->ask({{"DELETE", "/v1/schedules/" + detail::encoded(name), {}, {}, {}}, name},
                     requests_->timeout());
  if (told.status < 300 || told.status == 404) return;
  detail::throw_refusal(detail::refusal_in(told.status, detail::object_in(told.body)));
}

inline EventSent Client::send_event(const std::string& key, const boost::json::value& content,
                                    const EventOptions& options) {
  const std::string id = options.id.empty() ? detail::random_id() : options.id;
  boost::json::object body{{"id", id}, {"key", key}, {"data", content}};
  if (!options.job.empty()) body["job"] = options.job;
  const boost::json::object answer = requests_->post("/v1/events", body, id);
  return {id, detail::text_at(answer, "given_to"), detail::truth_at(answer, "repeated")};
}

inline SentToInstance Client::send(const std::string& function, const std::string& instance_name,
                                   const std::string& key, const boost::json::value& content,
                                   const SendOptions& options) {
  const std::string id = options.id.empty() ? detail::random_id() : options.id;
  const boost::json::object body{
      {"id", id}, {"instance", instance_name}, {"key", key}, {"data", content}};
  const boost::json::object answer =
      requests_->post("/v1/sagas/" + detail::encoded(function) + ":send", body, id);
  return {id, detail::text_at(answer, "job"), detail::truth_at(answer, "repeated")};
}

inline MessagePublished Client::publish(const std::string& type, const boost::json::object& body,
                                        const MessageOptions& options) {
  const std::string id = options.id.empty() ? detail::random_id() : options.id;
  boost::json::object message{{"id", id}, {"type", type}, {"body", body}};
  if (!options.correlation.empty()) message["correlation"] = options.correlation;
  if (!options.to.empty()) message["to"] = options.to;
  const boost::json::object answer = requests_->post("/v1/messages", message, id);
  return {id, detail::text_at(answer, "correlation"), detail::number_at(answer, "letters"),
          detail::truth_at(answer, "repeated")};
}

inline VerbAnswer Client::resolve(const std::string& job, const std::string& step, Truth truth,
                                  const Request& request, const boost::json::value& output) {
  boost::json::object body = with("step", step, output);
  if (truth != Truth::done) body["truth"] = truth == Truth::none ? "none" : "undone";
  return act(job, "resolve", request, std::move(body));
}

inline void Client::remove(const std::string& job) {
  const std::string path = path_of(job);
  const detail::Told told =
      requests_->ask({{"DELETE", path, {}, {}, {}}, job}, requests_->timeout());
  // Only the first of several attempts finds the job.
  if (told.status < 300 || (told.status == 404 && told.repeated)) return;
  detail::throw_refusal(detail::refusal_in(told.status, detail::object_in(told.body)));
}

inline boost::json::object Client::with(std::string_view name, const std::string& value,
                                        const boost::json::value& output) {
  boost::json::object body;
  if (!value.empty()) body[name] = value;
  if (!output.is_null()) body["output"] = output;
  return body;
}

inline VerbAnswer Client::act(const std::string& job, const std::string& verb,
                              const Request& request, boost::json::object body) {
  const std::string id = request.request_id.empty() ? detail::random_id() : request.request_id;
  body["request_id"] = id;
  if (!request.reason.empty()) body["reason"] = request.reason;
  if (!request.actor.empty()) body["actor"] = request.actor;
  const boost::json::object answer = requests_->post(path_of(job) + ":" + verb, body, id);
  const std::string made = detail::text_at(answer, "job");
  const boost::json::value* const changed = answer.if_contains("changed");
  return {made.empty() ? job : made, id, changed == nullptr || *changed != false};
}

}  // namespace stepd::client
