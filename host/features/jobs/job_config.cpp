#include "host/features/config_keys.hpp"

namespace stepd::daemon {
namespace {

using engine::Limits;
using engine::PolicyDefaults;
using engine::RetryPolicy;

/// A stated size also holds for what is never stored in parts (Z7). So the default is printed as a
/// comment.
Key<Limits> size_key(const std::string& name, std::size_t Limits::*size,
                     std::size_t Limits::*inline_size) {
  const auto read = [=](TomlReader& at, std::string_view key, Limits& limits) {
    constexpr std::int64_t gibibyte = 1LL << 30U;
    if (const auto bytes = at.number(key, {1, gibibyte})) {
      limits.*size = limits.*inline_size = static_cast<std::size_t>(*bytes);
    }
  };
  const auto show = [=](const Limits& limits, Setting& key) {
    if (limits.*size == limits.*inline_size) {
      key.value = limits.*size;
    } else {
      key.lines = "# " + name + " = " + std::to_string(limits.*size) + ", and " +
                  std::to_string(limits.*inline_size) + " for values that are stored whole\n";
    }
  };
  return {name, read, show};
}

/// The hosts compare an unstated size as 1 MiB, which is what their store has on record for it.
void share_limits(Config& shared, const Config& own) {
  shared.limits = own.limits;
  shared.limits.args_bytes_max = own.limits.inline_args_bytes_max;
  shared.limits.output_bytes_max = own.limits.inline_output_bytes_max;
}

Key<Config> limits_table() {
  return key_table(
      "limits", &Config::limits,
      {size_key("args_bytes_max", &Limits::args_bytes_max, &Limits::inline_args_bytes_max),
       size_key("output_bytes_max", &Limits::output_bytes_max, &Limits::inline_output_bytes_max),
       {"steps_max", &Limits::steps_max, between(1, 1'000'000)},
       {"json_depth_max", &Limits::json_depth_max, between(1, 1000)},
       {"name_bytes_max", &Limits::name_bytes_max, between(1, 10'000)}});
}

/// A stated number also holds for deliveries (A15).
void read_saga_attempts(TomlReader& at, std::string_view key, PolicyDefaults& policies) {
  if (const auto count = at.number(key, {1, 1'000'000})) {
    policies.saga.attempts_max = static_cast<std::uint32_t>(*count);
    policies.delivery_attempts_max = policies.saga.attempts_max;
  }
}

/// The default is printed as a comment, because stating it would change that of deliveries.
void show_saga_attempts(const PolicyDefaults& policies, Setting& key) {
  if (policies.saga.attempts_max == policies.delivery_attempts_max) {
    key.value = policies.saga.attempts_max;
  } else {
    key.lines = "# attempts_max = " + std::to_string(policies.saga.attempts_max) + ", and " +
                std::to_string(policies.delivery_attempts_max) + " for a delivery of a message\n";
  }
}

Key<Config> retry_tables() {
  const Keys<RetryPolicy> backoff{{"initial", &RetryPolicy::initial, at_least(0s)},
                                  {"max", &RetryPolicy::max, at_least(0s)},
                                  {"multiplier", &RetryPolicy::multiplier, fraction(1, 1000)},
                                  {"jitter", &RetryPolicy::jitter, fraction(0, 1)}};
  Keys<RetryPolicy> policy{{"attempts_max", &RetryPolicy::attempts_max, count_or_unlimited()}};
  policy.append_range(backoff);
  const Keys<PolicyDefaults> saga{{"attempts_max", read_saga_attempts, show_saga_attempts},
                                  keys_within(&PolicyDefaults::saga, backoff)};
  return key_table("retry", &Config::retry,
                   {key_table("plain", &PolicyDefaults::plain, policy), key_table("saga", saga),
                    key_table("compensate", &PolicyDefaults::compensate, policy)});
}

Key<Config> budget_tables() {
  using runtime::CallBudget;
  // The kernel counts a thread's time in steps of this and less, and looking takes time, too.
  constexpr auto least = 10ms;
  const Keys<CallBudget> budget{{"cpu_max", &CallBudget::cpu, at_least(least)},
                                {"time_max", &CallBudget::time, at_least(least)}};
  return key_table<Config>("step", {named_tables(&Config::budgets, budget)});
}

}  // namespace

Keys<Config> job_keys() {
  return {limits_table().shared(share_limits), retry_tables().shared(), budget_tables()};
}

}  // namespace stepd::daemon
