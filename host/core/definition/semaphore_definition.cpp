#include "host/core/definition/semaphore_definition.hpp"

#include <algorithm>
#include <charconv>
#include <limits>
#include <utility>

#include "base/time/span.hpp"
#include "host/core/definition/field_reader.hpp"
#include "host/core/definition/step_fields.hpp"
#include "model/flow.hpp"
#include "model/name_check.hpp"
#include "model/names.hpp"

namespace stepd::engine {
namespace {

using expression::Expression;

constexpr std::size_t key_bytes_max = 600;
constexpr std::uint32_t permits_max = std::numeric_limits<std::int32_t>::max();

constexpr FieldNames<3> document_fields{"kind", "name", "description"};
constexpr FieldNames<3> level_fields{"concurrency", "rate", "burst"};
constexpr auto queue_fields =
    joined_names(document_fields, level_fields, FieldNames<3>{"overlap", "debounce", "per_key"});
constexpr auto limit_fields = joined_names(document_fields, FieldNames<2>{"step", "if"},
                                           level_fields, FieldNames<2>{"breaker", "per_key"});
constexpr auto queue_key_fields = joined_names(FieldNames<1>{"key"}, level_fields);
constexpr auto limit_key_fields = joined_names(queue_key_fields, FieldNames<1>{"breaker"});
constexpr FieldNames<2> breaker_fields{"failures", "pause"};
constexpr FieldNames<2> debounce_fields{"quiet", "max_wait"};

struct Rate {
  std::int64_t count = 0;
  Duration period{};
};

/// "5/s" or "100/10m".
std::optional<Rate> parse_rate(std::string_view text) {
  const std::size_t slash = text.find('/');
  if (slash == std::string_view::npos) return std::nullopt;
  std::uint32_t count = 0;
  const std::string_view digits = text.substr(0, slash);
  const auto read = std::from_chars(digits.data(), digits.data() + digits.size(), count);
  if (read.ec != std::errc() || read.ptr != digits.data() + digits.size()) return std::nullopt;
  std::string period(text.substr(slash + 1));
  if (period.size() == 1) period.insert(0, "1");
  const auto span = text::parse_span(period);
  if (!span || *span <= Duration::zero()) return std::nullopt;
  return Rate{count, *span};
}

class SemaphoreReader {
 public:
  explicit SemaphoreReader(DefinitionKind kind) : is_limit_(kind == DefinitionKind::limit) {}

  ParsedSemaphore read(const Sent& whole) && {
    if (is_limit_) {
      check_fields(whole, "a limit", limit_fields);
      step(whole.member("step"));
      if (const Sent condition = whole.member("if")) definition_.condition = expression(condition);
    } else {
      check_fields(whole, "a queue", queue_fields);
    }
    if (const Sent description = whole.member("description")) {
      fields_.expect(description, Kind::string, "a string");
    }
    definition_.policy.overall = level(whole);
    if (const Sent keyed = whole.member("per_key")) per_key(keyed, is_debounced(whole));
    if (!is_limit_) overlap(whole);
    if (!is_limit_) debounce(whole);
    return {std::move(definition_), fields_.take_problems()};
  }

 private:
  using Kind = FieldReader::Kind;

  void check_fields(const Sent& object, std::string_view of,
                    std::span<const std::string_view> names) {
    fields_.members(object, of, names, [&](std::string_view name, const Sent& sent) {
      if (std::ranges::count(names, name) != 0) return true;
      const std::string_view advice = advice_for(name);
      if (!advice.empty()) fields_.refuse(sent.place, "not_allowed", std::string(advice));
      return !advice.empty();
    });
  }

  /// For a field that belongs to the other kind, or to the other level.
  [[nodiscard]] std::string_view advice_for(std::string_view name) const {
    if (name == "key") return "belongs under per_key, beside the numbers for each key";
    if (name == "overlap" || name == "debounce") {
      return is_limit_ ? "is not a field of a limit, whose calls always wait: use a queue"
                       : "belongs at the top of the queue, where it applies to each key";
    }
    if (name == "breaker" && !is_limit_) {
      return "is not a field of a queue, because a breaker counts failed calls: use a limit";
    }
    return {};
  }

