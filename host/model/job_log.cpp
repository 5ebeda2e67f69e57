#include "host/model/job_log.hpp"

#include "host/model/checksum.hpp"
#include "host/model/codec_bytes.hpp"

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

inline constexpr std::uint64_t call_lines_version = 1;

}  // namespace codec

std::string encode_lines(const CallLines& lines, JobId job) {
  codec::Writer writer;
  writer.version(codec::call_lines_version);
  writer(lines);
  return sealed(writer.take(), {.job = job});
}

CallLines decode_lines(std::string bytes, JobId job) {
  unseal(bytes, {.job = job});
  codec::Reader reader("log", bytes);
  reader.version(codec::call_lines_version);
  CallLines lines;
  reader(lines);
  reader.end();
  return lines;
}

}  // namespace stepd::engine
