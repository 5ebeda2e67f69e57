#include "host/features/dtm/grpc/reflection.hpp"

#include <algorithm>
#include <array>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>
#include <string>

#include "host/features/dtm/grpc/dtm_methods.hpp"

namespace stepd::dtm_grpc {
namespace {

using protozero::pbf_writer;

constexpr std::string_view dtm_file = "dtmgimp.proto";
constexpr std::string_view empty_file = "google/protobuf/empty.proto";

struct FieldRow {
  std::string_view message;
  std::int32_t number;
  std::string_view name;
  std::string_view type;  // a scalar, "map" of strings, or a message of the package
  bool is_repeated = false;
  std::string_view json_name{};  // empty: the name
};

/// The fields of a message are adjacent.
constexpr auto field_rows = std::to_array<FieldRow>({
    {"DtmTransOptions", 1, "WaitResult", "bool"},
    {"DtmTransOptions", 2, "TimeoutToFail", "int64"},
    {"DtmTransOptions", 3, "RetryInterval", "int64"},
    {"DtmTransOptions", 5, "BranchHeaders", "map"},
    {"DtmTransOptions", 6, "RequestTimeout", "int64"},
    {"DtmTransOptions", 7, "RetryLimit", "int64"},
    {"DtmRequest", 1, "Gid", "string"},
    {"DtmRequest", 2, "TransType", "string"},
    {"DtmRequest", 3, "TransOptions", "DtmTransOptions"},
    {"DtmRequest", 4, "CustomedData", "string"},
    {"DtmRequest", 5, "BinPayloads", "bytes", true},
    {"DtmRequest", 6, "QueryPrepared", "string"},
    {"DtmRequest", 7, "Steps", "string"},
    {"DtmRequest", 8, "ReqExtra", "map"},
    {"DtmRequest", 9, "RollbackReason", "string"},
    {"DtmGidReply", 1, "Gid", "string"},
    {"DtmBranchRequest", 1, "Gid", "string"},
    {"DtmBranchRequest", 2, "TransType", "string"},
    {"DtmBranchRequest", 3, "BranchID", "string"},
    {"DtmBranchRequest", 4, "Op", "string"},
    {"DtmBranchRequest", 5, "Data", "map"},
    {"DtmBranchRequest", 6, "BusiPayload", "bytes"},
    {"DtmProgressesReply", 1, "Transaction", "DtmTransaction", false, "transaction"},
    {"DtmProgressesReply", 2, "Progresses", "DtmProgress", true, "progresses"},
    {"DtmTransaction", 1, "Gid", "string", false, "gid"},
    {"DtmTransaction", 2, "Status", "string", false, "status"},
    {"DtmTransaction", 3, "RollbackReason", "string", false, "rollback_reason"},
    {"DtmTransaction", 4, "Result", "string", false, "result"},
    {"DtmProgress", 1, "Status", "string", false, "status"},
    {"DtmProgress", 2, "BinData", "bytes", false, "bin_data"},
    {"DtmProgress", 3, "BranchID", "string", false, "branch_id"},
    {"DtmProgress", 4, "Op", "string", false, "op"},
    {"DtmTopicRequest", 1, "Topic", "string"},
    {"DtmTopicRequest", 2, "URL", "string"},
    {"DtmTopicRequest", 3, "Remark", "string"},
});

void add_text(pbf_writer& writer, protozero::pbf_tag_type number, std::string_view text) {
  writer.add_string(number, text.data(), text.size());
}

/// Adds a FieldDescriptorProto to a DescriptorProto.
void add_field(pbf_writer& message, const FieldRow& row) {
  constexpr std::array<std::pair<std::string_view, std::int32_t>, 4> scalars{
      {{"int64", 3}, {"bool", 8}, {"string", 9}, {"bytes", 12}}};
  constexpr std::int32_t message_type = 11;
  const auto scalar =
      std::ranges::find_if(scalars, [&row](const auto& each) { return each.first == row.type; });
  const bool is_map = row.type == "map";
  pbf_writer field(message, 2);
  add_text(field, 1, row.name);
  field.add_int32(3, row.number);
  field.add_enum(4, row.is_repeated || is_map ? 3 : 1);
  field.add_enum(5, scalar == scalars.end() ? message_type : scalar->second);
  if (is_map) {
    field.add_string(
        6, ".dtmgimp." + std::string(row.message) + "." + std::string(row.name) + "Entry");
  } else if (scalar == scalars.end()) {
    field.add_string(6, ".dtmgimp." + std::string(row.type));
  }
  add_text(field, 10, row.json_name.empty() ? row.name : row.json_name);
}

/// Adds the nested type that a map field refers to.
void add_map_entry(pbf_writer& message, const FieldRow& row) {
  pbf_writer entry(message, 3);
  entry.add_string(1, std::string(row.name) + "Entry");
  add_field(entry, {{}, 1, "key", "string"});
  add_field(entry, {{}, 2, "value", "string"});
  pbf_writer(entry, 7).add_bool(7, true);  // options.map_entry
}

void add_service(pbf_writer& file) {
  pbf_writer service(file, 6);
  service.add_string(1, "Dtm");
  for (const DtmMethod& each : dtm_methods()) {
    pbf_writer method(service, 2);
    add_text(method, 1, each.name);
    add_text(method, 2, each.input);
    add_text(method, 3, each.output);
  }
}

std::string dtm_descriptor() {
  std::string bytes;
  pbf_writer file(bytes);
  add_text(file, 1, dtm_file);
  file.add_string(2, "dtmgimp");
  add_text(file, 3, empty_file);
  for (auto row = field_rows.begin(); row != field_rows.end();) {
    const std::string_view name = row->message;
    pbf_writer message(file, 4);
    add_text(message, 1, name);
    for (; row != field_rows.end() && row->message == name; ++row) {
      add_field(message, *row);
      if (row->type == "map") add_map_entry(message, *row);
    }
  }
  add_service(file);
  file.add_string(12, "proto3");
  return bytes;
}

std::string empty_descriptor() {
  std::string bytes;
  pbf_writer file(bytes);
  add_text(file, 1, empty_file);
  file.add_string(2, "google.protobuf");
  pbf_writer(file, 4).add_string(1, "Empty");
  file.add_string(12, "proto3");
  return bytes;
}

/// `question` is the number of the request's field, and `name` is its value.
void add_answer(pbf_writer& response, protozero::pbf_tag_type question, std::string_view name) {
  enum Question : std::uint8_t { file = 3, symbol = 4, extension_numbers = 6, services = 7 };
  const bool is_dtm = (question == file && name == dtm_file) ||
                      (question == symbol && name.starts_with("dtmgimp.Dtm"));
  const bool is_empty = (question == file && name == empty_file) ||
                        (question == symbol && name == "google.protobuf.Empty");
  if (is_dtm || is_empty) {
    pbf_writer files(response, 4);
    if (is_dtm) files.add_bytes(1, dtm_descriptor());
    files.add_bytes(1, empty_descriptor());
  } else if (question == extension_numbers) {
    pbf_writer numbers(response, 5);
    add_text(numbers, 1, name);
  } else if (question == services) {
    pbf_writer list(response, 6);
    pbf_writer(list, 1).add_string(1, "dtmgimp.Dtm");
  } else {
    pbf_writer error(response, 7);
    error.add_int32(1, static_cast<std::int32_t>(Code::not_found));
    error.add_string(2, "not found: this server has only the service dtmgimp.Dtm");
  }
}

}  // namespace

bool is_reflection(std::string_view path) {
  return path == "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo" ||
         path == "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo";
}

Response reflect(std::string_view request) {
  protozero::pbf_tag_type question = 0;
  std::string name;
  try {
    for (protozero::pbf_reader reader(request.data(), request.size()); reader.next();) {
      if (reader.tag() < 3 || reader.wire_type() != protozero::pbf_wire_type::length_delimited) {
        reader.skip();
        continue;
      }
      question = reader.tag();
      name = reader.get_string();
    }
  } catch (const protozero::exception&) {
    return {Code::internal, "the request is not a valid ServerReflectionRequest"};
  }
  Response response;
  pbf_writer writer(response.content);
  add_text(writer, 2, request);  // original_request
  add_answer(writer, question, name);
  return response;
}

}  // namespace stepd::dtm_grpc
