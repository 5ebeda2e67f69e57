#include "host/core/runtime/call_secrets.hpp"

#include <algorithm>
#include <atomic>
#include <map>
#include <utility>

#include "base/cel/secret_text.hpp"
#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "model/submit_child.hpp"

namespace stepd::runtime {
namespace {

bool holds_secret(const text::Blotter& given, std::initializer_list<std::string_view> texts) {
  return std::ranges::any_of(
      texts, [&given](std::string_view text) { return given.blotted(std::string(text)) != text; });
}

/// Returns false if a secret is in the head of a message, which cannot be blotted.
bool blot_messages(std::vector<engine::Publish>& messages, const text::Blotter& given) {
  for (engine::Publish& each : messages) {
    if (holds_secret(given, {each.name, each.id, each.type, each.correlation, each.to}))
      return false;
    each.body = given.blotted(each.body);
    each.headers = given.blotted(each.headers);
  }
  return true;
}

/// All that a call with secrets wants recorded or shown. What it tells others is blotted. What it
/// goes on from, or what names something, would be wrong with a blot: that parks the step.
class BlottingPorts final : public plugin::CallPorts {
 public:
  BlottingPorts(plugin::CallPorts& ports, const text::Blotter& blotter)
      : ports_(ports), blotter_(blotter) {}

  plugin::HostAnswer answer(plugin::CallQuestion question) override {
    if (auto* record = std::get_if<plugin::SaveRecord>(&question)) {
      look_into("a checkpoint or memo", {record->key, record->bytes});
      for (const text::JsonText& job : record->sends.jobs) {
        if (blotter_.blotted(job) != job) found_in_ = "a job that it submits";
      }
      for (const plugin::NamedJob& job : record->children)
        look_into("the key of a child", {job.key});
      if (!blot_messages(record->sends.messages, blotter_)) found_in_ = "the head of a message";
    } else if (auto* event = std::get_if<plugin::SendEvent>(&question)) {
      look_into("the id or key of an event", {event->id, event->key});
      event->data = blotter_.blotted(event->data);
    } else if (const auto* job = std::get_if<plugin::CheckJob>(&question)) {
      look_into("a job that it starts", {job->json});
    }
    if (found_in_ != nullptr) return plugin::answered_by(plugin::EmptyHost{}, question);
    return ports_.answer(std::move(question));
  }
  void progress(std::uint32_t permille, std::string note) override {
    ports_.progress(permille, blotter_.blotted(std::move(note)));
  }
  void log(std::int32_t level, std::string_view message, std::string_view fields_json) override {
    ports_.log(level, blotter_.blotted(std::string(message)),
               blotter_.blotted(text::JsonText(std::string(fields_json))).view());
  }
  void log_process_output(std::string_view line) override {
    ports_.log_process_output(blotter_.blotted(std::string(line)));
  }
  void stream(std::string_view chunk) override {
    ports_.stream(blotter_.blotted(text::JsonText(std::string(chunk))).view());
  }
  void heartbeat() override { ports_.heartbeat(); }
  void begins(const std::function<plugin::CpuClock()>& clock) override { ports_.begins(clock); }
  std::shared_ptr<void> lease_memory(std::size_t bytes) override {
    return ports_.lease_memory(bytes);
  }
  engine::Now now() override { return ports_.now(); }

  engine::Outcome to_record(engine::Outcome outcome) {
    if (found_in_ != nullptr) return secret_handed_back(found_in_.load(), outcome.used);
    return without_secrets(std::move(outcome), blotter_);
  }

 private:
  void look_into(const char* what, std::initializer_list<std::string_view> texts) {
    if (holds_secret(blotter_, texts)) found_in_ = what;
  }

