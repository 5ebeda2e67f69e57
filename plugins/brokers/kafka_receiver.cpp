#include "plugins/brokers/kafka_receiver.hpp"

#include <algorithm>
#include <span>
#include <utility>

#include "base/encoding/base64.hpp"
#include "plugins/brokers/kafka_client.hpp"
#include "plugins/brokers/kafka_rewound_range.hpp"

namespace brokers {
namespace {

using namespace std::chrono_literals;
using Clock = std::chrono::steady_clock;
using Partitions = KafkaOwned<rd_kafka_topic_partition_list_t>;
/// An offset for each partition.
using Offsets = std::map<std::int32_t, std::int64_t>;

/// The search for new partitions also detects an outage and a deleted topic.
constexpr auto search_interval = 5s;
/// Kafka forgets the offsets of a group without members, by default a week after their commit.
constexpr auto commit_interval = 10min;
/// The host kills a call 5 s after asking it to stop, and most requests cannot be interrupted.
constexpr std::chrono::milliseconds attempt_max = 3s;
/// A last call has 3 s for its commit and the client's destruction (M25).
constexpr std::chrono::milliseconds confirm_within = 2s;

[[nodiscard]] KafkaSettings consumer_settings(const Broker& broker) {
  return {{"group.id", broker.client},
          {"enable.auto.commit", "false"},
          {"enable.auto.offset.store", "false"},
          {"enable.partition.eof", "true"},
          {"auto.offset.reset", "error"},
          {"isolation.level", "read_committed"},
          // After a wrong checksum, version 2.0.2 parses at a wrong position and may abort.
          {"check.crcs", "false"},
          // These limit how long a pending commit delays the client's destruction.
          {"session.timeout.ms", "3000"},
          {"socket.timeout.ms", "10000"},
          // Other requests to a broker wait behind a fetch.
          {"fetch.wait.max.ms", "250"},
          // These limit the memory. A full queue stops the fetching for up to a second, so it
          // holds what stepd can store in that time. Kafka sends a larger record nevertheless.
          {"queued.min.messages", "10000"},
          {"queued.max.messages.kbytes", "16384"},
          {"fetch.max.bytes", "1048576"},
          {"receive.message.max.bytes", "134217728"}};
}

[[nodiscard]] std::string_view bytes_at(const void* data, std::size_t size) {
  return {static_cast<const char*>(data), size};
}

[[nodiscard]] std::span<rd_kafka_topic_partition_t> entries_of(
    const rd_kafka_topic_partition_list_t& list) {
  return {list.elems, static_cast<std::size_t>(list.cnt)};
}

/// A binary key, such as a serialized number, becomes "base64:..." and so still orders jobs.
[[nodiscard]] std::string correlation_of(std::string_view key) {
  const auto is_control = [](unsigned char byte) { return byte < 0x20U || byte == 0x7fU; };
  const bool is_text = std::ranges::none_of(key, is_control) && text_or_base64(key).is_string();
  return is_text ? std::string{key} : "base64:" + stepd::text::base64(key);
}

/// Returns the size of the headers.
std::size_t read_headers(const rd_kafka_message_t& record, Metadata& metadata) {
  rd_kafka_headers_t* headers = nullptr;
  if (const auto error = rd_kafka_message_headers(&record, &headers)) {
    metadata.omitted = error == RD_KAFKA_RESP_ERR__NOENT ? 0 : 1;
    return 0;
  }
  const char* name = nullptr;
  const void* value = nullptr;
  std::size_t size = 0;
  std::size_t total = 0;
  for (std::size_t at = 0; !rd_kafka_header_get_all(headers, at, &name, &value, &size); ++at) {
    metadata.fields.emplace_back(
        name, value == nullptr ? boost::json::value{} : text_or_base64(bytes_at(value, size)));
    total += metadata.fields.back().first.size() + size;
  }
  return total;
}

[[nodiscard]] std::string position_of(const rd_kafka_message_t& record) {
  return "offset " + std::to_string(record.offset) + " of partition " +
         std::to_string(record.partition);
}

[[nodiscard]] Incoming message_of(const rd_kafka_message_t& record, const std::string& topic) {
  const std::int64_t timestamp = rd_kafka_message_timestamp(&record, nullptr);
  const std::string_view key = bytes_at(record.key, record.key_len);
  const bool is_tombstone = record.payload == nullptr;
  // The timestamp distinguishes the records of a topic that was deleted and created again.
  Incoming message{.mark = position_of(record) + " at " + std::to_string(timestamp),
                   .correlation = correlation_of(key),
                   .body = std::string{bytes_at(record.payload, record.len)},
                   .json = is_tombstone ? "{}" : ""};
  message.metadata.facts = {
      {"topic", topic},
      {"partition", record.partition},
      {"offset", record.offset},
      {"timestamp", timestamp},
      {"key", record.key == nullptr ? boost::json::value{} : text_or_base64(key)},
      {"tombstone", is_tombstone}};
  return message;
}

/// The message gets a new id, so that it is no duplicate. A route finds the rewind in the headers.
void mark_as_rewound(Incoming& message, const std::string& rewind) {
  message.mark += " in rewind " + rewind;
  message.metadata.facts["rewind"] = rewind;
}

class KafkaReceiver final : public Receiver {
 public:
  KafkaReceiver(const Broker& broker, std::string topic, const Patience& patience)
      : topic_{std::move(topic)},
        group_{broker.client},
        stop_{patience.stop},
        is_rewind_waiting_{patience.is_rewind_waiting},
        client_{RD_KAFKA_CONSUMER, broker, patience, consumer_settings(broker)},
        handle_{rd_kafka_topic_new(client_.get(), topic_.c_str(), nullptr)},
        records_{rd_kafka_queue_get_consumer(client_.get())} {
    if (!handle_) client_.require(rd_kafka_last_error(), "use the topic " + topic_);
    const Offsets all = committed_offsets(partition_count());
    Offsets offsets = all;
    // The partitions after the last committed one were added while stepd did not read.
    while (!offsets.empty() && offsets.rbegin()->second < 0) offsets.erase(offsets.rbegin()->first);
    start(offsets.empty() ? first_offsets(all, patience) : offsets);
    if (!patience.source.starts_at_end) return;
    start_ = patience.position.value_or(
        StoredPosition{.since = patience.opened_at.time_since_epoch().count()});
  }

