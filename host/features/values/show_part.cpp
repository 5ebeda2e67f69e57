#include <algorithm>
#include <deque>
#include <memory>
#include <utility>

#include "base/json/json_cursor.hpp"
#include "base/json/json_pointer.hpp"
#include "host/core/values/large_values.hpp"
#include "host/core/values/parts.hpp"
#include "host/features/routes.hpp"
#include "host/features/values/awaited_lease.hpp"

namespace stepd::http {
namespace {

/// Follows a pointer through a job's JSON, and opens the parts on its way.
class PartSearch final : public Pending {
 public:
  PartSearch(runtime::Host& host, const api::Job& job, const std::vector<std::string>& tokens)
      : parts_(host.reader(), job.tenant),
        lease_(host.large_values().downloads()),
        job_(job.id),
        value_(api::to_json(job)),
        tokens_(tokens.begin(), tokens.end()) {
    if (tokens_.size() < 2 || tokens_[0] != "steps") return;
    const auto step = std::ranges::find(job.steps, tokens_[1], &api::Step::id);
    if (step != job.steps.end()) tokens_[1] = std::to_string(step - job.steps.begin());
  }

  std::optional<Answer> poll(const Turn& turn) override {
    for (; !tokens_.empty(); tokens_.pop_front()) {
      const auto part = engine::parse_stand_in(value_);
      if (part && part->kind == engine::StandIn::Kind::string) refuse_token();
      if (part && part->stored_bytes > engine::readable_bytes_max &&
          !lease_.is_held(part->whole_bytes, turn.wake)) {
        if (turn.is_last) refuse(503, "ending", "stepd is ending; ask again once it is back");
        return std::nullopt;
      }
      if (part) value_ = parts_.text_of(*part);
      value_ = std::string(text::child(value_, tokens_.front()));
      if (value_.empty()) refuse_token();
    }
    return Reply{.body = std::move(value_)};
  }
  [[nodiscard]] Lane lane() const override { return Lane::request; }

 private:
  [[noreturn]] void refuse_token() const {
    refuse(404, "no_such_part",
           "job " + job_ + " has nothing at that pointer, because there is no field or element " +
               text::in_quotes(tokens_.front()) +
               "; an iteration or an operation is a child job (see: GET /v1/jobs/" + job_ + ")");
  }

  values::PartReader parts_;
  AwaitedLease lease_;
  const std::string job_;
  std::string value_;
  std::deque<std::string> tokens_;
};

}  // namespace

Answer show_part(const Scope& scope, Request& request) {
  const std::string pointer = request.query.one("pointer").value_or("");
  const auto tokens = text::pointer_tokens(pointer);
  if (!tokens) {
    refuse(400, "bad_parameter",
           "the parameter pointer is " + text::in_quotes(pointer) +
               "; it must be a JSON pointer, such as /steps/fetch/output/pages/3");
  }
  const api::Target& target = request;
  const api::Job job = show_job(scope, api::ShowJobRequest{target});
  return Later{std::make_shared<PartSearch>(scope.host, job, *tokens)};
}

}  // namespace stepd::http