  void step(const Sent& sent) {
    constexpr std::string_view expected =
        R"(a step type such as "http.request", or a prefix that ends in *, such as "http.*")";
    if (!sent) {
      return fields_.refuse(sent.place, "missing_member", "is required: " + std::string(expected));
    }
    if (!fields_.expect(sent, Kind::string, expected)) return;
    definition_.step = text::unquoted(sent.text);
    std::string_view stem = definition_.step;
    if (stem.ends_with('*')) stem.remove_suffix(1);
    if ((!is_word(stem) && definition_.step != "*") || stem.size() > Limits{}.name_bytes_max) {
      fields_.refuse(
          sent.place, "bad_name",
          "must be " + std::string(expected) + ", not " + std::string(sent.text.substr(0, 60)));
    } else if (definition_.step == flow_step_type) {
      fields_.refuse(sent.place, "not_allowed",
                     "is the built-in type of control flow, to which no limit applies: limit the "
                     "steps inside it, or give the workflow a queue");
    }
  }

  std::optional<Expression> expression(const Sent& sent) {
    const std::string source = fields_.expression(sent);
    if (source.empty()) return std::nullopt;
    auto parsed = Expression::parse(source);
    if (const auto* error = std::get_if<expression::SyntaxError>(&parsed)) {
      fields_.refuse(sent.place, "bad_expression",
                     "is not a valid expression at position " + std::to_string(error->offset + 1) +
                         ": " + error->message);
      return std::nullopt;
    }
    const auto& reads = std::get<Expression>(parsed).reads();
    const auto unknown = std::ranges::find_if(reads, [](const expression::Read& read) {
      return read.path.front() != "args" && read.path.front() != "tenant";
    });
    if (unknown == reads.end()) return std::get<Expression>(std::move(parsed));
    fields_.refuse(sent.place, "bad_expression",
                   "reads " + text::in_quotes(unknown->path.front()) +
                       ", but only tenant and the " + (is_limit_ ? "step's" : "job's") +
                       " args are available here, as in args.account");
    return std::nullopt;
  }

  SemaphoreLevel level(const Sent& object) {
    SemaphoreLevel numbers;
    if (const Sent most = object.member("concurrency")) {
      numbers.concurrency = fields_.count(most, permits_max);
    }
    if (object.member("rate")) {
      numbers = with_rate(numbers, object);
    } else {
      fields_.refuse_present(object, FieldNames<1>{"burst"},
                             R"(needs a rate beside it, such as "5/s")");
    }
    const Sent breaker = object.member("breaker");
    return is_limit_ && breaker ? with_breaker(numbers, breaker) : numbers;
  }

  std::optional<Rate> rate(const Sent& sent) {
    constexpr std::string_view expected =
        R"(a count and a period, such as "5/s", "100/m", "20/h", "1000/d" or "1/10s")";
    if (!fields_.expect(sent, Kind::string, expected)) return std::nullopt;
    const auto read = parse_rate(text::unquoted(sent.text));
    if (!read) {
      fields_.refuse(
          sent.place, "bad_rate",
          "must be " + std::string(expected) + ", not " + std::string(sent.text.substr(0, 60)));
    } else if (read->count == 0) {
      fields_.refuse(sent.place, "out_of_range",
                     std::string(R"(is zero, so nothing would run: use a rate such as "5/s", or )"
                                 "pause the ") +
                         (is_limit_ ? "limit" : "queue"));
    } else if (read->count > read->period.count()) {
      fields_.refuse(sent.place, "out_of_range",
                     "is more than 1000000/s, the highest rate: lower it, or leave it out");
    } else {
      return read;
    }
    return std::nullopt;
  }

  SemaphoreLevel with_rate(SemaphoreLevel numbers, const Sent& object) {
    constexpr Duration second = std::chrono::seconds(1);
    const Sent written = object.member("rate");
    const Sent burst = object.member("burst");
    const auto read = rate(written);
    if (burst) numbers.burst = fields_.count(burst, permits_max);
    if (!read) return numbers;
    // Rounded up, so that the rate is never exceeded.
    numbers.interval = (read->period + Duration(read->count - 1)) / read->count;
    if (!burst) {
      const std::int64_t in_a_second = second * read->count / read->period;
      numbers.burst = static_cast<std::uint32_t>(std::max<std::int64_t>(1, in_a_second));
    }
    if (numbers.burst > (text::span_max - Duration(1)) / numbers.interval) {
      fields_.refuse(burst ? burst.place : written.place, "out_of_range",
                     "makes the burst take 100 years or more to refill: lower the burst, or raise "
                     "the rate");
    }
    return numbers;
  }

