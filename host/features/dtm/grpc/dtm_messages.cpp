#include "host/features/dtm/grpc/dtm_messages.hpp"

#include <map>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>

#include "base/encoding/utf8.hpp"

namespace stepd::dtm_grpc {
namespace {

using protozero::pbf_reader;

/// An empty payload or map entry takes two bytes to send, but up to a hundred to hold.
constexpr std::size_t entries_max = 20'000;

constexpr std::uint32_t number_field(std::uint32_t number) {
  return protozero::tag_and_type(number, protozero::pbf_wire_type::varint);
}
constexpr std::uint32_t bytes_field(std::uint32_t number) {
  return protozero::tag_and_type(number, protozero::pbf_wire_type::length_delimited);
}

/// Calls `read` with the reader at each field; `read` must take or skip it.
template <class Read>
void read_fields(std::string_view message, const Read& read) {
  try {
    for (pbf_reader reader(message.data(), message.size()); reader.next();) read(reader);
  } catch (const protozero::exception& error) {
    throw MalformedMessage(std::string("the request is not a valid protobuf message: ") +
                           error.what());
  }
}

std::string_view bytes_at(pbf_reader& reader) {
  const protozero::data_view view = reader.get_view();
  return {view.data(), view.size()};
}

std::string_view text_at(pbf_reader& reader, const char* field) {
  const std::string_view text = bytes_at(reader);
  if (text::utf8_prefix(text) != text.size()) {
    throw MalformedMessage(std::string("the field ") + field + " is not UTF-8");
  }
  return text;
}

void require_room(std::size_t entries, const char* field) {
  if (entries < entries_max) return;
  throw MalformedMessage(std::string("the field ") + field + " has more than " +
                         std::to_string(entries_max) + " entries: send fewer");
}

void read_entry(pbf_reader& outer, const char* field, std::map<std::string, std::string>& map) {
  require_room(map.size(), field);
  std::string_view key;
  std::string_view value;
  read_fields(bytes_at(outer), [&](pbf_reader& reader) {
    switch (reader.tag_and_type()) {
      case bytes_field(1):
        key = text_at(reader, field);
        break;
      case bytes_field(2):
        value = text_at(reader, field);
        break;
      default:
        reader.skip();
    }
  });
  map[std::string(key)] = value;
}

void read_options(pbf_reader& outer, http::DtmOptions& options) {
  read_fields(bytes_at(outer), [&](pbf_reader& reader) {
    switch (reader.tag_and_type()) {
      case number_field(1):
        options.wait_result = reader.get_uint64() != 0;
        break;
      case number_field(2):
        options.timeout_to_fail = reader.get_int64();
        break;
      case number_field(3):
        options.retry_interval = reader.get_int64();
        break;
      case bytes_field(5):
        read_entry(reader, "BranchHeaders", options.branch_headers);
        break;
      case number_field(6):
        options.request_timeout = reader.get_int64();
        break;
      case number_field(7):
        options.retry_limit = reader.get_int64();
        break;
      default:
        reader.skip();
    }
  });
}

}  // namespace

http::DtmTransaction decode_transaction(std::string_view message) {
  http::DtmTransaction sent{.protocol = "grpc"};
  std::string_view steps;
  read_fields(message, [&](pbf_reader& reader) {
    switch (reader.tag_and_type()) {
      case bytes_field(1):
        sent.gid = text_at(reader, "Gid");
        break;
      case bytes_field(2):
        sent.trans_type = text_at(reader, "TransType");
        break;
      case bytes_field(3):
        read_options(reader, sent.options);
        break;
      case bytes_field(4):
        sent.custom_data = text_at(reader, "CustomedData");
        break;
      case bytes_field(5):
        require_room(sent.payloads.size(), "BinPayloads");
        sent.payloads.emplace_back(bytes_at(reader));
        break;
      case bytes_field(6):
        sent.query_prepared = text_at(reader, "QueryPrepared");
        break;
      case bytes_field(7):
        steps = text_at(reader, "Steps");
        break;
      case bytes_field(8):
        read_entry(reader, "ReqExtra", sent.req_extra);
        break;
      case bytes_field(9):
        sent.rollback_reason = text_at(reader, "RollbackReason");
        break;
      default:
        reader.skip();
    }
  });
  sent.steps = http::dtm_steps_in(steps);
  return sent;
}

http::DtmBranch decode_branch(std::string_view message) {
  http::DtmBranch sent;
  read_fields(message, [&](pbf_reader& reader) {
    switch (reader.tag_and_type()) {
      case bytes_field(1):
        sent.gid = text_at(reader, "Gid");
        break;
      case bytes_field(2):
        sent.trans_type = text_at(reader, "TransType");
        break;
      case bytes_field(3):
        sent.branch_id = text_at(reader, "BranchID");
        break;
      case bytes_field(5):
        read_entry(reader, "Data", sent.data);
        break;
      case bytes_field(6):
        sent.payload = bytes_at(reader);
        break;
      default:
        reader.skip();
    }
  });
  return sent;
}

TopicRequest decode_topic_request(std::string_view message) {
  TopicRequest sent;
  read_fields(message, [&](pbf_reader& reader) {
    switch (reader.tag_and_type()) {
      case bytes_field(1):
        sent.topic = text_at(reader, "Topic");
        break;
      case bytes_field(2):
        sent.url = text_at(reader, "URL");
        break;
      case bytes_field(3):
        sent.remark = text_at(reader, "Remark");
        break;
      default:
        reader.skip();
    }
  });
  return sent;
}

std::string encode_gid_reply(const std::string& gid) {
  std::string message;
  protozero::pbf_writer(message).add_string(1, gid);
  return message;
}

std::string encode_progresses_reply(const std::string& gid, const http::DtmWorkflow& workflow) {
  std::string message;
  protozero::pbf_writer reply(message);
  {
    protozero::pbf_writer transaction(reply, 1);
    transaction.add_string(1, gid);
    transaction.add_string(2, workflow.status);
    transaction.add_string(3, workflow.rollback_reason);
    transaction.add_string(4, workflow.result);
  }
  for (const http::DtmWorkflow::Progress& each : workflow.progresses) {
    protozero::pbf_writer progress(reply, 2);
    progress.add_string(1, each.status);
    progress.add_bytes(2, each.bin_data);
    progress.add_string(3, each.branch_id);
    progress.add_string(4, each.op);
  }
  return message;
}

}  // namespace stepd::dtm_grpc
