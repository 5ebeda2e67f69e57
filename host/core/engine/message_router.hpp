#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "host/core/engine/active_job.hpp"
#include "host/core/engine/admissions.hpp"
#include "host/core/engine/child_jobs.hpp"
#include "host/core/engine/host_context.hpp"
#include "host/core/engine/job_table.hpp"
#include "host/core/engine/job_window.hpp"
#include "host/core/engine/subscribers.hpp"
#include "host/core/engine/turn_output.hpp"

namespace stepd::engine {

/// Owns the subscriptions. It finds the subscribers of each message, and makes their jobs (M1 to
/// M5).
class MessageRouter final {
 public:
  MessageRouter(const HostContext& host, JobIdSource& ids, const JobTable& jobs, JobWindow& window,
                Admissions& admissions, ChildJobs& children, TurnOutput& output)
      : host_(host),
        ids_(ids),
        jobs_(jobs),
        window_(window),
        admissions_(admissions),
        children_(children),
        output_(output) {
    for (const Subscription& each : host.settings.subscriptions) subscribers_.put(each);
  }

  void subscribe(SubscriptionAsked& event);
  /// Follows an edit that the caller records.
  void follow(const SubscriptionEdit& edit);
  /// Takes the subscriptions that a shared store has on record (N14).
  void replace(std::span<const Subscription> subscriptions);
  /// Records the changes to what the loaded plugins subscribe to.
  void subscribe_plugins();
  /// Returns when `subscribe_plugins` has to be called again.
  [[nodiscard]] std::optional<SteadyPoint> wake_at() const { return resubscribe_at_; }

  void send(MessageSent& event);
  void replay(LetterAsked& event);
  /// Adds the messages of this outcome to the job's draft.
  void publish(ActiveJob& active, StepIndex step, const Outcome& outcome);
  /// Lets the new job of a message wait for the earlier ones of its correlation id (M34). Returns
  /// whether it does.
  [[nodiscard]] bool hold_in_order(NewJob& made, const JobDefinition& definition);

  void note_observed(ActiveJob& active, const std::string& state);
  /// Call this before the entries are applied, while the step still has its letter.
  void heed_letters(ActiveJob& active, const Entries& entries);
  void end_for_message(ActiveJob& active);
  /// Adds the sends of a method that has just succeeded to the draft, and returns its new state.
  [[nodiscard]] Rare<StateWrite> commit_request(ActiveJob& active);
  /// Returns null unless the job has failed and its tenant subscribes to failures (M22).
  [[nodiscard]] std::unique_ptr<SentMessage> failure_to_publish(const JobState& job);

 private:
  /// Supplies what a message does not say itself.
  struct Publisher {
    std::string tenant;
    std::optional<JobId> job{};
    std::string correlation{};
    std::uint32_t chain = 0;
  };

  [[nodiscard]] SentMessage message_of(Publish wish, const Publisher& from,
                                       const Subscription* recipient = nullptr);
  /// `replay` is null for a message that is published for the first time.
  [[nodiscard]] Delivery delivery_of(const SentMessage& message, const Subscriber& to,
                                     const LetterAsked* replay = nullptr,
                                     const Publish* send = nullptr);
  // These are defined in request_routing.cpp.
  void make_request(Delivery& delivery, JobDefinition definition, const SentMessage& message,
                    const Subscriber& to, const Publish* send, const LetterAsked* replay);
  void end_request(ActiveJob& active, const MessageLink& link);
  [[nodiscard]] bool continues_own_job(const SentMessage& message, const Subscriber& to) const;
  [[nodiscard]] BadArguments bad_arguments(const SentMessage& message, const Subscriber& to,
                                           Error error, bool is_replay);
  /// Completes the definition, and makes its job.
  [[nodiscard]] NewJob job_made(JobDefinition& definition, std::string_view message_type = {});
  void give_up(ActiveJob& active, const Letter& letter, const Error& error);

  const HostContext& host_;
  JobIdSource& ids_;
  const JobTable& jobs_;
  JobWindow& window_;
  Admissions& admissions_;
  ChildJobs& children_;
  TurnOutput& output_;

  Subscribers subscribers_;
  std::optional<SteadyPoint> resubscribe_at_;
};

}  // namespace stepd::engine
