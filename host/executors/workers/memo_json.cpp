#include "host/executors/workers/memo_json.hpp"

#include <boost/algorithm/hex.hpp>

#include "base/encoding/utf8.hpp"
#include "base/json/json_cursor.hpp"
#include "host/core/call/call_limits.hpp"
#include "host/executors/workers/message.hpp"
#include "model/names.hpp"

namespace stepd::workers {

std::string json_of_memo(const engine::StepBlob& memo) {
  return R"({"phase":)" + text::in_quotes(engine::name_of(memo.phase)) + R"(,"key":)" +
         text::in_quotes(memo.key) + R"(,"hex":")" + boost::algorithm::hex(memo.bytes) + R"("})";
}

engine::StepBlob read_memo(std::string_view json) try {
  using namespace plugin::call_limits;
  const Message fields(json);
  engine::StepBlob memo{.kind = engine::StepBlob::Kind::memo,
                        .key = fields.string("key"),
                        .bytes = boost::algorithm::unhex(fields.string("hex"))};
  if (const std::string phase = fields.string("phase"); phase != "execute") {
    memo.phase = phase == "probe" ? engine::Phase::probe : engine::Phase::compensate;
  }
  if (memo.key.empty() || memo.key.size() > memo_key_bytes_max ||
      text::utf8_prefix(memo.key) != memo.key.size() || memo.bytes.size() > record_bytes_max) {
    reject_field("memo", "at most 1 MiB, under a key of 1 to 200 bytes");
  }
  return memo;
} catch (const boost::algorithm::hex_decode_error&) {
  reject_field("hex", "pairs of hexadecimal digits");
}

}  // namespace stepd::workers
