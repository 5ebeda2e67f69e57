#pragma once

#include <map>
#include <string>

#include "host/testing/job_simulator/job_tree.hpp"
#include "model/catalogue.hpp"

namespace stepd::rehearsal {

using JsonByAddress = std::map<std::string, text::JsonText>;

/// Made-up values for a job with expressions or control flow. They hold every field that the job
/// reads, unless a schema rules it out. Where no schema gives a field's type, it gets the first
/// type with which the expression that reads it succeeds.
struct FlowExamples {
  JsonByAddress outputs{};    // of every step that has a step type
  JsonByAddress arguments{};  // of the job and its sub-workflows, also the missing ones
  text::JsonText error_details{};
  bool has_guesses = false;
};

/// `given` outputs are taken as they are.
[[nodiscard]] FlowExamples flow_examples(const JobTree& tree, const engine::Catalogue& catalogue,
                                         const JsonByAddress& given);

/// The arguments with the value on `path` copied from `example`, if they lack it.
[[nodiscard]] text::JsonText with_example_at(const text::JsonText& args,
                                             const text::JsonText& example,
                                             const engine::ValuePath& path);

[[nodiscard]] text::JsonText without_field(const text::JsonText& args,
                                           const engine::ValuePath& path);

}  // namespace stepd::rehearsal
