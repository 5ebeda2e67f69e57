#include "tools/stepctl/commands/test_outputs.hpp"

#include <optional>

#include "base/encoding/utf8.hpp"
#include "base/json/json_pointer.hpp"
#include "base/text/whole_text.hpp"
#include "tools/stepctl/client/job_reader.hpp"
#include "tools/stepctl/commands/job_input.hpp"

namespace stepd::stepctl {
namespace {

constexpr std::string_view flag = "--outputs";

/// Where the member's name begins. The text is a JSON object.
std::optional<std::size_t> find_member(std::string_view text, std::string_view name) {
  text::JsonCursor cursor(text);
  cursor.open();
  while (cursor.more()) {
    const std::size_t place = cursor.place();
    if (text::stands_for(cursor.key(), name)) return place;
    cursor.take();
  }
  return std::nullopt;
}

/// The step that a pointer into the outputs names; empty: it points elsewhere.
std::string step_in(std::string_view pointer) {
  const auto tokens = text::pointer_tokens(pointer);
  return tokens && tokens->size() > 1 && tokens->front() == "outputs" ? (*tokens)[1] : "";
}

}  // namespace

TestOutputs::TestOutputs(const std::string& file, Output& output) {
  JobInput input(file, output,
                 {.flag = flag, .content = "a JSON object, what steps return by step"});
  name_ = std::string(flag) + " " + input.name();
  constexpr std::size_t bytes_max = std::size_t{64} << 20U;
  text_ = text::without_mark(text::whole_text(input.stream(), name_, bytes_max));
  demand_json(text_, name_);
  if (parse_object(text_)) return;
  const std::size_t begin = text_.find_first_not_of(" \t\r\n");
  throw NotOneJob(name_ + ":" + place_in(text_, begin) +
                  ": it is not an object; give the outputs by step id, {\"STEP\": OUTPUT}");
}

std::string TestOutputs::place_of(const api::Problem& problem) const {
  if (problem.code != "unknown_step" && problem.code != "output_does_not_fit") return {};
  for (const api::Remark& error : items_of(problem.errors)) {
    const auto at = find_member(text_, step_in(error.pointer));
    if (at) return name_ + ":" + place_in(text_, *at);
  }
  return name_;
}

}  // namespace stepd::stepctl