  std::vector<Incoming> take(std::chrono::milliseconds wait, int stop) override {
    stop_ = stop;
    const auto until = Clock::now() + wait;
    while (!is_asked_to_stop(stop) && !(is_rewind_waiting_ && is_rewind_waiting_())) {
      if (Clock::now() >= next_search_) search_partitions();
      if (!added_.empty() && has_passed(barrier_)) start(std::exchange(added_, {}));
      // The first commit shows at once whether stepd may use the group.
      if (next_ != committed_ || Clock::now() >= next_commit_) {
        if (!commit(std::chrono::milliseconds{client_.timeout()})) require_no_overdue_commit();
      }
      auto messages = fetched(wait > 0ms ? 100 : 0);
      if (!messages.empty() || Clock::now() >= until) return messages;
    }
    return {};
  }

  /// If the broker is slow, the next `take` commits again and waits longer.
  void confirm() override {
    stop_ = -1;
    if (next_ != committed_) commit(confirm_within);
  }

  void close(Clock::time_point /*until*/) override { require_no_overdue_commit(); }

  [[nodiscard]] std::optional<ReadPosition> position() const override {
    ReadPosition position{.is_set_by_others = is_set_by_others_};
    for (const auto& entry : next_) position.offsets_sum += entry.second;
    return position;
  }

  [[nodiscard]] std::optional<StoredPosition> position_to_store() const override { return start_; }