  SemaphoreLevel with_breaker(SemaphoreLevel numbers, const Sent& sent) {
    if (!fields_.expect(sent, Kind::object, R"(an object: {"failures": 5, "pause": "30s"})")) {
      return numbers;
    }
    check_fields(sent, "a breaker", breaker_fields);
    if (const Sent failures = sent.member("failures")) {
      numbers.breaker_failures = fields_.count(failures, permits_max);
    } else {
      fields_.refuse(failures.place, "missing_member",
                     "is required: how many failed attempts in a row open the breaker");
    }
    const Sent pause = sent.member("pause");
    if (!pause) {
      fields_.refuse(pause.place, "missing_member",
                     R"(is required: the time between two trial calls, such as "30s")");
      return numbers;
    }
    const auto length = fields_.span(pause);
    if (length == Duration::zero()) {
      fields_.refuse(pause.place, "out_of_range", R"(must be greater than zero, such as "30s")");
    }
    numbers.breaker_pause = length.value_or(Duration::zero());
    return numbers;
  }

  void per_key(const Sent& sent, bool needs_no_numbers) {
    if (!fields_.expect(sent, Kind::object,
                        R"(an object: {"key": "args.account", "concurrency": 1})")) {
      return;
    }
    const std::size_t before = fields_.problem_count();
    if (is_limit_) {
      check_fields(sent, "per_key", limit_key_fields);
    } else {
      check_fields(sent, "per_key", queue_key_fields);
    }
    if (const Sent key = sent.member("key")) {
      definition_.key = expression(key);
    } else {
      fields_.refuse(key.place, "missing_member",
                     "is required: an expression that yields the key, such as args.account");
    }
    definition_.policy.per_key = level(sent);
    if (needs_no_numbers) return;
    if (fields_.problem_count() != before || definition_.policy.per_key != SemaphoreLevel{}) return;
    fields_.refuse(
        sent.place, "missing_member",
        std::string("limits nothing: add ") +
            (is_limit_ ? "a concurrency, a rate or a breaker" : "a concurrency or a rate") +
            " beside the key");
  }

  void overlap(const Sent& queue) {
    const Sent sent = queue.member("overlap");
    if (!sent) return;
    const auto policy =
        sent.kind() == Kind::string ? parse_overlap(text::unquoted(sent.text)) : std::nullopt;
    if (!policy || policy == Overlap::allow) {
      return fields_.refuse(
          sent.place, "not_allowed",
          std::string(R"(must be "queue_all", "queue_one", "skip", "cancel" or "debounce")") +
              (policy ? R"(; "allow" is for schedules: leave out the concurrency instead)" : ""));
    }
    definition_.overlap = *policy;
    if (policy == Overlap::debounce) return;
    const Sent keyed = queue.member("per_key");
    if (policy == Overlap::queue_all || (keyed ? keyed : queue).member("concurrency")) return;
    fields_.refuse(sent.place, "not_allowed",
                   keyed ? "applies when a key is full, and per_key has no concurrency: add one "
                           "there, or leave overlap out"
                         : "applies when the queue is full, and it has no concurrency: add one, or "
                           "leave overlap out");
  }

  [[nodiscard]] bool is_debounced(const Sent& queue) const {
    const Sent sent = queue.member("overlap");
    return !is_limit_ && sent && sent.kind() == Kind::string &&
           text::unquoted(sent.text) == "debounce";
  }

