#include "host/daemon/host_reports.hpp"

#include <set>
#include <string>
#include <utility>

#include "model/codec_bytes.hpp"

namespace stepd::daemon {
namespace {

template <class Archive>
void report_fields(Archive& archive, typename Archive::template Field<runtime::CallProgress> of) {
  archive(of.call.job, of.call.number, of.outermost, of.step, of.permille, of.note);
}

/// A later version may append further lists, which this one ignores.
std::string encode_report(const std::vector<runtime::CallProgress>& calls,
                          const http::Webhooks::LastPosts& posts,
                          const std::set<engine::JobId>& streams, const std::string& of_workers) {
  engine::codec::Writer writer;
  writer(calls.size());
  for (const runtime::CallProgress& call : calls) report_fields(writer, call);
  writer(posts.size());
  for (const auto& [path, post] : posts) writer(path, post.at, post.refusal);
  writer(streams.size());
  for (const engine::JobId job : streams) writer(job);
  writer(of_workers);
  return writer.take();
}

}  // namespace

HostReports::HostReports(Parts parts) : at_(parts) {
  if (at_.member != nullptr) at_.member->on_report([this](auto report) { receive(report); });
}

void HostReports::start() {
  if (at_.member == nullptr) return;
  thread_.start([this]() -> engine::Duration {
    try {
      adopt_posts();
      send_changes();
    } catch (const storage::StoreError&) {
      informed_.clear();  // The heartbeat reports the outage. Afterwards everything is sent again.
      return std::chrono::seconds(1);
    }
    const bool streams = std::chrono::steady_clock::now() - streamed_at_ < std::chrono::seconds(1);
    return std::chrono::milliseconds(streams ? 25 : 200);
  });
}

bool HostReports::stop() {
  thread_.request_stop();
  return thread_.wait_for_end(std::chrono::steady_clock::now() + std::chrono::seconds(1));
}

/// It runs on the member's receiver, which must not block, and which logs an UnreadableRecord.
void HostReports::receive(std::string_view report) {
  engine::codec::Reader reader("report of another host", report);
  std::size_t count = 0;
  for (reader(count); count != 0; --count) {
    runtime::CallProgress call;
    report_fields(reader, call);
    at_.progress.add_foreign(call);
    at_.host.tell_followers(std::move(call));
  }
  for (reader(count); count != 0; --count) {
    std::string path;
    http::LastPost post;
    reader(path, post.at, post.refusal);
    const std::scoped_lock lock(mutex_);
    if (http::LastPost& known = received_[path]; known.at < post.at) known = post;
  }
  for (reader(count); count != 0; --count) {
    engine::JobId job;
    reader(job);
    at_.streams.stored(job);
  }
  std::string of_workers;
  reader(of_workers);
  if (of_workers.empty()) return;
  for (const auto& plugin : at_.workers.take_in_report(of_workers))
    at_.plugins.restart_soon(plugin);
}

/// A post stays in `received_` until the webhooks could be read from the store.
void HostReports::adopt_posts() {
  std::unique_lock lock(mutex_);
  const http::Webhooks::LastPosts posts = received_;
  lock.unlock();
  for (const auto& [path, post] : posts) {
    if (const auto webhook = at_.webhooks.find(path)) webhook->history->adopt(post);
    const std::scoped_lock again(mutex_);
    if (received_.at(path) == post) received_.erase(path);
  }
}

/// Adopted posts are sent on too, so a refusal outlasts a rolling restart.
void HostReports::send_changes() {
  const std::vector<engine::Epoch> others = at_.member->other_hosts();
  const bool sends_all = std::exchange(informed_, others) != others;
  if (sends_all) sent_.clear();
  const std::set<engine::JobId> streams = at_.streams.take_changes();
  const std::string of_workers = at_.workers.take_report(sends_all);
  if (informed_.empty()) return;
  if (!streams.empty()) streamed_at_ = std::chrono::steady_clock::now();
  http::Webhooks::LastPosts posts = at_.webhooks.last_posts();
  const http::Webhooks::LastPosts before = std::exchange(sent_, posts);
  std::erase_if(posts, [&before](const auto& each) {
    return before.contains(each.first) && before.at(each.first) == each.second;
  });
  const std::vector<runtime::CallProgress> calls = at_.progress.take_changes(sends_all);
  if (calls.empty() && posts.empty() && streams.empty() && of_workers.empty()) return;
  at_.member->report(encode_report(calls, posts, streams, of_workers));
}

}  // namespace stepd::daemon
