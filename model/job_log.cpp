#include "model/job_log.hpp"

#include <utility>

#include "model/checksum.hpp"
#include "model/codec_bytes.hpp"

namespace stepd::engine {
namespace codec {

template <class A>
void fields(A& archive, typename A::template Field<LoggedLine> line) {
  archive(line.at, line.level, line.text, line.fields);
}

template <class A>
void fields(A& archive, typename A::template Field<CallLines> call) {
  archive(call.job_name, call.step, call.phase, call.attempt, call.lines);
}

template <class A>
void fields(A& archive, typename A::template Field<CallChunks> call) {
  archive(call.job, call.step, call.phase, call.attempt, call.first_index, call.chunks);
}

}  // namespace codec

namespace {

constexpr std::uint64_t log_version = 1;

template <class Record>
std::string encode_log_record(const Record& record, JobId job) {
  codec::Writer writer;
  writer.version(log_version);
  writer(record);
  return sealed(writer.take(), {.job = job});
}

template <class Record>
Record decode_log_record(std::string bytes, JobId job) {
  unseal(bytes, {.job = job});
  codec::Reader reader("log", bytes);
  reader.version(log_version);
  Record record;
  reader(record);
  reader.end();
  return record;
}

}  // namespace

std::string encode_lines(const CallLines& lines, JobId job) {
  return encode_log_record(lines, job);
}

CallLines decode_lines(std::string bytes, JobId job) {
  return decode_log_record<CallLines>(std::move(bytes), job);
}

std::string encode_chunks(const CallChunks& chunks, JobId outermost) {
  return encode_log_record(chunks, outermost);
}

CallChunks decode_chunks(std::string bytes, JobId outermost) {
  return decode_log_record<CallChunks>(std::move(bytes), outermost);
}

}  // namespace stepd::engine