  std::int64_t rewind(const Rewind& rewind, int stop) override {
    stop_ = stop;
    Offsets offsets;
    auto ranges = rewound_;
    std::int64_t records = 0;
    for (const auto& [partition, target] : offsets_at(next_, rewind.to_unix_ms)) {
      RewoundRange& range = ranges[partition];
      const std::int64_t next = next_.at(partition);
      // The new range includes what an earlier rewind has not reached yet.
      range = {rewind.id, std::min(target, std::max(next, range.from)),
               std::max(next, range.until)};
      records += std::max<std::int64_t>(range.until - range.from, 0);
      // The records after the last commit may not be stored, so the offset never moves forward.
      const auto stored = committed_.find(partition);
      offsets[partition] = std::min(target, stored == committed_.end() ? next : stored->second);
    }
    if (rewind.id.empty()) return records;
    next_ = std::move(offsets);
    rewound_ = std::move(ranges);
    if (!commit(std::chrono::milliseconds{client_.timeout()})) require_no_overdue_commit();
    return records;
  }

 private:
  [[nodiscard]] std::string committing() const {
    return "commit offsets for the consumer group " + group_;
  }

  void require_no_overdue_commit() const {
    if (is_commit_overdue_) client_.require(RD_KAFKA_RESP_ERR__TIMED_OUT, committing());
  }

  /// Calls `request` with a time limit in milliseconds, and repeats it while it uses that time up.
  /// A stop ends the repetition. Throws BrokerError.
  template <class Request>
  void ask(const std::string& action, const Request& request) const {
    const auto until = Clock::now() + std::chrono::milliseconds{client_.timeout()};
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR__TIMED_OUT;
    for (auto began = Clock::now(); began < until && !is_asked_to_stop(stop_);
         began = Clock::now()) {
      const auto left = std::chrono::ceil<std::chrono::milliseconds>(until - began);
      error = request(static_cast<int>(std::min(left, attempt_max).count()));
      if (error == RD_KAFKA_RESP_ERR_NO_ERROR || Clock::now() - began < attempt_max / 2) break;
    }
    client_.require(error, action);
  }

  [[nodiscard]] Partitions list_of(const Offsets& offsets) const {
    Partitions list{rd_kafka_topic_partition_list_new(static_cast<int>(offsets.size()))};
    for (const auto& [partition, offset] : offsets) {
      rd_kafka_topic_partition_list_add(list.get(), topic_.c_str(), partition)->offset = offset;
    }
    return list;
  }

  [[nodiscard]] Offsets offsets_in(const rd_kafka_topic_partition_list_t& list,
                                   const std::string& action) const {
    Offsets offsets;
    for (const auto& one : entries_of(list)) {
      client_.require(one.err, action);
      offsets[one.partition] = one.offset;
    }
    return offsets;
  }

  [[nodiscard]] std::int32_t partition_count() const {
    const std::string action = "read the topic " + topic_;
    const rd_kafka_metadata_t* found = nullptr;
    ask(action,
        [&](int wait) { return rd_kafka_metadata(client_.get(), 0, handle_.get(), &found, wait); });
    const KafkaOwned<const rd_kafka_metadata_t> owner{found};
    if (found->topic_cnt != 1 || found->topics->err == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART) {
      throw BrokerError{Trouble::missing, "the topic " + topic_ +
                                              " does not exist (create it, or correct the source)"};
    }
    client_.require(found->topics->err, action);
    return found->topics->partition_cnt;
  }

  /// A partition without a committed offset gets a negative one. This also reads the metadata.
  [[nodiscard]] Offsets committed_offsets(std::int32_t count) {
    Offsets all;
    for (std::int32_t partition = 0; partition < count; ++partition) all[partition] = -1;
    const Partitions list = list_of(all);
    const std::string action = "read the offsets of the consumer group " + group_;
    ask(action, [&](int wait) { return rd_kafka_committed(client_.get(), list.get(), wait); });
    for (const auto& one : entries_of(*list)) {
      const auto range = rewound_range_in(bytes_at(one.metadata, one.metadata_size));
      if (range) rewound_[one.partition] = *range;
      is_set_by_others_ = is_set_by_others_ || (!range && one.offset >= 0);
    }
    return offsets_in(*list, action);
  }

  [[nodiscard]] Partitions list_to_commit() {
    Partitions list = list_of(next_);
    for (auto& one : entries_of(*list)) {
      const RewoundRange& range = rewound_[one.partition];
      const std::string metadata =
          offset_metadata(one.offset < range.until ? range : RewoundRange{});
      one.metadata = rd_kafka_mem_malloc(nullptr, metadata.size());  // The list frees it.
      one.metadata_size = metadata.copy(static_cast<char*>(one.metadata), metadata.size());
    }
    return list;
  }

