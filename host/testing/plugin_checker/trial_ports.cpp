#include "host/testing/plugin_checker/trial_ports.hpp"

#include <algorithm>
#include <utility>

#include "model/submit_child.hpp"

namespace stepd::workshop {

void TrialRecords::save(engine::StepBlob blob) {
  const std::scoped_lock lock(mutex_);
  const auto place = std::ranges::find_if(blobs_, [&](const engine::StepBlob& other) {
    return other.kind == blob.kind && other.phase == blob.phase && other.key == blob.key;
  });
  if (place == blobs_.end()) {
    blobs_.push_back(std::move(blob));
  } else {
    *place = std::move(blob);
  }
}

std::vector<engine::StepBlob> TrialRecords::all() const {
  const std::scoped_lock lock(mutex_);
  return blobs_;
}

std::string TrialRecords::files() const {
  const std::scoped_lock lock(mutex_);
  return files_.path();
}

// NOLINTBEGIN(bugprone-derived-method-shadowing-base-method): these replace the default answers.
class TrialPorts::Answers final : public plugin::EmptyHost {
 public:
  explicit Answers(TrialPorts& ports) : ports_(ports) {}
  using EmptyHost::operator();

  engine::BlobStatus operator()(plugin::SaveRecord& wish) const {
    for (const engine::Publish& message : wish.sends.messages)
      ports_.log(STEPD_LOG_INFO, "the checkpoint publishes " + message.type, message.body.view());
    ports_.records_.save({.kind = wish.kind,
                          .phase = ports_.phase_,
                          .key = std::move(wish.key),
                          .bytes = std::move(wish.bytes)});
    return engine::BlobStatus::stored;
  }
  std::vector<engine::StepBlob> operator()(const plugin::TellRecords&) const {
    return ports_.records_.all();
  }
  plugin::SendStatus operator()(const plugin::SendEvent& event) const {
    if (ports_.listener_.event) ports_.listener_.event(event);
    return plugin::SendStatus::stored;
  }
  plugin::JobFolder operator()(const plugin::TellFiles&) const {
    return {.path = ports_.records_.files()};
  }
  plugin::CheckedJob operator()(const plugin::CheckJob& wish) const {
    if (wish.is_submit) return engine::submit_child({}, wish.json);
    return "there is no daemon here that could run the jobs a step starts; submit a job of this "
           "step to a stepd";
  }

 private:
  TrialPorts& ports_;
};
// NOLINTEND(bugprone-derived-method-shadowing-base-method)

plugin::HostAnswer TrialPorts::answer(plugin::CallQuestion question) {
  return plugin::answered_by(Answers(*this), question);
}

void TrialPorts::heartbeat() {
  if (listener_.sign_of_life) listener_.sign_of_life();
}

void TrialPorts::progress(std::uint32_t permille, std::string note) {
  if (listener_.sign_of_life) listener_.sign_of_life();
  if (listener_.progress) listener_.progress(permille, note);
}

void TrialPorts::log(std::int32_t level, std::string_view message, std::string_view fields_json) {
  if (listener_.log) listener_.log(level, message, fields_json);
}

}  // namespace stepd::workshop
