#include "host/features/values/whole_records.hpp"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/json/json_cursor.hpp"
#include "host/core/flow/functions/kept_history.hpp"
#include "host/core/rules/job_state.hpp"
#include "host/core/values/job_values.hpp"
#include "model/codec.hpp"
#include "model/damage.hpp"
#include "model/flow.hpp"
#include "model/resumption.hpp"

namespace stepd::http {
namespace {

/// Fills in every value of a record, and of the records inside it, that may have parts.
struct RecordFiller {
  values::PartReader& parts;
  bool drops_blanks = false;  // A cut drops them, so two records compare equal only without.

  [[nodiscard]] std::string definition(engine::JobDefinition job) const {
    fill(job);
    return engine::encode(job);
  }

  [[nodiscard]] std::string entries(std::string_view encoded) const {
    std::vector<engine::Entry> all = engine::decode_entries(encoded);
    for (engine::Entry& entry : all) {
      if (auto* resolved = std::get_if<engine::ArgumentsResolved>(&entry)) fill(resolved->args);
      if (auto* moved = std::get_if<engine::StepMoved>(&entry)) fill(moved->output);
      if (auto* ended = std::get_if<engine::CallEnded>(&entry)) fill(ended->output);
      if (auto* step = std::get_if<engine::StepDeferred>(&entry)) {
        fill_body(step->deferred.definition);
      }
    }
    return engine::encode(all);
  }

  void fill(text::JsonText& json) const {
    json = parts.filled(json);
    if (drops_blanks && !json.empty()) json = text::JsonText(text::without_blanks(json.view()));
  }

  void fill_body(std::string& encoded) const {
    if (text::has_stand_in(encoded)) encoded = definition(engine::decode_definition(encoded));
  }

  void fill(engine::JobDefinition& job) const {
    fill(job.args);
    fill(job.scope);
    for (engine::StepDefinition& step : job.steps) {
      fill(step.args);
      engine::change_body_jobs(step, [this](engine::JobDefinition& body) { fill(body); });
    }
    if (job.origin) fill(*job.origin);
  }

  void fill(engine::Origin& origin) const {
    if (origin.operations) fill(origin.operations.ensure());
    if (!origin.resumption) return;
    engine::Resumption& resumption = origin.resumption.ensure();
    if (text::has_stand_in(resumption.entries)) resumption.entries = entries(resumption.entries);
    for (engine::ContinuedStep& step : resumption.steps) {
      fill(step.previous);
      if (step.operations) fill(step.operations.ensure());
      for (engine::KeptIteration& iteration : step.iterations) fill(iteration.output);
      for (engine::ContinuedBody& body : step.bodies) {
        if (!text::has_stand_in(body.origin)) continue;
        engine::Origin inner = engine::decode_origin(body.origin);
        fill(inner);
        body.origin = engine::encode_origin(inner);
      }
    }
  }

  void fill(engine::KeptOperations& kept) const {
    if (!text::has_stand_in(kept.history)) return;
    auto history = flow::KeptHistory::from(kept);
    for (std::string& result : history.results) {
      result = parts.filled(text::JsonText(result)).text();
    }
    for (flow::KeptOperation& operation : history.operations) fill_body(operation.restart);
    kept.history = history.stored();
  }
};

bool is_same_job(const engine::LoadedJob& kept, const engine::ImportedJob& job,
                 values::PartReader& parts) {
  const RecordFiller filler{.parts = parts, .drops_blanks = true};
  const auto is_same_row = [&filler](const engine::StoredRow& one, const engine::StoredRow& other) {
    return one.number == other.number && one.at == other.at &&
           filler.entries(one.entries) == filler.entries(other.entries);
  };
  if (kept.tenant != job.tenant || !std::ranges::equal(kept.rows, job.rows, is_same_row)) {
    return false;
  }
  engine::JobDefinition definition = *engine::fold(kept).definition;
  definition.shares_values = false;
  return filler.definition(std::move(definition)) ==
         filler.definition(engine::decode_definition(job.definition));
}

}  // namespace

std::size_t whole_size_of(const engine::LoadedJob& job) {
  std::size_t bytes =
      engine::whole_size(job.definition) + engine::whole_size(job.shared_values.view());
  for (const engine::StoredRow& row : job.rows) bytes += engine::whole_size(row.entries);
  return bytes;
}

std::string whole_definition(std::string encoded, values::PartReader& parts) {
  RecordFiller{parts}.fill_body(encoded);
  return encoded;
}

std::string whole_entries(std::string encoded, values::PartReader& parts) {
  return text::has_stand_in(encoded) ? RecordFiller{parts}.entries(encoded) : std::move(encoded);
}

bool cut_imported(runtime::Host& host, engine::ImportedJob& job) {
  using engine::is_large_value;
  if (!is_large_value(job.definition) && !is_large_value(job.outcome.output.view()) &&
      std::ranges::none_of(job.rows, is_large_value, &engine::StoredRow::entries)) {
    return false;
  }
  engine::JobDefinition definition = engine::decode_definition(job.definition);
  if (definition.steps.empty()) return false;
  values::PartReader parts(host.reader(), job.tenant);
  values::JobCutter cutter(host.large_values(), parts, job.tenant);
  job.outcome.output = cutter.cut_output(job.outcome.output, definition, 0);
  auto kept = engine::unless_damaged(host.reader().find(job.id));
  if (kept && is_same_job(*kept, job, parts)) {
    // The store knows a repeat by its bytes, and a new cut would name another owner.
    job.definition = std::move(kept->definition);
    job.rows = std::move(kept->rows);
  } else {
    // Only a running loop cuts a scope otherwise. `cut` puts back what the job's output reads of
    // it.
    definition.scope = cutter.cut_output(definition.scope, definition, 0);
    cutter.cut(definition);
    job.definition = engine::encode(definition);
    for (engine::StoredRow& row : job.rows) {
      if (!is_large_value(row.entries)) continue;
      std::vector<engine::Entry> entries = engine::decode_entries(row.entries);
      cutter.cut(entries, definition);
      row.entries = engine::encode(entries);
    }
  }
  host.store_pieces(cutter.take_pieces());
  return true;
}

}  // namespace stepd::http