  void debounce(const Sent& queue) {
    constexpr std::string_view expected = R"(an object: {"quiet": "30s", "max_wait": "5m"})";
    const Sent sent = queue.member("debounce");
    if (!is_debounced(queue)) {
      return fields_.refuse_present(
          queue, FieldNames<1>{"debounce"},
          R"(applies only with the overlap "debounce": set that, or leave this out)");
    }
    if (!sent) {
      return fields_.refuse(
          sent.place, "missing_member",
          R"(is required with the overlap "debounce", as )" + std::string(expected));
    }
    if (!fields_.expect(sent, Kind::object, expected)) return;
    check_fields(sent, "debounce", debounce_fields);
    const Sent quiet = sent.member("quiet");
    if (!quiet) {
      return fields_.refuse(quiet.place, "missing_member",
                            R"(is required: how long no new job must arrive, such as "30s")");
    }
    const auto length = fields_.span(quiet);
    if (length == Duration::zero()) {
      fields_.refuse(quiet.place, "out_of_range", R"(must be greater than zero, such as "30s")");
    }
    SemaphorePolicy& policy = definition_.policy;
    SemaphoreLevel& numbers = queue.member("per_key") ? policy.per_key : policy.overall;
    numbers.breaker_pause = length.value_or(Duration::zero());
    const Sent most = sent.member("max_wait");
    if (most) definition_.debounce_max = fields_.span(most);
    if (definition_.debounce_max && definition_.debounce_max < length) {
      fields_.refuse(most.place, "out_of_range",
                     "is shorter than quiet: raise it, or leave it out to wait without a maximum");
    }
  }

  bool is_limit_;
  FieldReader fields_;
  SemaphoreDefinition definition_;
};

std::variant<text::JsonText, expression::EvaluationError> evaluate_with(const Expression& source,
                                                                        SemaphoreInput input) {
  std::string tenant;
  return source.evaluate([&](std::string_view name) -> std::string_view {
    if (name == "args") return input.args.empty() ? "{}" : input.args;
    if (tenant.empty()) tenant = text::in_quotes(input.tenant);
    return tenant;
  });
}

}  // namespace

ParsedSemaphore parse_semaphore(DefinitionKind kind, std::string_view json) {
  return SemaphoreReader(kind).read({json, {}});
}

bool matches_step(const SemaphoreDefinition& limit, std::string_view step_type) {
  const std::string_view pattern = limit.step;
  if (!pattern.ends_with('*')) return step_type == pattern;
  return step_type.starts_with(pattern.substr(0, pattern.size() - 1));
}

bool condition_holds(const SemaphoreDefinition& limit, SemaphoreInput input) {
  if (!limit.condition) return true;
  const auto result = evaluate_with(*limit.condition, input);
  const auto* value = std::get_if<text::JsonText>(&result);
  return value != nullptr && value->view() == "true";
}

std::variant<std::string, Error> semaphore_key(const Expression& key, SemaphoreInput input) {
  auto name = spelled_semaphore_key(key, input);
  if (auto* error = std::get_if<Error>(&name)) return std::move(*error);
  return std::get<text::ValueName>(std::move(name)).text;
}

std::variant<text::ValueName, Error> spelled_semaphore_key(const Expression& key,
                                                           SemaphoreInput input) {
  auto result = evaluate_with(key, input);
  if (auto* error = std::get_if<expression::EvaluationError>(&result)) {
    return Error{"bad_arguments", std::move(error->message)};
  }
  using Kind = text::JsonCursor::Kind;
  const std::string_view value = std::get<text::JsonText>(result).view();
  const Kind kind = text::JsonCursor(value).kind();
  std::string plain = text::value_name(value).text;
  if (kind != Kind::string && kind != Kind::number) {
    const std::string what = kind == Kind::object ? "an object" : "a list";
    const bool is_nested = kind == Kind::object || kind == Kind::array;
    return Error{"bad_arguments",
                 "it is " + (is_nested ? what : plain) + ", but must be a string or a number"};
  }
  if (plain.size() > key_bytes_max) {
    return Error{"bad_arguments", "it has " + std::to_string(plain.size()) +
                                      " bytes, and the limit is " + std::to_string(key_bytes_max)};
  }
  if (!is_printable(plain)) return Error{"bad_arguments", "it must not hold control characters"};
  if (kind == Kind::string || value == plain) return text::ValueName{std::move(plain)};
  return text::ValueName{std::move(plain), {std::string(value)}};
}

}  // namespace stepd::engine
