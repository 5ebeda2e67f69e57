/// The compiled part of requests.hpp, which includes this file.
#pragma once

#include <boost/core/demangle.hpp>
#include <random>
#include <stepd/workflow/requests.hpp>

namespace stepd::detail {

STEPD_INLINE FlowRequests::FlowRequests(Context& context, Replay& replay, const PluginSteps& steps)
    : context_(&context), replay_(&replay), steps_(&steps) {}

STEPD_INLINE std::string_view FlowRequests::registered_type(const char* key,
                                                            const std::type_info& step) {
  std::string_view found;
  for (const auto& record : *steps_) {
    if (record->step_class != key) continue;
    if (!found.empty()) {
      refuse("one step is registered as both " + std::string(found) + " and " + record->type +
             "; run it by its type name");
    }
    found = record->type;
  }
  if (!found.empty()) return found;
  refuse("this plugin does not register " + boost::core::demangle(step.name()) +
         "; add it in STEPD_PLUGIN, or run it by its type name");
}

STEPD_INLINE std::size_t FlowRequests::start(Target target, std::string_view type,
                                             const AnyArguments& given,
                                             const OperationOptions& options,
                                             std::optional<std::size_t> parallel) {
  const std::string map_type = parallel ? "map " + std::string(type) : "";
  const std::string_view title = parallel ? map_type : type;
  const OperationKind kind = kind_of_operation(title);
  replay_->require_start(kind, options.id.empty() ? title : options.id);
  const auto single_key =
      title == multi_wait_type && options.id.empty() ? recorded_key(given) : std::nullopt;
  const std::string name = next_name(counts_, single_key ? "wait.event" : title, options.id);
  const OperationArguments arguments = written("operation ", name, given);
  std::string settings = settings_of(target, type, name, arguments, options);
  if (parallel) settings += map_field(name, arguments, *parallel);
  const std::string subject = subject_of(target, title);
  const std::string digest = digest_of(subject, arguments, options.id);
  if (!options.id.empty()) replay_->add_to_checksum(hash_of(arguments.canonical(), hash_of(name)));
  const std::size_t number = replay_->start(name, kind, [&] {
    return request_of(name, digest, subject_of(target, type) + arguments.fields() + settings);
  });
  bool has_new_keys = single_key.has_value();
  const std::string* const recorded = replay_->digest_of(number);
  if (recorded != nullptr && *recorded != digest && !single_key) {
    if (!options.id.empty()) replay_->refuse_arguments(number);
    const JsonText* const record = replay_->arguments_to_compare(number);
    if (record != nullptr && !fits(subject, given, *record, *recorded)) {
      const JsonView before(record->text());
      const JsonView now(arguments.text());
      replay_->changes().add(name, kind, {*recorded, before}, {digest, now});
      has_new_keys = type == multi_wait_type && ChangedArguments::gains_keys(before, now);
    }
  }
  if (kind != OperationKind::event) return number;
  return replay_->describe_wait(number, {.fields = subject + arguments.fields() + settings,
                                         .digest = digest,
                                         .keys = keys_in(arguments),
                                         .is_multi = type == multi_wait_type,
                                         .has_new_keys = has_new_keys,
                                         .recorded_key = single_key.value_or("")});
}

STEPD_INLINE Compensation FlowRequests::compensation(std::string_view type,
                                                     const AnyArguments& given,
                                                     const OperationOptions& options) {
  if (!options.id.empty() || !options.compensate.fields_.empty() || options.within) {
    refuse("the compensation " + std::string(type) +
           " cannot have id, compensate or within; remove the option");
  }
  if (type == call_type) require_function("flow.compensating_call", "name a step");
  Compensation made;
  made.fields_ = subject_of(Target::step, type) +
                 written("the compensation ", type, given).fields() + policy_fields(options) +
                 runs_on_field(options, type);
  return made;
}

STEPD_INLINE void FlowRequests::defer(std::string_view type, const AnyArguments& given,
                                      const OperationOptions& options) {
  constexpr std::size_t count_max = 100;
  constexpr std::size_t bytes_max = 1U << 20U;
  if (!replay_->is_running()) return;
  const std::string name = next_name(deferred_counts_, type, options.id);
  const std::string what = "the deferred step " + name;
  if (type == submit_type) refuse(what + " submits a job; call flow.submit instead");
  if (!options.compensate.fields_.empty() || options.within) {
    refuse(what + " cannot have compensate or within; remove the option");
  }
  if (!deferred_names_.insert(name).second) {
    refuse("two deferred steps have the id \"" + name + "\"; give each its own id");
  }
  const OperationArguments arguments = written("the deferred step ", name, given);
  const std::string subject = subject_of(Target::step, type);
  replay_->add_to_checksum(hash_of(arguments.canonical(), hash_of(subject + name)));
  if (!replay_->is_live()) ++deferred_before_;
  deferred_ += deferred_.empty() ? '[' : ',';
  deferred_ += request_of(
      name, digest_of(subject, arguments, options.id),
      subject + arguments.fields() + policy_fields(options) + runs_on_field(options, type));
  if (deferred_names_.size() > count_max || deferred_.size() >= bytes_max) {
    refuse(what + " exceeds the limit of 100 steps and 1 MiB; defer it in a sub-workflow");
  }
}

STEPD_INLINE void FlowRequests::set(const std::string& name,
                                    const std::function<std::string()>& write) {
  constexpr std::size_t name_bytes_max = 200;
  constexpr std::size_t total_bytes_max = 262'144;
  if (!replay_->is_running()) return;
  const std::string what = "flow.set(" + json_text(name) + ")";
  if (name.empty() || name.size() > name_bytes_max || has_control_character(name)) {
    refuse(what + " needs a name of 1 to 200 bytes without control characters");
  }
  JsonText value = checked_value(what, name, write);
  if (counted_bytes(name, value) == 0 && replay_->instance().empty()) {
    refuse(what + " has more than 65536 bytes; store the value elsewhere and set a reference");
  }
  remove_value(name);
  unset_.erase(name);
  values_bytes_ += counted_bytes(name, value);
  values_.emplace(name, std::move(value));
  if (values_bytes_ > total_bytes_max) {
    refuse(what + " makes the function's values exceed 262144 bytes; reuse names, or remove " +
           "old ones with flow.unset");
  }
}

STEPD_INLINE void FlowRequests::unset(const std::string& name) {
  if (!replay_->is_running()) return;
  remove_value(name);
  unset_.insert(name);
}

STEPD_INLINE void FlowRequests::reply(const std::string& id,
                                      const std::function<std::string()>& write) {
  add_reply(id, write, nullptr);
}

STEPD_INLINE void FlowRequests::reply_error(const std::string& id, const std::string& code,
                                            const std::string& message) {
  if (code.empty() && replay_->is_live()) {
    refuse("flow.reply_error has an empty code; pass one such as \"declined\"");
  }
  const auto write = [&] {
    return json_text(boost::json::object{{"code", code}, {"message", message}});
  };
  add_reply(id, write, &code);
}

STEPD_INLINE void FlowRequests::commit() {
  if (!replay_->is_running()) return;
  require_function("flow.commit", "remove it, because a request commits when it returns");
  commit_results();
}

STEPD_INLINE void FlowRequests::commit_results() {
  committed_results_ = replay_->results_taken();
  committed_replies_.merge(replies_);
  replay_->answers().note_commit();
}

STEPD_INLINE void FlowRequests::add_send(const AnyArguments& send) {
  constexpr std::size_t count_max = 1000;
  if (!replay_->is_running()) return;
  sends_.push_back(checked_value("flow.send", {}, send.write));
  if (sends_.size() > count_max) {
    refuse("the method sends more than 1000 times; send the rest from a workflow function");
  }
}

STEPD_INLINE void FlowRequests::clear_state() {
  if (!replay_->is_running()) return;
  if (!is_method_) refuse("flow.clear_state is called outside a method; remove it");
  state_ = checked_value("the state", {}, write_state_);
}

STEPD_INLINE void FlowRequests::write_state_with(std::function<std::string()> write) {
  write_state_ = std::move(write);
}

STEPD_INLINE void FlowRequests::end_method() {
  JsonText left = checked_value("the state", {}, write_state_);
  if (state_ && state_->text() != left.text()) {
    refuse("the method changes its state after flow.clear_state; remove the change or the call");
  }
  state_ = state_ ? JsonText() : std::move(left);
}

STEPD_INLINE void FlowRequests::continue_as_new(const std::function<std::string()>& write) {
  require_function("flow.continue_as_new", "return, because stepd stores the state");
  std::string arguments = checked_value("flow.continue_as_new", {}, write).text();
  if (!arguments.starts_with('{')) {
    refuse("the arguments of flow.continue_as_new are no object; pass the function's struct");
  }
  replay_->continue_as_new(std::move(arguments));
}

STEPD_INLINE std::string FlowRequests::secret(std::string_view name) {
  if (secret_marker_.empty()) {
    std::random_device device;
    secret_marker_ = "<secret " + std::to_string(device()) + std::to_string(device()) + ">";
  }
  return secret_marker_ + std::string(name) + secret_marker_;
}

STEPD_INLINE bool FlowRequests::contains_secret(std::string_view json) const {
  return !secret_marker_.empty() && json.find(secret_marker_) != std::string_view::npos;
}

STEPD_INLINE void FlowRequests::advance() {
  committed_replies_.clear();
  error_replies_.clear();
  deferred_before_ = deferred_names_.size();
}

STEPD_INLINE void FlowRequests::append_to(std::string& answer) const {
  if (!values_.empty()) append_field(answer, "values", json_text(values_));
  if (!unset_.empty()) append_field(answer, "unset", json_text(unset_));
  if (committed_results_) append_field(answer, "commit", std::to_string(*committed_results_));
  JsonFields errors = replay_->bad_events();
  errors.insert(error_replies_.begin(), error_replies_.end());
  if (!errors.empty()) append_field(answer, "error_replies", json_text(errors));
  if (deferred_.empty()) return;
  append_field(answer, "defer", deferred_ + ']');
  append_field(answer, "deferred_before", std::to_string(deferred_before_));
}

STEPD_INLINE std::string FlowRequests::with_state(std::string answer) const {
  if (state_) append_field(answer, "state", state_->text());
  if (!sends_.empty()) append_field(answer, "sends", json_text(sends_));
  return answer;
}

STEPD_INLINE std::string FlowRequests::with_replies(std::string answer) {
  committed_replies_.merge(replies_);
  return with_committed_replies(std::move(answer));
}

STEPD_INLINE std::string FlowRequests::with_committed_replies(std::string answer) const {
  if (!committed_replies_.empty()) append_field(answer, "replies", json_text(committed_replies_));
  return answer;
}

STEPD_INLINE void FlowRequests::refuse(std::string message) {
  replay_->fail("bad_operation", std::move(message));
}

STEPD_INLINE void FlowRequests::require_function(const char* call, const char* remedy) {
  if (is_method_) refuse(std::string(call) + " cannot be used in a method; " + remedy);
}

STEPD_INLINE std::string FlowRequests::settings_of(Target target, std::string_view type,
                                                   const std::string& name,
                                                   const OperationArguments& arguments,
                                                   const OperationOptions& options) {
  std::string settings = policy_fields(options);
  if (type == call_type) {
    require_function("flow.call", "use flow.send, or call from a workflow function");
    if (!settings.empty() || options.within || !options.runs_on.empty()) {
      refuse("operation " + name + " takes no option but id and compensate; remove the others");
    }
  }
  if (const std::string& fields = options.compensate.fields_; !fields.empty()) {
    settings += ",\"compensate\":{" + fields + "}";
  }
  if (target == Target::workflow && (arguments.has_secrets() || !settings.empty())) {
    refuse("operation " + name + " is a workflow, which takes no secret and no option but id, " +
           "within and runs_on; set them on its steps");
  }
  if (options.within) {
    settings += ",\"within\":" + json_text(bounded_duration_text(*options.within));
  }
  settings += runs_on_field(options, target == Target::step ? type : "");
  if (type == submit_type) check_submit(name, arguments, settings);
  return settings;
}

STEPD_INLINE std::optional<std::string> FlowRequests::recorded_key(const AnyArguments& given) {
  const RecordedOperation* const next = replay_->next_recorded();
  if (next == nullptr || !next->name.starts_with("wait.event#")) return std::nullopt;
  const OperationArguments wait = written("operation ", multi_wait_type, given);
  const auto fields = fields_in(JsonView(wait.text()));
  std::vector<std::string> timeouts{""};
  if (const auto timeout = fields.find("timeout"); timeout != fields.end()) {
    timeouts.push_back(",\"timeout\":" + std::string(timeout->second.text()));
  }
  const std::uint64_t subject = hash_of(subject_of(Target::step, "wait.event"));
  for (const std::string& key : keys_in(wait)) {
    for (const std::string& timeout : timeouts) {
      std::string canonical = "{\"key\":" + key;
      canonical.append(R"(,"on_timeout":"go_on")").append(timeout) += '}';
      if (hex_of(hash_of(canonical, subject)) == next->digest) return JsonView(key).string();
    }
  }
  return std::nullopt;
}

STEPD_INLINE void FlowRequests::note_answer(const std::string& id,
                                            const std::function<std::string()>& write,
                                            const std::string* code) {
  if (replay_->instance().empty()) return;
  std::string content = code != nullptr ? *code : write();
  if (code == nullptr && content.find('{') != std::string::npos) {
    content = OperationArguments("{\"\":" + content + '}', {}).canonical();
  }
  replay_->answers().add(id, content, code == nullptr, replay_->results_taken());
}

STEPD_INLINE void FlowRequests::add_reply(const std::string& id,
                                          const std::function<std::string()>& write,
                                          const std::string* code) {
  constexpr std::size_t count_max = 1000;
  constexpr std::size_t bytes_max = 1U << 20U;
  if (!replay_->is_running()) return;
  require_function("flow.reply", "return the reply, or throw stepd::Refused");
  if (!replay_->is_live()) return note_answer(id, write, code);
  if (id.empty()) refuse("flow.reply has an empty id; pass the event, or its id");
  const std::string what = "the reply to " + json_text(id);
  JsonText value = checked_value(what, id, write);
  if (value.text().size() > bytes_max) {
    refuse(what + " has more than 1 MiB; store the value elsewhere and reply with a reference");
  }
  note_answer(id, write, code);
  if (replies_.contains(id) || committed_replies_.contains(id) || error_replies_.contains(id)) {
    return;
  }
  (code != nullptr ? error_replies_ : replies_).emplace(id, std::move(value));
  if (replies_.size() + committed_replies_.size() + error_replies_.size() > count_max) {
    refuse(what + " exceeds the limit of 1000 replies in one turn; wait between them");
  }
}

STEPD_INLINE JsonText FlowRequests::checked_value(const std::string& what, const std::string& name,
                                                  const std::function<std::string()>& write) {
  JsonText value;
  try {
    static_cast<void>(JsonView(json_text(name)));
    value = JsonText(write());
  } catch (const BadValue& error) {
    refuse(what + " cannot be recorded: " + error.what() +
           "; use finite numbers and UTF-8 strings");
  }
  if (contains_secret(value.text()))
    refuse(what + " contains flow.secret(); pass secrets only to steps");
  return value;
}

STEPD_INLINE std::size_t FlowRequests::counted_bytes(const std::string& name,
                                                     const JsonText& value) {
  constexpr std::size_t value_bytes_max = 65'536;
  return value.text().size() > value_bytes_max ? 0 : name.size() + value.text().size();
}

STEPD_INLINE void FlowRequests::remove_value(const std::string& name) {
  if (const auto old = values_.extract(name)) values_bytes_ -= counted_bytes(name, old.mapped());
}

STEPD_INLINE std::string FlowRequests::runs_on_field(const OperationOptions& options,
                                                     std::string_view type) {
  const std::string label = options.runs_on.empty() ? defined_label(type) : options.runs_on;
  if (label.empty()) return {};
  return ",\"runs_on\":" + json_text(label);
}

STEPD_INLINE std::string FlowRequests::defined_label(std::string_view type) const {
  for (const auto& record : *steps_) {
    if (record->settings.empty() || record->type != type) continue;
    const boost::json::value* const label = record->settings.if_contains("runs_on");
    if (label == nullptr || replay_->has_stopped()) continue;
    if (context_->configuration<std::string>("stepd.worker_labels"))
      return std::string(label->get_string());
  }
  return {};
}

STEPD_INLINE bool FlowRequests::has_control_character(std::string_view text) {
  return std::any_of(text.begin(), text.end(),
                     [](unsigned char byte) { return byte < ' ' || byte == 127; });
}

STEPD_INLINE std::string FlowRequests::next_name(Counts& counts, std::string_view type,
                                                 const std::string& id) {
  constexpr std::size_t name_bytes_max = 220;
  if (id.empty()) return std::string(type) + "#" + std::to_string(++counts[std::string(type)]);
  if (id.size() > name_bytes_max || id.find('#') != std::string::npos ||
      has_control_character(id)) {
    refuse("the id \"" + id + "\" of " + std::string(type) +
           " is not valid; use at most 220 bytes, without # and control characters");
  }
  return id;
}

STEPD_INLINE OperationArguments FlowRequests::written(const char* kind, std::string_view name,
                                                      const AnyArguments& given) {
  try {
    return {given.write(), secret_marker_};
  } catch (const BadValue& error) {
    refuse(std::string("the arguments of ") + kind + std::string(name) + " cannot be sent: " +
           error.what() + "; pass a JSON object with finite numbers and UTF-8 strings");
  }
}

STEPD_INLINE std::string FlowRequests::subject_of(Target target, std::string_view type) {
  std::string subject = target == Target::step ? "\"step\":" : "\"workflow\":";
  append_string(subject, type);
  return subject;
}

STEPD_INLINE std::string FlowRequests::digest_of(const std::string& subject,
                                                 const OperationArguments& arguments,
                                                 const std::string& id) {
  const std::uint64_t hash = hash_of(subject);
  return hex_of(id.empty() ? hash_of(arguments.canonical(), hash) : hash);
}

STEPD_INLINE std::string FlowRequests::request_of(const std::string& name,
                                                  const std::string& digest,
                                                  const std::string& fields) {
  return "{\"name\":" + json_text(name) + ",\"digest\":\"" + digest + "\"," + fields + "}";
}

STEPD_INLINE std::string FlowRequests::map_field(const std::string& name,
                                                 const OperationArguments& items,
                                                 std::size_t parallel) {
  constexpr std::size_t parallel_max = 1000;
  if (parallel == 0 || parallel > parallel_max) {
    refuse("operation " + name + " has parallel = " + std::to_string(parallel) +
           "; pass a number from 1 to 1000");
  }
  if (items.has_secrets()) {
    refuse("an item of operation " + name + " contains flow.secret(); map a workflow function " +
           "that passes the secret to the step");
  }
  return R"(,"map":{"parallel":)" + std::to_string(parallel) + '}';
}

STEPD_INLINE void FlowRequests::check_submit(const std::string& name, const OperationArguments& job,
                                             const std::string& settings) {
  constexpr std::size_t bytes_max = 64U << 20U;
  if (!settings.empty())
    refuse("operation " + name + " takes no option but id; set the others in the job");
  if (job.has_secrets()) {
    refuse("operation " + name + " contains flow.secret(); let the new job name its own secrets");
  }
  if (job.text().size() > bytes_max) {
    refuse("the job of operation " + name + " has more than 64 MiB; pass a reference to its data");
  }
}

STEPD_INLINE bool FlowRequests::fits(const std::string& subject, const AnyArguments& given,
                                     const JsonText& record, const std::string& digest) const {
  ArgumentFit fit(*steps_);
  given.inspect(fit);
  const std::string json = fit.reshaped(JsonView(given.write()), JsonView(record.text()), {});
  return digest_of(subject, {json, secret_marker_}, {}) == digest ||
         JsonText(json).value() == record.value();
}

STEPD_INLINE std::vector<std::string> FlowRequests::keys_in(const OperationArguments& wait) {
  std::vector<std::string> keys;
  const auto add = [&](const JsonView& key) { keys.emplace_back(key.text()); };
  JsonView(wait.text()).each_member([&](const std::string& name, const JsonView& value) {
    if (name == "key") add(value);
    if (name == "keys" && value.is_array()) value.each_element(add);
  });
  return keys;
}

}  // namespace stepd::detail