  /// Returns the offset at one end of each partition: RD_KAFKA_OFFSET_BEGINNING or _END, which
  /// the protocol's ListOffsets takes as timestamps. For a real timestamp, an offset may be
  /// negative.
  [[nodiscard]] Offsets ends_of(Offsets partitions, std::int64_t end) const {
    if (partitions.empty()) return {};
    for (auto& entry : partitions) entry.second = end;
    const Partitions list = list_of(partitions);
    const std::string action = "list the offsets of the topic " + topic_;
    ask(action,
        [&](int wait) { return rd_kafka_offsets_for_times(client_.get(), list.get(), wait); });
    return offsets_in(*list, action);
  }

  /// Returns the offset of each partition's first record at or after the time, or else its end.
  [[nodiscard]] Offsets offsets_at(const Offsets& partitions, std::int64_t unix_ms) const {
    if (unix_ms <= 0) return ends_of(partitions, RD_KAFKA_OFFSET_BEGINNING);
    // The ends are read first, so that a record that comes meanwhile is not skipped.
    Offsets offsets = ends_of(partitions, RD_KAFKA_OFFSET_END);
    for (const auto& [partition, offset] : ends_of(partitions, unix_ms)) {
      if (offset >= 0) offsets[partition] = offset;
    }
    return offsets;
  }

  /// Returns where a group without any committed offset starts (M31).
  [[nodiscard]] Offsets first_offsets(const Offsets& partitions, const Patience& patience) const {
    if (!patience.source.starts_at_end)
      return offsets_at(partitions, patience.source.start_unix_ms);
    return patience.position ? offsets_at(partitions, patience.position->since * 1000)
                             : ends_of(partitions, RD_KAFKA_OFFSET_END);
  }

  void require(rd_kafka_error_t* error) const {
    const KafkaOwned<rd_kafka_error_t> owner{error};
    client_.require(rd_kafka_error_code(error), "assign the partitions of " + topic_);
  }

  /// Begins to fetch. A negative offset stands for the partition's oldest record.
  void start(Offsets offsets) {
    if (offsets.empty()) return;
    Offsets unread = offsets;
    std::erase_if(unread, [](const auto& entry) { return entry.second >= 0; });
    for (const auto& [partition, first] : ends_of(unread, RD_KAFKA_OFFSET_BEGINNING)) {
      offsets[partition] = first;
    }
    require(rd_kafka_incremental_assign(client_.get(), list_of(offsets).get()));
    for (const auto& [partition, offset] : offsets) next_[partition] = offset;
  }

  void restart(std::int32_t partition, std::int64_t offset) {
    const Offsets one{{partition, offset}};
    require(rd_kafka_incremental_unassign(client_.get(), list_of(one).get()));
    start(one);
  }

  /// A key that moves to a new partition has its older records in an old one. So new partitions
  /// wait until the old ones are read as far as they reach now.
  void search_partitions() {
    const std::int32_t count = partition_count();
    const auto known = static_cast<std::int32_t>(next_.size() + added_.size());
    for (std::int32_t partition = known; partition < count; ++partition) added_[partition] = -1;
    if (count > known) barrier_ = ends_of(next_, RD_KAFKA_OFFSET_END);
    next_search_ = Clock::now() + search_interval;
  }

  [[nodiscard]] bool has_passed(const Offsets& ends) const {
    return std::ranges::all_of(ends,
                               [&](const auto& end) { return next_.at(end.first) >= end.second; });
  }

