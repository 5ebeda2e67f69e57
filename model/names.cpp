#include "model/names.hpp"

#include "model/enumerators.hpp"

namespace stepd::engine {

namespace {

/// A value beyond the enumerators cannot come in: the codec and the parsers refuse it.
template <class Enum>
std::string_view name(Enum value) {
  return enumerators<Enum>.at(static_cast<std::size_t>(value));
}

}  // namespace

std::string_view name_of(JobWord word) { return name(word); }
std::string_view name_of(Phase phase) { return name(phase); }
std::string_view name_of(Effect effect) { return name(effect); }
std::string_view name_of(OutcomeKind kind) { return name(kind); }
std::string_view name_of(StopCause cause) { return name(cause); }
std::string_view name_of(ParkReason reason) { return name(reason); }
std::string_view name_of(AbandonReason reason) { return name(reason); }
std::string_view name_of(SettledState state) { return name(state); }
std::string_view name_of(StepKind kind) { return name(kind); }
std::string_view name_of(Pin pin) { return name(pin); }
std::string_view name_of(Verb::Kind kind) {
  // The operators' word is a keyword here.
  return kind == Verb::Kind::remove ? "delete" : name(kind);
}
std::string_view name_of(Cause::Kind kind) { return name(kind); }
std::string_view name_of(Origin::Kind kind) { return name(kind); }
std::string_view name_of(Gate gate) { return name(gate); }
std::string_view name_of(Overlap overlap) { return name(overlap); }
std::string_view name_of(PermitState state) { return name(state); }

namespace {

struct ConditionName {
  std::string_view operator()(const Pending&) const { return "pending"; }
  std::string_view operator()(const Ready&) const { return "ready"; }
  std::string_view operator()(const Running&) const { return "running"; }
  std::string_view operator()(const Stopping&) const { return "stopping"; }
  std::string_view operator()(const Retrying&) const { return "retrying"; }
  std::string_view operator()(const Suspended&) const { return "suspended"; }
  std::string_view operator()(const Parked&) const { return "parked"; }
  std::string_view operator()(const Succeeded&) const { return "succeeded"; }
  std::string_view operator()(const Skipped&) const { return "skipped"; }
  std::string_view operator()(const Abandoned&) const { return "abandoned"; }
  std::string_view operator()(const Never&) const { return "never"; }
  std::string_view operator()(const Compensated&) const { return "compensated"; }
  std::string_view operator()(const Left&) const { return "left"; }
};

template <class Enum>
std::optional<Enum> parsed(std::string_view text) {
  for (std::size_t value = 0; value < enumerators<Enum>.size(); ++value) {
    const auto candidate = static_cast<Enum>(value);
    if (name_of(candidate) == text) return candidate;
  }
  return std::nullopt;
}

}  // namespace

std::string_view name_of(const StepCondition& condition) {
  return std::visit(ConditionName{}, condition);
}

std::optional<JobWord> parse_job_word(std::string_view text) { return parsed<JobWord>(text); }

std::optional<Overlap> parse_overlap(std::string_view text) { return parsed<Overlap>(text); }

std::optional<Pin> parse_pin(std::string_view text) { return parsed<Pin>(text); }

std::optional<Verb::Kind> parse_verb(std::string_view text) { return parsed<Verb::Kind>(text); }

}  // namespace stepd::engine
