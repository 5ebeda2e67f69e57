#include "host/features/values/whole_answers.hpp"

#include <algorithm>
#include <format>
#include <utility>
#include <vector>

#include "host/core/values/job_values.hpp"

namespace stepd::http {
namespace {

using engine::StandIn;

std::string summary_of_part(const StandIn& part) {
  if (part.kind == StandIn::Kind::string) {
    return std::format(R"({{"$stored":{{"kind":"string","bytes":{}}}}})", part.whole_bytes);
  }
  return std::format(R"({{"$stored":{{"kind":"{}","bytes":{},"count":{}}}}})",
                     part.kind == StandIn::Kind::list ? "list" : "object", part.whole_bytes,
                     part.count);
}

std::string with_summaries(std::string_view text) {
  std::string shown;
  std::size_t done = 0;
  for (const auto& [begin, end, part] : engine::stand_ins_in(text)) {
    shown.append(text.substr(done, begin - done)).append(summary_of_part(part));
    done = end;
  }
  shown += text.substr(done);
  return shown;
}

/// Sends a text, or what another source produces, with the parts in place of their stand-ins. It
/// holds a few windows of each part that it is inside of.
class WholeSource final : public Source {
 public:
  WholeSource(const WholeAnswers& answers, std::shared_ptr<Source> source, std::string text = {})
      : parts_(answers.reader, answers.tenant),
        is_summary_(answers.is_summary),
        source_(std::move(source)) {
    if (!source_) levels_.push_back({.text = std::move(text)});
  }

  Next produce(std::string& out, const Turn& turn) override {
    if (turn.is_last) return Next::end;
    if (levels_.empty()) {
      std::string text;
      const Next next = source_->produce(text, turn);
      if (is_summary_ || (text.size() < window_bytes && !text::has_stand_in(text))) {
        out += with_summaries(text);
        return next;
      }
      has_ended_ = next == Next::end;
      levels_.push_back({.text = std::move(text)});
    }
    while (!levels_.empty() && out.size() < window_bytes) append_next(out);
    // A wake-up may have come meanwhile, so the other source is asked again before any wait.
    return levels_.empty() && has_ended_ ? Next::end : Next::more;
  }

  [[nodiscard]] std::chrono::milliseconds patience() const override {
    return source_ ? source_->patience() : Source::patience();
  }

 private:
  /// Every stand-in is shorter.
  static constexpr std::size_t window_bytes = 8 * engine::piece_bytes;

  struct Level {
    StandIn part{};  // The outermost text has none, and is held whole.
    std::size_t read_bytes = 0;
    std::string text{};
    std::size_t sent_bytes = 0;  // These are the first of `text`.
  };

  void append_next(std::string& out) {
    const std::size_t opening_bytes = text::stand_in_opening.size();
    Level& level = levels_.back();
    if (level.text.size() - level.sent_bytes < window_bytes &&
        level.read_bytes < level.part.stored_bytes) {
      level.text.erase(0, std::exchange(level.sent_bytes, 0));
      level.text += parts_.text_of(level.part, {.offset = level.read_bytes, .size = window_bytes});
      level.read_bytes += window_bytes;
    }
    const auto window = std::string_view(level.text).substr(level.sent_bytes, window_bytes);
    if (window.empty()) return levels_.pop_back();
    if (auto part = engine::parse_stand_in(window)) {
      level.sent_bytes += window.find('}', opening_bytes) + 1;
      return levels_.push_back({.part = *std::move(part)});
    }
    // The end of a full window may have the beginning of a stand-in.
    const std::size_t certain = std::min(window.size(), window_bytes - opening_bytes);
    const std::size_t plain = std::min(certain, window.find(text::stand_in_opening, 1));
    out += window.substr(0, plain);
    level.sent_bytes += plain;
  }

  values::PartReader parts_;
  const bool is_summary_;
  const std::shared_ptr<Source> source_;  // It is null if there is only the text.
  bool has_ended_ = source_ == nullptr;
  std::vector<Level> levels_;
};

}  // namespace

Reply WholeAnswers::operator()(Reply reply) const {
  if (reply.content_type != "application/json" || !text::has_stand_in(reply.body)) return reply;
  const std::size_t bytes = engine::whole_size(reply.body);
  if (is_summary) {
    reply.body = with_summaries(reply.body);
  } else if (bytes <= engine::readable_bytes_max) {
    values::PartReader parts(reader, tenant);
    const std::string text = std::exchange(reply.body, {});
    engine::append_whole(reply.body, text, parts);
  } else {
    reply.source = std::make_shared<WholeSource>(*this, nullptr, reply.body);
    reply.source_bytes = bytes;
  }
  return reply;
}

std::shared_ptr<Source> WholeAnswers::operator()(std::shared_ptr<Source> source) const {
  return std::make_shared<WholeSource>(*this, std::move(source));
}

void fill_call(runtime::Host& host, engine::CallRequest& call) {
  if (!values::needs_filling(call)) return;
  values::PartReader parts(host.reader(), call.tenant);
  for (text::JsonText* json : {&call.args, &call.own_output, &call.turn}) {
    *json = parts.filled(*json);
  }
}

}  // namespace stepd::http
