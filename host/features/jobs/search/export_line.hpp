#pragma once

#include <string>
#include <string_view>
#include <variant>

#include "host/features/jobs/kin.hpp"
#include "model/definition.hpp"
#include "storage/store.hpp"

/// The export format (R3): JSON Lines, a job on each line and a last line that counts them.
///
///   {"format": 1, "job": {…}, "journal": […], "record": "BASE64"}
///   {"end": {"jobs": 1, "unreadable": 0}}
///
/// `job` and `journal` are as the API shows them. An import reads `record` alone: the stored bytes
/// in the encoding of `model/codec_bytes.hpp`, followed by their SHA-256.
namespace stepd::http {

/// Of a settled job, with the line end. Its `record` is whole, but `job` and `journal` still have
/// their stand-ins. Throws UnreadableRecord.
[[nodiscard]] std::string export_line(storage::Reader& reader, const engine::LoadedJob& job,
                                      const engine::Limits& limits, ParentSteps& parents);

struct SkippedLine {
  std::string code;
  std::string detail;
};
struct EndOfExport {};

[[nodiscard]] std::variant<engine::ImportedJob, SkippedLine, EndOfExport> read_export_line(
    std::string_view line, const engine::Limits& limits, engine::TimePoint now);

}  // namespace stepd::http
