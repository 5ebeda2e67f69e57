#include "host/features/dtm/dtm_topics.hpp"

#include <algorithm>
#include <boost/json/object.hpp>
#include <boost/json/serialize.hpp>
#include <string_view>
#include <utility>

#include "base/encoding/hexadecimal.hpp"
#include "base/encoding/utf8.hpp"
#include "base/json/json_value.hpp"
#include "host/features/audited.hpp"
#include "host/features/dtm/dtm_job.hpp"
#include "host/features/dtm/dtm_text.hpp"
#include "host/features/messages/subscription_body.hpp"
#include "host/features/posting.hpp"
#include "model/checksum.hpp"
#include "model/codec.hpp"
#include "model/name_check.hpp"

/// A subscription's job has a constant `output` with what DTM knows of it: {topic, url, remark}.
/// One more subscription for each topic, to a type that nobody publishes, has {topic, version}.
namespace stepd::http {
namespace {

namespace json = boost::json;

constexpr std::string_view topic_prefix = "dtm.topic_";
constexpr std::string_view registry_type = "dtm.topics";
constexpr std::size_t subscription_name_bytes_max = 200;
constexpr std::size_t topic_text_bytes_max = 8192;

/// "dtm.topic_6f7264657273": a topic may have any name, and a message type may not.
std::string type_of(const std::string& topic) {
  std::string type = std::string(topic_prefix) + text::hexadecimal(topic);
  if (type.size() <= subscription_name_bytes_max) return type;
  return std::string(topic_prefix) + "sha256_" + dtm_digest(topic);
}

std::string topic_in(std::string_view type) {
  type.remove_prefix(std::min(topic_prefix.size(), type.size()));
  return text::from_hexadecimal(type).value_or("");
}

struct TopicRow {
  engine::Subscription subscription;
  std::string topic;
  DtmSubscriber subscriber;  // no URL: the topic's own row
  std::uint64_t version = 0;
};

/// Subscriptions of earlier releases have no `output`: their names tell topic and URL.
TopicRow row_of(engine::Subscription subscription) {
  TopicRow row{.topic = topic_in(subscription.hears.type),
               .subscriber = {.url = subscription.subscriber}};
  text::JsonText output;
  if (!engine::is_damaged(subscription.workflow)) {
    output = engine::decode_definition(subscription.workflow).output;
  }
  row.subscription = std::move(subscription);
  if (dtm_field(dtm_literal(output.view()), "topic").empty()) return row;
  const json::object noted = text::value_of(dtm_literal(output.view())).as_object();
  row.topic = dtm_string(noted, "topic");
  row.subscriber = {dtm_string(noted, "url"), dtm_string(noted, "remark")};
  const json::value* version = noted.if_contains("version");
  if (version != nullptr && version->is_int64()) row.version = version->to_number<std::uint64_t>();
  return row;
}

std::vector<TopicRow> topic_rows(const Scope& scope) {
  std::vector<TopicRow> rows;
  for (engine::Subscription& each : scope.host.reader().subscriptions()) {
    const bool is_topic =
        each.hears.type.starts_with(topic_prefix) || each.hears.type == registry_type;
    if (each.tenant != dtm_tenant || !is_topic || each.workflow.empty()) continue;
    rows.push_back(row_of(std::move(each)));
  }
  return rows;
}

/// The changes of one topic, by a caller with the role `operate`.
class TopicEditor {
 public:
  TopicEditor(const Scope& scope, const std::string& topic, std::string verb)
      : scope_(scope),
        topic_(topic),
        deed_{
            .tenant = std::string(dtm_tenant), .verb = std::move(verb), .object = type_of(topic)} {
    demand(scope, access::Role::operate, deed_);
    check_text("topic", topic);
    rows_ = topic_rows(scope);
    std::erase_if(rows_, [&](const TopicRow& row) { return row.topic != topic; });
  }

  void add(const DtmSubscriber& subscriber) const {
    check_text("url", subscriber.url);
    if (!subscriber.remark.empty()) check_text("remark", subscriber.remark);
    if (find(subscriber.url) != nullptr) refuse(409, "url_exists", "this url exists");
    const std::string& url = subscriber.url;
    const bool is_name = url.size() <= subscription_name_bytes_max && engine::is_printable(url) &&
                         url.find('@') == std::string::npos;
    json::object wanted{{"type", type_of(topic_)}, {"name", is_name ? url : dtm_digest(url)}};
    // Messages that are published to the type in stepd's own way reach the plain HTTP URLs.
    if (is_name && (url.starts_with("http://") || url.starts_with("https://")))
      wanted["post"] = url;
    record(subscription(wanted, {{"topic", topic_}, {"url", url}, {"remark", subscriber.remark}}));
    count_change();
  }

