#include "host/testing/job_simulator/recorded_call.hpp"

#include <boost/algorithm/hex.hpp>
#include <boost/json.hpp>
#include <optional>
#include <type_traits>

namespace stepd::rehearsal {
namespace {

/// Moves values to or from one place in a JSON document, so that each field is listed only once.
class CallField final {
 public:
  enum class Direction : std::uint8_t { read, write };
  CallField(boost::json::value& json, Direction direction) : json_(json), direction_(direction) {}

  void transfer(RecordedCall& call) {
    engine::CallRequest& request = call.request;
    field("job", request.id.job);
    field("call", request.id.number);
    field("fencing_token", request.epoch.value);
    field("tenant", request.tenant);
    field("job_name", request.job_name);
    field("step", request.step);
    field("step_index", request.step_index);
    field("type", request.type);
    field("version", request.version);
    field("phase", request.phase);
    field("attempt", request.attempt);
    field("attempts_max", request.attempts_max);
    field("outcome_unknown", request.outcome_unknown);
    field("args", request.args);
    field("own_output", request.own_output);
    field("earlier_outputs", request.earlier_outputs);
    field("ended_waits", request.ended_waits);
    field("letter", request.letter);
    field("handles_letters", request.handles_letters);
    field("timeouts", request.timeouts);
    field("has_records", request.has_blobs);
    field("executed_in", request.executed_in);
    field("store", request.store.value);
    field("key_root", request.key_root);
    field("secrets", request.secrets);
    field("records", call.records);
  }

 private:
  [[nodiscard]] bool reads() const { return direction_ == Direction::read; }

  template <class Value>
  void field(const char* name, Value& value) {
    if (json_.is_null()) json_.emplace_object();
    boost::json::value& member = json_.as_object()[name];
    if (!reads() || !member.is_null()) CallField(member, direction_).transfer(value);
  }

  template <class Plain>
  void transfer(Plain& value) {
    if constexpr (std::is_enum_v<Plain>) {
      auto number = static_cast<int>(value);
      transfer(number);
      value = static_cast<Plain>(number);
    } else if (reads()) {
      value = boost::json::value_to<Plain>(json_);
    } else {
      json_ = value;
    }
  }

  template <class Value>
  void transfer(std::optional<Value>& value) {
    if (reads()) value.emplace();
    if (value) transfer(*value);
  }

  template <class Value>
  void transfer(std::vector<Value>& values) {
    if (!reads()) json_.emplace_array().resize(values.size());
    values.resize(json_.as_array().size());
    for (std::size_t at = 0; at < values.size(); ++at) {
      CallField(json_.at(at), direction_).transfer(values[at]);
    }
  }

  /// It travels as a string, so that its numbers keep their digits.
  void transfer(text::JsonText& value) {
    std::string written = value.text();
    transfer(written);
    value = text::JsonText(std::move(written));
  }

  void transfer(engine::TimePoint& time) {
    auto ticks = time.time_since_epoch().count();
    transfer(ticks);
    time = engine::TimePoint(engine::TimePoint::duration(ticks));
  }

  void transfer(engine::JobId& job) { transfer(job.value); }

  void transfer(engine::EarlierOutput& earlier) {
    field("step", earlier.step);
    field("output", earlier.output);
  }

  void transfer(engine::EndedWait& wait) {
    field("phase", wait.phase);
    field("key", wait.key);
    field("event", wait.event);
  }

  void transfer(engine::TakenEvent& event) {
    field("id", event.id);
    field("key", event.key);
    field("data", event.data);
    field("at", event.at);
  }

  void transfer(engine::Letter& letter) {
    field("number", letter.number.value);
    field("id", letter.id);
    field("type", letter.type);
    field("correlation", letter.correlation);
    field("body", letter.body);
    field("at", letter.at);
    field("chain", letter.chain);
    field("headers", letter.headers);
    field("replayed", letter.replayed);
  }

  void transfer(engine::SecretUse& use) {
    field("pointer", use.pointer);
    field("name", use.name);
  }

  void transfer(engine::StepBlob& record) {
    field("kind", record.kind);
    field("step", record.step);
    field("phase", record.phase);
    bytes_field("key", record.key);
    bytes_field("bytes", record.bytes);
  }

  void bytes_field(const char* name, std::string& bytes) {
    std::string digits = boost::algorithm::hex(bytes);
    field(name, digits);
    if (reads()) bytes = boost::algorithm::unhex(digits);
  }

  boost::json::value& json_;
  const Direction direction_;
};

}  // namespace

std::string write_recorded_call(RecordedCall call) {
  boost::json::value document;
  CallField(document, CallField::Direction::write).transfer(call);
  return boost::json::serialize(document);
}

RecordedCall read_recorded_call(std::string_view text) {
  boost::json::value document = boost::json::parse(text);
  RecordedCall call;
  CallField(document, CallField::Direction::read).transfer(call);
  return call;
}

}  // namespace stepd::rehearsal
