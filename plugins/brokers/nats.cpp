#include <nats/nats.h>

#include <algorithm>
#include <array>
#include <boost/json/parse.hpp>
#include <boost/json/serialize.hpp>
#include <charconv>
#include <map>
#include <optional>
#include <thread>
#include <utility>

#include "base/network/certificate_authorities.hpp"
#include "plugins/brokers/names.hpp"
#include "plugins/brokers/nats_headers.hpp"
#include "plugins/brokers/nats_objects.hpp"
#include "plugins/brokers/nats_order.hpp"
#include "plugins/brokers/steps.hpp"
#include "plugins/brokers/url.hpp"

namespace brokers {
namespace {

using nats_objects::Owned;
using std::chrono::milliseconds;
using Clock = std::chrono::steady_clock;

/// What the library said last in this thread.
[[nodiscard]] std::string reason(natsStatus status) {
  const char* last = nats_GetLastError(nullptr);
  if (last == nullptr || *last == '\0') return natsStatus_GetText(status);
  // The text begins with a place in the library's source, such as "(js.c:1213): ".
  const std::string text = last;
  const std::size_t end = text.find("): ");
  return text.starts_with('(') && end != std::string::npos ? text.substr(end + 3) : text;
}
void expect(natsStatus status, Trouble trouble = Trouble::lost) {
  if (status != NATS_OK) throw BrokerError{trouble, reason(status)};
}

[[nodiscard]] Owned<natsConnection> connect(const Broker& broker, const Patience& patience) {
  const Url url = Url::from(broker.url);
  const std::string password = password_of(broker);
  natsOptions* made = nullptr;
  expect(natsOptions_Create(&made), Trouble::unreachable);
  const Owned<natsOptions> options{made};
  const bool is_numeric = url.host.find(':') != std::string::npos;  // of IPv6
  const std::string address = "nats://" + (is_numeric ? "[" + url.host + "]" : url.host) + ":" +
                              std::to_string(url.port == 0 ? 4222 : url.port);
  natsOptions_SetURL(made, address.c_str());
  natsOptions_SetName(made, broker.client.c_str());
  natsOptions_SetTimeout(made, patience.connect.count());
  natsOptions_SetWriteDeadline(made, patience.answer.count());
  natsOptions_SetPingInterval(made, 20'000);
  natsOptions_SetAllowReconnect(made, false);  // who waits for an answer has to know
  if (!url.user.empty()) {
    natsOptions_SetUserInfo(made, url.user.c_str(), password.c_str());
  } else if (!password.empty()) {
    natsOptions_SetToken(made, password.c_str());
  }
  if (url.scheme == "tls") {
    natsOptions_SetSecure(made, true);
    natsOptions_SetExpectedHostname(made, url.host.c_str());
    const char* const authorities =
        url.ssl_ca.empty() ? stepd::network::system_authorities_file() : url.ssl_ca.c_str();
    expect(natsOptions_LoadCATrustedCertificates(made, authorities), Trouble::unreachable);
  }
  natsConnection* connection = nullptr;
  expect(natsConnection_Connect(&connection, made), Trouble::unreachable);
  return Owned<natsConnection>{connection};
}

constexpr const char* correlation_header = "Correlation-Id";
constexpr const char* id_header = "Nats-Msg-Id";  // by which JetStream knows a message that it has

/// The codes in nats-server's errors.json with which JetStream refuses a message. All others are
/// temporary, also those with a status below 500, such as 10002 (the account's storage is full) and
/// 10158 (an earlier attempt is being stored).
constexpr std::array<std::int64_t, 7> permanent_errors{
    10054,  // the message is too large for the stream
    10097,  // its headers are too large
    10109,  // the stream is sealed
    10111,  // the rollup that a header asks for is not allowed
    10060,  // the stream is not the one that a header expects
    10070,  // nor is the last message id
    10071   // nor is the last sequence number
};

/// At least 1, because 0 is no time-out to the library.
[[nodiscard]] std::int64_t milliseconds_until(Clock::time_point until) {
  return std::max<std::int64_t>(std::chrono::ceil<milliseconds>(until - Clock::now()).count(), 1);
}

[[nodiscard]] boost::json::object object_in(const natsMsg& message) {
  boost::system::error_code fault;
  const boost::json::value read = boost::json::parse(
      {natsMsg_GetData(&message), static_cast<std::size_t>(natsMsg_GetDataLength(&message))},
      fault);
  return !fault && read.is_object() ? read.get_object() : boost::json::object{};
}

/// What JetStream says of a message that it was sent; nothing if another subscriber has answered.
[[nodiscard]] std::optional<Refusal> verdict_in(const natsMsg& answer) {
  const boost::json::value members = object_in(answer);
  const auto at = [&](std::string_view pointer) {
    boost::system::error_code absent;
    const boost::json::value* found = members.find_pointer(pointer, absent);
    return found == nullptr ? boost::json::value{} : *found;
  };
  if (!at("/stream").is_string() || !at("/seq").is_number()) return std::nullopt;
  if (at("/error").is_null()) return Refusal{};
  const boost::json::value code = at("/error/err_code");
  const boost::json::value description = at("/error/description");
  const bool is_permanent =
      code.is_int64() && std::ranges::count(permanent_errors, code.get_int64()) != 0;
  return Refusal{BrokerError{is_permanent ? Trouble::refused : Trouble::busy,
                             description.is_string() ? description.get_string().c_str() : ""}};
}

/// Sends to JetStream, which answers to each message when a stream has it.
class NatsSender final : public Sender {
 public:
  NatsSender(const Broker& broker, const Patience& patience)
      : connection_{connect(broker, patience)}, answer_{patience.answer} {
    natsInbox* inbox = nullptr;
    expect(natsInbox_Create(&inbox));
    const Owned<natsInbox> owner{inbox};
    answers_to_ = std::string{inbox} + ".";
    natsSubscription* answers = nullptr;
    expect(natsConnection_SubscribeSync(&answers, connection_.get(), (answers_to_ + "*").c_str()));
    answers_.reset(answers);
  }

  std::vector<Refusal> send(const std::vector<const Outgoing*>& messages) override {
    // Reply subjects are never used again, so a late answer cannot confirm another message.
    const std::size_t first = std::exchange(sent_, sent_ + messages.size());
    Verdicts verdicts(messages.size());
    std::size_t open = 0;
    for (std::size_t at = 0; at < messages.size(); ++at) {
      const natsStatus status = publish(*messages[at], answers_to_ + std::to_string(first + at));
      if (status == NATS_MAX_PAYLOAD) {
        verdicts[at] = BrokerError{Trouble::refused, "it is larger than the broker takes"};
        continue;
      }
      expect(status);
      ++open;
    }
    const auto until = Clock::now() + answer_;
    const auto soon = std::min(until, Clock::now() + milliseconds{250});
    for (const Clock::time_point end : {soon, until}) {
      while (open > 0 && Clock::now() < end) {
        if (note_answer(verdicts, first, end)) --open;
      }
      if (open > 0) open -= std::min(open, note_forbidden(verdicts, messages, until));
    }
    if (open > 0) {
      const Refusal late = BrokerError{Trouble::lost, "JetStream has not answered in time"};
      for (std::optional<Refusal>& verdict : verdicts) verdict = verdict.value_or(late);
      is_stale_ = true;
    }
    const auto lookups_until = Clock::now() + std::min(answer_, milliseconds{2000});
    std::vector<Refusal> refusals;
    std::map<std::string, BrokerError> unheard;  // by subject
    for (std::size_t at = 0; at < messages.size(); ++at) {
      const std::string& subject = messages[at]->to;
      const std::optional<Refusal>& verdict = verdicts[at];
      if (!verdict && !unheard.contains(subject)) {
        unheard.emplace(subject, why_unheard(subject, lookups_until));
      }
      refusals.push_back(verdict ? *verdict : unheard.at(subject));
    }
    return refusals;
  }

  [[nodiscard]] bool is_usable() const override {
    return !is_stale_ && natsConnection_Status(connection_.get()) == NATS_CONN_STATUS_CONNECTED;
  }

  /// A user who may not ask gets no answer at all, which is no fault.
  void check() override {
    natsMsg* got = nullptr;
    const natsStatus status =
        natsConnection_RequestString(&got, connection_.get(), "$JS.API.INFO", "", 1000);
    const Owned<natsMsg> answer{got};
    if (status == NATS_NO_RESPONDERS || (answer && object_in(*answer).contains("error"))) {
      throw BrokerError{Trouble::unreachable, "JetStream is disabled or has no leader"};
    }
  }

 private:
  /// By message; nothing: NATS has said "no responders", which names no message.
  using Verdicts = std::vector<std::optional<Refusal>>;

  /// "No responders" also comes while a stream elects its leader (NATS ADR-22).
  [[nodiscard]] BrokerError why_unheard(const std::string& subject, Clock::time_point until) const {
    const std::string asked = boost::json::serialize(boost::json::object{{"subject", subject}});
    natsMsg* got = nullptr;
    const natsStatus status = natsConnection_RequestString(
        &got, connection_.get(), "$JS.API.STREAM.NAMES", asked.c_str(), milliseconds_until(until));
    const Owned<natsMsg> answer{got};
    if (status == NATS_OK) {
      boost::json::object streams = object_in(*answer);
      if (!streams.contains("error") && streams["total"] == 0) {
        return BrokerError{Trouble::refused, "no stream of JetStream has the subject " + subject +
                                                 " (make one, or let one have it)"};
      }
    }
    return BrokerError{Trouble::busy, "JetStream does not answer on the subject " + subject +
                                          " (is it enabled, and has the stream a leader?)"};
  }

  [[nodiscard]] natsStatus publish(const Outgoing& message, const std::string& answer_to) const {
    natsMsg* made = nullptr;
    expect(natsMsg_Create(&made, message.to.c_str(), answer_to.c_str(), message.body.data(),
                          static_cast<int>(message.body.size())));
    const Owned<natsMsg> owner{made};
    for (const auto& [name, text] : message.headers) {
      expect(natsMsgHeader_Set(made, name.c_str(), text.c_str()));
    }
    natsMsgHeader_Set(made, id_header, message.id.c_str());
    if (!message.correlation.empty()) {
      natsMsgHeader_Set(made, correlation_header, message.correlation.c_str());
    }
    return natsConnection_PublishMsg(connection_.get(), made);
  }

  /// A forbidden subject gets no answer, only an error on the connection, of which the library
  /// keeps the last. Returns how many messages that error refuses.
  [[nodiscard]] std::size_t note_forbidden(Verdicts& verdicts,
                                           const std::vector<const Outgoing*>& messages,
                                           Clock::time_point until) {
    const char* last = nullptr;
    // After the flush, the library's thread has written all errors about these messages.
    if (natsConnection_FlushTimeout(connection_.get(), milliseconds_until(until)) != NATS_OK ||
        natsConnection_GetLastError(connection_.get(), &last) != NATS_NOT_PERMITTED) {
      return 0;
    }
    is_stale_ = true;
    const std::string error{last};
    std::size_t count = 0;
    for (std::size_t at = 0; at < messages.size(); ++at) {
      if (verdicts[at] || !error.ends_with("Publish to \"" + messages[at]->to + '"')) continue;
      verdicts[at] = BrokerError{Trouble::refused, error + " (allow the user this subject)"};
      ++count;
    }
    return count;
  }

  /// Reads one answer. False: it settles none of the messages, whose numbers begin at `first`.
  [[nodiscard]] bool note_answer(Verdicts& verdicts, std::size_t first,
                                 Clock::time_point until) const {
    natsMsg* got = nullptr;
    const natsStatus status =
        natsSubscription_NextMsg(&got, answers_.get(), milliseconds_until(until));
    if (status == NATS_TIMEOUT) return false;
    if (status == NATS_NO_RESPONDERS) return true;
    expect(status);
    const Owned<natsMsg> answer{got};
    const std::string_view subject{natsMsg_GetSubject(got)};
    std::size_t number = sent_;
    std::from_chars(subject.data() + answers_to_.size(), subject.data() + subject.size(), number);
    if (number < first || number >= sent_ || verdicts[number - first]) return false;
    verdicts[number - first] = verdict_in(*answer);
    return verdicts[number - first].has_value();
  }

  Owned<natsConnection> connection_;
  milliseconds answer_;
  std::size_t sent_ = 0;
  bool is_stale_ = false;  // overdue answers or an old error would count for later messages
  std::string answers_to_;
  Owned<natsSubscription> answers_;
};

/// A durable consumer, which JetStream makes at the first time.
class NatsReceiver final : public Receiver {
 public:
  NatsReceiver(const Broker& broker, std::string subject, const Patience& patience)
      : connection_{connect(broker, patience)}, subject_{std::move(subject)} {
    jsOptions options;
    jsOptions_Init(&options);
    options.Wait = patience.answer.count();
    jsCtx* context = nullptr;
    expect(natsConnection_JetStream(&context, connection_.get(), &options));
    context_.reset(context);
    jsSubOptions wanted;
    jsSubOptions_Init(&wanted);
    wanted.Config.AckPolicy = js_AckExplicit;
    wanted.Config.MaxAckPending = 2 * received_max;
    natsSubscription* subscription = nullptr;
    const natsStatus status =
        js_PullSubscribe(&subscription, context, subject_.c_str(),
                         client_name(broker.client, subject_).c_str(), nullptr, &wanted, nullptr);
    if (status != NATS_OK && reason(status).starts_with("no stream matches subject")) {
      throw BrokerError{Trouble::refused, "no stream of JetStream has the subject " + subject_ +
                                              " (create one, or correct the source)"};
    }
    expect(status, Trouble::refused);
    subscription_.reset(subscription);
  }
  /// So that the broker does not wait for a confirmation that nobody sends.
  ~NatsReceiver() override { give_back(); }

  std::vector<Incoming> take(milliseconds wait, int stop) override {
    const auto until = Clock::now() + wait;
    std::vector<Incoming> messages;
    do {
      messages = fetched(std::clamp(std::chrono::ceil<milliseconds>(until - Clock::now()),
                                    milliseconds{10}, milliseconds{500}));
    } while (messages.empty() && Clock::now() < until && !is_asked_to_stop(stop));
    return messages;
  }

  void confirm() override {
    for (const Owned<natsMsg>& message : std::exchange(taken_, {})) {
      const bool is_kept = natsMsg_GetDataLength(message.get()) <= int{body_bytes_max};
      expect((is_kept ? natsMsg_Ack : natsMsg_Term)(message.get(), nullptr));
    }
  }

  /// A message that has arrived after its fetch gave up would stay away for `ack_wait`.
  void close(Clock::time_point until) override {
    expect(natsConnection_FlushTimeout(connection_.get(), milliseconds_until(until)));
    std::uint64_t late = 0;
    expect(natsSubscription_QueuedMsgs(subscription_.get(), &late));
    count_ = static_cast<int>(late);
    if (late != 0) static_cast<void>(fetch(milliseconds{100}));
    give_back();
    expect(natsConnection_FlushTimeout(connection_.get(), milliseconds_until(until)));
  }

 private:
  void give_back() {
    for (const Owned<natsMsg>& message : taken_) natsMsg_Nak(message.get(), nullptr);
    for (const auto& [position, message] : held_) natsMsg_Nak(message.get(), nullptr);
    taken_.clear();
    held_.clear();
  }

  [[nodiscard]] std::vector<Incoming> fetched(milliseconds wait) {
    if (held_.empty() || order_.is_holding()) {
      const auto began = Clock::now();
      const bool should_fetch = held_.empty() || order_.should_fetch(began);
      if (!should_fetch) std::this_thread::sleep_for(wait);
      const bool found_only_older = should_fetch && fetch(held_.empty() ? wait : milliseconds{500});
      if (order_.is_holding()) review_order(found_only_older, began);
    }
    std::vector<Incoming> messages;
    while (!order_.is_holding() && !held_.empty() && messages.size() < received_max) {
      auto oldest = held_.extract(held_.begin());
      taken_.push_back(std::move(oldest.mapped()));
      messages.push_back(message_in(*taken_.back()));
      if (passed_on_.note_is_late(oldest.key())) messages.back().order = Order::overtaken;
    }
    const auto first = std::ranges::find(messages, Order::kept, &Incoming::order);
    if (first != messages.end() && order_.take_doubt(Clock::now())) first->order = Order::in_doubt;
    return messages;
  }

  /// Adds a batch to `held_`. Returns whether that has grown, and by redeliveries alone.
  [[nodiscard]] bool fetch(milliseconds wait) {
    natsMsgList list{};
    const natsStatus status =
        natsSubscription_Fetch(&list, subscription_.get(), count_, wait.count(), nullptr);
    if (status == NATS_TIMEOUT) return false;
    expect(status);
    const std::unique_ptr<natsMsgList, void (*)(natsMsgList*)> owner{&list, &natsMsgList_Destroy};
    const std::size_t before = held_.size();
    bool has_new = false;
    std::size_t bytes = 0;
    for (int at = 0; at < list.Count; ++at) {
      Owned<natsMsg> message{std::exchange(list.Msgs[at], nullptr)};
      const auto facts = facts_of(*message);
      order_.note_delivery(facts->Sequence.Consumer);
      has_new = has_new || facts->NumDelivered == 1;
      bytes += static_cast<std::size_t>(natsMsg_GetDataLength(message.get()));
      held_[facts->Sequence.Stream] = std::move(message);
    }
    count_ = bytes > received_bytes_max ? 1 : std::min(count_ * 8, int{received_max});
    return !has_new && held_.size() > before;
  }

  void review_order(bool found_only_older, Clock::time_point began) {
    jsConsumerInfo* info = nullptr;
    const auto facts = facts_of(*held_.begin()->second);
    expect(js_GetConsumerInfo(&info, context_.get(), facts->Stream, facts->Consumer, nullptr,
                              nullptr));
    const Owned<jsConsumerInfo> owner{info};
    // The last host may have acknowledged some held messages late. They stand for no missing ones.
    NatsOrder::Held held;
    for (auto each = held_.upper_bound(info->AckFloor.Stream); each != held_.end(); ++each) {
      ++held.all;
      if (facts_of(*each->second)->NumDelivered > 1) ++held.redelivered;
    }
    order_.review({.last_delivery = info->Delivered.Consumer,
                   .ack_floor = info->AckFloor.Consumer,
                   .unacknowledged = static_cast<std::size_t>(info->NumAckPending),
                   .ack_wait = std::chrono::nanoseconds{info->Config->AckWait}},
                  held, found_only_older, began);
    std::size_t bytes = 0;
    for (const auto& [position, message] : held_) {
      expect(natsMsg_InProgress(message.get(), nullptr));  // Waiting must not use up `max_deliver`.
      bytes += static_cast<std::size_t>(natsMsg_GetDataLength(message.get()));
    }
    if (bytes > 32 * received_bytes_max) order_.release();
  }

  [[nodiscard]] static Owned<jsMsgMetaData> facts_of(natsMsg& message) {
    jsMsgMetaData* read = nullptr;
    expect(natsMsg_GetMetaData(&read, &message));
    return Owned<jsMsgMetaData>{read};
  }

  [[nodiscard]] Incoming message_in(natsMsg& got) const {
    const auto facts = facts_of(got);
    const std::string number = std::to_string(facts->Sequence.Stream);
    const NatsHeaders headers = nats_headers_of(got);
    Metadata metadata{.omitted = headers.malformed};
    const std::string* correlation = nullptr;
    for (const auto& [name, value] : headers.values) {
      metadata.fields.emplace_back(name, text_or_base64(value));
      if (correlation == nullptr && name == correlation_header) correlation = &value;
    }
    metadata.facts["subject"] = text_or_base64(natsMsg_GetSubject(&got));
    metadata.facts["stream"] = text_or_base64(facts->Stream);
    metadata.facts["sequence"] = facts->Sequence.Stream;
    const auto bytes = static_cast<std::size_t>(natsMsg_GetDataLength(&got));
    return {
        .mark = std::string{facts->Stream} + "/" + number + "/" + std::to_string(facts->Timestamp),
        .correlation = correlation != nullptr
                           ? *correlation
                           : wildcard_part(subject_, natsMsg_GetSubject(&got), '.'),
        .body = {natsMsg_GetData(&got), bytes},
        .metadata = std::move(metadata)};
  }

  Owned<natsConnection> connection_;
  std::string subject_;
  Owned<jsCtx> context_;
  Owned<natsSubscription> subscription_;
  int count_ = 8;                      // to be fetched next
  std::vector<Owned<natsMsg>> taken_;  // to be confirmed
  NatsOrder order_;
  RecentPositions passed_on_;
  std::map<std::uint64_t, Owned<natsMsg>> held_;  // The key is the position in the stream.
};

struct ToNats {
  std::string broker;
  std::string subject;
  stepd::JsonText body;
  std::optional<std::string> correlation;
  std::optional<OutgoingHeaders> headers;
  std::optional<BodyEncoding> body_encoding;
};
BOOST_DESCRIBE_STRUCT(ToNats, (), (broker, subject, body, correlation, headers, body_encoding))

/// The library turns a line end into a blank and stops at a zero byte, and readers trim blanks.
void check_header(const std::string& name, const std::string& text) {
  const auto is_in_name = [](char letter) { return letter > ' ' && letter < 127 && letter != ':'; };
  if (name.empty() || !std::ranges::all_of(name, is_in_name)) {
    refuse_header(name, "in NATS a name is printable ASCII without blanks and colons");
  }
  constexpr std::string_view blanks = " \t\v\f";
  if (text.empty() || text.find_first_of(std::string_view{"\r\n\0", 3}) != text.npos ||
      blanks.find(text.front()) != blanks.npos || blanks.find(text.back()) != blanks.npos) {
    refuse_header(name,
                  "in NATS a value is not empty and has no line end, no zero byte and no blank at "
                  "either end; encode it, or put it into the body");
  }
}

[[nodiscard]] Outgoing outgoing_of(const ToNats& target) {
  const std::string words = "." + target.subject + ".";
  if (words.find("..") != std::string::npos ||
      words.find_first_of(std::string_view{" \t\r\n*>\0", 7}) != std::string::npos) {
    throw stepd::Refused{"bad_subject",
                         "/subject: must be words with dots between them, without blanks and "
                         "without * and >, which stand for others where one subscribes"};
  }
  Outgoing message =
      outgoing(target.body, target.body_encoding, target.correlation, target.headers);
  if (!message.correlation.empty()) check_header(correlation_header, message.correlation);
  for (const auto& [name, text] : message.headers) {
    if (name == id_header || name == correlation_header) {
      refuse_header(name, "stepd writes this header; leave it out");
    }
    check_header(name, text);
  }
  message.to = target.subject;
  return message;
}

}  // namespace

const Driver nats{
    .kind = Kind::nats,
    .plugin = "nats",
    .address = "nats://user@host:4222",
    .schemes = {"nats", "tls"},
    .open_sender = [](const Broker& broker, const Patience& patience) -> std::unique_ptr<Sender> {
      return std::make_unique<NatsSender>(broker, patience);
    },
    .open_receiver = [](const Broker& broker, const std::string& source,
                        const Patience& patience) -> std::unique_ptr<Receiver> {
      return std::make_unique<NatsReceiver>(broker, source, patience);
    },
    .describe_publish =
        [](stepd::Plugin& plugin, const SharedBrokers& brokers) {
          describe_publish_to<ToNats>(plugin, brokers);
        }};

}  // namespace brokers