  void remove(const std::string& url) const {
    check_text("url", url);
    if (rows_.empty()) refuse(404, "no_topic", "no such a topic");
    const TopicRow* row = find(url);
    if (row == nullptr) refuse(404, "no_url", "no such an url");
    record({.subscription = row->subscription, .ends = true});
    count_change();
  }

  void remove_all() const {
    if (rows_.empty()) refuse(404, "no_topic", "no such a topic");
    for (const TopicRow& row : rows_) record({.subscription = row.subscription, .ends = true});
  }

 private:
  static void check_text(const std::string& name, const std::string& value) {
    if (value.empty()) refuse(400, "bad_topic", "empty " + name);
    check_dtm_size(name, value.size(), topic_text_bytes_max);
    if (text::utf8_prefix(value) != value.size()) refuse(400, "bad_topic", name + " is not UTF-8");
  }

  [[nodiscard]] const TopicRow* find(const std::string& url) const {
    const auto found =
        std::ranges::find_if(rows_, [&](const TopicRow& row) { return row.subscriber.url == url; });
    return found == rows_.end() ? nullptr : &*found;
  }

  [[nodiscard]] engine::SubscriptionEdit subscription(json::object wanted,
                                                      const json::object& noted) const {
    if (!wanted.contains("post")) {
      wanted["workflow"] = text::value_of(R"({"steps": [{"id": "post", "fail": {"code":
          "dtm_only", "message": "this subscriber receives only messages of DTM's clients"}}]})");
    }
    const std::string text = json::serialize(wanted);
    require_object(scope_, text);
    const auto body = api::from_json<api::SubscriptionToAdd>(text);
    engine::Subscription made = subscription_in(scope_, body, std::string(dtm_tenant)).subscription;
    engine::JobDefinition job = engine::decode_definition(made.workflow);
    job.output = text::JsonText(R"({"$literal":)" + json::serialize(noted) + "}");
    made.workflow = engine::encode(job);
    return {.subscription = std::move(made)};
  }

  void record(const engine::SubscriptionEdit& edit) const {
    access::Deed deed = deed_;
    deed.details = "subscriber=" + edit.subscription.subscriber;
    Announced announced(scope_, deed);
    announced.unless_refused([&] { refuse_unrecorded(scope_.host, scope_.host.edit(edit)); });
    announced.conclude({.outcome = access::outcome_done});
  }

  void count_change() const {
    const TopicRow* own = find("");
    const std::uint64_t version = (own != nullptr ? own->version : rows_.size()) + 1;
    const auto edit = subscription({{"type", registry_type}, {"name", type_of(topic_)}},
                                   {{"topic", topic_}, {"version", version}});
    refuse_unrecorded(scope_.host, scope_.host.edit(edit));
  }

  const Scope& scope_;
  const std::string& topic_;
  const access::Deed deed_;
  std::vector<TopicRow> rows_;
};

}  // namespace

std::map<std::string, DtmTopic> dtm_topics(const Scope& scope) {
  std::map<std::string, DtmTopic> topics;
  for (TopicRow& row : topic_rows(scope)) {
    DtmTopic& topic = topics[row.topic];
    if (!row.subscriber.url.empty()) topic.subscribers.push_back(std::move(row.subscriber));
    topic.version = std::max({topic.version, row.version, std::uint64_t{topic.subscribers.size()}});
  }
  return topics;
}

void dtm_subscribe(const Scope& scope, const std::string& topic, const DtmSubscriber& subscriber) {
  TopicEditor(scope, topic, "add_subscription").add(subscriber);
}

void dtm_unsubscribe(const Scope& scope, const std::string& topic, const std::string& url) {
  TopicEditor(scope, topic, "end_subscription").remove(url);
}

void dtm_delete_topic(const Scope& scope, const std::string& topic) {
  TopicEditor(scope, topic, "end_subscription").remove_all();
}

}  // namespace stepd::http