  /// A synchronous commit has no time limit, so this one awaits its result on a queue. Returns
  /// false if no result has come in time, or before a stop.
  bool commit(std::chrono::milliseconds wait) {
    const std::string action = committing();
    const KafkaOwned<rd_kafka_queue_t> results{rd_kafka_queue_new(client_.get())};
    client_.require(rd_kafka_commit_queue(client_.get(), list_to_commit().get(), results.get(),
                                          nullptr, nullptr),
                    action);
    const auto until = Clock::now() + wait;
    KafkaOwned<rd_kafka_event_t> result;
    do {
      result.reset(rd_kafka_queue_poll(results.get(), 100));
    } while (!result && Clock::now() < until && !is_asked_to_stop(stop_));
    is_commit_overdue_ = !result;
    if (!result) return false;
    const auto error = rd_kafka_event_error(result.get());
    if (error == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID) {
      throw BrokerError{Trouble::refused, "other consumers use the group " + group_ +
                                              " (stop them, or give stepd another `client`)"};
    }
    client_.require(error, action);
    if (const auto* list = rd_kafka_event_topic_partition_list(result.get())) {
      committed_ = offsets_in(*list, action);
    }
    next_commit_ = Clock::now() + commit_interval;
    return true;
  }

  /// Waits so many milliseconds for the first record, and not at all for the others.
  [[nodiscard]] std::vector<Incoming> fetched(int wait) {
    std::vector<Incoming> messages;
    for (std::size_t bytes = 0; messages.size() < received_max && bytes < received_bytes_max;) {
      const KafkaOwned<rd_kafka_message_t> record{
          rd_kafka_consume_queue(records_.get(), std::exchange(wait, 0))};
      if (!record) break;
      if (record->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        // The end lies behind transaction markers and aborted records, whose expiry is no loss.
        next_[record->partition] = record->offset;
      } else if (record->err != RD_KAFKA_RESP_ERR_NO_ERROR) {
        messages.push_back(skip_unreadable(*record));
      } else {
        messages.push_back(message_of(*record, topic_));
        const RewoundRange& range = rewound_[record->partition];
        if (range.contains(record->offset)) mark_as_rewound(messages.back(), range.rewind);
        next_[record->partition] = record->offset + 1;
        bytes += record->len + record->key_len + read_headers(*record, messages.back().metadata);
      }
    }
    return messages;
  }

  /// Returns the report of records that can never be read. Throws BrokerError for other errors.
  [[nodiscard]] Incoming skip_unreadable(const rd_kafka_message_t& error) {
    const std::string position = position_of(error);
    if (error.err == RD_KAFKA_RESP_ERR__BAD_COMPRESSION && error.offset >= 0) {
      // The library would fetch the batch forever, and does not say where it ends. Each repeated
      // error therefore advances by one offset.
      restart(error.partition, std::max(next_[error.partition], error.offset) + 1);
      return {.mark = "corrupt " + position,
              .problem = "the batch of records at " + position + " cannot be decompressed"};
    }
    if (error.err != RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET || error.offset < 0) {
      throw BrokerError{Trouble::lost, rd_kafka_message_errstr(&error)};
    }
    restart(error.partition, -1);
    const std::int64_t first = next_.at(error.partition);
    const std::string problem =
        first > error.offset
            ? "Kafka deleted the records from " + position + " to offset " +
                  std::to_string(first - 1) + " before stepd read them (raise the retention)"
            : position + " does not exist, because the topic was truncated or created again; " +
                  "stepd reads that partition again from offset " + std::to_string(first);
    return {.mark = problem, .problem = problem};
  }

  std::string topic_;
  std::string group_;
  int stop_;  // This descriptor belongs to the current call.
  std::function<bool()> is_rewind_waiting_;
  KafkaClient client_;  // It must outlive the library's other objects.
  KafkaOwned<rd_kafka_topic_t> handle_;
  KafkaOwned<rd_kafka_queue_t> records_;
  Offsets next_;  // Everything before these offsets has been handed out.
  Offsets committed_;
  std::optional<StoredPosition> start_;  // With `latest`, a group without offsets starts here.
  std::map<std::int32_t, RewoundRange> rewound_;
  Offsets added_;  // These partitions start once `next_` has passed `barrier_`.
  Offsets barrier_;
  Clock::time_point next_search_{};
  Clock::time_point next_commit_{};
  bool is_commit_overdue_ = false;
  bool is_set_by_others_ = false;
};

}  // namespace

std::unique_ptr<Receiver> open_kafka_receiver(const Broker& broker, const std::string& topic,
                                              const Patience& patience) {
  return std::make_unique<KafkaReceiver>(broker, topic, patience);
}

}  // namespace brokers