  plugin::CallPorts& ports_;
  const text::Blotter& blotter_;
  std::atomic<const char*> found_in_ = nullptr;
};

/// A function's values are only shown, so they are blotted like its output (H7).
text::JsonText with_blotted(std::string_view field, const text::JsonText& answer,
                            const text::Blotter& given) {
  const std::string_view values = text::child(answer.view(), field);
  if (values.empty()) return answer;
  std::string json = answer.text();
  json.replace(static_cast<std::size_t>(values.data() - answer.view().data()), values.size(),
               given.blotted(text::JsonText(std::string(values))).view());
  return text::JsonText(std::move(json));
}

using SecretValues = std::map<std::string, std::string>;

/// At the pointer stands {"$secret": NAME}, or a recorded text that names these secrets (G6).
void put_in(std::string& args, const std::string& pointer, const SecretValues& secrets) {
  const auto tokens = text::pointer_tokens(pointer).value_or(std::vector<std::string>{});
  std::string_view part = args;
  for (const std::string& token : tokens) part = text::child(part, token);
  if (part.empty()) return;
  const std::string filled = part.starts_with('"')
                                 ? expression::filled_text(text::unquoted(part), secrets)
                                 : secrets.begin()->second;
  args.replace(static_cast<std::size_t>(part.data() - args.data()), part.size(),
               text::in_quotes(filled));
}

/// The configuration may be another than when the job was accepted.
std::variant<std::string, plugin::MissingSecret> read_for(const plugin::SecretPlaces& places,
                                                          const engine::CallRequest& request,
                                                          const std::string& name) {
  const auto place = places.find(name);
  if (place == places.end() || !place->second.grant.is_for_step(request.type) ||
      !place->second.grant.is_for_tenant(request.tenant)) {
    return plugin::MissingSecret{"needs the secret " + name + ", and there is no [secret." + name +
                                 "] for its type and its tenant"};
  }
  auto secret = plugin::read_secret(name, place->second);
  if (std::holds_alternative<std::string>(secret)) return secret;
  // Where it lies is not for whoever may read the job.
  return plugin::MissingSecret{"needs the secret " + name +
                               ", which cannot be read (see: stepctl doctor)"};
}

engine::Outcome waits_for(const plugin::MissingSecret& missing) {
  return {.kind = engine::OutcomeKind::not_started,
          .error = {.code = std::string(engine::secret_missing_code),
                    .message = "the step " + missing.fact},
          .retry_after = std::chrono::seconds(10)};
}

}  // namespace

engine::Outcome secret_handed_back(std::string_view place, const engine::Usage& used) {
  return {.kind = engine::OutcomeKind::bad_answer,
          .error = {.code = "secret_handed_back",
                    .message = "the step has put a secret into " + std::string(place) +
                               ", which is not recorded; have it pass on the secret's name"},
          .used = used};
}

engine::Outcome without_secrets(engine::Outcome outcome, const text::Blotter& given) {
  const char* found_in = nullptr;
  const auto look_into = [&](const char* what, std::initializer_list<std::string_view> texts) {
    if (holds_secret(given, texts)) found_in = what;
  };
  outcome.output = given.blotted(outcome.output);
  if (outcome.checkpoint) look_into("its checkpoint", {*outcome.checkpoint});
  for (const std::string_view field : {"values", "replies"}) {
    if (!outcome.turn.empty()) outcome.turn = with_blotted(field, outcome.turn, given);
  }
  if (given.blotted(outcome.turn) != outcome.turn) found_in = "an operation";
  if (outcome.wait) look_into("the key that it waits for", {outcome.wait->key});
  for (const engine::Spawn& spawn : outcome.spawns) {
    look_into("the key of a child", {spawn.key});
    if (!spawn.definition || !engine::submits_for_call(*spawn.definition)) continue;
    const text::JsonText& job = spawn.definition->steps.front().args;
    if (given.blotted(job) != job) found_in = "a job that it submits";
  }
  if (!blot_messages(outcome.messages, given)) found_in = "the head of a message";
  if (found_in != nullptr) return secret_handed_back(found_in, outcome.used);
  return outcome;
}

CallSecrets::CallSecrets(plugin::SecretPlaces places, OnMissing on_missing)
    : on_missing_(std::move(on_missing)) {
  replace(std::move(places));
}

plugin::SecretPlaces CallSecrets::watched(plugin::SecretPlaces places) {
  for (auto& [name, place] : places) {
    place.on_read = [this, is_in_command = place.is_in_command](const std::string& secret) {
      const std::scoped_lock lock(mutex_);
      known_.add(secret);
      if (is_in_command) of_commands_.add(secret);
      has_read_any_ = true;
    };
  }
  return places;
}

void CallSecrets::replace(plugin::SecretPlaces places) {
  auto next = std::make_shared<const plugin::SecretPlaces>(watched(std::move(places)));
  const std::scoped_lock lock(mutex_);
  places_ = std::move(next);
}

std::shared_ptr<const plugin::SecretPlaces> CallSecrets::current_places() const {
  const std::scoped_lock lock(mutex_);
  return places_;
}

std::variant<CallSecrets::Filled, engine::Outcome> CallSecrets::fill(
    const engine::CallRequest& request) {
  std::string args = request.args.text();
  const auto places = current_places();
  text::Blotter given;
  std::map<std::string, SecretValues> by_pointer;
  for (const engine::SecretUse& use : request.secrets) {
    const auto secret = read_for(*places, request, use.name);
    const auto* missing = std::get_if<plugin::MissingSecret>(&secret);
    if (note_missed(use.name, missing != nullptr)) on_missing_(request, use.name);
    if (missing != nullptr) return waits_for(*missing);
    by_pointer[use.pointer][use.name] = std::get<std::string>(secret);
    given.add(std::get<std::string>(secret));
  }
  for (const auto& [pointer, secrets] : by_pointer) put_in(args, pointer, secrets);
  return Filled{text::JsonText(std::move(args)), std::move(given)};
}

engine::Outcome CallSecrets::run(const engine::CallRequest& request, plugin::CallPorts& ports,
                                 const Call& call) {
  auto filled = fill(request);
  if (auto* outcome = std::get_if<engine::Outcome>(&filled)) return std::move(*outcome);
  const auto& [args, given] = std::get<Filled>(filled);
  engine::CallRequest whole = request;
  whole.args = args;
  whole.secrets.clear();
  BlottingPorts blotting(ports, given);
  return blotting.to_record(call(whole, blotting));
}

bool CallSecrets::note_missed(const std::string& name, bool is_missing) {
  const std::scoped_lock lock(mutex_);
  if (!is_missing) missed_.erase(name);
  return is_missing && missed_.insert(name).second;
}

std::string CallSecrets::blotted(std::string words) {
  const std::scoped_lock lock(mutex_);
  return known_.blotted(std::move(words));
}

void CallSecrets::blot(const engine::CallRequest& call, engine::Outcome& outcome) {
  blot(outcome.error);
  if (!has_read_any_ || !call.type.starts_with("program.")) return;
  const std::scoped_lock lock(mutex_);
  outcome.output = of_commands_.blotted(outcome.output);
}

void CallSecrets::blot(engine::Error& error) {
  if (!has_read_any_ || error == engine::Error{}) return;
  const std::scoped_lock lock(mutex_);
  error.code = known_.blotted(std::move(error.code));
  error.message = known_.blotted(std::move(error.message));
  error.details = known_.blotted(error.details);
}

}  // namespace stepd::runtime
