#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "base/http/reply.hpp"
#include "host/core/runtime/host.hpp"
#include "model/id.hpp"

namespace stepd::http {

/// One piece of news, shared by all streams that receive it.
struct SharedNews {
  explicit SharedNews(runtime::JobNews given) : news(std::move(given)) {}
  const runtime::JobNews news;

  /// For the streams of all jobs: the first one to send it renders it for all.
  struct Rendered {
    std::string tenant;  // empty: the job has been removed
    std::string text;
  };
  std::mutex mutex;
  std::optional<Rendered> rendered;  // guarded by mutex; set once
};

/// Routes the host's news by job, so that its cost does not grow with the number of requests that
/// wait for other jobs. It subscribes to the host only while somebody listens. Any thread.
class NewsHub {
 public:
  explicit NewsHub(runtime::Host& host) : host_(host) {}

  /// Called as by Host::subscribe, for the job's news and whenever news has been dropped.
  using Listener = std::function<void(const std::shared_ptr<SharedNews>&)>;
  /// `job` absent: the news of all jobs. End the subscription before the hub.
  [[nodiscard]] std::unique_ptr<runtime::Host::Subscription> subscribe(
      std::optional<engine::JobId> job, Listener listener);

 private:
  class Entry;
  using Listeners = std::multimap<std::optional<engine::JobId>, Listener>;

  void unsubscribe(Listeners::iterator entry);
  void tell(const runtime::JobNews& news);

  runtime::Host& host_;
  std::mutex listeners_mutex_;  // taken last; held while listeners are called
  Listeners listeners_;
  std::mutex upstream_mutex_;  // taken first; held while the host is called
  std::unique_ptr<runtime::Host::Subscription> upstream_;
};

/// Where news waits for one event stream. Bounded: what does not fit is dropped and counted, for
/// the host must not wait for a slow reader.
class NewsMailbox {
 public:
  /// `wake` is called when the mailbox stops being empty.
  explicit NewsMailbox(Waker wake) : wake_(std::move(wake)) {}

  /// Any thread; never waits.
  void post(const std::shared_ptr<SharedNews>& shared);

  struct Content {
    std::deque<std::shared_ptr<SharedNews>> news;
    std::uint64_t dropped = 0;
    std::size_t bytes = 0;
  };
  [[nodiscard]] Content take();

 private:
  const Waker wake_;
  std::mutex mutex_;
  Content content_;  // guarded by mutex_
};

}  // namespace stepd::http
