#pragma once

#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "host/core/call/step_call.hpp"

namespace stepd::plugin {

/// A host that keeps what a call saves and says, in memory, at a time that stands still.
class KeptPorts : public CallPorts {
 public:
  static engine::Now start() {
    return {engine::TimePoint(std::chrono::seconds(1'700'000'000)),
            engine::SteadyPoint(std::chrono::seconds(1000))};
  }

  HostAnswer answer(CallQuestion question) override {
    const std::lock_guard lock(mutex_);
    return answered_by(*this, question);
  }

  engine::BlobStatus operator()(SaveRecord& wish) {
    ++saves;
    if (fenced) return engine::BlobStatus::fenced;
    kept.push_back({.kind = wish.kind, .key = std::move(wish.key), .bytes = std::move(wish.bytes)});
    return engine::BlobStatus::stored;
  }
  std::vector<engine::StepBlob> operator()(const TellRecords&) {
    ++reads;
    if (!trouble.empty()) throw std::runtime_error(trouble);
    return on_record;
  }
  SendStatus operator()(SendEvent& wish) {
    sent.push_back(std::move(wish));
    return send_status;
  }
  CheckedJob operator()(const CheckJob& wish) {
    if (wish.json == "{}") return "/steps: is missing";
    return std::make_shared<const engine::JobDefinition>();
  }
  std::optional<ChildNow> operator()(const TellChild& wish) {
    for (const ChildNow& child : children) {
      if (child.key == wish.key) return child;
    }
    return std::nullopt;
  }
  std::vector<ChildNow> operator()(const TellSettled& wish) {
    std::vector<ChildNow> settled;
    for (const ChildNow& child : children) {
      if (child.number > wish.after) settled.push_back(child);
    }
    return settled;
  }
  CheckedUndo operator()(const CheckUndo& wish) {
    const auto found = undos.find(wish.key);
    return found == undos.end() ? CheckedUndo(NothingToUndo{}) : found->second;
  }
  std::optional<ChildNow> operator()(const TellUndo& wish) {
    if (!undos.contains(wish.key)) return std::nullopt;
    return ChildNow{.key = wish.key, .job = {9}, .number = 0, .outcome = {}};
  }
  JobFolder operator()(const TellFiles& wish) { return EmptyHost()(wish); }
  WholeOutput operator()(const TellOutput& wish) {
    heard.push_back("output of " + wish.step);
    return {.json = whole_output};
  }

  void heartbeat() override { hear("heartbeat"); }
  void progress(std::uint32_t permille, std::string note) override {
    hear("progress " + std::to_string(permille) + " " + note);
  }
  void log(std::int32_t level, std::string_view message, std::string_view fields) override {
    hear("log " + std::to_string(level) + " " + std::string(message) + " " + std::string(fields));
  }
  engine::Now now() override { return time; }

  engine::Now time = start();
  bool fenced = false;
  std::string trouble{};  // reading fails with it
  std::vector<engine::StepBlob> on_record{};
  std::vector<engine::StepBlob> kept{};
  std::vector<ChildNow> children{};
  std::map<std::string, CheckedUndo> undos{};
  text::JsonText whole_output{};
  std::vector<SendEvent> sent{};
  SendStatus send_status = SendStatus::stored;
  std::vector<std::string> heard{};
  int saves = 0;
  int reads = 0;

 private:
  void hear(std::string words) {
    const std::lock_guard lock(mutex_);
    heard.push_back(std::move(words));
  }
  std::mutex mutex_;
};

}  // namespace stepd::plugin
