#include "plugins/databases/refused_job.hpp"

#include <optional>
#include <stepd/json_writer.hpp>
#include <utility>

namespace databases {
namespace {

namespace json = boost::json;

/// With neither there is nothing to do.
struct Mending {
  std::optional<stepd::JsonText> refused;
  std::optional<stepd::JsonText> mended;  // without members: it needs none, or is dropped
};
BOOST_DESCRIBE_STRUCT(Mending, (), (refused, mended))

/// Why it is not started.
[[nodiscard]] std::optional<stepd::Refused> try_start(stepd::Context& context,
                                                      const json::value& job) {
  try {
    context.spawn("from the outbox", stepd::JsonText{stepd::json_text(job)});
    return std::nullopt;
  } catch (const stepd::Failed& refusal) {
    return stepd::Refused{refusal.code, refusal.message};
  }
}

[[nodiscard]] std::string name_in(const json::value& job) {
  const json::value* name = job.is_object() ? job.get_object().if_contains("name") : nullptr;
  return name != nullptr && name->is_string() ? ": " + std::string{name->get_string()} : "";
}

[[nodiscard]] json::object holder_of(const json::value& job, const std::string& type) {
  const json::object refused{{"refused", json::object{{"$literal", job}}}};
  const json::object mended{{"mended", json::object{{"$ref", "/steps/job/output"}}}};
  return {{"steps", json::array{json::object{{"id", "committed"}, {"step", type}, {"pivot", true}},
                                json::object{{"id", "job"}, {"step", type}, {"args", refused}},
                                json::object{{"id", "mended"}, {"step", type}, {"args", mended}}}}};
}

class Mend : public stepd::Step<Mending, json::object> {
 public:
  explicit Mend(std::string plugin) : plugin_{std::move(plugin)} {}

  json::object execute(stepd::Context& context, const Mending& mending) const {
    if (mending.mended && mending.mended->value() != json::object{}) {
      start_mended(context, *mending.mended);
    }
    const auto refusal =
        mending.refused ? try_start(context, mending.refused->value()) : std::nullopt;
    if (!refusal) return {};
    throw stepd::Refused{refusal->code,
                         refusal->message +
                             "; resolve this step with the mended job as its output, "
                             "or with {} to drop it"};
  }

 private:
  void start_mended(stepd::Context& context, const stepd::JsonText& job) const try {
    start_or_park(context, plugin_, job);
  } catch (const stepd::Refused& refusal) {
    throw stepd::Refused{refusal.code, refusal.message +
                                           "; no output of this step is started: submit the "
                                           "mended job yourself, and resolve this step with {}"};
  }

  std::string plugin_;
};

}  // namespace

void start_or_park(stepd::Context& context, const std::string& plugin, const stepd::JsonText& job) {
  const json::value written = job.value();
  const auto refusal = try_start(context, written);
  if (!refusal) return;
  // Its name may be what is wrong with it.
  for (const std::string& name : {name_in(written), std::string{}}) {
    json::object holder = holder_of(written, plugin + ".mend");
    holder["name"] = "refused from the outbox" + name;
    if (!try_start(context, holder)) return;
  }
  throw stepd::Refused{*refusal};
}

void describe_mend(stepd::Plugin& plugin, const std::string& name) {
  plugin.step<Mend>(name + ".mend", name)
      .title("Hold a job from an outbox that was refused, until it is mended");
}

}  // namespace databases
