#include "host/features/jobs/news_mailbox.hpp"

#include <utility>

namespace stepd::http {

class NewsHub::Entry final : public runtime::Host::Subscription {
 public:
  Entry(NewsHub& hub, Listeners::iterator entry) : hub_(hub), entry_(entry) {}
  ~Entry() override { hub_.unsubscribe(entry_); }
  Entry(const Entry&) = delete;
  Entry& operator=(const Entry&) = delete;

 private:
  NewsHub& hub_;
  const Listeners::iterator entry_;
};

std::unique_ptr<runtime::Host::Subscription> NewsHub::subscribe(std::optional<engine::JobId> job,
                                                                Listener listener) {
  std::unique_ptr<Entry> entry;  // before the lock, which its destructor takes
  const std::scoped_lock upstream_lock(upstream_mutex_);
  {
    const std::scoped_lock lock(listeners_mutex_);
    entry = std::make_unique<Entry>(*this, listeners_.emplace(job, std::move(listener)));
  }
  if (!upstream_) upstream_ = host_.subscribe([this](const runtime::JobNews& news) { tell(news); });
  return entry;
}

void NewsHub::unsubscribe(Listeners::iterator entry) {
  const std::scoped_lock upstream_lock(upstream_mutex_);
  {
    const std::scoped_lock lock(listeners_mutex_);
    listeners_.erase(entry);
    if (!listeners_.empty()) return;
  }
  upstream_.reset();
}

void NewsHub::tell(const runtime::JobNews& news) {
  const std::scoped_lock lock(listeners_mutex_);
  std::shared_ptr<SharedNews> shared;
  const auto tell_range = [&](std::pair<Listeners::iterator, Listeners::iterator> range) {
    for (auto each = range.first; each != range.second; ++each) {
      if (!shared) shared = std::make_shared<SharedNews>(news);
      each->second(shared);
    }
  };
  if (news.dropped != 0) return tell_range({listeners_.begin(), listeners_.end()});
  tell_range(listeners_.equal_range(news.job));
  if (news.outermost != engine::JobId{}) tell_range(listeners_.equal_range(news.outermost));
  tell_range(listeners_.equal_range(std::nullopt));
}

void NewsMailbox::post(const std::shared_ptr<SharedNews>& shared) {
  constexpr std::size_t news_max = 4096;
  constexpr std::size_t news_bytes_max = std::size_t{16} << 20U;
  std::unique_lock lock(mutex_);
  const bool first = content_.news.empty() && content_.dropped == 0;
  if (shared->news.dropped != 0) {
    content_.dropped += shared->news.dropped;
  } else if (content_.news.size() < news_max && content_.bytes < news_bytes_max) {
    content_.bytes += shared->news.bytes;
    content_.news.push_back(shared);
  } else {
    ++content_.dropped;
  }
  lock.unlock();
  if (first) wake_();
}

NewsMailbox::Content NewsMailbox::take() {
  const std::scoped_lock lock(mutex_);
  return std::exchange(content_, {});
}

}  // namespace stepd::http
