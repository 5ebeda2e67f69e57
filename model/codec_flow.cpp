#include <memory>
#include <string>
#include <utility>

#include "model/codec.hpp"
#include "model/codec_bytes.hpp"
#include "model/codec_fields.hpp"
#include "model/flow.hpp"

/// How control flow is laid out inside a definition, from format 8 on. A body's job is a nested
/// definition with a format version of its own.
namespace stepd::engine {

void fields(codec::Writer& writer, const Body& body) {
  const auto& [form, job, args, fail, output, reads, timeout, runs_on] = body;
  writer(static_cast<std::uint8_t>(form), job ? encode(*job) : std::string(), args, fail, output,
         reads);
  writer(timeout, runs_on);
}

void fields(codec::Reader& reader, Body& body) {
  auto& [form, job, args, fail, output, reads, timeout, runs_on] = body;
  std::uint8_t number = 0;
  std::string definition;
  reader(number, definition, args, fail, output, reads);
  reader.since(14, timeout);
  reader.since(18, runs_on);
  if (number > static_cast<std::uint8_t>(Body::Form::output)) {
    reader.refuse("it holds a body this stepd does not know");
  }
  form = static_cast<Body::Form>(number);
  if (definition.empty() != (form >= Body::Form::fail))
    reader.refuse("a body does not fit its job");
  if (!definition.empty())
    job = std::make_shared<const JobDefinition>(decode_definition(definition));
}

template <class A>
void fields(A& archive, typename A::template Field<ForEach> loop) {
  auto& [items, variable, parallel, is_template] = loop;
  archive(items, variable, parallel);
  archive.since(14, is_template);
}

template <class A>
void fields(A& archive, typename A::template Field<Until> loop) {
  auto& [condition, every, times_max, initial] = loop;
  archive(condition, every, times_max, initial);
}

template <class A>
void fields(A& archive, typename A::template Field<Handler> handler) {
  auto& [filter, body] = handler;
  archive(filter, body);
}

/// The first handler stands apart, because formats before 14 have only one.
void fields(codec::Writer& writer, const Branch& branch) {
  const auto& [condition, body, for_each, until, handlers, lists_handlers, numbers, racers,
               only_if_done] = branch;
  std::vector<Handler> others = handlers;
  std::optional<Handler> first;
  if (!others.empty()) {
    first = std::move(others.front());
    others.erase(others.begin());
  }
  writer(condition, body);
  writer.optionals(for_each, until, first);
  writer(others, lists_handlers, numbers, racers, only_if_done);
}

void fields(codec::Reader& reader, Branch& branch) {
  auto& [condition, body, for_each, until, handlers, lists_handlers, numbers, racers,
         only_if_done] = branch;
  std::optional<Handler> first;
  reader(condition, body);
  reader.optionals(for_each, until, first);
  reader.since(14, handlers, lists_handlers, numbers, racers, only_if_done);
  if (first) handlers.insert(handlers.begin(), *std::move(first));
}

void fields(codec::Writer& writer, const SharedFlow& flow) {
  if (flow) return writer(flow->branches);
  writer.unsigned_number(0);
}

void fields(codec::Reader& reader, SharedFlow& flow) {
  Flow read;
  reader(read.branches);
  flow.value = read.branches.empty() ? nullptr : std::make_shared<const Flow>(std::move(read));
}

bool operator==(const SharedFlow& left, const SharedFlow& right) {
  const auto bytes = [](const SharedFlow& flow) {
    codec::Writer writer;
    writer(flow);
    return writer.take();
  };
  return left.value == right.value || bytes(left) == bytes(right);
}

}  // namespace stepd::engine
