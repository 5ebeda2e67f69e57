#include "host/executors/plugin_process/line_messages.hpp"

#include <boost/pfr/core.hpp>
#include <concepts>
#include <type_traits>
#include <utility>
#include <variant>

#include "model/codec_bytes.hpp"
#include "model/codec_fields.hpp"

/// A struct is its fields in their order, whatever they are: both ends are the same build. What a
/// record lays out too goes as it does there (codec_fields).
namespace stepd::contained {

template <class A, class T>
void each_field(A& archive, T& value) {
  boost::pfr::for_each_field(value, [&archive](auto& field) { archive(field); });
}

template <class A, class T>
void fields(A& archive, T& said) {
  each_field(archive, said);
}

}  // namespace stepd::contained

namespace stepd::plugin {

template <class A, class T>
void fields(A& archive, T& said) {
  contained::each_field(archive, said);
}

}  // namespace stepd::plugin

namespace stepd::text {

inline void fields(engine::codec::Writer& writer, const StepSchema& schema) {
  writer(static_cast<const JsonText&>(schema));
}
/// As text alone: it is not to be parsed before it has been checked.
inline void fields(engine::codec::Reader& reader, StepSchema& schema) {
  JsonText text;
  reader(text);
  schema = StepSchema(std::move(text));
}

}  // namespace stepd::text

namespace stepd::engine::codec {

template <class T, class... Ts>
concept OneOf = (std::same_as<std::remove_const_t<T>, Ts> || ...);

template <class A, OneOf<Limits, CallId, StoreName, EarlierOutput, CallRequest, Outcome, StepBlob,
                         ChildOutcome, StepType, Connector, Hears, Publish, TimeoutWish,
                         BarredWorkers, WorkerKey, Declarations, PendingSends, plugin::NamedJob>
                       T>
void fields(A& archive, T& value) {
  contained::each_field(archive, value);
}

inline void fields(Writer& writer, const Epoch& epoch) { writer(Duration(epoch.value)); }
inline void fields(Reader& reader, Epoch& epoch) {
  Duration bits{};
  reader(bits);
  epoch.value = bits.count();
}

/// Another process has no use for this host's clock, store and memory, and never runs stepd.flow.
template <class A,
          OneOf<SteadyPoint, FlowOutcome, std::shared_ptr<OutcomeCutter>, std::shared_ptr<void>> T>
void fields(A&, T&) {}

/// What it stands for stays with the host that has checked it; so below.
template <class A, OneOf<Spawn> T>
void fields(A& archive, T& spawn) {
  auto& [key, definition, undo, operation] = spawn;  // a new field must be handled here
  archive(key);
}
template <class Job>
void fields(Writer& writer, const std::shared_ptr<const Job>& job) {
  writer(job != nullptr);
}
template <class Job>
void fields(Reader& reader, std::shared_ptr<const Job>& job) {
  bool is_there = false;
  reader(is_there);
  job = is_there ? std::make_shared<const Job>() : nullptr;
}

}  // namespace stepd::engine::codec

namespace stepd::contained {
namespace {

template <class T>
std::string written(const T& message) {
  engine::codec::Writer writer;
  writer(message);
  return writer.take();
}

template <class T>
T taken(std::string_view bytes) {
  try {
    engine::codec::Reader reader("message", bytes);
    T message;
    reader(message);
    reader.end();
    return message;
  } catch (const std::exception& error) {
    throw BadMessage(error.what());
  }
}

}  // namespace

std::string encode(const ToModule& message) { return written(message); }
std::string encode(const FromModule& message) { return written(message); }
std::string encode(const ToCall& message) { return written(message); }
std::string encode(const FromCall& message) { return written(message); }

std::string encode_calls(const RunCalls& calls,
                         std::span<const engine::CallRequest* const> requests) {
  static_assert(std::is_same_v<std::variant_alternative_t<0, ToCall>, RunCalls>);
  engine::codec::Writer writer;
  writer.unsigned_number(0);
  const auto& [serial, now, board, own_requests] = calls;
  writer(serial, now, board);
  writer.unsigned_number(requests.size());
  for (const engine::CallRequest* request : requests) writer(*request);
  return writer.take();
}

std::optional<engine::Spawn> startable(const plugin::HostAnswer& answer) {
  engine::Spawn job;
  if (const auto* checked = std::get_if<plugin::CheckedJob>(&answer)) {
    if (const auto* definition = std::get_if<0>(checked)) job.definition = *definition;
  }
  if (const auto* checked = std::get_if<plugin::CheckedUndo>(&answer)) {
    if (const auto* undo = std::get_if<0>(checked)) job.undo = *undo;
  }
  return job.definition || job.undo ? std::optional(std::move(job)) : std::nullopt;
}

ToModule to_module(std::string_view bytes) { return taken<ToModule>(bytes); }
FromModule from_module(std::string_view bytes) { return taken<FromModule>(bytes); }
ToCall to_call(std::string_view bytes) { return taken<ToCall>(bytes); }
FromCall from_call(std::string_view bytes) { return taken<FromCall>(bytes); }

}  // namespace stepd::contained
